"""Wait with backoff while decoding raises :class:`surecount.errors.Retry`: an outage is not a bad record."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Generator
from typing import TypeVar

from surecount.engine import failures
from surecount.errors import Retry, SurecountError

T = TypeVar("T")
R = TypeVar("R")

FIRST_PAUSE_S = 0.25
MAX_PAUSE_S = 10.0

_LOG = logging.getLogger(__name__)


def patiently(
    attempt: Callable[[], T], report: Callable[[str], R], sleep: Callable[[float], None] = time.sleep
) -> Generator[R, None, T]:
    """Call ``attempt`` until it does not raise Retry, and return its result.

    While it waits, it yields the ``report`` of the reason several times a second, and at the end that of an empty text.
    """
    pause_s, logged = FIRST_PAUSE_S, ""
    while True:
        try:
            result = attempt()
        except Retry as error:
            why = _reason(error)
        else:
            if logged:
                _LOG.warning("decoding continues")
                yield report("")
            return result
        if why != logged:
            _LOG.warning("decoding waits: %s", logged := why)
        for _ in range(round(pause_s / FIRST_PAUSE_S)):
            yield report(why)
            sleep(FIRST_PAUSE_S)
        pause_s = min(2 * pause_s, MAX_PAUSE_S)


def _reason(error: Retry) -> str:
    if isinstance(error, SurecountError):
        return failures.printable("; ".join(filter(None, (error.message, error.hint))))
    return failures.printable(f"your function raised {failures.text_of(error)}")
