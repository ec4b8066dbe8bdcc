"""The team's producers, and their three ways to Kafka: a client, files, and the spool."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, timedelta
from itertools import count
from typing import Any

from surecount.cluster.kafka import clients
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.rules import RAW
from tests.simulation.invoices.team import spool
from tests.simulation.invoices.team.model import Use
from tests.simulation.invoices.team.scripts import Scripts
from tests.simulation.world import World

_CLOUDEVENT = {"specversion": "1.0", "source": "api", "type": "use"}


class Producers:
    """They tell the scripts' model of each use that Kafka, ``send`` or the spool has taken."""

    def __init__(self, world: World, scripts: Scripts) -> None:
        self._world, self._scripts = world, scripts
        self._numbers, self._records = count(1), count()
        self._planned: list[tuple[datetime, Callable[[], None]]] = []
        self.has_ids = scripts.rules.has_ids

    @property
    def now(self) -> datetime:
        return datetime.fromtimestamp(self._world.now_ms // 1_000, UTC)

    @property
    def has_sent(self) -> bool:
        return bool(self._scripts.uses)

    def admit_fault(self) -> None:
        self._scripts.may_be_refused = True

    def use(self, customer: str, time: datetime) -> Use:
        """A new use by a new user. It is not sent yet."""
        number = next(self._numbers)
        return Use(f"e{number}", time, customer, f"user{number}", 100 + number)

    def plan(self, delay: timedelta, work: Callable[[], None]) -> None:
        """Do something later, with the first ordinary events after the delay."""
        self._planned.append((self.now + delay, work))

    def do_planned(self) -> None:
        due = [work for time, work in self._planned if time <= self.now]
        self._planned = [(time, work) for time, work in self._planned if time > self.now]
        for work in due:
            work()

    def produce(self, uses: Sequence[Use], **fields: Callable[[Use], object]) -> None:
        """Write uses with Kafka's client, to the partitions in turn. ``fields`` spell some values in another way."""
        partitions = len(self._world.kafka.topic(RAW).logs)
        with self._world.as_actor():
            producer = clients.producer({"bootstrap.servers": "simulation"})
            for use in uses:
                document = self._document(use) | {name: spell(use) for name, spell in fields.items()}
                producer.produce(RAW, json.dumps(document), partition=next(self._records) % partitions)
            assert producer.flush() == 0
        self._scripts.uses += uses

    def send_file(self, uses: Sequence[Use], folder: str) -> None:
        """Write uses to a file in a folder, and send it. The same uses give the same name and the same bytes."""
        name = f"{folder}/from-{uses[0].id}.jsonl"
        (self._world.folder / folder).mkdir(exist_ok=True)
        (self._world.folder / name).write_text("".join(json.dumps(self._document(use)) + "\n" for use in uses))
        if self._scripts.run("send", FILE, name).code == 0:
            self._scripts.uses += uses

    def post(self, uses: Sequence[Use]) -> None:
        """Post uses to the spool, as CloudEvents."""
        body = json.dumps([_CLOUDEVENT | self._document(use) for use in uses])
        status = spool.post(self._world, body.encode(), "application/cloudevents-batch+json")
        self._scripts.story.append(f"  POST /events  # status {status}")
        if status == 200:
            self._scripts.uses += uses
        else:
            self._scripts.note_complaint("the spool refuses", f"status {status}")

    def _document(self, use: Use) -> dict[str, Any]:
        if self._scripts.rules.source["event_time"]["unit"] == "d":
            return use._asdict() | {"time": (use.time.date() - date(1970, 1, 1)).days}
        return use._asdict() | {"time": f"{use.time:%Y-%m-%dT%H:%M:%SZ}"}
