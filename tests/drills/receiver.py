"""Receive what Alertmanager sends, as a pager would."""

from __future__ import annotations

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from surecount.cluster.local.ports import HOST
from tests.drills.judging import Notice


class Receiver:
    """A webhook receiver, as a context manager. ``notices`` are in the order in which they came."""

    def __init__(self) -> None:
        self.notices: list[Notice] = []
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                """Note the alerts of a message."""
                receiver.note(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *arguments: object) -> None:
                """Log nothing."""

        self._server = ThreadingHTTPServer((HOST, 0), Handler)

    @property
    def url(self) -> str:
        """The address for Alertmanager."""
        return f"http://{HOST}:{self._server.server_port}/"

    def note(self, message: Any) -> None:
        """Note the alerts of a message in Alertmanager's format."""
        at_s = time.time()
        self.notices += [
            Notice(alert["labels"], alert["annotations"].get("summary", ""), alert["status"] == "firing", at_s)
            for alert in message["alerts"]
        ]

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, name="alert receiver", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()
