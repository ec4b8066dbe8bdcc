"""Look again before a command reports a broken check, so that a short hiccup is no alarm."""

from __future__ import annotations

from collections.abc import Callable

from surecount._util import clock

LOOKS = 3
PAUSE_S = 2.0


def confirmed[T](look: Callable[[], T], is_in_doubt: Callable[[T], bool]) -> T:
    """Call ``look`` until its result is not in doubt, ``LOOKS`` times at most. Returns the last result."""
    for _ in range(LOOKS - 1):
        if not is_in_doubt(result := look()):
            return result
        clock.sleep(PAUSE_S)
    return look()
