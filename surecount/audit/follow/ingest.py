"""Follow deduplication: judge what the job has read since the last step, against the ids of earlier steps.

Those of an inline job are in its subtotals. A database has all others: the ids of an ingest job, those that recounts
have marked, and those of records for which no subtotal could be written.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.books.report import Report
from surecount.audit.events import CLEAN, EVENTS, MARKED, REJECTS
from surecount.audit.follow.database import Database
from surecount.audit.follow.residual_table import CHECKPOINTS
from surecount.audit.follow.stored_ids import Elsewhere, StoredIds, subtotals_of, with_ranges
from surecount.audit.inline.listed import Listed
from surecount.audit.inline.proof import ListProof
from surecount.audit.inline.replays import OwnReplays
from surecount.audit.markers import Markers
from surecount.audit.offsets.beginnings import Deleted
from surecount.audit.offsets.matching import U64
from surecount.audit.offsets.origins import PathwayPartitions
from surecount.audit.offsets.version_plans import Plans
from surecount.audit.records.times import NEVER
from surecount.audit.records.wide_ints import Ints
from surecount.audit.spill import Rows
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import Times, as_times, times_of, united
from surecount.audit.upstream import Earlier, Upstream
from surecount.garbage import rare_garbage_collection
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import Evidence, ReadTime
from surecount.history.log import KafkaLog
from surecount.history.partitions import between
from surecount.history.versions import ConfigVersion
from surecount.journal.entries import Positions, Void, offsets, positions
from surecount.kafka.reader import Ranges

if TYPE_CHECKING:
    from surecount.config import Pipeline

_TABLES = """
CREATE TABLE IF NOT EXISTS ids (slice INTEGER, id INTEGER, row BLOB, PRIMARY KEY (slice, id, row)) WITHOUT ROWID;
CREATE TEMP TABLE wanted (id INTEGER, slice INTEGER, PRIMARY KEY (id, slice)) WITHOUT ROWID
"""
_FIND = "SELECT row FROM wanted CROSS JOIN ids ON ids.id = wanted.id AND ids.slice = "
_LEAST_SLICE_MS = 3_600_000
_SOUGHT_EVERYWHERE = 1_000
"""So many duplicates of a part are sought in all slices, if the likely ones lack their events."""


@dataclass
class IdsHead:
    """What the file of ids has besides them. Times are event times in ms.

    - ``width``: the length of a slice. ``slices``: those that have ids.
    - ``positions``: the next offsets to read. ``reached``: the watermark of each partition of the clean topic.
    - ``dropped``: earlier ids are not kept. ``deleted``: Kafka had deleted outputs up to then before they were read.
    - ``doubted``: events up to then are not proven. Nor are those with the times of ``doubts``.
    - ``elsewhere``: with inline deduplication, the offsets that need no subtotal. None in a file of 0.3.0: all.
    """

    width: int
    slices: list[int] = field(default_factory=list)
    positions: Positions = field(default_factory=dict)
    reached: Positions = field(default_factory=dict)
    partitions: list[list[object]] = field(default_factory=list)
    dropped: int = NEVER
    deleted: int = NEVER
    doubted: int = NEVER
    doubts: Times = ()
    elsewhere: Elsewhere | None = None

    @property
    def unproven(self) -> Times:
        """The times of all events that are not proven."""
        return united([*as_times(self.doubts), *as_times(self.doubted)])


class IngestFollower:
    """Judges ingest, or inline deduplication, step by step. Its methods raise SurecountError.

    ``ahead_ms`` limits event times, as in Evidence.
    """

    def __init__(self, file: Path, horizon_ms: int, ahead_ms: Callable[[], int], timeout_s: float) -> None:
        self._evidence, self._timeout_s = Evidence(ahead_ms), timeout_s
        self._database = Database(file, _TABLES)
        with self._database.errors():
            self.head = IdsHead(**self._database.head() or {"width": max(_LEAST_SLICE_MS, horizon_ms)})
        self._listed: Listed | None = None
        self._suspects: list[set[str]] = []

    def close(self) -> None:
        """Close the file."""
        self._database.close()

    def step(
        self,
        pipeline: Pipeline,
        cut: Cut,
        versions: Sequence[ConfigVersion],
        on_verdict: Callable[[Report, Mapping[str, list[int]]], object],
        store: Subtotals | None = None,
    ) -> None:
        """Judge the records up to a cut, unless the verdict has to wait for another cut.

        ``on_verdict`` gets the report before the commit, and by void the times of its copies that have passed.
        """
        read = offsets(self.head.positions)
        if pipeline.is_inline:
            cut = replace(
                cut, outputs={at: ends for at, ends in cut.outputs.items() if at[0] == pipeline.topics.rejects}
            )
        ranges = {**cut.sources, **cut.outputs}
        # After a restore from an older snapshot, the job first has to come back to where it was.
        ends = [(read.get(at, 0), end) for at, (_, end) in ranges.items()]
        if all(at == end for at, end in ends) or any(at > end for at, end in ends):
            return
        continued = frozenset(at for at, (begin, _) in ranges.items() if read.get(at, 0) >= begin)
        sources, outputs = (
            {at: (max(begin, read.get(at, 0)), end) for at, (begin, end) in some.items()}
            for some in (cut.sources, cut.outputs)
        )
        unread = {at: gone for at, gone in cut.unread.items() if gone.end > read.get(at, 0)}
        cut = replace(cut, sources=sources, outputs=outputs, skipped=continued, unread=unread, notes=())
        versions = versions or [ConfigVersion(pipeline, is_recorded=False)]
        step = _Step(self._database, replace(self.head), versions, continued)
        with self._database.errors():
            self._database.connection.rollback()  # a step may have failed
            if pipeline.is_inline:
                report = self._inline(pipeline, cut, versions, step, store)
            else:
                upstream = Upstream(pipeline, versions, self._evidence, timeout_s=self._timeout_s)
                read_by_now = {at: ReadTime(begin, cut.at_ms) for at, (begin, _) in outputs.items()}
                report = upstream.ingest(cut, read_by_now, step.proven_from, step)
            if not self._is_lasting(report, is_quiet=cut.quiet):
                self._database.connection.rollback()
                return
            head = step.finish(positions((at, end) for at, (_, end) in ranges.items()))
            if gaps := sorted({topic for topic, _ in ranges.keys() - continued}):
                what = "deduplication" if pipeline.is_inline else "ingest"
                note = f"Kafka had deleted records of {', '.join(gaps)}, so {what} is proven from here on only"
                report = replace(report, notes=(*report.notes, note))
            if step.unchecked:
                note = f"{step.unchecked:,} kept records are not proven: subtotals with earlier ids are lost"
                report = replace(report, notes=(*report.notes, note))
            if not report.balanced:
                head.doubted = self._evidence.latest(cut.at_ms)
            elif gaps or step.has_forgotten:  # a late record among these shows in its window
                watermark = min(offsets(self.head.reached).values(), default=NEVER)
                head.doubts = united([*as_times(head.doubts), (watermark, self._evidence.latest(cut.at_ms) + 1)])
            on_verdict(report, step.passed)
            self._database.commit(asdict(head))
        self.head = head

    def _inline(
        self, pipeline: Pipeline, cut: Cut, versions: Sequence[ConfigVersion], step: _Step, store: Subtotals | None
    ) -> Report:
        log = KafkaLog(pipeline.kafka, timeout_s=self._timeout_s)
        self._listed = listed = self._listed or Listed(pipeline, self._timeout_s)
        inputs, proof = Inputs(versions, Plans(versions), listed), ListProof(pipeline, versions, cut, step)
        with closing(proof), listed.opened(versions), rare_garbage_collection():
            if store is not None:
                until = {at: begin for at, (begin, _) in cut.sources.items()}
                begins = log.begins(until)
                replays = OwnReplays(pipeline, between(begins, until))
                step.stored = StoredIds(store, until, step.pathway_partitions, replays)
                read_by, expired_ms = step.stored.complete(
                    step.elsewhere(cut.sources), begins, inputs, log.reader, cut.at_ms
                )
                step.lost_ms = max(self._evidence.latest(read_by), expired_ms)
            for subtotal in subtotals_of(cut.sources, store, inputs, log.reader):
                proof.take(subtotal)
                step.has_forgotten |= subtotal.forgotten > 0
            step.is_stored = store is not None and all(file for _, file in store.pieces(cut.sources))
            step.note_ranges(cut.sources)
            for message in log.messages(cut.outputs):
                proof.take_reject(message)
            deleted_ms = self._evidence.latest(cut.at_ms) if cut.sources.keys() - cut.skipped else NEVER
            return proof.report(deleted_ms, step.proven_from, self._timeout_s)

    def _is_lasting(self, report: Report, *, is_quiet: bool) -> bool:
        """A cut may fall between the commits of a checkpoint. What differs then is gone at the next cut."""
        self._suspects = [*self._suspects, {one.where for one in report.differences}][-CHECKPOINTS:]
        is_lasting = len(self._suspects) == CHECKPOINTS and bool(set.intersection(*self._suspects))
        if report.balanced or is_quiet or is_lasting:
            self._suspects = []
        return not self._suspects


class _Step(Earlier):
    """Looks up the ids of one step, and adds them, in a transaction."""

    has_ids = True

    def __init__(
        self, database: Database, head: IdsHead, versions: Sequence[ConfigVersion], read: frozenset[tuple[str, int]]
    ) -> None:
        super().__init__()
        self.pathway_partitions = PathwayPartitions(map(tuple, head.partitions))  # type: ignore[arg-type]
        self.read, self.reached = read, offsets(head.reached)
        self.has_forgotten = False
        """Whether the list of dropped records no longer had some of the step's records."""
        self.passed: dict[str, list[int]] = {}
        self.stored: StoredIds | None = None
        self.is_stored = False
        """Whether subtotals have the step's own records."""
        self.lost_ms = NEVER
        """Ids up to this event time may be in subtotals that are gone, with their records."""
        self.unchecked = 0
        """The number of kept records that are so old."""
        self._sql, self._head, self._slices = database.connection, head, {*head.slices}
        sources = [version.pipeline.source for version in versions]
        self._horizon = horizon = max(source.horizon for source in sources)
        # Ingest holds an id for a horizon longer than it takes its records, and a little more.
        self._kept_ms = 2 * horizon + max(source.remember or horizon for source in sources)
        self._recent = (max(self.reached.values(), default=NEVER) - 2 * horizon) // head.width
        self._neighbours = -(-horizon // head.width)
        self.proven_from: int = head.dropped + horizon
        """An earlier duplicate may be of a record whose id is no longer kept here."""

    def elsewhere(self, sources: Ranges) -> Elsewhere:
        """The offsets before this step that need no subtotal. Kafka has deleted those between the two steps."""
        read = offsets(self._head.positions)
        known = self._head.elsewhere
        if known is None:
            known = with_ranges([], {at: (0, read.get(at, 0)) for at in sources})
        return with_ranges(known, {at: (read.get(at, 0), begin) for at, (begin, _) in sources.items()})

    def note_ranges(self, sources: Ranges) -> None:
        """Note where the ids of this step will be."""
        self._head.elsewhere = with_ranges(self.elsewhere(sources), {} if self.is_stored else sources)

    def deleted(self, since_then: Deleted) -> Deleted:
        self._head.deleted = max(self._head.deleted, since_then.clean, since_then.rejects)
        is_lacking = self.lost_ms > self._head.dropped
        return replace(since_then, clean=max(self._head.deleted, self.lost_ms + self._horizon if is_lacking else NEVER))

    def joined(self, events: Rows, markers: Markers) -> Rows:
        slices, is_known = events["time"] // self._head.width, np.isin(events["found"], (CLEAN, MARKED))
        recent = [one for one in self._head.slices if one >= self._recent]
        known = [self._find(events["id"], recent), self._find_old(events["id"], slices)]
        if self.stored is not None:
            known += self.stored.near(events["id"], events["time"], self._horizon, self._recent * self._head.width)
        with_clean = np.concatenate([events["id"][is_known], *(rows["id"] for rows in known)])
        is_copy = ~is_known & (events["found"] != REJECTS)
        if len(lacking := np.setdiff1d(events["id"][is_copy], with_clean)[:_SOUGHT_EVERYWHERE]):
            known.append(self._find(lacking, self._head.slices))
            known += self.stored.anywhere(lacking) if self.stored is not None else []
        # A subtotal has a record that the job has failed on as kept, so the database has to tell otherwise.
        is_needed = (events["found"] == REJECTS) | (is_known & (not self.is_stored or events["found"] == MARKED))
        is_kept = is_needed & (events["time"] >= self._dropped)
        self._add(events[is_kept], slices[is_kept])
        self._note_unchecked(events["time"][events["found"] == CLEAN])
        passed = events[markers.are_void(events["id"]) & (events["found"] == CLEAN)]
        for digest, time, origin in passed[["id", "time", "origin"]].tolist():
            if (void := markers.void_of(digest)) and origin not in self._taken(void):
                self.passed.setdefault(void.id, []).append(time)
        return np.concatenate([events, self._once(np.concatenate(known))])

    def _once(self, rows: Rows) -> Rows:
        """Files may overlap. Leave out repeated records, those that the job has failed on, and forgotten ones."""
        if self.stored is None:
            return rows
        rows = np.unique(rows[rows["time"] >= self._head.dropped])
        has_failed = np.isin(rows["origin"], rows["origin"][rows["found"] == REJECTS])
        return rows.compress(~has_failed | (rows["found"] == MARKED))

    def _note_unchecked(self, times: Ints) -> None:
        """Doubt the kept events whose earlier records may be among the lost ids."""
        if self.lost_ms > self._head.dropped and len(old := times[times <= self.lost_ms + self._horizon]):
            self.unchecked += len(old)
            self._head.doubts = united([*as_times(self._head.doubts), *times_of(old)])

    def finish(self, read: Positions) -> IdsHead:
        """Drop old ids, and return the new head."""
        first = self._dropped // self._head.width
        self._sql.execute("DELETE FROM ids WHERE slice < ?", (first,))
        return replace(
            self._head,
            slices=sorted(one for one in self._slices if one >= first),
            positions=read,
            dropped=self._dropped,
            reached=positions(self.reached.items()),
            partitions=[*map(list, self.pathway_partitions.names)],
        )

    @property
    def _dropped(self) -> int:
        dropped: int = max(self._head.dropped, max(self.reached.values(), default=NEVER) - self._kept_ms)
        return dropped

    def _taken(self, void: Void) -> set[int]:
        return {self.pathway_partitions.first(*one.origin[:3]) + one.origin.offset for one in void.taken}

    def _find(self, ids: U64, slices: Sequence[int]) -> Rows:
        """The earlier records with some ids in some slices."""
        if slices:
            self._want(ids, np.zeros(len(ids), np.int64))
        return _rows([row for one in slices for (row,) in self._sql.execute(f"{_FIND}?", (one,))])

    def _find_old(self, ids: U64, own: Ints) -> Rows:
        """The earlier records with some ids in those slices that are within the horizon of their own, and old."""
        is_old = own - self._neighbours < self._recent
        self._want(ids[is_old], own[is_old])
        query = f"{_FIND}wanted.slice + :step WHERE wanted.slice + :step < :recent"
        found = set[bytes]()
        for step in range(-self._neighbours, self._neighbours + 1) if is_old.any() else ():
            found.update(row for (row,) in self._sql.execute(query, {"step": step, "recent": self._recent}))
        return _rows(found)

    def _want(self, ids: U64, slices: Ints) -> None:
        self._sql.execute("DELETE FROM wanted")
        pairs = zip(np.array(ids).view(np.int64).tolist(), slices.tolist(), strict=True)
        self._sql.executemany("INSERT OR IGNORE INTO wanted VALUES (?, ?)", sorted(pairs))

    def _add(self, events: Rows, slices: np.ndarray) -> None:  # type: ignore[type-arg]
        events["is_earlier"] = True
        rows = events.view(f"V{EVENTS.itemsize}").tolist()
        keyed = zip(slices.tolist(), events["id"].astype(np.int64).tolist(), rows, strict=True)
        self._sql.executemany("INSERT OR IGNORE INTO ids VALUES (?, ?, ?)", sorted(keyed))
        self._slices.update(np.unique(slices).tolist())


def _rows(stored: Iterable[bytes]) -> Rows:
    return np.frombuffer(b"".join(sorted(stored)), EVENTS)
