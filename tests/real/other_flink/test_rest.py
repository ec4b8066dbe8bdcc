"""Access to Flink's REST API: web pages are refused, and with TLS also clients without a valid certificate."""

from __future__ import annotations

import os
import subprocess
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import psutil
import pytest
import requests

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.container import health
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.rest_tls import CA, CERT, KEY
from surecount.cluster.local import ports
from surecount.cluster.local.ports import HOST
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from tests.support.commands import run_for
from tests.support.pipelines import PIPELINE, Running

pytestmark = pytest.mark.release

ENTRYPOINT = str(PROJECT / "deploy" / "entrypoint.sh")
PASSWORD = "of-this-test-only"


def test_a_web_page_cannot_upload_a_jar_or_read_an_answer(stack: Stack) -> None:
    page = {"Origin": "http://elsewhere.example"}
    jar = {"jarfile": ("a.jar", b"PK\5\6" + bytes(18), "application/x-java-archive")}
    refused = requests.post(f"{stack.flink_url}/java/upload", files=jar, headers=page, timeout=10)
    assert refused.status_code == 400
    assert "POST request not allowed" in refused.text
    for path in ("/config", "/jobs/overview", "/jobmanager/config", "/no-such-path"):
        answer = requests.get(stack.flink_url + path, headers=page, timeout=10)
        # Flink sends the header with any answer of a handler; a browser compares it with the page's origin.
        assert answer.headers.get("Access-Control-Allow-Origin") in (None, "none"), path


@contextmanager
def proxied(flink_url: str) -> Iterator[str]:
    """Serve Flink under the path /team, to a user with a password. Yields the URL with both."""

    class Request(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def forward(self) -> None:
            body, status, content = self.rfile.read(int(self.headers["Content-Length"] or 0)), 401, b"log in"
            while self.headers["Transfer-Encoding"]:
                body += (chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2])
                if not chunk:
                    break
            is_known = self.headers["Authorization"] == f"Basic {b64encode(f'me:{PASSWORD}'.encode()).decode()}"
            if is_known and self.path.startswith("/team/"):
                url, headers = (
                    flink_url + self.path.removeprefix("/team"),
                    {"Content-Type": self.headers["Content-Type"]},
                )
                answer = requests.request(self.command, url, data=body, headers=headers, timeout=120)
                status, content = answer.status_code, answer.content
            self.send_response(status)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = forward  # noqa: N815

    with ThreadingHTTPServer((HOST, 0), Request) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://me:{PASSWORD}@{HOST}:{server.server_port}/team"
        finally:
            server.shutdown()


