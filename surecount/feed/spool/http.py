"""Accept events over HTTP: ``POST /events``.

It is a plain ASGI application, because a framework would take more time than all the rest of a request.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

import orjson

from surecount._util import clock
from surecount._util.hosts import is_this_machine
from surecount._util.lag import Lag
from surecount.errors import SurecountError
from surecount.feed.spool.cloudevents import binary_attributes
from surecount.feed.spool.compression import decompress
from surecount.feed.spool.events import Entry
from surecount.feed.spool.keys import digest_of
from surecount.feed.spool.limits import Memory, Rates, RequestError, Share, Tokens
from surecount.feed.spool.log import Answer, Log
from surecount.feed.spool.requests import events, parse_query
from surecount.model.config import Pipeline

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Page = tuple[str, Callable[[], str]]
"""A content type, and a function that returns the text."""

_LINGER_S = 30
"""How long a client may go on sending a request that is refused."""

MEMORY_BYTES = 64 << 20
"""The memory of all requests that are read or written at a time."""
_LARGE_BYTES = 128 << 10
"""Larger requests, and compressed ones, are read in a thread, so that others need not wait."""
_LOOK_S = 0.5
"""How often a request that waits for its body looks whether it has to give way."""
_RETRY_S = 5
_HEALTH = "/healthz"
"""Needs no token."""
_OF_PROXIES = (b"forwarded", b"x-forwarded-", b"x-real-ip", b"via")
"""How the names of the headers begin that a proxy adds."""


class _GoneError(Exception):
    """The client has gone, and nothing of its request is accepted."""


class Application:
    """An ASGI application that accepts events.

    ``topics`` are the topics that clients may name. ``pages`` are served by their paths.
    """

    def __init__(self, pipeline: Pipeline, topics: list[str], log: Log, pages: Mapping[str, Page]) -> None:
        settings = pipeline.spool
        self._topics, self._log = topics, log
        self._pages: Mapping[str, Page] = {_HEALTH: ("text/plain", lambda: "ok\n"), **pages}
        self._max_ahead_ms, self._max_request = pipeline.source.max_ahead, settings.max_request
        self._key = tuple(settings.key.split(".")) if settings.key else None
        self._tokens, self._rates = Tokens(settings.token_file), Rates(settings.max_rate)
        self._has_tokens = settings.token_file is not None
        self._memory = Memory(max(MEMORY_BYTES, 2 * self._max_request))
        # One at a time: while it is read, a request takes many times the memory of its body.
        self._large = ThreadPoolExecutor(1, "spool large requests")
        self._answers = _Answers()
        self.refused = 0
        """Number of requests with events that were not accepted."""

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        """Answer a request."""
        path, method = scope["path"], scope["method"]
        whole = False
        try:
            headers: dict[bytes, bytes] = dict(scope["headers"])
            if not self._has_tokens and path != _HEALTH:
                _check_direct(scope, headers)
                _check_host(scope, headers)
            if path != _HEALTH:
                self._tokens.check(headers.get(b"authorization", b""))
            if path in self._pages and method == "GET":
                kind, text = self._pages[path]
                content = await asyncio.get_running_loop().run_in_executor(None, text)
                await _answer(send, 200, content.encode(), kind)
            elif path != "/events":
                raise RequestError(f"{path}: no such path", "send events with POST /events", 404)
            elif method != "POST":
                raise RequestError(f"{method}: no such method", "use POST", 405)
            else:
                client = scope["client"][0] if scope["client"] else ""
                self._rates.check(client)
                _check_browser(headers)
                _check_framing(scope["headers"], headers)
                with Share(self._memory) as share:
                    body = await self._read(headers, receive, share)
                    whole = True
                    count, answer = await self._accept(body, headers, scope["query_string"], share)
                if isinstance(answer, SurecountError):
                    raise answer
                self._rates.count(client, count)
                replayed = [(b"idempotent-replayed", b"true")] if answer == "known" else []
                await _answer(send, 200, b'{"accepted":%d}\n' % count, "application/json", replayed)
        except _GoneError:
            self.refused += 1
        except SurecountError as error:
            self.refused += path == "/events"
            await _refuse(send, error, None if whole else receive)

    async def _read(self, headers: Mapping[bytes, bytes], receive: Receive, share: Share) -> bytes:
        """Read a body, up to the limit."""
        if int(headers.get(b"content-length", 0)) > self._max_request:
            raise self._too_large()
        parts: list[bytes] = []
        size = 0
        message, lag = await receive(), Lag()
        try:
            while message["type"] != "http.disconnect":
                more: bytes = message["body"]
                share.take(len(more))
                parts.append(more)
                size += len(more)
                if size > self._max_request:
                    raise self._too_large()
                if not message["more_body"]:
                    if size != int(headers.get(b"content-length", size)):
                        raise RequestError("the body was not read whole", status=503, after_s=1)
                    return b"".join(parts)
                lag.note(len(more))
                message = await self._next_part(receive, lag)
            raise _GoneError
        finally:
            parts.clear()  # an error's traceback would keep them while the client is refused

    async def _next_part(self, receive: Receive, lag: Lag) -> Message:
        """Wait for more of a body. Raises RequestError if the client stalls while others may need its memory."""
        while not (self._memory.is_short and lag.is_stalled()):
            with suppress(TimeoutError):
                async with asyncio.timeout(_LOOK_S):
                    return await receive()
        raise RequestError("the body came too slowly, and other requests need its memory", status=503, after_s=1)

    def _too_large(self) -> RequestError:
        return RequestError(
            f"the request has more than {self._max_request:,} bytes", "send smaller batches, or raise "
            "spool.max_request", 413,
        )  # fmt: skip

    async def _accept(
        self, body: bytes, headers: Mapping[bytes, bytes], query: bytes, share: Share
    ) -> tuple[int, Answer]:
        """Append the events of a request, and wait until the disk has them. Returns their number and the answer."""
        loop = asyncio.get_running_loop()
        answer: asyncio.Future[Answer] = loop.create_future()
        append = partial(self._append, body, headers, query, share, partial(self._answers.give, loop, answer))
        is_large = len(body) > _LARGE_BYTES or b"content-encoding" in headers
        count = await loop.run_in_executor(self._large, append) if is_large else append()
        return count, await answer if count else "accepted"

    def _append(
        self,
        body: bytes,
        headers: Mapping[bytes, bytes],
        query: bytes,
        share: Share,
        done: Callable[[Answer], object],
    ) -> int:
        """Append the events of a body. Returns their number; without any, ``done`` is not called."""
        now_ms = clock.now_ms()
        given = parse_query(query)
        if given.topic is not None and given.topic not in self._topics:
            raise RequestError(f"topic {given.topic!r} is none of {', '.join(self._topics)}", "name one of them", 404)
        if given.time_ms is not None and given.time_ms > now_ms + self._max_ahead_ms:
            raise RequestError("time is in the future", "check the client's clock")
        if encoding := headers.get(b"content-encoding"):
            body = decompress(body, encoding.decode("latin-1").strip().lower(), self._max_request)
            share.take(len(body))
        attributes = binary_attributes(headers)
        found = events(body, headers.get(b"content-type", b"").decode("latin-1"), given, self._key, attributes)
        key = headers.get(b"idempotency-key", b"")
        if attributes:  # CloudEvents with equal data are different events
            query += orjson.dumps(attributes, option=orjson.OPT_SORT_KEYS)
        if found:
            self._log.append(Entry(found, now_ms, digest_of(key, query + b"\n" + body) if key else b""), done)
        return len(found)


class _Answers:
    """Brings answers of the log's thread to the event loop, many at a time."""

    def __init__(self) -> None:
        self._given: deque[tuple[asyncio.Future[Answer], Answer]] = deque()
        self._is_due = False

    def give(self, loop: asyncio.AbstractEventLoop, future: asyncio.Future[Answer], answer: Answer) -> None:
        """Answer a request, from any thread."""
        self._given.append((future, answer))
        if not self._is_due:
            self._is_due = True
            loop.call_soon_threadsafe(self._pass_on)

    def _pass_on(self) -> None:
        self._is_due = False
        while self._given:
            future, answer = self._given.popleft()
            if not future.done():
                future.set_result(answer)


