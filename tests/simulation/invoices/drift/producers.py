"""The producers. They have a true usage, and spell it differently as time passes."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from itertools import count
from typing import Any, NamedTuple

from surecount.cluster.kafka import clients
from tests.simulation.invoices.drift.files import FIRST_CUSTOMERS, Setup
from tests.simulation.invoices.drift.usage import TrueUsage
from tests.simulation.invoices.rules import RAW
from tests.simulation.invoices.team.model import Use
from tests.simulation.world import World

BATCH = 3
"""So many ordinary events come at once."""
USAGE, BULK, PREVIEW, HEARTBEAT = "usage", "bulk", "preview", "heartbeat"
"""The values of the field ``type``. The first two are billed."""
KIND, EVENT = "kind", "event"
"""The header that each record has, and its value unless the record is a heartbeat."""

_RETRY_AFTER = timedelta(days=2)
"""The job takes a copy with another time for a duplicate only within the default horizon, which is one day."""


class Slip(Enum):
    """A way to spell one use wrongly."""

    QUOTES = auto()
    LOCAL_TIME = auto()
    CLOCK_RESET = auto()
    CLOCK_AHEAD = auto()

    def fields(self, use: Use, tokens_field: str) -> dict[str, str]:
        return {
            Slip.QUOTES: {tokens_field: str(use.tokens)},
            Slip.LOCAL_TIME: {"time": f"{use.time:%Y-%m-%d %H:%M:%S}"},
            Slip.CLOCK_RESET: {"time": f"2000-01-01T{use.time:%H:%M:%S}Z"},
            Slip.CLOCK_AHEAD: {"time": f"{use.time + timedelta(days=365):%Y-%m-%dT%H:%M:%SZ}"},
        }[self]


class Report(NamedTuple):
    """What a record stands for. Its producer ``can_resend`` it if it has a slip, and has kept the event."""

    use: Use
    slip: Slip | None = None
    can_resend: bool = False


class Producers:
    """Actions change the public members, which say how events are spelled from now on.

    - ``billed_types`` and ``free_types`` are those that events have had so far. Previews are events like any other.
    - ``former_customers`` have left, and still owe what they have used.
    - ``reports`` has the value of each record that stands for a use, unless that use was sent again correctly.
    """

    def __init__(self, world: World, usage: TrueUsage, setup: Setup) -> None:
        self._world, self._usage, self._setup = world, usage, setup
        self._numbers, self._records = count(1), count()
        self._ordinary: list[Use] = []
        self.tokens_field = "tokens"
        self.sends_seconds = False
        self.billed_types: list[str] = []
        self.free_types: list[str] = []
        self.has_sent_untyped = False
        self.sends_pings = False
        self.customers, self.former_customers = [*FIRST_CUSTOMERS], list[str]()
        self.reports: dict[str, Report] = {}

    @property
    def now(self) -> datetime:
        return datetime.fromtimestamp(self._world.now_ms // 1_000, UTC)

    def send_ordinary(self) -> None:
        """Send what each day brings. The last records are usage, which is all that a trial then sees."""
        if self.sends_pings:
            for value in ("ping", ""):
                self._produce(value, HEARTBEAT)
        if HEARTBEAT in self.free_types:
            self._produce(json.dumps({"type": HEARTBEAT, "time": f"{self.now:%Y-%m-%dT%H:%M:%SZ}"}), HEARTBEAT)
        if PREVIEW in self.free_types:
            self._produce(json.dumps(self._document(self._new_use(self.now)) | {"type": PREVIEW}))
        self._ordinary += [self.report(self.now) for _ in range(BATCH)]

    def send_junk(self) -> None:
        self._produce("GET / HTTP/1.1")

    def report(self, time: datetime, slip: Slip | None = None, *, can_resend: bool = False) -> Use:
        """Send a new use."""
        use = self._new_use(time)
        self._usage.add(use)
        self._send(Report(use, slip, can_resend))
        return use

    def resend(self, value: str) -> None:
        """Send the use of a rejected record again, correctly. That record then stands for nothing."""
        self._send(Report(self.reports.pop(value).use))

    def resend_with_new_id(self, use: Use) -> None:
        """Replace a void event. That is a new report, so it has today's price."""
        self._usage.add(use)
        self._send(Report(use), id=f"{use.id}-again")

    def retry(self, *, is_restamped: bool) -> None:
        """Send the newest event again that is some days old, if there is one. Kafka's timestamp is new in any case."""
        old = [use for use in self._ordinary if use.time <= self.now - _RETRY_AFTER and use.customer in self.customers]
        if not old:
            return
        use = old[-1]
        self._ordinary.remove(use)
        if is_restamped or self._setup.kafka_time:
            self._produce(json.dumps(self._document(use._replace(time=self.now))))
        else:
            self._produce(json.dumps(self._document(use)))

    def value_at(self, origin: str) -> str:
        """The value of the raw record at ``TOPIC:PARTITION:OFFSET``. It is empty if Kafka has none there."""
        for record in self._world.kafka.records(RAW):
            if origin == f"{RAW}:{record.partition()}:{record.offset()}":
                return record.value().decode()
        return ""

    def _new_use(self, time: datetime) -> Use:
        """Amounts grow by squares, so that two faults hardly cancel each other."""
        number = next(self._numbers)
        return Use(f"e{number}", time, self.customers[number % len(self.customers)], f"u{number}", 100 + number**2)

    def _document(self, use: Use) -> dict[str, Any]:
        document = {"id": use.id, "customer": use.customer, self.tokens_field: use.tokens}
        if not self._setup.kafka_time:
            document["time"] = f"{use.time:%Y-%m-%dT%H:%M:%SZ}"
        if self.sends_seconds:
            document["seconds"] = use.tokens % 60
        if self.billed_types:  # of two successive uses, one has an odd amount
            document["type"] = self.billed_types[use.tokens % len(self.billed_types)]
        return document

    def _send(self, report: Report, **fields: str) -> None:
        document = self._document(report.use) | fields
        if report.slip:
            document |= report.slip.fields(report.use, self.tokens_field)
        self.has_sent_untyped |= not self.billed_types
        value = json.dumps(document)
        self.reports[value] = report
        self._produce(value, stamp=report.use.time if self._setup.kafka_time else None)

    def _produce(self, value: str, kind: str = EVENT, stamp: datetime | None = None) -> None:
        """Write a record, to the partitions alternately. Without a ``stamp``, its timestamp is the present."""
        partition = next(self._records) % len(self._world.kafka.topic(RAW).logs)
        options = {"timestamp": round(stamp.timestamp() * 1_000)} if stamp else {}
        with self._world.as_actor():
            producer = clients.producer({"bootstrap.servers": "simulation"})
            producer.produce(RAW, value.encode(), partition=partition, headers=[(KIND, kind.encode())], **options)
            assert producer.flush() == 0
