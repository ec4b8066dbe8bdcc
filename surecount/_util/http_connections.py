"""The connections of the HTTP server, and their limits. No client may hold what another one needs."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import httptools
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from surecount._util.lag import Lag
from surecount._util.wording import plural

REQUEST_S = 60.0
"""A client has this time for a whole request, and after it connects."""
HEAD_BYTES = 64 << 10
"""The largest head of a request."""
_REFUSED_S = 2.0
"""A client that is refused has this time to read why."""
_WATCH_S = 0.5
_RETRY_S = 2


class Seats:
    """The connections that a server keeps at once. If none is free, an idle or stalled one gives way."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._taken: set[Connection] = set()

    def take(self, connection: Connection) -> bool:
        """Admit a connection. Returns False if all others are at work."""
        if len(self._taken) >= self._most and not self._free_one():
            return False
        self._taken.add(connection)
        return True

    def leave(self, connection: Connection) -> None:
        """Forget a connection."""
        self._taken.discard(connection)

    def refusal(self) -> bytes:
        """The answer to a client that is not admitted."""
        error = f"the server takes {plural(self._most, 'connections')} at once, and all are in use"
        body = json.dumps({"error": error, "hint": f"send it again after {_RETRY_S} s"}) + "\n"
        head = (
            "HTTP/1.1 503 Service Unavailable",
            f"retry-after: {_RETRY_S}",
            "content-type: application/json",
            f"content-length: {len(body)}",
            "connection: close",
        )
        return "\r\n".join([*head, "", body]).encode()

    def _free_one(self) -> bool:
        """Close the connection for which the server has waited longest. Returns False if it waits for none."""
        unused = [connection for connection in self._taken if connection.is_idle() or connection.is_stalled()]
        if not unused:
            return False
        oldest = min(unused, key=lambda connection: connection.lag.since_s)
        self._taken.remove(oldest)
        if oldest.is_idle():
            oldest.transport.close()
        else:
            oldest.transport.abort()  # closing would wait until the client has read
        return True


class Connection(HttpToolsProtocol):
    """uvicorn's protocol, with limits on connections, on heads, and on the time of a request or an unread answer.

    It also declines offers of another protocol, which Java's default client makes. httptools ends such a request at
    its head, so the application would see an empty body.
    """

    seats: Seats

    def __init__(self, *arguments: Any, **named: Any) -> None:
        super().__init__(*arguments, **named)
        self._deadline: asyncio.TimerHandle | None = None
        self._watch: asyncio.TimerHandle | None = None
        self._is_refused = False
        self.lag = Lag()
        """How long the client has made the server wait: for the next request, the rest of one, or to read an answer."""
        self._is_in_head = False
        self._head_bytes = 0
        """The bytes since the last part of a body or the end of a head. They belong to a head, or to trailers."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Refuse the connection if there are too many."""
        super().connection_made(transport)
        if self.seats.take(self):
            self._expect(self.loop)
            return
        transport.write(self.seats.refusal())
        # If the connection closed now, a client that is still sending would get a reset instead of the answer.
        self._is_refused = True
        self._deadline = self.loop.call_later(_REFUSED_S, transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget the connection."""
        self.seats.leave(self)
        self._is_whole()
        self._stop_watching()
        super().connection_lost(exc)

    def is_idle(self) -> bool:
        """Whether the last answer is sent, and no request has begun since."""
        is_answered = self.cycle is not None and self.cycle.response_complete
        return is_answered and self._deadline is None and not self.transport.get_write_buffer_size()

    def is_stalled(self) -> bool:
        """Whether the client is too slow to send its request, or to read its answer."""
        has_turn = self._deadline is not None or self.transport.get_write_buffer_size() > 0
        return has_turn and self.lag.is_stalled()

    def on_response_complete(self) -> None:
        """Begin to wait for the next request."""
        self.lag = Lag()
        super().on_response_complete()

    def pause_writing(self) -> None:
        """Begin to wait for the client to read."""
        super().pause_writing()
        self.lag = Lag()
        self._watch = self.loop.call_later(_WATCH_S, self._watch_reader, self.transport.get_write_buffer_size(), 0.0)

    def resume_writing(self) -> None:
        """Note that the client has read."""
        self._stop_watching()
        super().resume_writing()

    def _watch_reader(self, unsent_before: int, still_s: float) -> None:
        """End the connection if the client reads nothing for ``REQUEST_S``. Its answer would hold memory forever."""
        unsent = self.transport.get_write_buffer_size()
        self.lag.note(max(unsent_before - unsent, 0))
        still_s = 0.0 if unsent < unsent_before else still_s + _WATCH_S
        if still_s >= REQUEST_S:
            self.transport.abort()
        else:
            self._watch = self.loop.call_later(_WATCH_S, self._watch_reader, unsent, still_s)

    def _stop_watching(self) -> None:
        if self._watch is not None:
            self._watch.cancel()
            self._watch = None

    def data_received(self, data: bytes | memoryview) -> None:
        """Parse what has arrived. Close the connection if it is not HTTP/1, or if a head becomes too large."""
        if self._is_refused:
            return
        self._unset_keepalive_if_required()
        self.lag.note(len(data))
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
        self.lag = Lag()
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
