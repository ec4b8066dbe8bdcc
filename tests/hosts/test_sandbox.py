"""The hosts are apart, the faults are real, and nothing outlives a killed test. No JVM runs here."""

from __future__ import annotations

import os
import socket
import socketserver
import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.local.ports import answers
from surecount.cluster.local.processes import is_alive
from tests.hosts import firewall, network
from tests.hosts.faults import FAULTS, SHIFT_S
from tests.hosts.network import CLIENT
from tests.hosts.sandbox import fail_unless_possible, sandbox
from tests.hosts.servers import fork_on
from tests.support.shifted_stack import library

pytestmark = pytest.mark.release

SERVER, PORT = network.TASKMANAGERS[0], 7000
COMMITS = {firewall.KAFKA_COMMIT: b"\0\0\0\x20\0\x1a\0\x05", firewall.POSTGRES_COMMIT: b"Q\0\0\0\x0bCOMMIT\0"}


class Exists(socketserver.BaseRequestHandler):
    """Answers whether a request is a path that exists."""

    def handle(self):
        while request := self.request.recv(1000):
            self.request.sendall(b"y" if Path(request.decode()).exists() else b"n")


def serve():
    network.build()
    fork_on(SERVER, lambda: socketserver.ThreadingTCPServer((SERVER, PORT), Exists).serve_forever())


def connect():
    wait_until(lambda: answers(PORT, SERVER), 60, "the server")
    return socket.create_connection((SERVER, PORT), timeout=60)


def sees(connection, path):
    connection.sendall(bytes(path))
    return connection.recv(1) == b"y"


def hosts_share_no_folder_and_have_no_way_out():
    connection = connect()
    for path in (Path.cwd(), PROJECT / "udfs", PROJECT / "surecount" / "__init__.py"):
        assert path.exists() and not sees(connection, path), path
    assert sees(connection, network.home(SERVER)) and not network.home(SERVER).exists()
    assert [route.split()[0] for route in network.run("ip", "route").splitlines()] == ["198.18.0.0/24"]


def a_cut_drops_packets_and_heals():
    connection = connect()
    with firewall.cut([CLIENT], [SERVER]) as lost:
        assert not answers(PORT, SERVER) and lost()
    assert sees(connection, Path("/"))


def only_the_answer_to_a_commit_is_lost():
    for pattern, commit in COMMITS.items():
        committing, other = connect(), connect()
        with firewall.lost_answers([CLIENT], [SERVER], pattern) as lost:
            assert sees(committing, Path("/etc/hosts")) and not lost()
            committing.sendall(commit)
            wait_until(lost, 60, "the answer")
            assert sees(other, Path("/"))
        with pytest.raises(ConnectionResetError):
            committing.recv(1)


def a_clock_moves(clock_library):
    variables = {**os.environ, "LD_PRELOAD": clock_library, "SHIFTED_CLOCK_FILE": str(network.clock_file(SERVER))}
    command = [sys.executable, "-uc", "import time; print(); input(); print(time.time())"]
    with subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        with FAULTS["taskmanager-ahead"].begin(SERVER):
            before_s, shown_s = time.time(), float(process.communicate(b"\n")[0])
    assert before_s <= shown_s - SHIFT_S <= time.time()


@pytest.fixture(scope="module")
def hosts(tmp_path_factory):
    with sandbox(tmp_path_factory.mktemp("hosts")) as running:
        running.call(serve, host="")
        yield running


@pytest.mark.parametrize(
    "check",
    [hosts_share_no_folder_and_have_no_way_out, a_cut_drops_packets_and_heals, only_the_answer_to_a_commit_is_lost],
)
def test_on_the_client(hosts, check):
    hosts.call(check)


def test_the_clock_of_a_running_process_moves(hosts):
    hosts.call(a_clock_moves, str(library()))


def test_nothing_outlives_a_killed_test(tmp_path):
    fail_unless_possible()
    code = f"from {__name__} import *\nwith sandbox(sys.argv[1]) as one: one.call(serve, host=''); print(); input()"
    command = [sys.executable, "-uc", code, tmp_path]
    with subprocess.Popen(command, cwd=PROJECT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as test:
        test.stdout.readline()
        started = psutil.Process(test.pid).children(recursive=True)
        test.kill()
    assert len(started) >= 3  # unshare, the first process, and the server
    wait_until(lambda: not any(map(is_alive, started)), 60, "all processes to end")
    assert not network.CONTROL.exists() and not Path("/run/netns", SERVER).exists()
