"""The trail: the records of some events, or of some keys and windows, each with its accounts."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Self

from surecount._util.garbage import rare_garbage_collection
from surecount.answers.explain import hinted
from surecount.answers.explain.collecting import Choice, Collector
from surecount.answers.explain.inquiry import Inquiry
from surecount.answers.explain.proof import Proof
from surecount.answers.explain.reading import Gap, Moment, Reading
from surecount.answers.explain.search import Intervals, Search, Steps, turns
from surecount.audit.records.plans import Key
from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.records.events import Question
from surecount.fates.records.judges import Judges
from surecount.fates.records.judging import Judge
from surecount.fates.table.database import unpacked
from surecount.fates.table.filling import FateTable
from surecount.fates.table.queries import Traced, lacks_fates, traced
from surecount.history.journal.entries import Cut, EventId, Origin
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.history.scope import Scope
from surecount.history.versions import Past
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER, NEVER


@dataclass(frozen=True)
class Found:
    """Some records, and what Kafka has deleted of the topics in which they were sought."""

    records: list[Traced]
    deleted: list[Gap]


class Trail:
    """Finds records, as a context manager. Its methods raise SurecountError.

    - ``history``: what the run ledger knows, by job. Without it, all records are judged by ``pipeline``.
    - ``journal``, ``cut``: the state to describe. Default: the present one.
    - ``on_progress``: gets the offsets read so far, and those planned so far. It may raise to end the search.
    - ``judge``: what reads the records. Default: the audit's readers.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        *,
        history: Mapping[str, Past] | None = None,
        journal: Journal | None = None,
        cut: Cut | None = None,
        on_progress: Callable[[int, int], object] | None = None,
        log: KafkaLog | None = None,
        steps: Steps = Steps(),  # noqa: B008  # it is immutable
        judge: type[Judge] = Judge,
    ) -> None:
        self._pipeline, self._cut, self._steps, self._history = pipeline, cut, steps, history or {}
        self.judges = Judges(pipeline, history or {}, judge)
        self.reading = Reading(pipeline, journal, cut, on_progress, log)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.reading.close()

    def of_question(self, question: Question, *, everything: bool = False) -> Proof:
        """The records of a question, compared with what was written. With ``everything``, all offsets are read."""
        with rare_garbage_collection():
            inquiry = Inquiry(self.reading, self.judges, question, self._steps, self._history)
            try:
                return inquiry.answer(everything=everything)
            except BaseException:
                inquiry.table.close()  # a service must not wait for the garbage collector
                raise

    def of_windows(self, aggregate: str, begin: int, end: int, keys: Collection[Key] | None = None) -> Proof:
        """The records of some keys, or of all, in the windows that start from ``begin`` to before ``end``."""
        if keys is None:
            return self.of_question(Question(aggregate, begin, end))
        plans = self.judges.plans(aggregate)
        fields = plans[-1].keys if plans else ()
        allowed = {field.name: frozenset(key[at] for key in keys) for at, field in enumerate(fields)}
        return self.of_question(Question(aggregate, begin, end, allowed, frozenset(keys)))

    def where_kept(self, ranges: Ranges, ids: Collection[EventId]) -> list[Ranges]:
        """The parts of some ranges that can have records with some ids which deduplication has kept."""
        return [*turns(hinted.of_kept_ids(self._pipeline, self._history, ranges, ids))]

    def of_events(
        self,
        ids: Iterable[EventId] = (),
        origins: Iterable[Origin] = (),
        *,
        between: tuple[int, int] | None = None,
        since_ms: int | None = None,
        only_counting: bool = False,
    ) -> Found:
        """The records with some ids or origins, and with the ids of those origins.

        An origin may also be a position in the clean topic or in a relay's topic.
        With ``between``, ids are sought only near these event times.
        With ``since_ms``, they are sought in all that can have events of that time or later.
        With ``only_counting``, filtered and rejected records of an id may be missing if it has others.
        """
        now = self.reading.look()
        with FateTable(now.topics, now.journal, now.journal.recounts) as table, rare_garbage_collection():
            gaps = self._collect(table, now, {*ids}, {*origins}, between, since_ms, only_counting=only_counting)
            table.book(now.counted, now.ingested, now.fates)
            found = Found([*traced(table)], [*gaps, *([now.gap_in_list()] if lacks_fates(table) else [])])
        for event in (event for record in found.records for event in record.events):
            if event.account == "counted" and event.end > (self._cut.closed_until if self._cut else NEVER) > NEVER:
                event.account = "open"
        return found

    def _collect(
        self,
        table: FateTable,
        now: Moment,
        ids: set[EventId],
        origins: set[Origin],
        between: tuple[int, int] | None,
        since_ms: int | None,
        *,
        only_counting: bool,
    ) -> list[Gap]:
        """Fill a table for :meth:`of_events`. Returns what Kafka has deleted of the searched partitions."""
        reading, topics, collector = self.reading, now.topics, Collector(table, self.judges)
        sources = now.of({*topics.inputs, *topics.raw})
        places: Intervals = {}
        for origin in origins:
            if origin[1:3] in sources and (topics.position_of(origin) or origin.topic in topics.pipeline.copies):
                places.setdefault(origin[1:3], []).append((origin.offset, origin.offset + 1))
        rejects = now.whole([topics.rejects])
        scope = now.whole({*topics.inputs, *topics.raw})
        replays = now.whole([topics.replay or ""])  # in no order of time
        if (first_ms := between[0] if between else since_ms) is not None:
            later = Scope.of(first_ms, FOREVER, [topics.pipeline]).ranges(
                topics.pipeline, reading.log, {**sources, **now.of([topics.rejects])}
            )
            rejects, scope = {at: [later[at]] for at in rejects}, {at: [later[at]] for at in scope}
        if between is not None:
            slack = topics.pipeline.watermark_patience + topics.pipeline.source.max_ahead
            search = Search(reading.probe(now, collector.clock), self._steps)
            scope = search.find(sources, [(between[0] - slack, between[1] + slack)]) | replays
            spread = 2 * topics.pipeline.performance.batch_records  # ingest reorders the records of a batch
            scope |= {one: [(b - spread, e + spread) for b, e in scope[one]] for one in now.of([topics.clean or ""])}
        reading.read(now, places, collector.taker(Choice()))
        if origins and topics.pipeline.deduplicates:
            read = _ids_by_origin(table)
            found = {origin for origin, event_id in read.items() if event_id}
            lost = {one for one in origins - found if one.topic not in topics.pipeline.copies}
            if sought := (lost if topics.pipeline.source.id_fields else {*lost, *read}):
                copies = now.whole(topics.pipeline.copies) | replays
                reading.read(now, copies | rejects, collector.taker(Choice(origins=sought)))
        elif origins:
            reading.read(now, rejects, collector.taker(Choice(origins=origins)))
        wanted = {*ids, *filter(None, _ids_by_origin(table).values())}
        if wanted:
            take = collector.taker(choice := Choice(ids=wanted))
            likely = hinted.of_ids(
                topics.pipeline, self._history, scope, wanted, table.recounts, only_counting=only_counting
            )
            reading.read(now, likely, take, needles=collector.needles(choice))
            reading.read(now, rejects, take)
        firsts = {one: min(ranges)[0] for one, ranges in places.items()}
        if wanted or (origins and topics.pipeline.deduplicates):
            firsts = dict.fromkeys(scope, 0)
        return [Gap(*one, begin) for one, (begin, _) in sorted(sources.items()) if firsts.get(one, begin) < begin]


def _ids_by_origin(table: FateTable) -> dict[Origin, EventId | None]:
    """The id of each story so far, by the record that stands for it."""
    if not table.additions:
        return {}
    table.locate_cuts()
    table.gather_stories()
    rows = table.database.rows("SELECT origin, event_id FROM stories")
    return {table.places.origin(place): event_id and unpacked(event_id) for place, event_id in rows}
