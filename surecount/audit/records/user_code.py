"""Call a user's function, and wait while it or the schema registry says that something is down."""

from __future__ import annotations

from collections.abc import Callable
from threading import current_thread, main_thread
from typing import Any

from surecount._util import clock, user_modules
from surecount._util.foreign_text import visible
from surecount.audit.records import reasons
from surecount.audit.records.reasons import RejectedError
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.errors import Retry, SurecountError

PATIENCE_S = 20.0
_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 0.1, 2.0


def retried[T](call: Callable[[], T]) -> T:
    """Call until it does not raise Retry. After ``PATIENCE_S``, raises NoAnswerError: an outage is no verdict."""
    deadline, pause_s = clock.monotonic() + PATIENCE_S, _FIRST_PAUSE_S
    while True:
        try:
            return call()
        except Retry as error:
            if clock.monotonic() >= deadline:
                raise _gave_up(error) from error
        clock.sleep(pause_s)
        pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)


def _gave_up(error: Retry) -> NoAnswerError:
    if isinstance(error, SurecountError):
        return NoAnswerError(f"the audit cannot decode records: {error.message}", error.hint)
    return NoAnswerError(
        f"the audit cannot decode records: your function still raises Retry: {visible(str(error)[:300])}",
        "audit again when what the function needs is back",
    )


def call_user_code[T](call: Callable[[], T], *expected: type[Exception], reason: str = reasons.DECODE_FAILED) -> T:
    """Call a user's code, and reject the record for ``reason`` if it raises. It is called again after Retry.

    ``expected`` exceptions pass through. All others become RejectedError, even SystemExit. Only a KeyboardInterrupt in
    the main thread ends the program, as the operator pressed Ctrl+C.
    """
    passing: tuple[type[Exception], ...] = (Retry, *expected)

    def guarded() -> T:
        try:
            return call()
        except passing:
            raise
        except BaseException as error:
            if isinstance(error, KeyboardInterrupt) and current_thread() is main_thread():
                raise
            raise RejectedError(reason) from error

    return retried(guarded)


def load(path: str, setting: str = "source.decode") -> Callable[[Any], object]:
    """Import the function ``module:name`` that a setting names. Raises SurecountError."""
    try:
        function = user_modules.function_at(path)
    except (ImportError, AttributeError) as error:
        raise SurecountError(
            f"{setting} = {path!r} cannot be loaded: {error}",
            "keep its module beside the pipeline file: the audit also needs it for records of earlier runs",
        ) from error
    if not callable(function):
        raise SurecountError(f"{setting} = {path!r} is {function!r}; it must be a function")
    return function  # type: ignore[no-any-return]
