"""Sockets and TLS of the HTTP server. Its limits are also tested with a spool, in spool/test_http.py."""

from __future__ import annotations

import shutil
import socket
import ssl
import stat
from pathlib import Path
from typing import Any

import pytest

from surecount._util import http_server
from surecount._util.http_server import HEAD_BYTES, Server, listen, listen_unix, tls_context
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
        monkeypatch.setattr(http_server, "REQUEST_S", 0.05)
        client.sendall(b"x")
        assert client.recv(1_000) == b""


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
