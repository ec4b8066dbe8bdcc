"""When a process that is alive, but out of service, has to be restarted. Pure."""

from __future__ import annotations

from dataclasses import dataclass

LOOK_EVERY_S = 15.0
OUTAGE_S = 120.0
"""Several times what a change of the leader takes, or the restart of another process that this one needs."""
START_S = 1800.0
"""A start may recover a broker's log, or wait for other servers."""


@dataclass
class Patience:
    """The outages of one process, from its start on.

    It counts looks, and not the time between them: nobody knows what the process did while nobody looked.
    """

    _left_s: float = START_S

    def note_service(self) -> None:
        """Take note that the process is in service."""
        self._left_s = OUTAGE_S

    def has_run_out(self, *, is_in_service: bool) -> bool:
        """Take note of a look, one in ``LOOK_EVERY_S``, and return whether the process has to be restarted."""
        if is_in_service:
            self.note_service()
        else:
            self._left_s -= LOOK_EVERY_S
        return self._left_s < 0
