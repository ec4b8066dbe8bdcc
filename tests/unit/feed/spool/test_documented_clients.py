"""The clients of docs/guides/producers.md, and the default clients of other languages, run as real programs."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.examples import full_suite_only
from tests.support.served_spool import serve

pytestmark = full_suite_only

PAGE = (Path(__file__).parents[4] / "docs/guides/producers.md").read_text()
EVENTS = [{"customer": "Jörg", "amount": amount} for amount in range(20)]
TEXT = json.dumps(json.dumps(EVENTS))
"""The events as a string literal of all four languages."""
JAVA = """
import java.net.URI;
import java.net.http.*;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.UUID;

class Client {
    static void send(HttpClient client, String json) throws Exception {
        %s
        if (status != 200) throw new AssertionError(status);
    }

    public static void main(String[] arguments) throws Exception {
        HttpClient client = HttpClient.newHttpClient();
        send(client, %s);
        send(client, %s);
    }
}
"""
GO = """
package main

import ("io"; "net/http"; "strings")

func main() {
    // A reader of unknown length is sent in chunks.
    for _, body := range []io.Reader{strings.NewReader(%s), io.MultiReader(strings.NewReader(%s))} {
        answer, err := http.Post("http://127.0.0.1:9880/events", "application/json", body)
        if err != nil || answer.StatusCode != 200 { panic(err) }
    }
}
"""
NODE = """
for (const body of [%s, %s]) {
    const headers = { "Content-Type": "application/json" };
    if (!(await fetch("http://127.0.0.1:9880/events", { method: "POST", headers, body })).ok) process.exit(1);
}
"""


def snippet(language):
    (code,) = re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)
    return code


def run(program, *arguments):
    done = subprocess.run([program, *arguments], capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize(
    ("command", "name", "source"),
    [
        ([sys.executable], "client.py", snippet("python") + f"\nimport json\nsend(json.loads({TEXT}))" * 2),
        (["java", "-XX:TieredStopAtLevel=1"], "Client.java", JAVA % (snippet("java"), TEXT, TEXT)),
        pytest.param(["node"], "client.mjs", NODE % (TEXT, TEXT), marks=pytest.mark.release),
        pytest.param(["go", "run"], "client.go", GO % (TEXT, TEXT), marks=pytest.mark.release),
    ],
    ids=["python", "java", "node", "go"],
)
def test_what_a_client_is_told_is_accepted_is_stored(tmp_path, command, name, source):
    with serve(tmp_path) as served:
        (tmp_path / name).write_text(source.replace(":9880", f":{served.port}"))
        run(*command, tmp_path / name)
        assert list(map(json.loads, served.values())) == EVENTS * 2


@pytest.mark.parametrize("http2", [[], ["--http2"]])
@pytest.mark.parametrize("header", ["X: y", "Transfer-Encoding: chunked", "Expect: 100-continue"])
def test_curl(tmp_path, http2, header):
    ((command, answer),) = re.findall(r"\$ (curl .*)\n(.*\n)", PAGE)
    with serve(tmp_path) as served:
        words = shlex.split(command.replace(":9880", f":{served.port}"))
        assert run(*words, *http2, "--header", header) == answer
        assert served.values() == [words[words.index("--data") + 1].encode()]