def test_a_job_is_submitted_through_a_proxy_with_a_path_and_a_password(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    with proxied(run.stack.flink_url) as url:
        assert PASSWORD not in run_for(run, "submit", "--bounded", "--flink", url)
        assert [job.state for job in Flink(url).jobs() if job.name == run.pipeline.aggregate_job.name] == ["FINISHED"]


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """PEM files and keystores for Flink's REST server, a client and Flink's internal network, from one authority."""
    folder = tmp_path_factory.mktemp("keys")

    def openssl(*words: str) -> None:
        subprocess.run(["openssl", *words], cwd=folder, check=True, capture_output=True)

    new = ("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2")
    openssl(*new, "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.pem")
    openssl(*new, "-subj", "/CN=stranger", "-keyout", "stranger.key", "-out", "stranger.pem")
    for name in ("server", "client", "internal"):
        signed = ("-CA", "ca.pem", "-CAkey", "ca.key", "-addext", f"subjectAltName=IP:{HOST}")
        openssl(*new, "-subj", f"/CN={name}", *signed, "-keyout", f"{name}.key", "-out", f"{name}.pem")
        openssl(
            "pkcs12", "-export", "-in", f"{name}.pem", "-inkey", f"{name}.key", "-certfile", "ca.pem",
            "-passout", f"pass:{PASSWORD}", "-out", f"{name}.p12",
        )  # fmt: skip
    trust = ("-alias", "ca", "-file", "ca.pem", "-keystore", "trust.p12", "-storepass", PASSWORD)
    subprocess.run(["keytool", "-importcert", "-noprompt", *trust], cwd=folder, check=True, capture_output=True)
    return folder


def properties(keys: Path, who: str, **ports: int) -> str:
    """Return FLINK_PROPERTIES for a process that uses TLS for all connections."""
    settings = {
        "jobmanager.rpc.address": HOST,
        "jobmanager.rpc.port": ports["rpc"],
        "rest.address": HOST,
        "rest.port": ports["rest"],
        "rest.bind-port": ports["rest"],
        "taskmanager.numberOfTaskSlots": 1,
        "taskmanager.memory.process.size": "1500 mb",
        "execution.checkpointing.dir": (keys / "checkpoints").as_uri(),
        "execution.checkpointing.savepoint-dir": (keys / "savepoints").as_uri(),
        "security.ssl.rest.enabled": "true",
        "security.ssl.rest.authentication-enabled": "true",
        "security.ssl.internal.enabled": "true",
    }
    for kind, name in (("rest", who), ("internal", "internal")):
        for setting, value in (
            *(("keystore", keys / f"{name}.p12"), ("keystore-password", PASSWORD), ("key-password", PASSWORD)),
            *(("truststore", keys / "trust.p12"), ("truststore-password", PASSWORD)),
        ):
            settings[f"security.ssl.{kind}.{setting}"] = str(value)
    return "\n".join(f"{key}: {value}" for key, value in settings.items())


@contextmanager
def running(folder: Path, role: str, settings: str) -> Iterator[Callable[[], str]]:
    """Run a role of the image's entrypoint. Yields a function that returns its output."""
    folder.mkdir()
    environ = {**os.environ, "SURECOUNT_ROLE_DIR": str(folder / "role"), "FLINK_PROPERTIES": settings}
    with (folder / "out").open("wb") as output:
        process = subprocess.Popen([ENTRYPOINT, role, HOST], env=environ, stdout=output, stderr=subprocess.STDOUT)
        try:
            yield lambda: (folder / "out").read_text(encoding="utf-8", errors="replace")[-3000:]
        finally:
            process.terminate()
            process.wait(timeout=60)


def content_of(file: Path) -> bytes:
    """Return a file's content, or nothing if Flink has just removed the file."""
    try:
        return file.read_bytes()
    except FileNotFoundError:
        return b""


def test_a_job_runs_with_tls_and_clients_without_a_valid_certificate_are_refused(
    make: Callable[..., Running], keys: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = make(PIPELINE, partitions=1)
    taken: set[int] = set()
    chosen_ports = {"rest": ports.pick(taken), "rpc": ports.pick(taken)}
    url = f"https://{HOST}:{chosen_ports['rest']}"
    credentials = {CA: "ca.pem", CERT: "client.pem", KEY: "client.key"}
    for name, file in credentials.items():
        monkeypatch.setenv(name, str(keys / file))
    server = properties(keys, "server", **chosen_ports)
    with running(tmp_path / "jm", "jobmanager", server) as output, running(tmp_path / "tm", "taskmanager", server):
        wait_until(lambda: health.taskmanager(HOST, [url]), 90, "a TaskManager to be registered over TLS", seen=output)

        client = {
            "SURECOUNT_ROLE_DIR": str(tmp_path / "client"),
            "FLINK_PROPERTIES": properties(keys, "client", **chosen_ports),
        }
        environ = {name: value for name, value in os.environ.items() if name not in credentials} | client
        options = [part for option, file in zip(("--ca", "--cert", "--key"), credentials.values(), strict=True)
                   for part in (option, str(keys / file))]  # fmt: skip
        command = [ENTRYPOINT, "surecount", "submit", str(run.file), "--flink", url, *options, "--bounded"]
        done = subprocess.run(command, env=environ, capture_output=True, text=True, check=False, timeout=180)
        assert done.returncode == 0, done.stdout + done.stderr
        (job,) = Flink(url).jobs()
        assert job.state == "FINISHED"
        for path in ("/jobmanager/config", "/jobmanager/environment", f"/jobs/{job.id}/config"):
            assert PASSWORD not in str(Flink(url).get(path)), path
        words = (word for process in psutil.process_iter(["cmdline"]) for word in process.info["cmdline"] or ())
        assert not [word for word in words if PASSWORD in word]
        folders = (tmp_path, keys / "checkpoints", keys / "savepoints")
        files = [
            file for folder in folders for file in folder.rglob("*") if file.is_file() and file.name != "config.yaml"
        ]
        assert not [file for file in files if PASSWORD.encode() in content_of(file)]

        monkeypatch.delenv(KEY)
        monkeypatch.delenv(CERT)
        with pytest.raises(SurecountError, match=r"SSLError: .*certificate.*\n"):
            Flink(url).jobs()
        monkeypatch.setenv(CERT, str(keys / "stranger.pem"))
        monkeypatch.setenv(KEY, str(keys / "stranger.key"))
        with pytest.raises(SurecountError, match="no Flink answers"):
            Flink(url).jobs()
        monkeypatch.setenv(CA, str(keys / "stranger.pem"))
        with pytest.raises(SurecountError, match="certificate verify failed"):
            Flink(url).jobs()
        with pytest.raises(SurecountError, match="no Flink answers"):
            Flink(url.replace("https", "http")).jobs()
