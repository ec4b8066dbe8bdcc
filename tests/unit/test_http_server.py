"""Sockets, connections and TLS of the HTTP server. Its limits are also tested with a spool, in spool/test_http.py."""

from __future__ import annotations

import asyncio
import json
import shutil
import socket
import ssl
import stat
import threading
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from typing import Any

import pytest

from surecount._util import http_connections, lag
from surecount._util.http_connections import HEAD_BYTES
from surecount._util.http_server import Server, listen, listen_unix, tls_context
from surecount._util.waiting import wait_until
from surecount.errors import SurecountError


def test_only_its_owner_can_use_a_unix_socket_and_only_an_abandoned_one_is_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # the path of a socket has to be short
    path = Path("events.sock")
    with listen_unix(path).socket:
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        with pytest.raises(OSError, match="in use"):
            listen_unix(path)
    listen_unix(path).socket.close()


def test_a_file_is_not_replaced_by_a_unix_socket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("events").write_text("dear")
    with pytest.raises(OSError, match="in use"):
        listen_unix(Path("events"))
    assert Path("events").read_text() == "dear"


@pytest.mark.parametrize("name", ["missing.pem", "text.pem"])
def test_files_that_are_no_certificate_are_named(name: str, tmp_path: Path) -> None:
    (tmp_path / "text.pem").write_text("text")
    with pytest.raises(SurecountError, match=f"{name} cannot be used for HTTPS"):
        tls_context(str(tmp_path / name), str(tmp_path / name))


async def no_content(_scope: Any, receive: Any, send: Any) -> None:
    """Read a request, and answer with 204."""
    while (await receive()).get("more_body"):
        pass
    await send({"type": "http.response.start", "status": 204})
    await send({"type": "http.response.body"})


def test_a_body_that_arrives_with_the_end_of_its_head_does_not_count_as_head() -> None:
    listener, body = listen("127.0.0.1", 0), b"x" * HEAD_BYTES
    # Both have room for all of the second part, so that the server reads it at once.
    listener.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
    with Server(no_content, [listener], 8), socket.create_connection(listener.socket.getsockname(), 30) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
        # The answer to the first request shows that the server has read the beginning of the second.
        client.sendall(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\nPOST / HTTP/1.1\r\nhost: localhost\r\n")
        assert client.recv(1_000).startswith(b"HTTP/1.1 204")
        client.sendall(b"content-length: %d\r\n\r\n%s" % (len(body), body))
        assert client.recv(1_000).startswith(b"HTTP/1.1 204")


def test_a_connection_ends_if_it_is_idle_after_a_body_that_came_after_the_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def at_once(_scope: Any, _receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 204})
        await send({"type": "http.response.body"})

    listener = listen("127.0.0.1", 0)
    with Server(at_once, [listener], 8), socket.create_connection(listener.socket.getsockname(), 10) as client:
        client.sendall(b"POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\n\r\n")
        assert client.recv(1_000).startswith(b"HTTP/1.1 204")
        monkeypatch.setattr(http_connections, "REQUEST_S", 0.05)
        client.sendall(b"x")
        assert client.recv(1_000) == b""


GET = b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n"


def answer_to(address: Any, body: bytes = b"") -> tuple[HTTPResponse, bytes]:
    with closing(HTTPConnection(*address, timeout=30)) as client:
        client.request("POST", "/", body)
        answer = client.getresponse()
        return answer, answer.read()


def test_the_longest_idle_connection_gives_way(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lag, "STALL_S", 600)
    listener = listen("127.0.0.1", 0)
    with Server(no_content, [listener], 3), ExitStack() as held:
        clients = []
        for _ in range(5):
            clients.append(held.enter_context(socket.create_connection(listener.socket.getsockname(), 30)))
            clients[-1].sendall(GET)
            assert clients[-1].recv(1_000).startswith(b"HTTP/1.1 204")
        assert [client.recv(1_000) for client in clients[:2]] == [b"", b""]
        for client in clients[2:]:
            client.sendall(GET)
            assert client.recv(1_000).startswith(b"HTTP/1.1 204")


