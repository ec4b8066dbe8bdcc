"""When a process that is alive, but out of service, has to be restarted. Pure; times are of the monotonic clock."""

from __future__ import annotations

from dataclasses import dataclass

LOOK_EVERY_S = 15.0
OUTAGE_S = 120.0
"""Several times what a change of the leader takes, or the restart of another process that this one needs."""
START_S = 1800.0
"""A start may recover a broker's log, or wait for other servers."""


@dataclass
class Patience:
    """The outages of one process, from its start on."""

    _limit_s: float = START_S
    _failing_since_s: float | None = None

    def has_run_out(self, now_s: float, *, is_in_service: bool) -> bool:
        """Take note of a look at the process, and return whether it has to be restarted."""
        if is_in_service:
            self._limit_s, self._failing_since_s = OUTAGE_S, None
            return False
        # From the first failure, not the last success: the whole machine may have been paused in between.
        if self._failing_since_s is None:
            self._failing_since_s = now_s
        return now_s - self._failing_since_s >= self._limit_s
