"""Topics in memory, and a plain model of the jobs, recounts and voids that write them."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from confluent_kafka import Message

from surecount.answers.explain.answer import describe
from surecount.answers.explain.search import Steps
from surecount.answers.explain.trail import Trail
from surecount.audit.records.times import format_rfc3339
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.records.events import Question
from surecount.history.journal.entries import Cut, Entry, Origin, Recount, Span, Taken, Void, positions
from surecount.history.journal.log import Journal
from surecount.history.log import SAMPLE
from surecount.model import config
from surecount.model.config.stored import config_of

HOUR = 3_600_000
T0 = 1_767_225_600_000
NOW = T0 + 90 * 24 * HOUR
PARTITIONS = 2
MEASURES = {"sum": ["amount"], "max": ["amount"], "latest": ["amount"], "avg": ["amount"]}


def pipeline(*, ids: bool, source: Mapping[str, Any] | None = None, **aggregate: Any) -> config.Pipeline:
    settings = {"topics": ["raw"], "event_time": {"field": "ts", "unit": "ms"}}
    settings |= {"event_id": "id", "deduplicate": "ingest", "horizon": "1 h"} if ids else {}
    usage = {"name": "usage", "key": ["customer"], "window": "1 h", **MEASURES, **aggregate}
    usage.setdefault("where", [{"field": "env", "not_one_of": ["test"]}])
    return config.parse({"name": "p", "source": settings | dict(source or {}), "aggregate": [usage]}, "a test")


class MemoryLog:
    """The interface of :class:`surecount.history.log.KafkaLog`."""

    def __init__(self) -> None:
        self.records: dict[TopicPartition, list[Message]] = defaultdict(list)
        self.begins: dict[TopicPartition, int] = {}
        self.groups: dict[TopicPartition, int] | None = None

    def append(self, topic: str, partition: int, value: bytes | None, ms: int, **more: Any) -> Message:
        records = self.records[topic, partition]
        records.append(
            Message(topic=topic, partition=partition, offset=len(records), value=value, timestamp=(1, ms), **more)
        )
        return records[-1]

    def partitions(self) -> dict[str, int]:
        return dict.fromkeys(
            ("raw", "p.pathway.west", "p.clean", "p.results", "p.corrections", "p.rejects"), PARTITIONS
        )

    def bounds(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, tuple[int, int]]:
        return {one: (self.begins.get(one, 0), len(self.records[one])) for one in partitions}

    def settings(self, _names):
        return {}

    def ids(self, _names):
        return {}

    def ends(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        return {one: len(self.records[one]) for one in partitions}

    def at_time(self, partitions: Iterable[TopicPartition], ms: int) -> dict[TopicPartition, int]:
        later = {one: [at for at, m in enumerate(self.records[one]) if m.timestamp()[1] >= ms] for one in partitions}
        return {one: offsets[0] for one, offsets in later.items() if offsets}

    def committed(self, _group: str, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        return self.ends(partitions) if self.groups is None else self.groups

    def read(self, ranges: Ranges) -> Iterator[Run]:
        for one, (begin, end) in ranges.items():
            assert begin >= self.begins.get(one, 0)
            if messages := self.records[one][begin:end]:
                yield Run(one, messages)

    def sample(self, ranges: Ranges) -> dict[TopicPartition, list[Message]]:
        firsts = {one: (begin, min(end, begin + SAMPLE // 6)) for one, (begin, end) in ranges.items()}
        return dict(self.read(firsts))

    def sifter(self) -> None:
        return None

    def close(self) -> None:
        pass


@dataclass
class Sent:
    """A raw record, and its account by the model."""

    origin: Origin
    event: dict[str, Any]
    account: str = ""
    position: tuple[str, int, int] = ("", 0, 0)

    @property
    def group(self) -> tuple[str, int]:
        return self.event["customer"], self.event["ts"] - self.event["ts"] % HOUR

    @property
    def counts(self) -> bool:
        return self.account in ("open", "result", "correction")


def measured(records: list[Sent]) -> dict[str, Any]:
    amounts = [record.event["amount"] for record in records]
    time, latest = max(((one.event["ts"], one.event["amount"]) for one in records), default=(None, None))
    return {
        "count": len(amounts),
        "sum": {"amount": sum(amounts)},
        "max": {"amount": max(amounts, default=None)},
        "avg": {"amount": {"sum": sum(amounts), "count": len(amounts)} if amounts else None},
        "latest": {"amount": latest},
        "latest_time": {"amount": time and format_rfc3339(time)},
    }


@dataclass
class World:
    """``is_bulk``: all Kafka timestamps are ``NOW``, and not the event times."""

    ids: bool
    is_bulk: bool = False
    remembers: bool = False
    log: MemoryLog = field(default_factory=MemoryLog)
    sent: list[Sent] = field(default_factory=list)
    entries: list[Entry] = field(default_factory=list)
    closed_until: int = 0

    def __post_init__(self) -> None:
        self.pipeline = pipeline(ids=self.ids, source={"remember": "400 d"} if self.remembers else {})
        self._clean: set[str] = set()
        self._void: set[str] = set()
        self._open: dict[tuple[str, int], list[Sent]] = defaultdict(list)

    def send(self, partition: int, **event: Any) -> Sent:
        value, ms = json.dumps(event).encode(), NOW if self.is_bulk else event["ts"]
        offset = self.log.append("raw", partition, value, ms).offset() or 0
        self.sent.append(
            record := Sent(Origin("main", "raw", partition, offset), event, "", ("raw", partition, offset))
        )
        stated = {"pathway": "main", "topic": "raw", "partition": partition, "offset": offset}
        is_old = self.ids and not self.remembers and event["ts"] < self.closed_until - 5 * HOUR
        if event.get("env") == "test":
            record.account = "filtered"
        elif event["id"] in self._void and event["amount"] is not None:
            record.account = "voided"
        elif event["amount"] is None or is_old:
            record.account = "rejected"
            stated |= {"timestamp": ms, "reason": "null_field" if event["amount"] is None else "beyond_horizon"}
            self.log.append("p.rejects", 0, value, NOW, headers=_headers(stated))
        elif self.ids and event["id"] in self._clean:
            record.account = "duplicate"
        else:
            if self.ids:
                self._clean.add(event["id"])
                clean = self.log.append("p.clean", partition, value, ms, headers=_headers(stated))
                record.position = "p.clean", partition, clean.offset() or 0
            if (late_by := self.closed_until - record.group[1] - HOUR) >= 0:
                record.account = "correction"
                self.write("corrections", record.group, measured([record]) | {"late_by_ms": late_by})
            else:
                record.account = "open"
                self._open[record.group].append(record)
        return record

    def close(self, until: int) -> None:
        """Write the results as the job does: those of one bucket after the other, here one for each customer."""
        self.closed_until = until
        for group in sorted(group for group in self._open if group[1] + HOUR <= until):
            records = self._open.pop(group)
            self.write("results", group, measured(records))
            for record in records:
                record.account = "result" if record.counts else record.account

    def write(self, topic: str, group: tuple[str, int], members: Mapping[str, Any]) -> None:
        key = {"aggregate": "usage", "key": {"customer": group[0]}, "start": format_rfc3339(group[1])}
        value = key | {"end": format_rfc3339(group[1] + HOUR)} | dict(members)
        texts = [json.dumps(part, separators=(",", ":")).encode() for part in (key, value)]
        self.log.append(f"p.{topic}", sum(group[0].encode()) % PARTITIONS, texts[1], NOW, key=texts[0])

    def cut(self) -> Cut:
        def ends(*topics: str) -> dict[str, list[int]]:
            return positions(self.log.ends((one, at) for one in topics for at in range(PARTITIONS)).items())

        upstream: Any = {"raw": ends("raw"), "clean": ends("p.clean")} if self.ids else {}
        inputs = ends("p.clean" if self.ids else "raw")
        return Cut(inputs, ends("p.results", "p.corrections"), self.closed_until, **upstream)

    def counted(self, group: tuple[str, int]) -> list[Sent]:
        return [record for record in self.sent if record.counts and record.group == group]

    def _head(self) -> dict[str, Any]:
        return {"number": len(self.entries) + 1, "at": T0, "by": "me", "cut": self.cut(), "reason": "why"}

    def _adjust(self, entry: Entry, group: tuple[str, int], count: int, amount: int) -> None:
        about: dict[str, Any] = {"id": entry.id, "reason": "why"}
        if group[1] + HOUR <= self.closed_until:
            as_of = {topic: entry.cut.outputs[f"p.{topic}"] for topic in ("results", "corrections")}
            about |= {"total": measured(self.counted(group)), "as_of": as_of}
        else:
            about |= {"open": True, "unsettled": {"max": ["amount"], "latest": ["amount"]}}
        differences = {"count": count, "sum": {"amount": amount}, "avg": {"amount": {"sum": amount, "count": count}}}
        self.write("corrections", group, differences | {"late_by_ms": 0, "adjustment": about})

    def void(self, record: Sent) -> None:
        """Take out a record that counts."""
        named: Any = {"ids": ((record.event["id"],),)} if self.ids else {"origins": (record.origin,)}
        entry = Void(**self._head(), **named, taken=(Taken(record.origin, record.position, record.event["ts"]),))
        self.entries.append(entry)
        record.account = "voided"
        if self.ids:
            self._void.add(record.event["id"])
            for other in self.sent:
                if other.event["id"] == record.event["id"] and other.account == "duplicate":
                    other.account = "voided"
        self._adjust(entry, record.group, -1, -record.event["amount"])

    def recount(self, begin: int, end: int) -> None:
        """Take in the valid records of closed windows that came beyond the horizon."""
        spans, stored = (Span("usage", begin, end),), config_of(self.pipeline)
        self.entries.append(entry := Recount(**self._head(), spans=spans, begins={"raw": [0, 0]}, config=stored))
        for record in sorted(self.sent, key=lambda one: one.origin):
            if record.account == "rejected" and record.event["amount"] is not None and begin <= record.group[1] < end:
                if record.event["id"] in self._void:
                    record.account = "voided"
                elif record.event["id"] not in self._clean:
                    self._clean.add(record.event["id"])
                    record.account = "correction"
        for group in {record.group for record in self.sent if record.counts and begin <= record.group[1] < end}:
            self._adjust(entry, group, 0, 0)

    def trail(self, **options: Any) -> Trail:
        journal = Journal(tuple(self.entries))
        return Trail(self.pipeline, journal=journal, log=self.log, steps=Steps(leaf=16, whole=40), **options)

    def explain(self, customer: str | None, begin: int, hours: int = 1, *, everything: bool = False) -> dict[str, Any]:
        allowed = {} if customer is None else {"customer": frozenset([customer])}
        question = Question("usage", begin, begin + hours * HOUR, allowed)
        return describe(self.pipeline, question, self.trail().of_question(question, everything=everything))


def _headers(stated: Mapping[str, Any]) -> list[tuple[str, Any]]:
    return [(f"surecount.{name}", str(value).encode()) for name, value in stated.items()]
