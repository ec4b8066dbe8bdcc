"""A TCP proxy that breaks connections at a given statement.

Toxiproxy breaks them after some time or some bytes, and cannot tell a COMMIT from a COPY.
"""

from __future__ import annotations

import socket
import struct
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import Literal

How = Literal["cut", "answer", "silent"]

_RESET = struct.pack("ii", 1, 0)


@dataclass
class Break:
    """Break the next connection on which a client sends ``step``.

    - ``cut``: the connection ends before the server hears of the step.
    - ``answer``: it ends before the client hears the server's answer.
    - ``silent``: it stays open, but nothing passes any more.

    Before that, ``strike`` is called with the client's port. ``happened`` is set afterwards.
    """

    step: bytes
    how: How = "cut"
    strike: Callable[[int], object] = lambda _: None
    happened: threading.Event = field(default_factory=threading.Event)

    def __call__(self, port: int) -> None:
        self.strike(port)
        self.happened.set()


class Proxy:
    """Passes bytes between clients and a server, ``delay_s`` later. While it ``is_down``, it refuses connections."""

    def __init__(self, port: int) -> None:
        self._to = port
        self.delay_s, self.is_down = 0.0, False
        self._next: Break | None = None
        self._clients: set[socket.socket] = set()
        self._lock = threading.Lock()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        """End all connections, and take no new ones."""
        self._listener.close()
        self.reset()

    def once(self, fault: Break) -> Break:
        """Break one connection."""
        with self._lock:
            self._next = fault
        return fault

    def reset(self) -> None:
        """Reset all connections."""
        with self._lock:
            clients, self._clients = self._clients, set()
        for client in clients:
            _reset(client)

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                if self.is_down:
                    _reset(client)
                    continue
                with self._lock:
                    self._clients.add(client)
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        broken: list[Break] = []
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self._to)) as server, ExitStack() as end:
            # Also after a killed client's reset. It wakes the other thread, without which the socket would stay open.
            end.callback(server.shutdown, socket.SHUT_RDWR)
            port = client.getpeername()[1]
            threading.Thread(target=self._answer, args=(server, client, port, broken), daemon=True).start()
            while data := client.recv(1 << 16):
                self._delay()
                if not broken and (fault := self._due(data)) is not None:
                    broken.append(fault)
                    if fault.how != "answer":
                        fault(port)
                if not broken or broken[0].how == "answer":
                    server.sendall(data)
                elif broken[0].how == "cut":
                    break
        with self._lock:
            self._clients.discard(client)

    def _answer(self, server: socket.socket, client: socket.socket, port: int, broken: list[Break]) -> None:
        with suppress(OSError):
            while data := server.recv(1 << 16):
                self._delay()
                if not broken:
                    client.sendall(data)
                elif broken[0].how == "answer":
                    broken[0](port)
                    break
            if not broken or broken[0].how != "silent":
                client.shutdown(socket.SHUT_RDWR)

    def _delay(self) -> None:
        if self.delay_s:
            time.sleep(self.delay_s)  # this is the latency

    def _due(self, data: bytes) -> Break | None:
        with self._lock:
            if self._next is None or self._next.step not in data:
                return None
            fault, self._next = self._next, None
            return fault


def _reset(client: socket.socket) -> None:
    with suppress(OSError):
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
        client.shutdown(socket.SHUT_RD)  # wakes the thread that reads from it
        client.close()
