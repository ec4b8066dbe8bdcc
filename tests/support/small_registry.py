"""A small schema registry on loopback that fails on request."""

from __future__ import annotations

import json
import ssl
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, quote, urlsplit


def framed(schema_id: int, value: bytes) -> bytes:
    """A value in Confluent's wire format."""
    return b"\0" + schema_id.to_bytes(4, "big") + value


class SmallRegistry(ThreadingHTTPServer):
    """Answers every request with ``fault``, a status and a body, if that is set. Answers wait for ``is_awake``."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.schemas: dict[int, dict[str, Any]] = {}
        self.unlisted: set[int] = set()
        self.has_list = True
        self.login: str | None = None
        self.fault: tuple[int, bytes] | None = None
        self.routes: dict[str, tuple[int, Any]] = {}
        """Answers by the beginning of a request's path and query. The first that fits counts."""
        self.token: str | None = None
        self.asked: list[str] = []
        self.is_awake = threading.Event()
        self.is_awake.set()

    def add(self, schema_id: int, kind: str, text: str, /, **references: int) -> None:
        """Add a schema. Its subject is its id; ``references`` are ids by name."""
        named = [{"name": name, "subject": str(other), "version": 1} for name, other in references.items()]
        self.schemas[schema_id] = {"schema": text, "schemaType": kind, "references": named}

    def hold(self, subject: str, *ids: int) -> None:
        """Make schemas the versions of a subject, and name it among the subjects of their ids."""
        path = f"/subjects/{quote(subject, safe='')}/versions"
        self.routes[f"{path}?"] = 200, [*range(1, len(ids) + 1)]
        self.routes.setdefault("/subjects?", (200, []))[1].append(subject)
        for version, schema_id in enumerate(ids, 1):
            self.routes[f"{path}/{version}?"] = 200, self.schemas[schema_id] | {"id": schema_id}
            pairs = self.routes.setdefault(f"/schemas/ids/{schema_id}/versions", (200, []))[1]
            pairs.append({"subject": subject, "version": version})

    def answer(self, target: str, authorization: str | None) -> tuple[int, Any]:
        url = urlsplit(target)
        if self.login and authorization != f"Basic {b64encode(self.login.encode()).decode()}":
            return 401, {"error_code": 401, "message": "Unauthorized"}
        if self.token and authorization != f"Bearer {self.token}":
            return 401, {"error_code": 401, "message": "Unauthorized"}
        if routed := [answer for start, answer in self.routes.items() if target.startswith(start)]:
            return routed[0]
        match url.path.split("/")[1:]:
            case ["schemas"] if self.has_list:
                offset = int(parse_qs(url.query)["offset"][0])
                return 200, [{"id": one} for one in sorted(self.schemas.keys() - self.unlisted)][offset : offset + 2]
            case ["schemas", "ids", number] | ["subjects", number, "versions", _]:
                known = self.schemas.get(int(number)) if number.isdigit() else None
                return (200, known) if known else (404, {"error_code": 40403, "message": "Schema not found"})
        return 404, {"error_code": 404, "message": "HTTP 404 Not Found"}


class _Handler(BaseHTTPRequestHandler):
    server: SmallRegistry

    def do_GET(self) -> None:
        self.server.asked.append(self.path)
        self.server.is_awake.wait()
        status, content = self.server.fault or self.server.answer(self.path, self.headers["Authorization"])
        with suppress(OSError):  # the client has given up
            self.send_response(status)
            self.send_header("Location", f"{self.server.url}/elsewhere")
            self.end_headers()
            self.wfile.write(content if isinstance(content, bytes) else json.dumps(content).encode())

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def small_registry(tls: ssl.SSLContext | None = None) -> Iterator[SmallRegistry]:
    """Run a registry without schemas."""
    with SmallRegistry() as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
            server.url = server.url.replace("http", "https")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.is_awake.set()
            server.shutdown()
