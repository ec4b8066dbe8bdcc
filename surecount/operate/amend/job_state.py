"""Count what the aggregate job holds in its open windows, from its input. No output has these records yet.

Each record is read by the rules and the code with which the job has read it. The audit checks the adjustments that
follow from this count, so it uses the engine's decoder, and not the audit's readers.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial
from itertools import groupby

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import named
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.event_totals import EventTotal
from surecount.fates.records.judges import Judges
from surecount.fates.records.topics import Topics
from surecount.fates.rejects.origins import given_up
from surecount.fates.table.accounts import JOB, UNLISTED
from surecount.fates.table.database import unpacked
from surecount.fates.table.filling import FateTable
from surecount.fates.table.paging import pages
from surecount.fates.table.queries import event_columns
from surecount.history.journal.entries import Cut, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.kept import CommittedFates
from surecount.history.log import KafkaLog, Offsets, OnProgress
from surecount.history.outputs.parsing import to_json
from surecount.history.scope import Scope, since
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.operate.amend.recount_differences import Row
from surecount.operate.amend.recount_rejects import rejects_of_jobs
from surecount.operate.amend.totals import Cell

_TABLES = "CREATE TABLE open_spans (aggregate TEXT, first_ms BIGINT, after_ms BIGINT);"
_OPEN = "FROM by_jobs SEMI JOIN open_spans ON has_window(open_spans, by_jobs)"
_COUNTED = f"""
SELECT aggregate, start_ms, end_ms, key, plan, time_ms, amounts {_OPEN} WHERE counted_at IS NOT NULL
ORDER BY aggregate, start_ms, end_ms, key, plan
"""
_UNLISTED = f"SELECT origin {_OPEN} WHERE booking = booked{UNLISTED} ORDER BY origin LIMIT 1"


class UnlistedError(SurecountError):
    """The list of dropped records lacks a record of an open window."""


class JobState:
    """The open windows ``spans`` of the aggregate job."""

    def __init__(self, pipeline: Pipeline, history: History, spans: Sequence[Span], on_progress: OnProgress) -> None:
        self._pipeline = pipeline
        self._on_progress = on_progress
        self._spans = spans
        self._judges = Judges(pipeline, history, EngineJudge)
        self._topics = Topics(pipeline)

    def rows(self, cut: Cut, begins: Offsets, scope: Scope | None) -> Iterator[Row]:
        """Parts of each cell's total at a cut, in no order. Raises UnlistedError and SurecountError.

        ``begins`` and ``scope`` are those of the recount: earlier records are in none of its windows.
        """
        pipeline, names = self._pipeline, {span.aggregate for span in self._spans}
        table = FateTable(self._topics, Journal(), [], names, with_near=False, with_values=False)
        with table, closing(KafkaLog(pipeline.kafka)) as log:
            table.database.run(_TABLES)
            table.database.append("open_spans", self._spans)
            # A record may be valid, and still have a reject: it was too large, or a function has failed for a moment.
            table.give_up(given_up(table.places, rejects_of_jobs(pipeline, scope, self._on_progress)))
            fates = CommittedFates(log, pipeline, offsets(cut.inputs)) if pipeline.is_inline else None
            ranges = self._input(log, cut, begins, scope)
            for _ in pages(table, log, [ranges], partial(self._add, table), self._on_progress):
                table.book(fates=fates)
                for (origin,) in table.database.rows(_UNLISTED):
                    at = named(table.places.position(origin)[:2])
                    raise UnlistedError(
                        f"{pipeline.dropped_topic} no longer tells which records of {at} the job has counted"
                    )
                yield from _added_up(table)

    def _add(self, table: FateTable, run: Run) -> None:
        for judge, messages in self._judges.split(self._topics, run):
            batch = self._judges.batch(self._topics, messages)
            # The list tells which copies the job has dropped, so their ids are not needed.
            table.add(table.located(messages, batch), {JOB: judge}, [None] * len(messages))

    def _input(self, log: KafkaLog, cut: Cut, begins: Offsets, scope: Scope | None) -> Ranges:
        ends = offsets(cut.inputs)
        known = topics.offsets(self._pipeline.kafka, {topic for topic, _ in ends})
        ranges = {at: (min(max(known[at][0], begins.get(at, 0)), end), end) for at, end in ends.items() if end}
        return since(log, ranges, scope.records_ms) if scope and self._pipeline.has_ingest else ranges


def _added_up(table: FateTable) -> Iterator[Row]:
    for (aggregate, start, end, key), runs in groupby(table.database.runs(_COUNTED, 5), lambda run: run[0][:4]):
        events = EventTotal()
        for (*_, plan), rows in runs:
            events.add(event_columns(table.plans[plan], rows))
        named_key = dict(zip((field.name for field in events.plans[0].keys), unpacked(key), strict=True))
        yield *Cell.of(aggregate, start, end, named_key), to_json(events.total().members())
