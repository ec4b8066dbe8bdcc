"""Serve an application on several sockets, with limits for slow and broken clients."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Self

import httptools
import uvicorn
import uvloop
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from surecount.errors import SurecountError

LOCAL = ("127.0.0.1", "localhost", "::1")
"""Hosts whose addresses only this machine reaches."""
REQUEST_S = 60.0
"""A client has this time for a whole request, and after it connects."""
HEAD_BYTES = 64 << 10
"""The largest head of a request."""
_IDLE_S = 75
_CLOSING_S = 5
_BUSY = b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 5\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"


@dataclass(frozen=True)
class Listener:
    """An open socket, and the context for TLS."""

    socket: socket.socket
    tls: ssl.SSLContext | None = None

    @property
    def url(self) -> str:
        """The root of all addresses; the path of a Unix socket."""
        name = self.socket.getsockname()
        if isinstance(name, str):
            return name
        host = f"[{name[0]}]" if ":" in name[0] else name[0]
        return f"http{'s' if self.tls else ''}://{host}:{name[1]}"


def listen(host: str, port: int, tls: ssl.SSLContext | None = None, *, with_ipv4: bool = False) -> Listener:
    """Listen at a TCP address. ``with_ipv4`` lets clients of IPv4 reach the address ``::``. Raises OSError."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    found = socket.create_server((host, port), family=family, backlog=1_024, dualstack_ipv6=with_ipv4)
    # Connections inherit it. Otherwise the second part of an answer waits 40 ms for the client to confirm the first.
    found.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return Listener(found, tls)


def listen_unix(path: Path) -> Listener:
    """Listen at a Unix socket, for this user only. A socket that nobody serves is replaced. Raises OSError."""
    found = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        if path.is_socket() and probe.connect_ex(str(path)) != 0:
            path.unlink()
    mask = os.umask(0o177)
    try:
        found.bind(str(path))
    finally:
        os.umask(mask)
    found.listen(1_024)
    return Listener(found)


def tls_context(cert_file: str, key_file: str) -> ssl.SSLContext:
    """The context for HTTPS, which serves renewed files. Raises SurecountError if a file cannot be used."""
    renewing = _Renewing(cert_file, key_file)
    renewing.context.sni_callback = renewing.choose
    return renewing.context


class _Renewing:
    """Loads a certificate again when its files have changed. While they do not match, it serves the one before."""

    def __init__(self, cert_file: str, key_file: str) -> None:
        self._files = cert_file, key_file
        self._loaded = self._marks()
        self.context = _loaded_context(*self._files)

    def choose(self, connection: ssl.SSLObject | ssl.SSLSocket, *_: object) -> None:
        """Runs in each handshake."""
        if (marks := self._marks()) != self._loaded:
            with suppress(SurecountError):
                self.context, self._loaded = _loaded_context(*self._files), marks
        connection.context = self.context

    def _marks(self) -> list[tuple[int, int]]:
        try:
            found = [Path(os.path.expandvars(file)).stat() for file in self._files]
        except OSError:
            return []
        return [(one.st_ino, one.st_ctime_ns) for one in found]


def _loaded_context(cert_file: str, key_file: str) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(os.path.expandvars(cert_file), os.path.expandvars(key_file))
    except (OSError, ssl.SSLError) as error:
        raise SurecountError(
            f"{cert_file} and {key_file} cannot be used for HTTPS: {error.strerror or error}",
            "give a certificate and its key as PEM files",
        ) from error
    return context


def _given(context: ssl.SSLContext, *_: object) -> ssl.SSLContext:
    return context


class _RestingServer(uvicorn.Server):
    """Sleeps until :meth:`stop`. uvicorn wakes ten times a second to look for that, and to renew the header Date."""

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        self._stopped = Future[None]()

    async def main_loop(self) -> None:
        await asyncio.wrap_future(self._stopped)

    def stop(self) -> None:
        """Begin the shutdown, from any thread."""
        if not self._stopped.done():
            self._stopped.set_result(None)


