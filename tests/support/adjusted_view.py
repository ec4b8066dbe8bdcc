"""Histories of results, corrections, recounts and voids (docs/internals/journal.md), and their right answers."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from decimal import Context, Decimal
from types import SimpleNamespace
from typing import Any

from surecount.answers.view.batch import Batch
from surecount.answers.view.contents import read_contents
from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.positions import Position, Positions
from surecount.answers.view.store import Store
from surecount.audit.books.report import Report
from surecount.audit.proofs.view.tables import TableAudit
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.deletions.retention import NO_EVIDENCE
from surecount.model.config import Pipeline
from tests.support.measured_view import NUMBERS, Event, encoded, measures_of, output, stamp

RESULTS, CORRECTIONS = "shop.results", "shop.corrections"
PARTITIONS = 2


@dataclass
class Topics:
    """Results and corrections in memory."""

    records: dict[TopicPartition, list[bytes]] = field(
        default_factory=lambda: {(topic, n): [] for topic in (RESULTS, CORRECTIONS) for n in range(PARTITIONS)}
    )
    entries: int = 0

    def write(self, record: dict[str, Any], partition: int = 0) -> None:
        self.records[CORRECTIONS if "late_by_ms" in record else RESULTS, partition] += encoded(record)

    def ends(self) -> dict[str, list[int]]:
        """The ``as_of`` of a total at this moment."""
        names = {"results": RESULTS, "corrections": CORRECTIONS}
        return {name: [len(self.records[topic, n]) for n in range(PARTITIONS)] for name, topic in names.items()}

    def adjustment(self, kind: str, of: Event, was: Sequence[Event], now: Sequence[Event], **about: Any) -> Any:
        """The adjustment of the key and window ``of`` an event, from some events to others."""
        self.entries += 1
        before, after = measures_of(was), measures_of(now)
        sums = {name: _minus(after["sum"][name], before["sum"][name]) for name in NUMBERS}
        counts = {name: sum(name in e.values for e in now) - sum(name in e.values for e in was) for name in NUMBERS}
        return {
            "aggregate": "per_customer", "key": {"customer": of.customer, "shard": of.shard},
            "start": stamp(of.start), "end": stamp(of.start + timedelta(hours=1)),
            "count": len(now) - len(was), "sum": sums,
            "avg": {name: {"sum": sums[name], "count": counts[name]} for name in NUMBERS}, "late_by_ms": 0,
            "adjustment": {"id": f"{kind}-{self.entries}", "reason": "sent twice", **about},
        }  # fmt: skip

    def recount(self, was: Sequence[Event], now: Sequence[Event], **about: Any) -> Any:
        """The adjustment of a recount at this moment."""
        return self.adjustment("recount", [*was, *now][0], was, now, total=measures_of(now), as_of=self.ends(), **about)

    def read_results(self, offsets: Sequence[int], positions: Positions) -> Iterator[tuple[int, int, bytes]]:
        for n, begin in enumerate(offsets):
            end = positions[RESULTS, n].next_offset if (RESULTS, n) in positions else 0
            yield from ((n, offset, self.records[RESULTS, n][offset]) for offset in range(begin, end))

    def store(self, pipeline: Pipeline) -> Store:
        return Store(Database("shop", pipeline.view), "shop", shapes(pipeline), read_results=self.read_results)

    def read(self, store: Store, most: dict[TopicPartition, int] | None = None) -> None:
        """Write the next records of some partitions in one batch. By default, all."""
        was, batch = store.positions(), Batch()
        for at, count in (most or dict.fromkeys(self.records, 1 << 30)).items():
            begin = was[at].next_offset if at in was else 0
            values = self.records[at][begin : begin + count]
            batch.add(at, range(begin, begin + len(values)), values)
        assert not batch.missing
        closed = {
            at: max(batch.closed.get(at, ""), (was.get(at) or Position(0)).closed_until or "") for at in batch.ends
        }
        store.write(batch, was, {at: Position(end, None, None, closed[at] or None) for at, end in batch.ends.items()})

    def audit(self, pipeline: Pipeline) -> Report:
        """Compare the view with these records, without its books. tests/real/broker/test_view.py has a broker."""
        records = self.records

        class InMemory(TableAudit):
            def _kept(self) -> Any:
                return {}, ""

            def _check_books(self, _reading: Any) -> list[Any]:
                return []

            def _records(self, _starts: Any, contents: Any) -> Iterator[Any]:
                for at, end in contents.positions.items():
                    for offset, value in enumerate(records[at][:end]):
                        yield at, SimpleNamespace(offset=lambda n=offset: n, value=lambda one=value: one)

        audit = InMemory(pipeline, NO_EVIDENCE, timeout_s=1)
        return audit.report(lambda: read_contents("shop", "primary", pipeline.view))


def _minus(one: Any, other: Any) -> Any:
    return f"{Context(prec=200).subtract(Decimal(one), Decimal(other)):f}" if isinstance(one, str) else one - other


@dataclass
class Life:
    """A key and window.

    - ``counted``: the events that count. ``seen``: those in its min, max and latest, which may be void.
    - ``is_shown``: whether it has had a result, an ordinary correction or a total.
    """

    counted: list[Event] = field(default_factory=list)
    seen: list[Event] = field(default_factory=list)
    distinct: int = 0
    late: int = 0
    unsettled: dict[str, list[str]] = field(default_factory=dict)
    is_shown: bool = False
    has_total: bool = False

    def play(self, chance: random.Random, topics: Topics, waiting: list[Event], partition: int) -> None:
        """Write the outputs of some events of this key and window, with recounts and voids between them."""
        first = waiting[0]

        def arrive(some: list[Event], *, is_late: bool, void: Sequence[Event] = ()) -> None:
            record = output(some, self.seen if is_late else None)
            topics.write(record, partition)
            self.counted += [one for one in some if all(one is not gone for gone in void)]
            self.seen += some
            self.distinct += record["distinct"]["word"]
            self.late += len(some) * is_late
            self.is_shown = True
            if self.has_total:
                self.unsettled["distinct"] = ["word"]

        def void(event: Event, **about: Any) -> None:
            topics.write(topics.adjustment("void", first, [event], [], unsettled={"max": ["n"]}, **about), partition)
            self.late -= 1
            self.unsettled["max"] = ["n"]

        if chance.random() < 0.3:
            void(first, open=True)
            if chance.random() < 0.3:
                return  # still open
            arrive([waiting.pop(0), *waiting[:1]], is_late=chance.random() < 0.2, void=[first])
            del waiting[:1]
        elif chance.random() < 0.8:  # else it is a new aggregate, or only gets late records
            arrive([waiting.pop(0)], is_late=False)
        while waiting:
            step, event = chance.choice(["late", "late", "recount", "recount", "void", "result"]), waiting.pop()
            if step == "recount":
                was, now = self.counted, [one for one in [*self.counted, event] if chance.random() < 0.6]
                record = topics.adjustment("recount", first, was, now, total=measures_of(now), as_of=topics.ends())
                self.counted, self.seen, self.distinct = [*now], [*now], measures_of(now)["distinct"]["word"]
                self.late += len(now) - len(was)
                self.unsettled, self.is_shown, self.has_total = {}, True, True
                if waiting and chance.random() < 0.5:  # while the recount runs
                    arrive([waiting.pop()], is_late=chance.random() < 0.6)
                topics.write(record, partition)
            elif step == "void" and self.counted:
                void(self.counted.pop(chance.randrange(len(self.counted))))
            else:
                arrive([event], is_late=step != "result")

    def expected(self) -> dict[str, Any]:
        """Its numbers, with averages as in results."""
        exact = {name: measures_of(self.counted)[name] for name in ("count", "sum", "avg")}
        marks = {"unsettled": self.unsettled} if self.unsettled else {}
        return measures_of(self.seen) | exact | {"distinct": {"word": self.distinct}, "late": self.late} | marks
