"""Wait for a condition, with a deadline."""

from __future__ import annotations

from collections.abc import Callable

from surecount._util import clock
from surecount.errors import SurecountError


class WaitTimeoutError(SurecountError, TimeoutError):
    """The deadline passed. The message names the condition and the last value seen."""


def wait_until[T](
    condition: Callable[[], T],
    timeout_s: float,
    what: str,
    poll_s: float | None = None,
    *,
    seen: Callable[[], object] | None = None,
) -> T:
    """Call ``condition`` every ``poll_s`` seconds until its result is truthy, and return that result.

    Without ``poll_s``, the pause is a twentieth of the time waited so far, from 0.1 to 0.5 s. A long wait often means
    a busy machine, which frequent requests would slow down further.

    ``condition`` is called at least once, and once more after the deadline: on a slow machine it may have become true
    in the meantime. Its exceptions are not caught.

    After ``timeout_s`` seconds, raises :class:`WaitTimeoutError`. The message contains ``what`` and the result of
    ``seen()`` or, without ``seen``, the last result of ``condition``.
    """
    began = clock.monotonic()
    while True:
        waited_s = clock.monotonic() - began
        value = condition()
        if value:
            return value
        if waited_s >= timeout_s:
            last = seen() if seen is not None else value
            raise WaitTimeoutError(f"waited {timeout_s:g} s for {what}; last seen: {last!r}")
        clock.sleep(min(max(0.1, waited_s / 20), 0.5) if poll_s is None else poll_s)