class Server:
    """Serves an application in a thread, as a context manager."""

    def __init__(self, app: Callable[..., Awaitable[None]], listeners: list[Listener], max_connections: int) -> None:
        protocol = type("Protocol", (_Protocol,), {"most": max_connections})
        self._listeners = listeners
        self._servers = [
            _RestingServer(
                uvicorn.Config(
                    app, http=protocol, ws="none", lifespan="off", interface="asgi3", loop="asyncio",
                    log_config=None, log_level="error", access_log=False, server_header=False, date_header=False,
                    proxy_headers=False, timeout_keep_alive=_IDLE_S, timeout_graceful_shutdown=_CLOSING_S,
                    ssl_context_factory=None if one.tls is None else partial(_given, one.tls),
                )
            )
            for one in listeners
        ]  # fmt: skip
        self._thread = threading.Thread(target=lambda: uvloop.run(self._serve()), name="http", daemon=True)

    async def _serve(self) -> None:
        await asyncio.gather(
            *(server.serve([one.socket]) for server, one in zip(self._servers, self._listeners, strict=True))
        )

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Answer the requests that are begun, then close all connections."""
        for server in self._servers:
            server.stop()
        self._thread.join()
        for one in self._listeners:
            one.socket.close()


class _Protocol(HttpToolsProtocol):
    """uvicorn's protocol, with limits on connections, on heads, and on the time of a request.

    It also declines offers of another protocol, which Java's default client makes. httptools ends such a request at
    its head, so the application would see an empty body.
    """

    most = 0

    def __init__(self, *arguments: Any, **named: Any) -> None:
        super().__init__(*arguments, **named)
        self._deadline: asyncio.TimerHandle | None = None
        self._is_in_head = False
        self._head_bytes = 0
        """The bytes since the last part of a body or the end of a head. They belong to a head, or to trailers."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Refuse the connection if there are too many."""
        super().connection_made(transport)
        self._expect(self.loop)
        if len(self.connections) > self.most:
            transport.write(_BUSY)
            transport.close()

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget the connection."""
        self._is_whole()
        super().connection_lost(exc)

    def data_received(self, data: bytes | memoryview) -> None:
        """Parse what has arrived. Close the connection if it is not HTTP/1, or if a head becomes too large."""
        self._unset_keepalive_if_required()
        self._head_bytes += len(data)
        rest = memoryview(data)
        try:
            while rest:
                try:
                    self.parser.feed_data(rest)
                    break
                except httptools.HttpParserUpgrade as offer:
                    rest = rest[offer.args[0] :]
                    self._decline_upgrade()
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):  # CONNECT remains an upgrade
            if self.cycle is not None:
                # The client takes the 400 for the answer to its last request, whose length may have been wrong.
                self.cycle.disconnected = True
            self.send_400_response("The request is not valid HTTP/1.1.")
        # Only now: the data may have held the end of the head, and a large body after it.
        if self._head_bytes > HEAD_BYTES:
            self.transport.abort()

    def _decline_upgrade(self) -> None:
        """Parse the head again without its offer, with a parser that then expects the body."""
        method, version = self.parser.get_method(), self.parser.get_http_version().encode()
        lines = [b"%s %s HTTP/%s" % (method, self.url, version)]
        lines += [b"%s: %s" % header for header in self.headers if header[0] != b"upgrade"]
        self.parser = httptools.HttpRequestParser(self)
        self.parser.set_dangerous_leniencies(lenient_data_after_close=True)  # as uvicorn does
        self.parser.feed_data(b"\r\n".join(lines) + b"\r\n\r\n")

    def on_message_begin(self) -> None:
        """Begin a request."""
        self._expect(self.loop)
        self._is_in_head = True
        super().on_message_begin()

    def on_header(self, name: bytes, value: bytes) -> None:
        """Keep a header, but no trailer."""
        if self._is_in_head:
            super().on_header(name, value)

    def on_headers_complete(self) -> None:
        """End the head, and start the application."""
        self._is_in_head, self._head_bytes = False, 0
        if not self.parser.should_upgrade():
            super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        """Pass on a part of the body."""
        self._head_bytes = 0
        super().on_body(body)

    def on_message_complete(self) -> None:
        """Note that the request is whole."""
        if self.parser.should_upgrade():
            return
        self._is_whole()
        if self.cycle.response_complete:
            self._expect(self.loop)  # a body that came after the answer has cancelled uvicorn's idle timeout
        super().on_message_complete()

    def _expect(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._deadline is None:
            self._deadline = loop.call_later(REQUEST_S, self.transport.abort)

    def _is_whole(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None
