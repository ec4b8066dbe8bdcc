"""Read the records, and add up the moves of each page."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace

import pyarrow as pa
from confluent_kafka import Message

from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.records.events import origin_text
from surecount.fates.records.judges import Judges
from surecount.fates.records.topics import Topics, batch_of
from surecount.fates.rejects import covered, states
from surecount.fates.rejects.origins import as_rejected, given_up
from surecount.fates.rejects.reading import Reject
from surecount.fates.table.database import unpacked
from surecount.fates.table.filling import FateTable
from surecount.fates.table.paging import pages
from surecount.fates.table.queries import read_again
from surecount.history.journal.entries import Origin, Span
from surecount.history.journal.log import Journal
from surecount.history.kept import CommittedFates
from surecount.history.log import KafkaLog, Offsets, OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.headers import TIMESTAMP_HEADER
from surecount.operate.amend.moves import comparison
from surecount.operate.amend.moves.changes import compared, field_names, set_names
from surecount.operate.amend.moves.new_rejects import NewRejects
from surecount.operate.amend.moves.summary import MOST_EXAMPLES, Cause, Move, Moves
from surecount.operate.amend.moves.verdicts import SharedJudges, Verdicts, names_in, with_present_cut
from surecount.operate.amend.totals import Cell


@dataclass(frozen=True, kw_only=True)
class MoveSearch:
    """The moves of some records of the generation ``old``, if the rules of ``new`` count the ``spans``.

    - ``topic_ids``: the present ones of the topics in ``stretches``.
    - ``rejects``: the job's. Kafka has all of them for the records with a timestamp after ``rejects_since_ms``.
    - ``read_to``: up to where the list of dropped records tells. None if there is no such list.
    - ``left_out``: the origins that no rules count, besides void ones.
    - ``new_rejects``: gets the records that become rejects. A rebuild has none, since its job writes them.
    """

    old: Pipeline
    new: Pipeline
    history: History
    journal: Journal
    spans: Sequence[Span]
    stretches: Sequence[Ranges]
    topic_ids: Mapping[str, str]
    rejects: Iterable[Reject]
    rejects_since_ms: int
    read_to: Offsets | None
    left_out: Iterable[Origin]
    on_progress: OnProgress
    result_limit: int | None = None
    new_rejects: NewRejects | None = None

    def run(self) -> Moves:
        """Read the records. Raises SurecountError."""
        with closing(KafkaLog(self.old.kafka)) as log, closing(_Finder(self, log)) as finder:
            return finder.run()


def unlisted_spans(journal: Journal, spans: Sequence[Span]) -> list[Span]:
    """The windows among some whose newest recount is of a release up to 0.6.0. It has taken records out untraced."""
    unlisted = [recount.number for recount in journal.recounts if recount.moves is None]
    held = [span for number in unlisted for span in journal.held_spans[number]]
    return [
        done
        for done in held
        if any(done.aggregate == span.aggregate and done.begin < span.end and span.begin < done.end for span in spans)
    ]


class _Finder:
    def __init__(self, search: MoveSearch, log: KafkaLog) -> None:
        self._search, self._log, self._moves = search, log, Moves()
        old, journal, shared = search.old, search.journal, SharedJudges(search.result_limit)
        self._present = present = shared(search.new, search.new.spec())
        self._fates = None if search.read_to is None else CommittedFates(log, old, search.read_to)
        partitions = {at: bounds for stretch in search.stretches for at, bounds in stretch.items()}
        recounts = [
            with_present_cut(recount, log, partitions, search.topic_ids)
            for recount in journal.recounts
            if journal.held_spans[recount.number]
        ]
        topics, names = Topics(old.with_found({topic for topic, _ in partitions})), names_in(search.spans, present)
        self._table = table = FateTable(topics, journal, recounts, names, with_near=False, with_values=False)
        self._database, self.close = table.database, table.close
        judges = Judges(old, search.history, shared)
        self._verdicts = Verdicts(table, journal, judges, present, search.spans, search.rejects_since_ms)

    def run(self) -> Moves:
        database, search = self._database, self._search
        self._add_givens()
        # A record's move depends only on its own accounts, so each page is finished before the next one is read.
        for _ in self._booked_pages():
            database.run(comparison.PAIRS)
            self._compare_values()
            database.run(comparison.MOVES)
            if covered.dismissals(search.journal):
                self._set_revived_aside()
            self._add_up("FROM moves")
            self._note_rejects()
        # But a dismissed reject stays out if any page has a counted copy. That is rare, and worth a second pass.
        for _ in self._booked_pages() if database.has("FROM revived WHERE event_id IS NOT NULL") else ():
            database.run(comparison.NOTE_COPIES)
        self._add_up(comparison.REVIVED)
        return self._moves

    def _add_givens(self) -> None:
        table, database, search = self._table, self._database, self._search
        database.run(comparison.TABLES + states.COVER_TABLES)
        database.append("asked", search.spans)
        database.append("unlisted", unlisted_spans(search.journal, search.spans))
        database.append("left_out", ((table.places.of_origin(origin),) for origin in search.left_out))
        database.append("with_sets", ((name,) for name, plan in self._present.plans.items() if set_names(plan)))
        table.give_up(given_up(table.places, search.rejects))
        # A raw record keeps its dismissal in any generation, and also if Kafka has deleted its reject.
        for entry in covered.dismissals(search.journal):
            database.append("dismissals", [(entry.number, entry.id)])
            database.append("covered_digests", ((entry.number, entry.kind, digest) for digest in entry.digests))
            for reason in () if entry.digests else entry.counts:
                database.append(
                    "covered_ranges", [(entry.number, entry.kind, reason, entry.begin, entry.end, None, entry.at)]
                )

    def _booked_pages(self) -> Iterator[None]:
        table, search = self._table, self._search
        for _ in pages(table, self._log, search.stretches, self._verdicts.add, search.on_progress):
            if self._fates is not None:
                table.look_up(self._fates)
            table.database.run(comparison.MARKS)
            table.book()
            yield
            table.database.empty("had", "facts", "changes")

    def _compare_values(self) -> None:
        """The database compares bytes. Only we can pair the fields of two plans."""
        database, plans = self._database, self._table.plans
        new = [self._present.plans[plan.name] for plan in plans]
        alike = [at for at, plan in enumerate(plans) if field_names(plan) == field_names(new[at])]
        for (was, now), pairs in database.runs(comparison.UNLIKE.format(alike=[-1, *alike]), 2):
            differs, emptied = compared(plans[was], plans[now], pairs)
            changes = pa.table({"pair": pairs["pair"], "emptied": pa.array(emptied, pa.string())}).filter(differs)
            database.insert("changes", len(changes), **changes.to_pydict())
        # Sets of distinct values cannot be subtracted, so the recount must learn which ones may have changed.
        setless = [at for at, plan in enumerate(plans) if set_names(new[at]) - set_names(plan)]
        for number, key, start, end in database.rows(comparison.TOUCHED.format(setless=[-1, *setless])):
            plan = plans[number]
            if not self._moves.are_all_touched(plan.name):
                named = dict(zip(field_names(plan)[0], unpacked(key), strict=True))
                self._moves.touch(Cell.of(plan.name, start, end, named))

    def _set_revived_aside(self) -> None:
        # A dismissal names its rejects by a digest of their bytes, which the table does not keep.
        self._database.empty("suspects")
        for messages, rows in read_again(self._table, self._log, comparison.TAKEN_IN, lambda *_: None):
            for record, (place, time_ms, reason) in zip(self._as_rejects(messages), rows, strict=True):
                kafka_ms = record.number("timestamp") or 0
                suspect = place, covered.digest_of(record), reason, [time_ms, kafka_ms], kafka_ms
                self._database.append("suspects", [suspect])
        self._database.run(states.COVERS + comparison.NOTE_REVIVED)

    def _add_up(self, moves: str) -> None:
        with_pathway, places = len(self._search.old.pathways) > 1, self._table.places
        query = f"SELECT move, why, origin, time_ms FROM ({moves}) ORDER BY move, why, origin"
        for (move, why), rows in self._database.runs(query, 2):
            origins = map(places.origin, rows["origin"][:MOST_EXAMPLES].to_pylist())
            examples = [origin_text(origin, with_pathway=with_pathway) for origin in origins]
            self._moves.add(Cause(Move(move), why), rows["time_ms"].to_numpy().tolist(), examples)

    def _note_rejects(self) -> None:
        """Read them again, for their details. A rebuild needs only an example of each cause."""
        table, new_rejects = self._table, self._search.new_rejects
        query = comparison.REJECTS
        if new_rejects is None:
            query += " QUALIFY place = min(place) OVER (PARTITION BY move, why)"
        for messages, rows in read_again(table, self._log, query, lambda *_: None):
            details = self._present.details(batch_of(table.topics, messages, with_envelopes=True))
            for record, detail, (_, move, why, time_ms) in zip(self._as_rejects(messages), details, rows, strict=True):
                moved = self._moves.by_cause[Cause(Move(move), why)]
                moved.detail = moved.detail or detail
                if new_rejects is not None:
                    new_rejects.add(record, why, detail, time_ms)

    def _as_rejects(self, messages: Sequence[Message]) -> Iterator[Reject]:
        topics = self._table.topics
        if messages[0].topic() != topics.pipeline.topics.replay:
            yield from (as_rejected(topics.pipeline, message) for message in messages)
            return
        timestamps = batch_of(topics, messages, with_envelopes=False).timestamps
        for record, ms in zip(map(Reject.of, messages), timestamps, strict=True):  # a replay states its origin
            others = [header for header in record.headers if header[0] != TIMESTAMP_HEADER]
            yield replace(record, headers=(*others, (TIMESTAMP_HEADER, b"%d" % ms)))
