"""Judge ingest: what it should have done with each raw record ("Clean records" in docs/records.md).

A raw record that breaks a rule must be in the rejects topic once, with its reason.
A filtered one is in no topic. Every other raw record is in exactly one account:

- clean: the clean topic has one record of each event. It may have another one only if that came beyond the horizon,
  or if ``surecount rejects replay`` sent it.
- rejects: with the reason ``beyond_horizon``, which only ingest can judge, or because ingest failed on the record.
- duplicates: all others. They are in the duplicates topic, if the pipeline has one.

An event with a void id needs no clean record: all its records that came after the marker are duplicates.

A record came beyond the horizon if its watermark is later than the previous clean record's event time plus the horizon.
Clean records of an event are ordered by watermark (none comes first), then by event time.

With ``source.remember``, a record that is itself older than the horizon is compared by id and event time. So it may
follow a clean record with another time, but none with the same. Ingest may not reject a record whose id it must hold.

Outputs keep the key, the value, the Kafka timestamp and the producer's headers of the raw record.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import copy

import numpy as np
import numpy.typing as npt

from surecount.audit.books.differences import Difference, Differences, Kind
from surecount.audit.books.report import Flow, IngestBooks
from surecount.audit.events import CLEAN, DUPLICATES, EVENTS, ID, REJECTS, EventJudge
from surecount.audit.offsets.beginnings import NOTHING_DELETED, Deleted, Orphans
from surecount.audit.offsets.matching import U8, Columns, Matcher, Mismatch, Positions
from surecount.audit.offsets.origins import PathwayPartitions
from surecount.audit.records.judged import Verdict
from surecount.audit.records.reasons import GIVEN_UP, RECORD_TOO_LARGE
from surecount.audit.records.rules import FILTERED
from surecount.audit.records.wide_ints import Mask
from surecount.audit.spill import Rows, rows_of

BEYOND_HORIZON = "beyond_horizon"
NO_WATERMARK = -(1 << 63)

_TOPICS = {CLEAN: "clean", REJECTS: "rejects", DUPLICATES: "duplicates"}
# Kinds of difference by topic: an output that should not be there, a second one, and one with another content.
_KINDS: dict[int, tuple[Kind, Kind, Kind]] = {
    CLEAN: ("clean_unexpected", "clean_doubled", "clean_changed"),
    REJECTS: ("reject_unexpected", "reject_unexpected", "reject_changed"),
    DUPLICATES: ("duplicate_unexpected", "duplicate_unexpected", "duplicate_changed"),
}
_ACCEPTED = 0
_FILTERED = 254
_NO_VERDICT = 255

RAW = np.dtype([("origin", "<u8"), ("content", "<u8"), *ID.descr, ("time", "<i8"), ("verdict", "u1")])
"""A raw record. One that is not accepted has its Kafka timestamp as its time."""


class RawRecords:
    """The raw records, in any order. Each takes 37 bytes."""

    def __init__(self, pathway_partitions: PathwayPartitions) -> None:
        self.pathway_partitions = pathway_partitions
        self.by_pathway: Counter[str] = Counter()
        self.by_reason: Counter[str] = Counter()
        self.replayed: set[int] = set()
        """Origins of replayed records. A replayed record has the same origin as the record that it repeats."""
        self.too_large: set[int] = set()
        """Origins of records that ingest may reject as ``record_too_large``."""
        self.columns = Columns(origin="Q", content="Q", id="Q", check="I", time="q", verdict="B")
        self._codes: dict[str, int] = {}

    def add(
        self,
        origins: Sequence[int],
        contents: Iterable[int],
        ids: Iterable[int],
        verdicts: Sequence[Verdict],
        timestamps: Sequence[int],
    ) -> None:
        """Add records with their Kafka timestamps. The event id of a rejected record is ignored."""
        self.by_pathway += self.pathway_partitions.by_pathway(np.array(origins, np.uint64))
        rejected = {row: verdict for row, verdict in enumerate(verdicts) if isinstance(verdict, str)}
        accepted = [not isinstance(verdict, str) and verdict is not FILTERED for verdict in verdicts]
        self.columns.extend(
            origin=origins,
            content=contents,
            id=ids,
            check=[0] * len(verdicts),
            time=[int(verdicts[row][0]) if accepted[row] else ms for row, ms in enumerate(timestamps)],
            verdict=self.verdicts(np.array(accepted, bool), rejected).tolist(),
        )

    def verdicts(self, accepted: Mask, rejected: Mapping[int, str]) -> U8:
        """Count the reasons of some records, and return their verdict codes."""
        self.by_reason.update(rejected.values())
        codes = np.where(accepted, _ACCEPTED, _FILTERED).astype(np.uint8)
        codes[[*rejected]] = [self._codes.setdefault(reason, len(self._codes) + 1) for reason in rejected.values()]
        return codes

    def part(self, rows: Rows) -> RawRecords:
        """Some records with the columns :data:`RAW`, whose codes are from :meth:`verdicts`."""
        part = copy(self)
        part.by_pathway, part.columns = self.pathway_partitions.by_pathway(rows["origin"]), Columns.of(rows)
        return part

    def code(self, reason: str) -> int:
        """The verdict code that a raw record must have to be in rejects for ``reason``."""
        return _ACCEPTED if reason == BEYOND_HORIZON else self._codes.get(reason, _NO_VERDICT)

    def reason(self, code: int) -> str:
        """The reason of a verdict code."""
        return next(reason for reason, its in self._codes.items() if its == code)


class IngestJudge:
    """Compares what ingest wrote with the raw records of all origins, or of some.

    Takes over the columns of ``raw``, and needs 10 more bytes for each record. With ``source.remember``, ``held_from``
    is the event time from which ingest must know all ids. :mod:`surecount.audit.held_ids` gives it, and the
    ``earlier_horizons``.
    """

    def __init__(
        self,
        raw: RawRecords,
        differences: Differences,
        *,
        horizon_ms: int,
        has_duplicates_topic: bool,
        deleted: Deleted = NOTHING_DELETED,
        held_from: int | None = None,
        earlier_horizons: Sequence[tuple[int, int]] = (),
    ) -> None:
        self.held_from = held_from
        self.beyond_horizon = 0
        """Records that ingest rejected as ``beyond_horizon``."""
        self.given_up: list[tuple[str, str, str | None]] = []
        """Reason, origin and the audit's verdict for each record that ingest failed on."""
        self.counted_again = 0
        """Clean records whose event was already in clean, and which came beyond the horizon or were replayed."""
        self.orphans = Orphans()
        self._deleted = deleted
        self._before_cut: Counter[str] = Counter()
        self._raw = raw
        self._differences = differences
        self._pathway_partitions = raw.pathway_partitions
        self._events = EventJudge(
            raw.pathway_partitions, differences, horizon_ms, has_duplicates_topic, deleted, held_from, earlier_horizons
        )
        self._written: dict[int, Counter[str]] = {topic: Counter() for topic in _TOPICS}
        columns = raw.columns.sorted()
        self._records = Matcher(columns["origin"], columns["content"], columns["verdict"])
        self._ids, self._checks = columns["id"], columns["check"]
        self._times: npt.NDArray[np.int64] = columns["time"]
        self._watermarks = np.full(len(self._ids), NO_WATERMARK, np.int64)
        self._replayed = np.zeros(len(self._ids), bool)

    def are_before_cut(self, origins: Sequence[int]) -> list[bool]:
        """Whether the raw record of each output is deleted."""
        if self._deleted.raw is None:
            return [False] * len(origins)
        found, remaining = np.array(origins, np.uint64), self._records.origins
        deleted = self._deleted.raw.deleted(found)
        at = np.minimum(np.searchsorted(remaining, found), max(0, len(remaining) - 1))
        # Another partition of the relay topic may still have the copy.
        known = remaining[at] == found if len(remaining) else np.zeros(len(found), bool)
        return (deleted & ~known).tolist()  # type: ignore[no-any-return]

    def find_before_cut(self, origins: Sequence[int], *, is_clean: bool) -> None:
        """Add clean records, or else rejects, whose raw records are deleted."""
        by_pathway = self._pathway_partitions.by_pathway(np.array(origins, np.uint64))
        self._written[CLEAN if is_clean else REJECTS] += by_pathway
        self._before_cut += by_pathway

    def find_clean(
        self, origins: Sequence[int], contents: Sequence[int], watermarks: Sequence[int], replayed: Sequence[bool]
    ) -> None:
        """Add records of the clean topic: origins, content digests, and what their headers say."""
        positions = self._match(CLEAN, origins, contents)
        known = positions >= 0
        self._watermarks[positions[known]] = np.array(watermarks, np.int64)[known]
        self._replayed[positions[known]] = np.array(replayed, bool)[known]

    def find_rejects(self, origins: Sequence[int], contents: Sequence[int], reasons: Sequence[str]) -> None:
        """Add rejects of ingest."""
        positions = self._match(REJECTS, origins, contents, reasons)
        self.beyond_horizon += reasons.count(BEYOND_HORIZON)
        if self.held_from is not None:
            too_old = positions[(positions >= 0) & np.array([reason == BEYOND_HORIZON for reason in reasons], bool)]
            held = too_old[self._times[too_old] >= self.held_from]
            detail = f"is in rejects as {BEYOND_HORIZON}, but ingest must still know the ids of its event time"
            self._differences.add_all(held.tolist(), lambda at: self._difference("reject_unexpected", at, detail))

    def find_duplicates(self, origins: Sequence[int], contents: Sequence[int]) -> None:
        """Add records of the duplicates topic."""
        self._match(DUPLICATES, origins, contents)

    def find_void(self, ids: Collection[int], too_late: Collection[int]) -> None:
        """Add void event ids, and the origins of their records that came after the marker. Outputs come first."""
        self._events.void = np.fromiter(ids, np.uint64)
        if too_late:
            records = self._records
            is_passed = (records.verdicts == _ACCEPTED) & (records.found == CLEAN)
            passed = np.flatnonzero(is_passed & np.isin(records.origins, np.fromiter(too_late, np.uint64)))
            detail = "is in clean, but ingest had been told that its id is void"
            self._differences.add_all(passed.tolist(), lambda at: self._difference("void_passed", at, detail))

    def close(self, pathways: Iterable[str]) -> IngestBooks:
        """Judge missing outputs and all events. Completes the differences, and returns the books."""
        books, events = self.close_origins(pathways)
        columns = self.orphans.columns.sorted()
        self._events.judge(np.concatenate([events, rows_of(EVENTS, len(columns["id"]), found=CLEAN, **columns)]))
        self.counted_again = self._events.counted_again
        return with_events(books, self._events)

    def close_origins(self, pathways: Iterable[str]) -> tuple[IngestBooks, Rows]:
        """Judge missing rejects. Returns the books without duplicates, and the records for an ``EventJudge``."""
        records, by_pathway = self._records, self._pathway_partitions.by_pathway
        is_filtered = records.verdicts == _FILTERED
        unfound = np.flatnonzero((records.verdicts != _ACCEPTED) & ~is_filtered & (records.found == 0))
        may_be_deleted = self._times[unfound] <= self._deleted.rejects
        self._differences.add_all(unfound[~may_be_deleted].tolist(), self._missing_reject)
        gone = by_pathway(records.origins[unfound[may_be_deleted]])
        filtered = by_pathway(records.origins[is_filtered & (records.found == 0)])
        raw, clean, rejected = self._raw.by_pathway, self._written[CLEAN], self._written[REJECTS]
        before = self._before_cut
        names = dict.fromkeys([*pathways, *raw, *clean, *rejected, *before])
        flows = {n: Flow(raw[n], clean[n], rejected[n], 0, before[n], gone[n], filtered[n]) for n in names}

        chosen = (records.verdicts == _ACCEPTED) & (records.found != REJECTS)
        columns = {
            "id": self._ids, "check": self._checks, "time": self._times, "watermark": self._watermarks,
            "origin": records.origins, "found": records.found, "replayed": self._replayed,
        }  # fmt: skip
        events = rows_of(EVENTS, int(chosen.sum()), **{name: column[chosen] for name, column in columns.items()})
        return IngestBooks(flows), events

    def _match(
        self, topic: int, origins: Sequence[int], contents: Sequence[int], reasons: Sequence[str] | None = None
    ) -> Positions:
        found = np.array(origins, np.uint64)
        self._written[topic] += self._pathway_partitions.by_pathway(found)
        verdicts = np.full(len(found), _ACCEPTED, np.uint8)
        if reasons is not None:
            verdicts[:] = [*map(self._verdict, found.tolist(), reasons)]
        positions, mismatches = self._records.match(found, np.array(contents, np.uint64), verdicts, topic)
        for mismatch in mismatches:
            if mismatch.fault != "changed" and self._is_before_a_replay(int(found[mismatch.row])):
                self._before_cut += self._pathway_partitions.by_pathway(found[mismatch.row : mismatch.row + 1])
                continue
            found_in = f"in {_TOPICS[topic]}" + (f" as {reasons[mismatch.row]}" if reasons else "")
            kind, detail = self._explain(topic, mismatch, found_in)
            self._differences.add(Difference(kind, detail, self._pathway_partitions.name(int(found[mismatch.row]))))
        return positions

    def _is_before_a_replay(self, origin: int) -> bool:
        """Whether an output may belong to a deleted record, and not to its replay, which remains."""
        deleted = self._deleted.raw
        return (
            deleted is not None
            and origin in self._raw.replayed
            and bool(deleted.deleted(np.array([origin], np.uint64)))
        )

    def _verdict(self, origin: int, reason: str) -> int:
        """The verdict code that a raw record must have to be in rejects for ``reason``.

        If ingest failed on the record, any verdict of the audit is accepted.
        """
        code = self._raw.code(reason)
        if reason not in GIVEN_UP or (reason == RECORD_TOO_LARGE and origin not in self._raw.too_large):
            return code
        records = self._records
        begin, end = (int(np.searchsorted(records.origins, np.uint64(origin), side)) for side in ("left", "right"))
        verdicts = [int(records.verdicts[at]) for at in range(begin, end) if not records.found[at]]
        if not verdicts or code in verdicts:
            return code
        verdict = verdicts[0]
        self.given_up.append(
            (
                reason,
                self._pathway_partitions.name(origin),
                None if verdict in (_ACCEPTED, _FILTERED) else self._raw.reason(verdict),
            )
        )
        return verdict

    def _explain(self, topic: int, mismatch: Mismatch, found_in: str) -> tuple[Kind, str]:
        unexpected, doubled, changed = _KINDS[topic]
        position = mismatch.position
        match mismatch.fault:
            case "unknown_origin":
                return unexpected, f"is {found_in}, but no raw record has this origin"
            case "already_matched" if self._records.found[position] == topic:
                return doubled, f"is {found_in} more than once"
            case "already_matched":
                return unexpected, f"is {found_in}, and also in {_TOPICS[int(self._records.found[position])]}"
            case "changed":
                return changed, f"is {found_in} with another key, value, timestamp or header"
            case "other_verdict" if self._records.verdicts[position] == _ACCEPTED:
                return unexpected, f"is {found_in}, but breaks no rule"
            case "other_verdict" if self._records.verdicts[position] == _FILTERED:
                return unexpected, f"is {found_in}, but should be filtered"
        reason = self._raw.reason(int(self._records.verdicts[position]))
        if topic != REJECTS:
            return unexpected, f"is {found_in}, but should be rejected as {reason}"
        # The record has its reject, although with another reason.
        self._records.found[position] = REJECTS
        return changed, f"is {found_in}, but should be rejected as {reason}"

    def _missing_reject(self, position: int) -> Difference:
        reason = self._raw.reason(int(self._records.verdicts[position]))
        return self._difference("reject_missing", position, f"should be rejected as {reason}, but is not in rejects")

    def _difference(self, kind: Kind, position: int, detail: str) -> Difference:
        return Difference(kind, detail, self._name(position))

    def _name(self, position: int) -> str:
        return self._pathway_partitions.name(int(self._records.origins[position]))


def with_events(books: IngestBooks, events: EventJudge) -> IngestBooks:
    """Complete the books with the duplicates, and with the events whose clean records may be deleted."""
    return IngestBooks(
        {
            name: flow + Flow(duplicates=events.duplicates[name], outputs_deleted=events.outputs_deleted[name])
            for name, flow in books.pathways.items()
        },
        books.is_inline,
    )
