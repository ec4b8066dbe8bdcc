"""Read ranges of offsets. Shared by the recounts of all jobs."""

from __future__ import annotations

from collections.abc import Callable

from surecount import _released
from surecount.history.log import Reader

Progress = Callable[[int, int], None]
"""Called with the number of offsets read so far, and their total."""


def input_is_next(sources: Reader, outputs: Reader, spread_ms: int) -> bool:
    """Whether to read input next. It is read ahead of the outputs by the event time in which results follow."""
    if sources.done or outputs.done:
        return not sources.done
    ahead, behind = sources.clock, outputs.clock
    if ahead is None or behind is None:
        return ahead is None
    return ahead <= behind + spread_ms


__getattr__ = _released.names(history_names="appended_at first_appended")
