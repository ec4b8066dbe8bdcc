"""What clients may do: their tokens, their rates, and the memory of all requests."""

from __future__ import annotations

import hmac
import math
import os
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path
from typing import Self

from surecount._util import text_files
from surecount._util.clock import monotonic
from surecount._util.wording import plural
from surecount.errors import SurecountError

_READ_AGAIN_S = 1.0
_MOST_CLIENTS = 10_000


class RequestError(SurecountError):
    """A request is refused. ``status`` is that of HTTP. With ``after_s``, it may be accepted after that time."""

    def __init__(self, message: str, hint: str = "", status: int = 400, after_s: int = 0) -> None:
        super().__init__(message, hint or (f"send it again after {after_s} s" if after_s else ""))
        self.status, self.after_s = status, after_s


class Tokens:
    """The bearer tokens in a file, one a line. Lines that begin with ``#`` are comments.

    A token that is removed stops working within a second, also if the file is emptied or deleted. Raises SurecountError
    if the file has no token at the start.
    """

    def __init__(self, file: str | None, clock: Callable[[], float] = monotonic) -> None:
        self._file, self._clock = Path(os.path.expandvars(file)) if file else None, clock
        self._read_s = -math.inf
        self._tokens: list[bytes] = []
        if self._file:
            try:
                self._tokens = _tokens(self._file)
            except OSError as error:
                raise SurecountError(f"spool.token_file: {self._file}: {error.strerror}") from error
            except UnicodeError as error:
                raise SurecountError(f"spool.token_file: {self._file}: {error}", text_files.SAVE_AS_UTF8) from error
            if not self._tokens:
                raise SurecountError(f"spool.token_file: {self._file} has no token", "write one token a line")

    def check(self, authorization: bytes) -> None:
        """Raise RequestError if a header has none of the tokens, or if the file cannot be read."""
        if self._file is None or (self._clock() - self._read_s < _READ_AGAIN_S and self._has(authorization)):
            return
        # Also before each refusal: the token may be new, and many clients drop a batch that gets a 401.
        try:
            self._tokens = _tokens(self._file)
        except FileNotFoundError:
            self._tokens = []
        except OSError as error:
            raise RequestError(f"spool.token_file cannot be read: {error.strerror}", status=503, after_s=1) from error
        except UnicodeError as error:
            raise RequestError(f"spool.token_file cannot be read: {error}", status=503, after_s=1) from error
        self._read_s = self._clock()
        if not self._has(authorization):
            raise RequestError("the request needs a valid token", "send the header Authorization: Bearer TOKEN", 401)

    def _has(self, authorization: bytes) -> bool:
        scheme, _, given = authorization.partition(b" ")
        return scheme.lower() == b"bearer" and any(hmac.compare_digest(given, token) for token in self._tokens)


def _tokens(file: Path) -> list[bytes]:
    lines = map(bytes.strip, text_files.read(file).encode().splitlines())
    return [line for line in lines if line and not line.startswith(b"#")]


class Rates:
    """The events that each client address may send in a second; None for no limit."""

    def __init__(self, most: int | None, clock: Callable[[], float] = monotonic) -> None:
        self._most, self._clock = most, clock
        self._clients: OrderedDict[str, tuple[float, float]] = OrderedDict()

    def check(self, client: str) -> None:
        """Raise RequestError if a client has sent too many events."""
        if self._most is not None and (left := self._left(client)) <= 0:
            raise RequestError(
                f"more than {plural(self._most, 'events')} a second",
                status=429,
                after_s=1 + math.ceil(-left / self._most),
            )

    def count(self, client: str, events: int) -> None:
        """Count events that were accepted."""
        if self._most is not None:
            self._clients[client] = (self._left(client) - events, self._clock())
            self._clients.move_to_end(client)
            if len(self._clients) > _MOST_CLIENTS:
                self._clients.popitem(last=False)

    def _left(self, client: str) -> float:
        """How many events a client may send now. It is negative after a large request."""
        assert self._most is not None
        left, at_s = self._clients.get(client, (float(self._most), 0.0))
        return min(float(self._most), left + (self._clock() - at_s) * self._most)


class Memory:
    """The memory of all requests."""

    def __init__(self, most: int) -> None:
        self.most = most
        self.used = 0

    @property
    def is_short(self) -> bool:
        """Whether the largest request may not fit. That has at most half of the memory."""
        return 2 * self.used > self.most


class Share:
    """A request's part of the memory, until the end of the block."""

    def __init__(self, memory: Memory) -> None:
        self._memory, self._size = memory, 0

    def take(self, size: int) -> None:
        """Take memory. Raises RequestError if too much is used."""
        # Two threads call this. It needs no lock while it has no call or loop: CPython switches threads only there.
        if self._memory.used + size > self._memory.most:
            raise self._busy()
        self._memory.used += size
        self._size += size

    def _busy(self) -> RequestError:
        limit = f"all together may have {self._memory.most:,} bytes"
        return RequestError(f"the spool is busy with other requests: {limit}", status=503, after_s=1)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._memory.used -= self._size
