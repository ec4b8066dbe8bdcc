"""``serve`` restarts a part that ends, and leaves no process behind, however it ends itself."""

from __future__ import annotations

import os
import re
import signal
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress
from itertools import accumulate
from pathlib import Path

import psutil
import pytest
import requests
from typer.testing import CliRunner

from surecount._util.waiting import wait_until
from surecount.cli.main import app
from surecount.cluster.local import ports
from surecount.cluster.local.parts import next_pause_s
from surecount.cluster.local.processes import is_alive
from surecount.cluster.local.spec import StackSpec, save_stack
from surecount.errors import SurecountError
from tests.support.commands import COMMAND
from tests.support.examples import full_suite_only

SUPERVISOR = """
import os, signal, sys
from surecount.cluster.local import parts
signal.signal(signal.SIGTERM, signal.default_int_handler)
parts.GRACE_S = 0.2
parts.keep_running({"part": sys.argv[1:]}, os.environ, lambda *words: print(*words, flush=True))
"""
# The main thread is not woken by a signal that another thread gets, nor by one that comes just before it waits.
UNWOKEN = """
import os, signal, threading, time
from surecount.cluster.local import parts
signal.signal(signal.SIGTERM, signal.default_int_handler)
def terminate(stopping):
    time.sleep(0.5)
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
    stopping.wait()
parts.keep_running({"part": ["sleep", "600"]}, os.environ, print, [terminate])
"""
STUBBORN = ["/bin/sh", "-c", "trap '' TERM HUP; sleep 600 & echo child $!; wait"]


@contextmanager
def started(folder, *command):
    """Yield a process, and a function that waits for the nth match of a pattern in its output."""
    log = folder / "log"

    def printed(pattern, nth=1):
        return wait_until(lambda: re.findall(pattern, log.read_text())[nth - 1 :], 180, pattern, seen=log.read_text)[0]

    with log.open("w") as output, subprocess.Popen(command, cwd=folder, stdout=output, stderr=output) as process:
        try:
            yield process, printed
        finally:
            process.kill()


def wait_for_the_end(processes):
    assert processes
    wait_until(lambda: not any(map(is_alive, processes)), 60, f"the end of {processes}")


def shop(folder, more=""):
    (folder / "shop.toml").write_text(f"""
        name = "shop"
        kafka.bootstrap_servers = "127.0.0.1:{ports.pick(set())}"
        source.topics = ["in"]
        aggregate = [{{ name = "all", key = ["customer"], window = "1 min" }}]
        {more}
    """)
    return ["serve", str(folder / "shop.toml"), "--listen=127.0.0.1:0", "--metrics=127.0.0.1:0"]


def test_pauses_double_up_to_a_minute_and_a_long_run_resets_them():
    assert [*accumulate([3] * 8 + [3_600, 3], next_pause_s, initial=0)] == [0, 1, 2, 4, 8, 16, 32, 60, 60, 1, 2]


def test_a_signal_that_does_not_wake_the_supervisor_ends_it(tmp_path):
    with started(tmp_path, sys.executable, "-c", UNWOKEN) as (supervisor, _):
        assert supervisor.wait(60) == -signal.SIGINT  # how Python ends after KeyboardInterrupt


@full_suite_only
@pytest.mark.parametrize("ending", [signal.SIGTERM, signal.SIGKILL])
def test_no_descendant_outlives_its_part_or_the_supervisor(tmp_path, ending):
    with started(tmp_path, sys.executable, "-c", SUPERVISOR, *STUBBORN) as (supervisor, printed):
        child = psutil.Process(int(printed(r"child (\d+)\n")))
        child.parent().kill()
        assert printed(r"part was (.*)\n") == "killed by signal 9; it starts again in 1 s"
        wait_for_the_end([child])
        psutil.Process(int(printed(r"child (\d+)\n", 2))).parent().suspend()
        descendants = psutil.Process(supervisor.pid).children(recursive=True)
        supervisor.send_signal(ending)
        wait_for_the_end(descendants)


def test_a_part_that_cannot_start_is_tried_less_and_less_often(tmp_path):
    with started(tmp_path, sys.executable, "-c", SUPERVISOR, "./missing") as (_, printed):
        assert printed(r"cannot start: No such file.* in (\d+) s", 2) == "2"