def _check_direct(scope: Message, headers: Mapping[bytes, bytes]) -> None:
    """Raise RequestError for a request that a proxy has forwarded. It comes from this machine, but anybody sent it."""
    signs = [f"the header {name[:100].decode('latin-1')}" for name in headers if name.startswith(_OF_PROXIES)]
    # By default, nginx adds no header, and sends its target as Host. Only its version of HTTP tells it from a client.
    if scope.get("http_version") == "1.0":
        signs.append("HTTP/1.0")
    if signs:
        raise RequestError(
            f"without a token, a request from a proxy is refused, and this one has {signs[0]}",
            "set spool.token_file, and send a token",
            403,
        )


def _check_host(scope: Message, headers: Mapping[bytes, bytes]) -> None:
    """Raise RequestError for a foreign name. A web page's GET has one, and so has a proxy that keeps the Host.

    No web page reaches a Unix socket, or has the certificate for HTTPS.
    """
    host = headers.get(b"host", b"localhost").decode("latin-1")
    if not is_this_machine(host) and scope["client"] and scope["scheme"] == "http":
        raise RequestError(
            f"Host {host[:100]!r} is not this machine", "use 127.0.0.1 or localhost, or set spool.token_file", 403
        )


def _check_browser(headers: Mapping[bytes, bytes]) -> None:
    """Raise RequestError for a request of a web page: any page could send events to this machine."""
    if b"origin" in headers:
        raise RequestError("web pages may not send events", "send them from a program", 403)


