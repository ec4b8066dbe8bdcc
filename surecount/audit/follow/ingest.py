"""Follow deduplication: judge what the job has read since the last step, against the ids of earlier steps.

Those of an inline job are in its subtotals. A shelf has all others: the ids of an ingest job, those that recounts
have marked, and those of records for which no subtotal could be written.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from surecount._util import clock
from surecount._util.garbage import rare_garbage_collection
from surecount._util.wording import plural
from surecount.audit.books.report import Report
from surecount.audit.count.reading import subtotals_of
from surecount.audit.count.residual_table import CHECKPOINTS
from surecount.audit.dedup.events import CLEAN, EVENTS, MARKED, REJECTS
from surecount.audit.dedup.listed import Listed
from surecount.audit.dedup.markers import Markers
from surecount.audit.follow.id_files import OwnIds
from surecount.audit.follow.stored_ids import Elsewhere, StoredIds, with_ranges
from surecount.audit.outputs.offsets.beginnings import Deleted
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.proofs.inline.proof import ListProof
from surecount.audit.proofs.inline.replays import OwnReplays
from surecount.audit.proofs.upstream import Earlier, Upstream
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows, joined_rows
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.id_search import Found, IdSearch, SearchArea
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import Times, as_times, times_of, times_through, united
from surecount.audit.subtotals.upkeep import ids_kept_ms
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import Evidence, ReadTime
from surecount.history.journal.entries import Positions, Void, offsets, positions
from surecount.history.log import KafkaLog
from surecount.history.partitions import between
from surecount.history.versions import ConfigVersion
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Seek = Callable[["Pipeline", Subtotals, Ranges, SearchArea], list[Found] | None]

_SPARE_MS = 3_600_000
_SOUGHT_EVERYWHERE = 1_000
"""So many duplicates of a part are sought in all files, if the likely ones lack their events."""


@dataclass
class IdsHead:
    """What the shelf of ids has besides them. Times are event times in ms.

    - ``positions``: the next offsets to read. ``reached``: the watermark of each partition of the clean topic.
    - ``dropped``: earlier ids are not kept. ``deleted``: Kafka had deleted outputs up to then before they were read.
    - ``doubted``: events up to then are not proven. Nor are those with the times of ``doubts``.
    - ``elsewhere``: with inline deduplication, the offsets that need no subtotal.
    """

    positions: Positions = field(default_factory=dict)
    reached: Positions = field(default_factory=dict)
    partitions: list[list[object]] = field(default_factory=list)
    dropped: int = NEVER
    deleted: int = NEVER
    doubted: int = NEVER
    doubts: Times = ()
    elsewhere: Elsewhere = field(default_factory=list)

    def __post_init__(self) -> None:
        self.doubts = as_times(self.doubts)

    @property
    def unproven(self) -> Times:
        """The times of all events that are not proven."""
        return united([*self.doubts, *times_through(self.doubted)])


class IngestFollower:
    """Judges ingest, or inline deduplication, step by step. Its methods raise SurecountError.

    ``ahead_ms`` limits event times, as in Evidence. ``seek`` may have tasks search the subtotals for earlier ids.
    """

    def __init__(
        self, folder: Path, ahead_ms: Callable[[], int], timeout_s: float, seek: Seek = lambda *_: None
    ) -> None:
        self._seek = seek
        self._evidence, self._timeout_s = Evidence(ahead_ms), timeout_s
        self._ids = OwnIds(folder)
        self.head = IdsHead(**self._ids.head)
        self.searched_s = 0.0
        """How long the last step has looked for earlier ids."""
        self._listed: Listed | None = None
        self._suspects: list[set[str]] = []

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
        step = _Step(self._ids, replace(self.head), versions, continued)
        self._ids.roll_back()  # a step may have failed
        if pipeline.is_inline:
            report = self._inline(pipeline, cut, versions, step, store)
        else:
            upstream = Upstream(pipeline, versions, self._evidence, timeout_s=self._timeout_s)
            read_by_now = {at: ReadTime(begin, cut.at_ms) for at, (begin, _) in outputs.items()}
            report = upstream.ingest(cut, read_by_now, step.proven_from, step)
            if store is not None:
                store.keep_landmarks(upstream.last_raw.values())
        self.searched_s = step.searched_s
        if not self._is_lasting(report, is_quiet=cut.quiet):
            return
        head = step.finish(positions((at, end) for at, (_, end) in ranges.items()))
        if gaps := sorted({topic for topic, _ in ranges.keys() - continued}):
            what = "deduplication" if pipeline.is_inline else "ingest"
            note = f"Kafka had deleted records of {', '.join(gaps)}, so {what} is proven from here on only"
            report = replace(report, notes=(*report.notes, note))
        if step.unchecked:
            note = f"{plural(step.unchecked, 'kept records are')} not proven: subtotals with earlier ids are lost"
            report = replace(report, notes=(*report.notes, note))
        if not report.balanced:
            head.doubted = self._evidence.latest(cut.at_ms)
        elif gaps or step.has_forgotten:  # a late record among these shows in its window
            watermark = min(offsets(self.head.reached).values(), default=NEVER)
            head.doubts = united([*head.doubts, (watermark, self._evidence.latest(cut.at_ms) + 1)])
        on_verdict(report, step.passed)
        self._ids.commit(asdict(head), head.dropped)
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
            if store is not None:
                step.seek_ahead(partial(self._seek, pipeline, store, cut.sources))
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
    """Looks up the ids of one step, and adds them."""

    has_ids = True
    scale = 7
    """Each part opens the recent files again. And ten minutes of 1,000 events/s then need no temporary file."""

    def __init__(
        self, ids: OwnIds, head: IdsHead, versions: Sequence[ConfigVersion], read: frozenset[tuple[str, int]]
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
        self.searched_s = 0.0
        self._found_ahead: list[Found] | None = None
        self._ids = ids
        self._head = head
        self._is_inline = versions[-1].pipeline.is_inline
        self._horizon = horizon = max(version.pipeline.source.horizon for version in versions)
        self._kept_ms = ids_kept_ms(versions)
        self._recent_ms = max(self.reached.values(), default=NEVER) - 2 * horizon - _SPARE_MS
        self.proven_from: int = head.dropped + horizon
        """An earlier duplicate may be of a record whose id is no longer kept here."""

    def elsewhere(self, sources: Ranges) -> Elsewhere:
        """The offsets before this step that need no subtotal. Kafka has deleted those between the two steps."""
        read = offsets(self._head.positions)
        deleted = {at: (read.get(at, 0), begin) for at, (begin, _) in sources.items()}
        return with_ranges(self._head.elsewhere, deleted)

    def note_ranges(self, sources: Ranges) -> None:
        """Note where the ids of this step will be."""
        self._head.elsewhere = with_ranges(self.elsewhere(sources), {} if self.is_stored else sources)

    def deleted(self, since_then: Deleted) -> Deleted:
        self._head.deleted = max(self._head.deleted, since_then.clean, since_then.rejects)
        is_lacking = self.lost_ms > self._head.dropped
        return replace(since_then, clean=max(self._head.deleted, self.lost_ms + self._horizon if is_lacking else NEVER))

    def seek_ahead(self, seek: Callable[[SearchArea], list[Found] | None]) -> None:
        """Let tasks make the first search in the subtotals, for all records of this step."""
        if self.stored is not None:
            began = clock.monotonic()
            self._found_ahead = seek(self.stored.area(self._horizon, self._recent_ms))
            self.searched_s += clock.monotonic() - began

    def joined(self, events: Rows, markers: Markers) -> Rows:
        is_known = np.isin(events["found"], (CLEAN, MARKED))
        began = clock.monotonic()
        earlier = self._earlier(events, is_known)
        self.searched_s += clock.monotonic() - began
        # A subtotal has a record that the job has failed on as kept, so the shelf has to tell otherwise.
        is_needed = (events["found"] == REJECTS) | (is_known & (not self.is_stored or events["found"] == MARKED))
        kept = events.compress(is_needed & (events["time"] >= self._dropped))
        kept["is_earlier"] = True
        self._ids.add(kept)
        self._note_unchecked(events["time"][events["found"] == CLEAN])
        passed = events[markers.are_void(events["id"]) & (events["found"] == CLEAN)]
        for digest, time, origin in passed[["id", "time", "origin"]].tolist():
            if (void := markers.void_of(digest)) and origin not in self._taken(void):
                self.passed.setdefault(void.id, []).append(time)
        return joined_rows([events, earlier])

    def _earlier(self, events: Rows, is_known: Mask) -> Rows:
        """The earlier records of some events.

        A kept record must have no other within the horizon, nor among the recent ones. A copy needs only one, which
        mostly has its event time. So it is sought there, then within the horizon, and then everywhere.
        """
        search = self._search(events)
        ids = search.ids
        is_copy = search.is_exact
        if self.stored is None or self._found_ahead is None:
            found = self._near(search)
        else:  # no subtotal has the markers of recounts, so the tasks have not sought these
            marked = self._search(events[events["found"] == MARKED])
            found = self._ids.near(search) + self.stored.among(self._found_ahead, ids) + self.stored.near(marked)
        if not is_copy.any():
            return self._once(found)

        is_lacking = is_copy & ~np.isin(ids, ids[is_known])
        is_lacking[is_lacking] = ~np.isin(ids[is_lacking], self._once(found)["id"])
        if is_lacking.any():
            found += self._near(search.widened(is_lacking))
            lacking = np.setdiff1d(ids[is_lacking], self._once(found)["id"])
            found += self._near(IdSearch.everywhere(lacking[:_SOUGHT_EVERYWHERE]))
        return self._once(found)

    def _search(self, events: Rows) -> IdSearch:
        return IdSearch(
            ids=np.ascontiguousarray(events["id"]),
            times=np.ascontiguousarray(events["time"]),
            is_exact=~np.isin(events["found"], (CLEAN, MARKED, REJECTS)),
            reach_ms=self._horizon,
            recent_ms=self._recent_ms,
        )

    def _near(self, search: IdSearch) -> list[Rows]:
        found = self._ids.near(search)
        return found if self.stored is None else found + self.stored.near(search)

    def _once(self, found: Sequence[Rows]) -> Rows:
        """Files may overlap. Leave out repeated records, forgotten ones, and those that an inline job has failed on."""
        rows: Rows = np.concatenate([np.zeros(0, EVENTS), *found])
        rows = np.unique(rows[rows["time"] >= self._head.dropped].view(f"V{EVENTS.itemsize}")).view(EVENTS)
        if not self._is_inline:
            return rows
        has_failed = np.isin(rows["origin"], rows["origin"][rows["found"] == REJECTS])
        return rows.compress(~has_failed | (rows["found"] == MARKED))

    def _note_unchecked(self, times: Ints) -> None:
        """Doubt the kept events whose earlier records may be among the lost ids."""
        if self.lost_ms > self._head.dropped and len(old := times[times <= self.lost_ms + self._horizon]):
            self.unchecked += len(old)
            self._head.doubts = united([*self._head.doubts, *times_of(old)])

    def finish(self, read: Positions) -> IdsHead:
        """The new head."""
        return replace(
            self._head,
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