class Endless:
    """Answers GET without end, until the client has gone."""

    def __init__(self) -> None:
        self.has_ended = threading.Event()

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if scope["method"] != "GET":
            return await no_content(scope, receive, send)
        await receive()
        gone = asyncio.ensure_future(receive())
        await send({"type": "http.response.start", "status": 200})
        while not gone.done():
            await send({"type": "http.response.body", "body": bytes(1 << 20), "more_body": True})
            await asyncio.sleep(0)
        return self.has_ended.set()


@pytest.mark.parametrize(
    "sent",
    [b"", GET[:20], b"POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\nx", GET],
    ids=["nothing", "half a head", "half a body", "an unread answer"],
)
def test_a_stalled_connection_gives_way(monkeypatch: pytest.MonkeyPatch, sent: bytes) -> None:
    monkeypatch.setattr(lag, "STALL_S", 0.05)
    listener = listen("127.0.0.1", 0)
    address = listener.socket.getsockname()
    with Server(Endless(), [listener], 1), socket.create_connection(address, 30) as stalled:
        stalled.sendall(sent)
        wait_until(lambda: answer_to(address)[0].status == 204, 30, "a free connection")
        with suppress(ConnectionResetError):
            while stalled.recv(1 << 20):
                pass


def test_an_answer_that_nobody_reads_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_connections, "_WATCH_S", 0.01)
    listener, app = listen("127.0.0.1", 0), Endless()
    with Server(app, [listener], 8), socket.create_connection(listener.socket.getsockname(), 30) as client:
        client.sendall(GET)
        assert client.recv(12) == b"HTTP/1.1 200"
        monkeypatch.setattr(http_connections, "REQUEST_S", 0.05)
        assert app.has_ended.wait(30)


def test_a_client_that_waits_for_its_answer_stays_and_another_is_told_the_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(lag, "STALL_S", 0)
    monkeypatch.setattr(http_connections, "_REFUSED_S", 30)
    has_begun, may_answer = threading.Event(), threading.Event()

    async def slow(scope: Any, receive: Any, send: Any) -> None:
        has_begun.set()
        await asyncio.to_thread(may_answer.wait, 30)
        await no_content(scope, receive, send)

    listener = listen("127.0.0.1", 0)
    address = listener.socket.getsockname()
    with Server(slow, [listener], 1), socket.create_connection(address, 30) as waiting:
        waiting.sendall(GET)
        assert has_begun.wait(30)
        answer, body = answer_to(address, bytes(8 << 20))  # it is still sending when the server refuses
        assert (answer.status, answer.headers["retry-after"]) == (503, "2")
        assert json.loads(body)["error"] == "the server takes 1 connection at once, and all are in use"
        may_answer.set()
        assert waiting.recv(1_000).startswith(b"HTTP/1.1 204")


@pytest.mark.parametrize(
    ("first_bytes", "bytes_per_s", "is_stalled"),
    [(0, 1, True), (1 << 30, 1, True), (0, lag.LEAST_BYTES_PER_S // 2, True), (0, lag.LEAST_BYTES_PER_S, False)],
)
def test_a_transfer_below_the_least_rate_has_stalled(first_bytes: int, bytes_per_s: int, is_stalled: bool) -> None:
    now_s = 0
    transfer = lag.Lag(lambda: now_s)
    transfer.note(first_bytes)
    assert not transfer.is_stalled()
    for _ in range(5):
        now_s += 1
        transfer.note(bytes_per_s)
    assert transfer.is_stalled() == is_stalled


def test_a_renewed_certificate_is_served_once_its_key_is_there(pem, tmp_path):
    def install(name, *endings):
        for ending in endings:
            shutil.copy(pem / f"{name}.{ending}", tmp_path / "new")
            (tmp_path / "new").rename(tmp_path / ending)

    install("one", "pem", "key")
    listener = listen("127.0.0.1", 0, tls_context(str(tmp_path / "pem"), str(tmp_path / "key")))
    with Server(no_content, [listener], 8):
        for ending, served in (("pem", "one"), ("key", "two")):
            install("two", ending)
            assert ssl.get_server_certificate(listener.socket.getsockname()) == (pem / f"{served}.pem").read_text()
