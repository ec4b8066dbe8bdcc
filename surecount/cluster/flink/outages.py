"""Wait for a storage that is down, where nobody would repeat what has failed: in the ``main()`` of a job."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import wraps

from surecount._util import clock
from surecount.errors import SurecountError

_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 0.5, 10.0


class OutageError(SurecountError):
    """A storage has failed in a way that may pass: it does not answer, throttles, or has an error of its own."""


@dataclass
class _Patience:
    """``left_s`` is the time for all further outages together. ``final`` is the error that has used it up."""

    left_s: float
    on_note: Callable[[str], None]
    final: OutageError | None = None


_patience: ContextVar[_Patience | None] = ContextVar("patience", default=None)


@contextmanager
def waited_for(seconds: float, on_note: Callable[[str], None]) -> Iterator[None]:
    """In this block, repeat each request to a storage that fails, for ``seconds`` in all.

    After that, all further requests fail, too. So a check that takes an error for an unknown fact cannot be followed by
    a write to the run ledger.
    """
    token = _patience.set(_Patience(seconds, on_note))
    try:
        yield
    finally:
        _patience.reset(token)


def repeatable[**P, T](request: Callable[P, T]) -> Callable[P, T]:
    """Mark a function that :func:`waited_for` may call again after an :class:`OutageError`."""

    @wraps(request)
    def repeated(*arguments: P.args, **options: P.kwargs) -> T:
        patience = _patience.get()
        if patience is None:
            return request(*arguments, **options)
        pause_s = _FIRST_PAUSE_S
        while patience.final is None:
            began = clock.monotonic()
            try:
                return request(*arguments, **options)
            except OutageError as error:
                if patience.left_s <= 0:
                    patience.final = error
                    break
                patience.on_note(f"waiting for the storage: {error.message}")
            clock.sleep(pause_s)
            patience.left_s -= clock.monotonic() - began
            pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)
        raise patience.final

    return repeated
