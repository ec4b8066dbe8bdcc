"""Outages and stalls that last longer than the transaction timeout, and the commands that are run meanwhile."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from tests.simulation.histories.desk import Desk
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.plan import PARALLELISMS
from tests.simulation.histories.rules import DAY, iso

_KINDS = ("stall", "kill", "kill", "cancel", "forget")
"""After a kill, Flink restarts the jobs. After the last two, the owner has to."""
_WAITING = "is waiting to be written again"


class Outages:
    """The model knows nothing of them: they must change no number."""

    def __init__(self, desk: Desk, random: Random) -> None:
        self._desk, self._stage, self._random = desk, desk.stage, random

    def during(self, work: Callable[[], object]) -> None:
        """Let a job stand still in the middle of a checkpoint of some ``work``. Afterwards all jobs run again."""
        self._stage.hold_next_commit(self._random)
        work()
        self._outlast_timeout()
        while self._random.random() < 0.4:
            if self._random.random() < 0.5:  # the transaction with the copy is lost, too
                self._stage.hold_next_commit(self._random)
                self._outlast_timeout()
            else:
                self._stage.work_a_little()
                self._stage.kill_jobs()

    def _outlast_timeout(self) -> None:
        kind = self._random.choice(_KINDS)
        aborted = self._stage.outlast_timeout(kind)
        self._desk.tell(f"    {kind}; aborted: {', '.join(aborted) or 'nothing'}")
        self._desk.counts[f"an outage that aborts {'a' if aborted else 'no'} checkpointed transaction"] += 1
        if any(not name.endswith("running") for name in aborted):
            self._expect_refusal()
        self._stage.release_jobs()
        if kind in ("cancel", "forget"):
            rescale = [f"--parallelism={self._random.choice(PARALLELISMS)}"] * (self._random.random() < 0.6)
            self._desk.must("start", *rescale)

    def _expect_refusal(self) -> None:
        """No command may judge the outputs now."""
        now_ms = self._stage.now_ms
        days = ("--from", iso(now_ms // DAY * DAY - 3 * DAY), "--to", iso(now_ms // DAY * DAY))
        commands = [("audit",), ("recount", *days, "--reason", "outage", "--yes"), ("void", "--settle", "--yes")]
        command, *arguments = self._random.choice(commands if self._desk.model.void else commands[:2])
        journal = self._desk.must("journal", "--json").out
        done = self._desk.run(command, *arguments, "--timeout=10 s")
        is_refused = done.code == 1 and _WAITING in " ".join(done.err.split())
        if not is_refused and command != "void":  # there may be nothing to settle
            raise Fault(f"{command} does not wait for aborted output", done)
        if self._desk.must("journal", "--json").out != journal:
            raise Fault(f"{command} writes while output is aborted", done)
