"""A pipeline in memory with a journal: the job's own window logs, and a plain model of ingest and of the commands."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from surecount.audit.books.report import Report
from surecount.audit.count.whole import WholeCount
from surecount.audit.count.with_journal import with_journal
from surecount.audit.proofs.adjustments.log import Log
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.times import from_rfc3339
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import Evidence
from surecount.history.journal import entries
from surecount.history.journal.entries import Close, Entry, Origin, Span, Taken, positions
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError
from surecount.history.outputs import merging
from surecount.history.outputs.measures import ADDITIVE
from surecount.history.outputs.totals import Total
from surecount.history.periods.shapes import shape_of
from surecount.history.versions import ConfigVersion
from surecount.model.config import Pipeline, parse
from surecount.model.config.stored import config_of
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.totals import Cell
from tests.support.audited_logs import LoggedJob
from tests.support.metered_topics import FIELDS, Measures, Record
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, dump, rfc3339
from tests.support.window_logs import WindowsOperator

MEASURES: Measures = {
    "sum": ["n", "price", "weight"], "min": ["price"], "max": ["n"], "avg": ["n"], "latest": ["user"],
    "distinct": ["user"],
}  # fmt: skip
HORIZON = 2 * MINUTE
Window = tuple[int, Any]


def billing(
    *, ingest: bool, measures: Measures = MEASURES, least: int = 0, most: int = 100, name: str = "usage"
) -> Pipeline:
    """Records with an ``n`` below ``least`` are filtered, and those above ``most`` rejected."""
    tables = {kind: [{"field": one, "optional": True, **FIELDS[one]} for one in its] for kind, its in measures.items()}
    aggregate = {"name": name, "key": [{"field": "who", "optional": True}], "window": "1 min", **tables}
    source: Record = {"topics": ["in"], "event_time": {"field": "ts"}, "out_of_orderness": "1 min", "horizon": "2 min"}
    source |= {"where": [{"field": "n", "min": least}], "check": [{"field": "n", "max": most}]}
    source |= {"event_id": ["id"], "deduplicate": "ingest", "remember": source["horizon"]} if ingest else {}
    topics = {"results": "results", "corrections": "corrections", "rejects": "rejects"}
    content = {"name": "shop", "source": source, "aggregate": [aggregate], "topics": topics, "state": {"buckets": 2}}
    return parse(content, "test")


@dataclass(eq=False)
class Sent:
    """A raw record, and the measures with which it counts; None if it does not."""

    origin: Origin
    event: Record
    measures: Measures | None = None
    is_clean: bool = False

    @property
    def window(self) -> Window:
        return self.event["ts"] // MINUTE * MINUTE, self.event["who"]


class MemoryLog(Log):
    """The topics of a :class:`JournaledJob`."""

    def __init__(self, job: JournaledJob, seed: int = 0) -> None:
        super().__init__(job.pipeline, 1)
        self._job, self._seed = job, seed

    def journal(self, *, waits: bool = False) -> Journal:  # noqa: ARG002
        if self._job.is_damaged:
            raise DamagedError("Kafka has deleted the records of shop.journal")
        return Journal(is_hidden=True) if self._job.is_hidden else Journal(tuple(self._job.entries))

    def ids(self, topics: Collection[str]) -> dict[str, str]:
        return dict.fromkeys(topics, self._job.topic_id)

    def ranges(self, topics: Collection[str], *, waits: bool = False) -> Ranges:  # noqa: ARG002
        return {one: ends for one, ends in self._job.ranges().items() if one[0] in topics}

    def statement(self, close: Close) -> Iterator[bytes]:
        if close.name not in self._job.statements:
            raise DamagedError(f"the statement of period {close.name} lacks part 1 of 1")
        return iter([b"{}\n", *(dump(row) + b"\n" for row in self._job.statements[close.name])])

    def open_reader(self, ranges: Ranges) -> MemoryReader:
        self._job.readings += 1
        return MemoryReader(self._job.topics, ranges, self._seed)


class JournaledJob(LoggedJob):
    """Right jobs and commands. Each method ends with a checkpoint. ``begins`` has what retention has left."""

    def __init__(self, *, ingest: bool, **rules: Any) -> None:
        self.rules: Record = {"ingest": ingest, "measures": MEASURES, "least": 0, "most": 100, **rules}
        self.pipeline = billing(**self.rules)
        super().__init__(self.pipeline)
        self.topics.messages["in", 0], self.topics.messages["in", 1] = [], []
        self.of_ingest = [ConfigVersion(self.pipeline)]
        self.sent: list[Sent] = []
        self.entries: list[Entry] = []
        self.statements: dict[str, list[Record]] = {}
        self.begins: dict[tuple[str, int], int] = {}
        self.closed_until, self.topic_id, self.readings = T0, "first", 0
        self.is_damaged = self.is_hidden = False

    def change(self, **rules: Any) -> None:
        """Upgrade both jobs."""
        self.rules |= rules
        self.pipeline = billing(**self.rules)
        self.upgrade(self.pipeline)
        self.of_ingest.append(ConfigVersion(self.pipeline, {one: end for one, (_, end) in self.ranges().items()}))

    def send(self, *events: Record, slips: bool = False) -> None:
        """Send raw records. If they ``slips``, ingest passes them on whatever it knows."""
        for event in events:
            partition, stamp = len(self.sent) % 2, {"timestamp": (1, event["ts"])}
            sent = Sent(
                Origin("main", "in", partition, self.topics.put("in", dump(event), None, partition, **stamp)), event
            )
            said = {f"surecount.{name}": str(value).encode() for name, value in sent.origin._asdict().items()}
            if not self.rules["ingest"] and event["n"] > self.rules["most"]:
                said |= {"surecount.reason": b"above_maximum", "surecount.timestamp": b"%d" % event["ts"]}
                self.topics.put("rejects", dump(event), headers=[*said.items()])
            elif self._accepts(event) and (slips or not self.rules["ingest"] or self._is_new(event)):
                if self.rules["ingest"]:
                    self.topics.put("shop.clean", dump(event), None, partition, headers=[*said.items()], **stamp)
                sent.measures, sent.is_clean = self.rules["measures"], True
                self.operator.send([event])
            self.sent.append(sent)
        self.checkpoint()

    def _accepts(self, event: Record) -> bool:
        return bool(self.rules["least"] <= event["n"] <= self.rules["most"])

    def _is_new(self, event: Record) -> bool:
        is_known = any(one.is_clean and one.event["id"] == event["id"] for one in self.sent)
        return not (is_known or (event["id"],) in self.journal.void_ids or event["ts"] < self.closed_until - HORIZON)

    def advance(self, minute: int) -> None:
        """Close the windows before a minute."""
        self.closed_until = max(self.closed_until, T0 + minute * MINUTE)
        self.operator.advance(self.closed_until - 1)
        self.checkpoint()

    @property
    def journal(self) -> Journal:
        return Journal(tuple(self.entries))

    def ranges(self) -> Ranges:
        logs = self.topics.messages.items()
        return {one: (self.begins.get(one, 0), max([0, *((m.offset() or 0) + 1 for m in log)])) for one, log in logs}

    def cut(self) -> Cut:
        sources = {one: ends for one, ends in self.ranges().items() if one[0] == self._input}
        outputs = {one: ends for one, ends in self.ranges().items() if one[0] in self.pipeline.topics.all}
        return Cut(sources, outputs, quiet=True, notes=(), at_ms=self._now)

    def _head(self) -> Record:
        def ends(*topics: str) -> entries.Positions:
            return positions((one, end) for one, (_, end) in self.ranges().items() if one[0] in topics)

        upstream = (ends("in"), ends("shop.clean")) if self.rules["ingest"] else ({}, {})
        ids = {"results": self.topic_id}
        cut = entries.Cut(ends(self._input), ends("results", "corrections"), self.closed_until, *upstream, ids)
        return {"number": len(self.entries) + 1, "at": self._now, "by": "", "cut": cut}

    def outputs(self) -> dict[Window, list[merging.Output]]:
        """The outputs of each key and window."""
        outputs = defaultdict(list)
        for topic in ("results", "corrections"):
            for message in self.topics.messages[topic, 0]:
                members = json.loads(value := message.value() or b"")
                window = from_rfc3339(members["start"]), members["key"]["who"]
                if members["aggregate"] == "usage":
                    outputs[window].append(merging.Output(topic == "corrections", 0, message.offset() or 0, value))
        return outputs

    def merged(self) -> dict[Window, merging.Merged]:
        return {window: merging.merge(its, HORIZON) for window, its in self.outputs().items()}

    def _total(self, records: Sequence[Sent]) -> Total:
        """What the job makes of some records of one window. They lack the fields of measures that they did not have."""
        spec = billing(**{**self.rules, "ingest": False, "least": -1000, "most": 1000}).aggregate_spec()
        if not records:
            return Total.empty(spec.aggregates[0])
        operator = WindowsOperator(spec)
        has = [{"ts", "who", *(name for names in (one.measures or {}).values() for name in names)} for one in records]
        operator.send([{n: v for n, v in one.event.items() if n in its} for one, its in zip(records, has, strict=True)])
        operator.advance(T0 + 1000 * MINUTE)
        return Total.of(operator.outputs[0])

    def _counting(self, window: Window) -> list[Sent]:
        return [one for one in self.sent if one.measures and one.window == window]

    def _append(self, entry: Any, adjustments: Adjustments) -> None:
        for record in adjustments:
            self.topics.put("corrections", record.value, record.key)
        self.entries.append(replace(entry, adjustments=adjustments.digest, counts=adjustments.counts))

    def recount(self, first: int = 0, end: int = 60, *, forgets: Collection[str] = ()) -> None:
        """Count the closed windows of some minutes again. A wrong recount ``forgets`` some ids."""
        span, seen = Span("usage", T0 + first * MINUTE, min(T0 + end * MINUTE, self.closed_until)), set()
        for one in sorted(self.sent, key=lambda one: (not one.is_clean, one.event["ts"], one.origin)):
            event = (one.event["id"],) if self.rules["ingest"] else one.origin
            is_void = event in self.journal.void_ids or one.origin in self.journal.void_origins
            counts = self._accepts(one.event) and not is_void and event not in seen and one.event["id"] not in forgets
            seen |= {event} if counts else set()
            if span.has("usage", one.window[0]):
                one.measures = self.rules["measures"] if counts else None
        begins = {"in": [self.begins.get(("in", partition), 0) for partition in range(2)]}
        entry = entries.Recount(
            **self._head(), reason="why", spans=(span,), begins=begins, config=config_of(self.pipeline)
        )
        with Adjustments(self.pipeline, entry.id, entry.reason, entry.cut) as adjustments:
            windows = dict.fromkeys([*self.outputs(), *(one.window for one in self.sent if one.measures)])
            self._adjust_to_recount([window for window in windows if span.has("usage", window[0])], adjustments)
            self._append(entry, adjustments)

    def _adjust_to_recount(self, windows: Sequence[Window], adjustments: Adjustments) -> None:
        old = self.merged()
        for window in windows:
            new, was = self._total(self._counting(window)), old.get(window)
            if not (was and was.total.members() == new.members()):
                adjustments.add(cell_of(window), new.minus(was.added if was else Total(0, 0, {})), total=new)

    def void(self, *ids: str, marks: bool = True) -> None:
        """Void events, settle windows, and take out slipped copies. A wrong void ``marks`` nothing as unsettled."""
        old, named = self.merged(), [one for one in self.sent if one.event["id"] in ids]
        taken = [
            one for one in self.sent if one.measures and (one in named or (one.event["id"],) in self.journal.void_ids)
        ]
        unsettled = [window for window, one in old.items() if one.total.unsettled and window[0] < self.closed_until]
        what: Record = {"ids": tuple((one,) for one in ids)}
        what = what if self.rules["ingest"] else {"origins": tuple(one.origin for one in named)}
        listed = tuple(Taken(one.origin, one.origin[1:], one.event["ts"]) for one in taken)
        entry = entries.Void(**self._head(), reason="why", taken=listed, **what)
        with Adjustments(self.pipeline, entry.id, entry.reason, entry.cut) as adjustments:
            for window in dict.fromkeys([*(one.window for one in taken), *unsettled]):
                self._adjust_to_void(window, taken, adjustments, marks=marks)
                if window[0] >= self.closed_until:
                    entry = replace(entry, unsettled=(*entry.unsettled, Span("usage", window[0], window[0] + 1)))
            self._append(entry, adjustments)
        for one in taken:
            one.measures = None

    def _adjust_to_void(self, window: Window, taken: Sequence[Sent], adjustments: Adjustments, *, marks: bool) -> None:
        both = self._counting(window)
        before, rest = self._total(both), self._total([one for one in both if one not in taken])
        change = self._total([]).minus(self._total([one for one in both if one in taken]))
        if window[0] < self.closed_until:
            adjustments.add(cell_of(window), change, total=rest)
        else:
            changed = [n for n, v in rest.values.items() if n[0] not in ADDITIVE and v != before.values[n]]
            adjustments.add(cell_of(window), change, is_open=True, unsettled=changed * marks)

    def close(self, name: str, first: int, end: int) -> None:
        """Freeze some minutes."""
        begin, until, head = T0 + first * MINUTE, T0 + end * MINUTE, self._head()
        self.statements[name] = [
            {"aggregate": "usage", "key": {"who": who}, "start": rfc3339(start), "end": rfc3339(start + MINUTE)}
            | {"count": one.total.count, "late": one.late, **one.total.members()}
            for (start, who), one in self.merged().items()
            if begin <= start < until and one.total.count
        ]
        shapes = {"usage": shape_of(self.pipeline.spec().aggregates[0])}
        rest: Record = {"totals": {}, "audit": {}, "digest": "", "parts": {}, "positions": head["cut"].outputs}
        self.entries.append(Close(**head, name=name, begin=begin, end=until, aggregates=shapes, **rest))

    def audit(self, seed: int = 0, cut: Cut | None = None) -> Report:
        """Audit the aggregate job and the journal."""
        log = MemoryLog(self, seed)
        count = WholeCount(self.pipeline, self.versions, Evidence(lambda: 0), timeout_s=1, open_reader=log.open_reader)
        versions = {"aggregate": self.versions, "ingest": self.of_ingest}
        return with_journal(self.pipeline, count, log, versions, lambda report: report(cut or self.cut()))

    def seal(self) -> None:
        """Let the newest entry state the adjustments that it has now, as a command with a fault would."""
        entry: Any = self.entries[-1]
        values = [m.value() or b"" for m in self.topics.messages["corrections", 0]]
        values = [value for value in values if b'"id":"%b"' % entry.id.encode() in value]
        counts = {"usage": sum(json.loads(value)["count"] for value in values)}
        self.entries[-1] = replace(entry, adjustments=entries.Digest().plus(values), counts=counts)


def cell_of(window: Window) -> Cell:
    return Cell("usage", window[0], window[0] + MINUTE, dump({"who": window[1]}))


def use(event_id: str, minute: int, n: int, who: str | None = "ada", **more: Any) -> Record:
    """An event."""
    values = {"price": f"{n}.25", "weight": n / 10, "user": f"u{n % 3}"}
    return {"id": event_id, "ts": T0 + minute * MINUTE + n, "who": who, "n": n, **values, **more}
