"""Prove the list of dropped records, from the rows of ids that subtotals have.

- The list covers each record that the job has read, and drops only accepted ones.
- Kept records and duplicates follow the rules in :mod:`surecount.audit.dedup.ingest`, where kept is clean.
- A record is too old only if its event time is before the ids that the job must hold. A replay never is, unless it
  was sent for another generation.

The count of windows then shows that exactly the kept records have counted, and that each too old one has its reject.

If tasks have screened the ids, it gets the rows of suspects and of void events alone. The other records are numbers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
from confluent_kafka import Message

from surecount._util.wording import plural
from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.differences import Difference, Differences, Kind
from surecount.audit.books.report import Report
from surecount.audit.dedup.events import CLEAN, EVENTS, NOWHERE, REJECTS, EventJudge, PathwayAccounts
from surecount.audit.dedup.held_ids import earlier_horizons, held_from, latest_watermarks, near_rule
from surecount.audit.dedup.markers import Markers
from surecount.audit.outputs.contents import header, headers_of
from surecount.audit.outputs.offsets.beginnings import Deleted
from surecount.audit.outputs.offsets.matching import are_repeated
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins
from surecount.audit.outputs.rejects import parse_reject
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.copies.earlier import NO_REACH, EarlierRecords, IdReach
from surecount.audit.proofs.copies.screen import CopyScreen
from surecount.audit.proofs.inline.kept_events import WITH_CONTENT, as_events, events_of
from surecount.audit.proofs.inline.replays import OwnReplays
from surecount.audit.proofs.inline.screened import Screened, UnscreenedError
from surecount.audit.proofs.upstream import Earlier
from surecount.audit.records.reasons import GIVEN_UP
from surecount.audit.records.wide_ints import Ints
from surecount.audit.scratch.spill import Rows, Spill, joined_rows, rows_of
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.count import Detail
from surecount.audit.subtotals.id_rows import ACCEPTED, INVALID, IdRows
from surecount.audit.subtotals.id_screen import Likeness, PlainRecords
from surecount.audit.subtotals.subtotal import Subtotal
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import trimmed
from surecount.history.dropped import DUPLICATE, KEPT, TOO_OLD, UNKNOWN, UNREAD
from surecount.history.journal.reading import read_journal
from surecount.history.log import KafkaLog
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_TOO_OLD = np.dtype([("id", "<u8"), ("origin", "<u8"), ("needed", "<i8"), ("watermark", "<i8")])
"""A record is too old once the watermark is later than ``needed``."""
_LEAST_SCALE = 4
"""That of the spill. A month of 1,000 events a second is then divided twice, and not three times."""
_NO_ROWS = np.zeros(0, WITH_CONTENT)


class ListProof:
    """Takes the subtotals and the rejects of a cut, in any order. Its methods raise SurecountError."""

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion],
        cut: Cut,
        earlier: Earlier | None = None,
        copies: CopyQuestion | None = None,
    ) -> None:
        self._pipeline, self._cut, self._earlier = pipeline, cut, earlier or Earlier()
        self._versions = versions = versions or [ConfigVersion(pipeline, is_recorded=False)]
        self._sources = [version.pipeline.source for version in versions]
        self._kept_ms: list[int] = [source.remember or source.horizon for source in self._sources]
        self._numbers, self._differences = self._earlier.pathway_partitions, Differences()
        self._by_id = Spill("id", scale=max(self._earlier.scale, _LEAST_SCALE))
        # It is read after the cut, so it has the entry of each marker before the cut.
        journal, id_fields = read_journal(pipeline, if_allowed=True), (source.id_fields for source in self._sources)
        self._markers = Markers(journal, pipeline.topics.replay, id_fields, partial(self._by_id.add, "marked"))
        self._copies = CopyScreen(copies, pipeline, versions, journal, self._numbers) if copies else None
        self._before = EarlierRecords(copies, pipeline, versions, cut) if copies else None
        self._likeness = Likeness.of(pipeline, versions)
        self.screened: Screened | None = None
        """If it is set before the first subtotal, their ids are not needed."""
        self.detail = Detail.DIGESTS if copies else Detail.IDS
        """What it needs of a subtotal."""
        self._accounts = PathwayAccounts(self._numbers)
        self._own_replays = OwnReplays(pipeline, cut.sources)
        self._failed: list[int] = []
        self._newest_ms = FOREVER if trimmed(cut.sources) else NEVER
        """No record moves the watermark further. So the list cannot make a record old by a wrong watermark."""

    def close(self) -> None:
        """Delete the temporary file."""
        self._by_id.close()
        if self._copies is not None:
            self._copies.close()
        if self._before is not None:
            self._before.close()

    @property
    def reach(self) -> IdReach:
        """The offsets before the cut in which tasks have to seek its ids."""
        return self._before.reach(size(self._cut.sources)) if self._before else NO_REACH

    def take(self, subtotal: Subtotal) -> None:
        """Add the records of a subtotal."""
        self._newest_ms = max(self._newest_ms, subtotal.newest_ms)
        for ids in subtotal.ids.slices() if subtotal.ids and self.screened is None else ():
            self._take_ids(ids, subtotal.version)

    def _take_ids(self, ids: IdRows, version: int) -> None:
        rows = ids.rows
        events = events_of(ids, self._numbers, self._own_replays.among(ids), self._kept_ms[version])
        origins, codes = events["origin"], rows["fate"]
        accepted = rows["verdict"] == ACCEPTED
        is_invalid = rows["verdict"] == INVALID
        if (is_void := self._markers.are_void(rows["id"])).any():
            self._markers.note_places(ids.only(is_void).places(), origins[is_void], rows["id"][is_void])
        listed, reached = (self._pipeline.dropped_topic, 0), self._earlier.reached
        reached[listed] = max(reached.get(listed, NEVER), int(rows["watermark"].max()))

        if self._cut.has_group:  # otherwise, the cut may have records that the job has not read
            self._report("unlisted", origins[codes == UNREAD], "is not covered by the list of dropped records")
        is_dropped, is_too_old = (codes == DUPLICATE) | (codes == TOO_OLD), accepted & (codes == TOO_OLD)
        detail = "is in the list of dropped records, but should be filtered or rejected"
        self._report("duplicate_unexpected", origins[is_dropped & ~accepted], detail)
        accounts = {
            "raw_in": np.ones(len(origins), bool),
            "clean": accepted & ((codes == KEPT) | (codes == UNREAD)),
            "rejected": is_invalid | is_too_old,
            "filtered": ~accepted & ~is_invalid,
            "outputs_deleted": accepted & (codes == UNKNOWN),
        }
        for account, chosen in accounts.items():
            self._accounts.add(account, origins[chosen])

        if is_too_old.any():
            needed = np.where(events["replayed"], FOREVER, self._needed_watermarks(version, rows["time"]))
            old = rows_of(
                _TOO_OLD, len(origins), id=origins, origin=origins, needed=needed, watermark=rows["watermark"]
            )
            self._by_id.add("too_old", old[is_too_old])
        if self._copies is not None:
            events["content"] = self._likeness.contents(version, rows)
        if self._before is not None:
            self._before.seek(ids)
        self._by_id.add("events", events if accepted.all() else events.compress(accepted))

    def _needed_watermarks(self, version: int, times: Ints) -> Ints:
        """The watermarks after which events are too old. To keep ids for longer does not bring earlier ones back."""
        needed = np.full(len(times), FOREVER)
        latest = latest_watermarks(self._versions, self._cut.at_ms)
        for kept_ms, watermark in zip(self._kept_ms[: version + 1], latest, strict=False):
            needed = np.where(times + kept_ms < watermark, np.minimum(needed, times + kept_ms), needed)
        return needed

    def take_reject(self, message: Message) -> None:
        """Note a record that the job has failed on. It is not listed, and its id is not taken."""
        with suppress(MalformedError):  # the count of rejects reports it
            if header(headers := headers_of(message), "reason") in GIVEN_UP:
                topic, partition, offset, *_ = parse_reject(headers, None, None)
                self._failed.append(self._numbers.first(header(headers, "pathway"), topic, partition) + offset)

    def report(self, deleted_ms: int, since_ms: int, timeout_s: float) -> Report:
        """Judge all events. Those up to ``deleted_ms`` may be deleted, and those before ``since_ms`` skipped.

        Raises UnscreenedError, too.
        """
        pipeline, versions, cut, markers = self._pipeline, self._versions, self._cut, self._markers
        log = KafkaLog(pipeline.kafka, timeout_s=timeout_s)
        for runs in log.scan({at: ends for at, ends in cut.sources.items() if at[0] == pipeline.topics.replay}):
            for run in runs:
                markers.without(run)
        for difference in markers.checked(cut.sources, log, "the job"):
            self._differences.add(difference)
        if self.screened is not None:
            self._take_screened(self.screened)
        if deleted_ms != NEVER:  # a copy may be later than its first record
            deleted_ms += max(source.horizon for source in self._sources)
        judge = EventJudge(
            self._accounts, self._differences, self._sources[-1].horizon, False,
            self._earlier.deleted(Deleted(clean=deleted_ms)), held_from(versions, cut.at_ms),
            earlier_horizons(versions, cut.at_ms), since_ms, np.fromiter(markers.void_ids(), np.uint64), is_inline=True,
            near_rule=near_rule(versions, cut.at_ms),
        )  # fmt: skip
        too_late = np.fromiter(markers.too_late(version.begin for version in versions), np.uint64)
        failed = np.array(self._failed, np.uint64)
        uncovered = self._accounts.records["outputs_deleted"].total()
        self._add_records_before()
        for part in self._by_id.parts():
            if (old := part.get("too_old")) is not None:
                is_held = np.minimum(old["watermark"], self._newest_ms) <= old["needed"]
                detail = "is dropped as too old, but the job must still know the ids of its event time"
                self._report("reject_unexpected", old["origin"][is_held], detail)
            rows = self._with_failed(failed, part.get("events", _NO_ROWS))
            passed = rows["origin"][np.isin(rows["origin"], too_late) & (rows["found"] == CLEAN)]
            self._report("void_passed", passed, "is kept, but the job had been told that its id is void")
            if not self._earlier.has_ids and part.keys().isdisjoint(
                ("before", "deleted")
            ):  # most events have one record, which is kept
                rows = rows.compress(are_repeated(np.ascontiguousarray(rows["id"])) | (rows["found"] != CLEAN))
            events = self._earlier.joined(_to_judge(rows, part), markers)
            judge.judge(events.compress(events["found"] != REJECTS))
            if self._copies is not None:
                readable = joined_rows([rows, part["before"]]) if "before" in part else rows
                self._copies.screen(readable, judge.void, part.get("deleted", _NO_ROWS))
        if self._copies is not None:
            self._copies.compare_suspects(self._numbers, judge.void, timeout_s)
        books = self._accounts.books((pathway.name for pathway in pipeline.pathways), is_inline=True)
        notes = judge.notes()
        if uncovered:
            notes.append(
                f"{plural(uncovered, 'records are')} taken for deleted, "
                f"as {pipeline.dropped_topic} no longer covers them"
            )
        if number := books.total.outputs_deleted - uncovered:
            notes.append(
                f"{plural(number, 'duplicates are')} not proven, as the first records of their events may be deleted"
            )
        copies = None
        if self._copies is not None and self._before is not None:
            copies = self._before.books(self._copies.check, judge.void, books.total, timeout_s)
        differences = self._differences
        return Report(pipeline.name, (), differences.named, differences.count, {}, (*notes,), 0.0, books, copies=copies)

    def _take_screened(self, screened: Screened) -> None:
        """Take the rows of the ids that need a closer look, and the numbers of all other records."""
        failed = [(self._numbers.partition(origin), origin % (1 << OFFSET_BITS)) for origin in self._failed]
        special = np.concatenate([screened.suspects, self._markers.known_ids(), screened.ids_at(failed)])
        others = PlainRecords()
        others.add(screened.plain)
        for version, found in screened.rows_of(np.unique(special)):
            others.subtract(PlainRecords.among(found, self._likeness))
            for ids in found.slices():
                self._take_ids(ids, version)
        for (account, pathway), number in (+others.accounts).items():
            self._accounts.records[account][pathway] += number
        if self._copies is not None:
            self._copies.take_harmless(others.copies)
        if self._before is not None:
            self._before.take_screened(screened.store, others.kept)

    def _add_records_before(self) -> None:
        """Add the kept records before the cut that have an id of the period. They only serve to compare copies."""
        if self._before is None:
            return
        for version, ids in self._before.found():
            if self.screened is not None and self.reach != self._before.reach(FOREVER):
                raise UnscreenedError  # after a find, all ids are sought in all files
            rows = events_of(ids, self._numbers, np.zeros(len(ids.rows), bool), self._kept_ms[version])
            rows["content"] = self._likeness.contents(version, ids.rows)
            is_deleted = self._before.are_deleted(ids)
            self._by_id.add("before", rows.compress(~is_deleted))
            self._by_id.add("deleted", rows.compress(is_deleted))

    def _with_failed(self, failed: Origins, events: Rows) -> Rows:
        """Move the records that the job has failed on to the account of rejects."""
        if not len(failed):
            return events
        is_failed = np.isin(events["origin"], failed) & (events["found"] == CLEAN)
        moved = self._numbers.by_pathway(events["origin"][is_failed])
        self._accounts.records["clean"] -= moved
        self._accounts.records["rejected"] += moved
        events = events.copy()
        events["found"][is_failed] = REJECTS
        return events

    def _report(self, kind: Kind, origins: Origins, detail: str) -> None:
        self._differences.add_all(origins.tolist(), lambda origin: Difference(kind, detail, self._numbers.name(origin)))


def _to_judge(rows: Rows, part: Mapping[str, Rows]) -> Rows:
    """Some records of a part, and its markers. One that is too old needs no other record, so none is sought."""
    events = joined_rows([as_events(rows), part.get("marked", np.zeros(0, EVENTS))])
    return events.compress(events["found"] != NOWHERE)
