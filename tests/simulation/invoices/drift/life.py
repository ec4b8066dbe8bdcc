"""The calendar of a drifting meter. It is new on 1 January 2025, and a month is billed on the next one's 3rd."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.rules import DAY
from tests.simulation.invoices.actions import NOTHING
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.drift.actions import ACTIONS, Team
from tests.simulation.invoices.drift.bills import Bills
from tests.simulation.invoices.drift.deploys import Deploys
from tests.simulation.invoices.drift.files import Setup
from tests.simulation.invoices.drift.producers import Producers
from tests.simulation.invoices.drift.rejects import Rejects
from tests.simulation.invoices.drift.terminal import CheckingTerminal
from tests.simulation.invoices.drift.usage import FIRST_DAY, TrueUsage, month_after
from tests.simulation.invoices.rules import RAW
from tests.simulation.world import World

BILLING_DAY = 3
_DATE = re.compile(r"\d\d-\d\d")
_ONE_DAY = timedelta(days=1)
_KEPT_DAYS = 7
_FOLLOW_EVERY = timedelta(days=_KEPT_DAYS - 1)
"""The continuous audit has to read each record before Kafka deletes it."""
_VIEW_FROM = FIRST_DAY + timedelta(days=100)
"""By default, Kafka keeps outputs for 69 days. From here on, only the view has those since January's close."""


class DriftLife:
    """A moment is one of ACTIONS, or a date such as ``01-14``: time then passes until that day's noon."""

    def __init__(self, world: World, cluster: Cluster, mode: str) -> None:
        self._world = world
        self._setup = setup = Setup.of(mode)
        self.owner = terminal = CheckingTerminal(world, cluster, setup)
        usage = TrueUsage(is_priced=setup.priced)
        self._producers = producers = Producers(world, usage, setup)
        deploys = Deploys(terminal, producers, usage, setup)
        rejects = Rejects(terminal, producers, usage, deploys)
        bills = Bills(terminal, producers, usage, deploys, rejects, world.folder)
        self.team = Team(setup, terminal, usage, producers, deploys, rejects, bills)
        self._followed_on = FIRST_DAY

    def begin(self) -> None:
        self._wait_until(FIRST_DAY)
        partitions = 2 if self._setup.split else 1
        if self._setup.week:
            self._world.kafka.create_topic(RAW, partitions, {"retention.ms": _KEPT_DAYS * DAY})
        self.owner.achieve("topics", FILE, "--apply", "--partitions", str(partitions), "--json")

    def act(self, moment: str) -> None:
        """Raises Fault."""
        if _DATE.fullmatch(moment):
            self._live_until(moment)
        elif moment != NOTHING:
            self.owner.story.append(f"> {moment}")
            ACTIONS[moment](self.team)
            self.owner.wait_for_jobs()

    def go_on(self) -> None:
        """Only a date lets time pass."""

    def end(self) -> None:
        """Raise Fault unless the books balance."""
        done = self.owner.run("audit", FILE)
        if done.code:
            raise Fault("the books do not balance", done.out + done.err)

    @property
    def _today(self) -> datetime:
        now = self._producers.now
        return datetime(now.year, now.month, now.day, tzinfo=UTC)

    def _live_until(self, date: str) -> None:
        """To be cheap, a history has events only on the days on which they matter."""
        self.team.deploys.begin()
        day = self._today
        while f"{day:%m-%d}" != date:
            day += _ONE_DAY
            is_billing_day = day.day == BILLING_DAY and day > month_after(FIRST_DAY)
            is_last_day = day + _ONE_DAY == month_after(day)
            is_audit_due = self._setup.week and day >= self._followed_on + _FOLLOW_EVERY
            if f"{day:%m-%d}" == date or is_billing_day or is_last_day or is_audit_due:
                self._live(day)
            if is_audit_due:
                self.owner.follow()
                self._followed_on = day
            if is_billing_day:
                self._bill()

    def _live(self, day: datetime) -> None:
        self._wait_until(day)
        self._world.kafka.apply_retention()
        self.owner.story.append(f"{day:%F}")
        self._producers.send_ordinary()
        self.owner.wait_for_jobs()

    def _bill(self) -> None:
        # The view's first run has to be before Kafka deletes an output, and the bills are 31 days apart at most.
        if self._today + timedelta(days=31) >= _VIEW_FROM:
            self.owner.achieve("view", FILE, "--once")
        self.team.bills.bill_last_month()

    def _wait_until(self, day: datetime) -> None:
        noon = day + timedelta(hours=12)
        self._world.advance(round(noon.timestamp() * 1_000) - self._world.now_ms)
