"""Tell a client that has stalled from one that is at work."""

from __future__ import annotations

from collections.abc import Callable

from surecount._util.clock import monotonic

LEAST_BYTES_PER_S = 16 << 10
STALL_S = 2.0


class Lag:
    """How far a transfer is behind the least rate. Neither single bytes nor a quick start hide a stall."""

    __slots__ = ("_clock", "since_s")

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self.since_s = clock()
        """The time until which the transfer has kept up."""

    def note(self, size: int) -> None:
        """Note transferred bytes."""
        self.since_s = min(self._clock(), self.since_s + size / LEAST_BYTES_PER_S)

    def is_stalled(self) -> bool:
        """Whether it is ``STALL_S`` behind."""
        return self._clock() - self.since_s >= STALL_S
