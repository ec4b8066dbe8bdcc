"""The team's months, from December on. Each has three moments for actions.

They are its 10th, the day before its bill, and the hour after the bill. The meter is new on 1 January, so December's
first moment is then: the topics exist, and no job has run yet.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from tests.simulation.flink import Cluster
from tests.simulation.invoices.actions import NOTHING
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.team.behaviours import BEHAVIOURS
from tests.simulation.invoices.team.changes import CHANGES
from tests.simulation.invoices.team.files import TEAMS
from tests.simulation.invoices.team.producers import Producers
from tests.simulation.invoices.team.scripts import Scripts
from tests.simulation.world import World

MOMENTS = 3
"""Of a month."""
CHORES = ("replay", "recount", "rebuild")
"""What the team itself may do, once a job has run."""
_ORDINARY = 40
"""So many events come every other day."""
_RETENTION_CHECK_MS = 300_000
"""Kafka looks for old records so often."""


class TeamLife:
    """The team and its producers in one of TEAMS. ``_month`` is that of the calendar, from 1 on."""

    def __init__(self, world: World, cluster: Cluster, mode: str) -> None:
        self._world = world
        self.owner = Scripts(world, cluster, TEAMS[mode])
        self._producers = Producers(world, self.owner)
        self._month, self._moments_done = 1, 0

    def begin(self) -> None:
        self._wait_until(self._noon(1))
        self.owner.run("check", FILE)
        self.owner.run("topics", FILE, "--apply")

    def act(self, moment: str) -> None:
        """Take the actions of one moment, whose names are joined by ``+``."""
        for name in moment.split("+"):
            if name == NOTHING or (name in (*CHORES, *CHANGES) and self._moments_done == 0):
                continue
            # Without a closed period, a deploy restates only open windows, and not the month that waits for its bill.
            if name in CHANGES and self._moments_done % MOMENTS == 1 and not self.owner.invoices:
                continue
            self.owner.story.append(f"> {name}")
            if name == "replay":
                self.owner.replay()
            elif name == "recount":
                self.owner.recount(f"{self._noon(1) - timedelta(days=1):%Y-%m}")
            elif name == "rebuild":
                self.owner.rebuild()
            elif name in CHANGES:
                CHANGES[name](self.owner, self._producers)
            else:
                BEHAVIOURS[name](self._producers, name)
                self._producers.do_planned()
            self.owner.wait_for_jobs()

    def go_on(self) -> None:
        """Live until the next moment for actions. Raises Fault."""
        if self._moments_done == 0:
            self._submit()
            self._live_until(2)
        elif self._moments_done % MOMENTS == 0:
            self._month += 1
            self._live_until(1)
            self._live_until(2)
        elif self._moments_done % MOMENTS == 1:
            self._live_until(3)
            self.owner.ask_doctor()
            self.owner.bill(until=f"{self._noon(1):%Y-%m}")
        else:
            self._live_until(4)
            self.owner.settle()
            self._live_until(10)
            self.owner.settle()
        self._moments_done += 1

    def end(self) -> None:
        """Raise Fault if the team has met a refusal or a warning before any fault of a producer."""
        if self.owner.annoyance:
            raise self.owner.annoyance

    def _submit(self) -> None:
        self._world.advance(_RETENTION_CHECK_MS)
        self._world.kafka.apply_retention()
        self.owner.deploy({})
        self._send_ordinary()

    def _noon(self, day: int) -> datetime:
        return datetime(2025, self._month, day, 12, tzinfo=UTC)

    def _live_until(self, day: int) -> None:
        """Let time pass until noon of a day. Every other day, Kafka deletes old records, and ordinary events come."""
        while self._producers.now < self._noon(day):
            self._wait_until(min(self._noon(day), self._producers.now + timedelta(days=2)))
            self._world.kafka.apply_retention()
            self._send_ordinary()
        self.owner.story.append(f"{self._noon(day):%Y-%m-%d}")

    def _wait_until(self, time: datetime) -> None:
        self._world.advance(round(time.timestamp() * 1_000) - self._world.now_ms)

    def _send_ordinary(self) -> None:
        producers = self._producers
        producers.produce([producers.use(f"ordinary/{number % 3}", producers.now) for number in range(_ORDINARY)])
        self.owner.wait_for_jobs()
        producers.do_planned()
        self.owner.wait_for_jobs()
