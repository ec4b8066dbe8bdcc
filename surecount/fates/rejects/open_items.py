"""Decide which rejects are open. Commands, statements, the page and the alerts all ask here.

A reject is settled if a replay has sent it, a recount has counted or filtered it, its event counts or is void, or
somebody has dismissed it. What cannot be shown to be settled is open. This file reads what ``states`` decides on.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields import reasons
from surecount.errors import DeniedError
from surecount.fates.rejects import states
from surecount.fates.rejects.event_ids import batch_of_rejects, replayed_ms
from surecount.fates.rejects.event_search import EventSearch
from surecount.fates.rejects.past_replays import PastReplays
from surecount.fates.rejects.reading import Reject, committed_ranges, no_progress, read_messages
from surecount.fates.rejects.recounted import judge_own_records
from surecount.fates.rejects.states import PRESENT, State
from surecount.fates.rejects.table import RejectTable, Selection
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline

OPEN = f"FROM items WHERE state = '{State.OPEN}'"
"""The open rejects of a decided table."""


@dataclass(frozen=True)
class Item:
    """A reject with its state, and its ``times`` in ms."""

    reject: Reject
    state: State
    times: list[int]

    @property
    def is_open(self) -> bool:
        """Whether nothing has settled it."""
        return self.state == State.OPEN


class OpenItems:
    """The rejects in some ``ranges`` of the rejects topic, by default all that it has now.

    - ``history``: the rules by which the job has counted other records of their events.
    - ``searches``: whether to look for these records. That reads the source topics, from the oldest open reject on.
    - ``decodes``: whether the pipeline's functions and its schema registry may be used.

    Afterwards, ``doubts`` says why some of the open rejects may be settled. The methods raise SurecountError.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        journal: Journal,
        history: History | None = None,
        on_progress: OnProgress = no_progress,
        *,
        searches: bool = True,
        decodes: bool = True,
        ranges: Ranges | None = None,
    ) -> None:
        self._pipeline, self._journal, self._history, self._on_progress = pipeline, journal, history or {}, on_progress
        self._searches, self._decodes = searches, decodes
        self.ranges = committed_ranges(pipeline) if ranges is None else ranges
        self.doubts: list[str] = []

    def of(self, selection: Selection) -> Iterator[Item]:
        """Yield the selected rejects, in order within each partition."""
        with self.decided(selection) as table:
            yield from items_in(table) if table else ()

    @contextmanager
    def decided(self, selection: Selection, *, with_digests: bool = False) -> Iterator[RejectTable | None]:
        """Give a table whose view ``items`` has the selected rejects with their states. None if there are none."""
        pipeline, journal = self._pipeline, self._journal
        if all(begin >= end for begin, end in self.ranges.values()):
            yield None
            return
        replays = PastReplays(pipeline, [*self.ranges], journal)
        seeks_events = self._searches and bool(pipeline.deduplicates or journal.recounts or journal.voids)
        with RejectTable(
            pipeline, journal, self._history, self._on_progress, decodes=self._decodes, with_digests=with_digests
        ) as table:
            table.fill(self.ranges, selection, replays, with_ids=seeks_events)
            if table.failure is not None:
                self.doubts.append(table.failure.message)
            if not table.database.has("FROM selected"):
                yield None
                return
            # 1. What the rejects, the journal and the replays tell.
            judge_own_records(table)
            table.database.run(states.BY_RECORDS + states.BY_REPLAYS + states.ONE_OF_A_RECORD)
            # 2. What only the source topics tell. They are read for the rejects that are still open.
            if self._searches and table.decodes and table.database.has(OPEN):
                with self._or_doubt():
                    _settle_forgotten_replays(table, replays)
                if seeks_events:
                    with self._or_doubt():
                        EventSearch(table).run(f"{OPEN} AND reason <> '{reasons.OUT_OF_MEMORY}'")
                        table.database.run(states.BY_EVENTS)
            yield table

    @contextmanager
    def _or_doubt(self) -> Iterator[None]:
        """A user may have the right to read the rejects, and not the source topics."""
        try:
            yield
        except DeniedError as error:
            self.doubts.append(error.message)


def items_in(table: RejectTable, condition: str = "true") -> Iterator[Item]:
    """The rejects of a decided table that meet a condition, with their keys and values."""
    for rejects, rows in table.read(f"SELECT place, state, times FROM items WHERE {condition}"):
        for reject, (_, state, times) in zip(rejects, rows, strict=True):
            yield Item(reject, State(state), times)


def _settle_forgotten_replays(table: RejectTable, replays: PastReplays) -> None:
    """Look in the source topics for replays whose offsets have expired.

    One that the rules still reject would have a second reject. So only the valid records are looked for.
    """
    database, kafka = table.database, table.pipeline.kafka
    returning = f"{OPEN} AND recount IS NULL AND NOT is_deduplicated"
    if not database.has(returning):
        return
    firsts: dict[TopicPartition, int] = {}
    database.run("CREATE TABLE forgotten (place BIGINT)")
    for rejects, rows in table.read(f"SELECT place {returning} AND written_ms <= {replays.forgotten_until_ms()}"):
        judge = table.judge_of(PRESENT)
        accepted = batch_of_rejects(rejects, [*map(replayed_ms, rejects)], judge.spec).judged(judge.truth).accepted
        for reject, row, is_accepted in zip(rejects, rows, accepted.tolist(), strict=True):
            if is_accepted and not replays.has_offset(reject):
                _, topic, partition, offset = reject.stated_origin
                firsts[topic, partition] = min(offset, firsts.get((topic, partition), offset))
                database.append("forgotten", [row])
    if not firsts:
        return
    kept = KafkaLog(kafka).bounds(topics.offsets(kafka, topics.existing(kafka, [*{topic for topic, _ in firsts}])))
    ranges = {at: (min(end, max(low, firsts[at])), end) for at, (low, end) in kept.items() if at in firsts}
    for messages in read_messages(kafka, ranges, table.on_progress):
        if sum(table.add_replays(Reject.of(message)) for message in messages if message.headers()):
            table.add_contents()
            database.run(states.BY_REPLAYS)
            if not database.has(f"{OPEN} AND place IN (FROM forgotten)"):
                break