def _check_framing(lines: list[tuple[bytes, bytes]], headers: Mapping[bytes, bytes]) -> None:
    """Raise RequestError unless the server knows where the body ends, and decodes it."""
    if b"transfer-encoding" in headers:
        if [value.lower() for name, value in lines if name == b"transfer-encoding"] != [b"chunked"]:
            raise RequestError("the only Transfer-Encoding is chunked", "name compression in Content-Encoding", 501)
    elif b"content-length" not in headers:
        raise RequestError("the body has no length", "send Content-Length, or Transfer-Encoding: chunked", 411)


async def _answer(
    send: Send,
    status: int,
    body: bytes,
    content_type: str,
    headers: list[tuple[bytes, bytes]] | None = None,
    *,
    ends: bool = True,
) -> None:
    about = [(b"content-type", content_type.encode()), (b"content-length", str(len(body)).encode()), *(headers or ())]
    await send({"type": "http.response.start", "status": status, "headers": about})
    await send({"type": "http.response.body", "body": body, "more_body": not ends})


async def _refuse(send: Send, error: SurecountError, unread: Receive | None) -> None:
    """Answer with an error.

    ``unread`` receives the rest of the request's body; None if all was read. The rest is discarded, and then the
    connection is closed.
    """
    status, after_s = (error.status, error.after_s) if isinstance(error, RequestError) else (503, _RETRY_S)
    headers = [(b"retry-after", str(after_s).encode())] if after_s else []
    headers += [(b"connection", b"close")] if unread else []
    headers += [(b"www-authenticate", b"Bearer")] if status == 401 else []
    body = orjson.dumps({"error": error.message, "hint": error.hint}) + b"\n"
    await _answer(send, status, body, "application/json", headers, ends=unread is None)
    if unread:
        # If the connection closed now, a client that is still sending would get a reset instead of the answer.
        with suppress(TimeoutError):
            async with asyncio.timeout(_LINGER_S):
                while (await unread()).get("more_body"):
                    pass
        await send({"type": "http.response.body"})