@full_suite_only
def test_the_real_parts_run_without_clusters_and_return_after_a_kill(tmp_path):
    arguments = shop(tmp_path)
    flink = f"--flink=http://me:made-up-word@127.0.0.1:{ports.pick(set())}"
    with started(tmp_path, *COMMAND, *arguments, flink) as (serve, printed):
        page, metrics = printed(r"view: page at (\S+),"), printed(r"monitor: metrics of shop at (\S+)\n")
        printed("audit: .*trying again")
        assert requests.get(metrics, timeout=60).ok
        file = Path(printed(r"view: its token is in (.*)\n"))
        assert (file, file.stat().st_mode & 0o777) == (tmp_path / "shop.token", 0o600)
        token = file.read_text().strip()

        psutil.Process(int(printed(r"view: started as process (\d+)\n"))).kill()
        assert printed(r"view: page at (\S+),", 2) == page
        assert requests.get(f"{page}/v1", timeout=60).status_code == 401
        login = {"Authorization": f"Bearer {token}"}
        assert requests.get(f"{page}/v1", headers=login, timeout=60).json()["pipeline"] == "shop"

        descendants = psutil.Process(serve.pid).children(recursive=True)
        for process in descendants:
            with suppress(psutil.NoSuchProcess):
                assert "made-up-word" not in " ".join(process.cmdline())
        serve.terminate()
        assert serve.wait(60) == 143
        wait_for_the_end(descendants)
    output = (tmp_path / "log").read_text()
    assert output.count("starts again") == 1 and "made-up-word" not in output and token not in output


@full_suite_only
@pytest.mark.parametrize("command", ["serve --without=audit --without=monitor", "view"])
def test_a_terminal_gets_a_link_with_the_token(tmp_path, command):
    shop(tmp_path)
    line = [*COMMAND, *command.split(), "shop.toml", "--listen=127.0.0.1:0"]
    screen, terminal = os.openpty()
    with os.fdopen(screen) as shown, subprocess.Popen(line, cwd=tmp_path, stdout=terminal) as server:
        os.close(terminal)
        try:
            link = next(line for line in shown if "log in at" in line)
        finally:
            server.terminate()
            try:
                assert server.wait(60) == 143
            finally:
                server.kill()
    assert re.search(r"http://127.0.0.1:\d+/#token=(\S+)", link)[1] == (tmp_path / "shop.token").read_text().strip()


@pytest.mark.parametrize(
    ("options", "setting", "message"),
    [
        ("--without=page", "", "--without page: no such part"),
        ("--without=view --without=audit --without=monitor", "", "nothing to run"),
        ("--sample=0", "", "not a fraction"),
        ("--metrics=9464", "", "--metrics 9464: not an address"),
        ("--metrics=127.0.0.1:{port}", "", "already in use"),
        ("", 'view.token_file = "/missing/token"', "neither read nor created"),
    ],
)
def test_what_no_restart_can_fix_is_refused_at_once(tmp_path, options, setting, message):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        more = f"--flink=http://127.0.0.1:{{port}} {options}".format(port=taken.getsockname()[1]).split()
        error = CliRunner().invoke(app, [*shop(tmp_path, setting), *more]).exception
    assert isinstance(error, SurecountError) and message in error.message


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--with-job", "needs --data"),
        ("--data=data", "only for --with-job"),
        ("--with-job --data=data --flink=http://127.0.0.1:1", "names another"),
        ("--with-job --data=gs://bucket/data", "neither a path nor a folder on S3"),
        ("--with-job --data=a,b", "a comma"),
        ("--with-job --data=s3://key:secret@bucket/data", "contains credentials"),
        ("--with-job --data=s3://bucket/data", "lacks Flink's plugin for S3"),
        ("--with-job --data=data --dir=up", "is the folder of `surecount up`"),
    ],
)
def test_a_job_that_could_not_run_is_refused_at_once(tmp_path, monkeypatch, options, message):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FLINK_PLUGINS_DIR", str(tmp_path))
    (tmp_path / "up").mkdir()
    save_stack(tmp_path / "up/stack.json", StackSpec("id", 4, kafka_ports=(1,), flink_ports=()))
    error = CliRunner().invoke(app, [*shop(tmp_path, ""), *options.split()]).exception
    assert isinstance(error, SurecountError) and message in error.message
    assert not (tmp_path / "data").exists()
