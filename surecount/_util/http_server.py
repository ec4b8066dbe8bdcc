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
from typing import Self

import uvicorn
import uvloop

from surecount._util.http_connections import Connection, Seats
from surecount.errors import SurecountError

LOCAL = ("127.0.0.1", "localhost", "::1")
"""Hosts whose addresses only this machine reaches."""
_IDLE_S = 75
_CLOSING_S = 5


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
        protocol = type("Protocol", (Connection,), {"seats": Seats(max_connections)})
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
