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
from collections.abc import Callable, Collection, Iterable, Sequence

import numpy as np
import numpy.typing as npt

from surecount.audit.books.differences import Difference, Differences, Kind
from surecount.audit.books.report import Flow, IngestBooks
from surecount.audit.offsets.beginnings import NOTHING_DELETED, Deleted, Orphans
from surecount.audit.offsets.matching import U64, Columns, Matcher, Mismatch, Positions
from surecount.audit.offsets.origins import PathwayPartitions
from surecount.audit.records.judged import Verdict
from surecount.audit.records.reasons import GIVEN_UP, RECORD_TOO_LARGE
from surecount.audit.records.rules import FILTERED

BEYOND_HORIZON = "beyond_horizon"
NO_WATERMARK = -(1 << 63)

_CLEAN, _REJECTS, _DUPLICATES = 1, 2, 3
_TOPICS = {_CLEAN: "clean", _REJECTS: "rejects", _DUPLICATES: "duplicates"}
# Kinds of difference by topic: an output that should not be there, a second one, and one with another content.
_KINDS: dict[int, tuple[Kind, Kind, Kind]] = {
    _CLEAN: ("clean_unexpected", "clean_doubled", "clean_changed"),
    _REJECTS: ("reject_unexpected", "reject_unexpected", "reject_changed"),
    _DUPLICATES: ("duplicate_unexpected", "duplicate_unexpected", "duplicate_changed"),
}
# Sort order within an event, by topic code: clean first, then records in no topic, then duplicates.
_RANKS = np.array([1, 0, 0, 2], np.uint8)
_ACCEPTED = 0
_FILTERED = 254
_NO_VERDICT = 255
# Events are judged in this many parts, as sorting all ids at once would double the memory.
_PARTS = 16


class RawRecords:
    """The raw records, in any order. Each takes 33 bytes."""

    def __init__(self, pathway_partitions: PathwayPartitions) -> None:
        self.pathway_partitions = pathway_partitions
        self.by_pathway: Counter[str] = Counter()
        self.by_reason: Counter[str] = Counter()
        self.replayed: set[int] = set()
        """Origins of replayed records. A replayed record has the same origin as the record that it repeats."""
        self.too_large: set[int] = set()
        """Origins of records that ingest may reject as ``record_too_large``."""
        self.columns = Columns(origin="Q", content="Q", id="Q", time="q", verdict="B")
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
        rejected = [verdict for verdict in verdicts if isinstance(verdict, str)]
        self.by_reason.update(rejected)
        for reason in rejected:
            self._codes.setdefault(reason, len(self._codes) + 1)
        self.columns.extend(
            origin=origins,
            content=contents,
            id=ids,
            time=[
                ms if isinstance(verdict, str) or verdict is FILTERED else verdict[0]
                for verdict, ms in zip(verdicts, timestamps, strict=True)
            ],
            verdict=[
                self._codes[verdict] if isinstance(verdict, str) else _FILTERED if verdict is FILTERED else _ACCEPTED
                for verdict in verdicts
            ],
        )

    def code(self, reason: str) -> int:
        """The verdict code that a raw record must have to be in rejects for ``reason``."""
        return _ACCEPTED if reason == BEYOND_HORIZON else self._codes.get(reason, _NO_VERDICT)

    def reason(self, code: int) -> str:
        """The reason of a verdict code."""
        return next(reason for reason, its in self._codes.items() if its == code)


class IngestJudge:
    """Compares what ingest wrote with all raw records.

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
        self._outputs_deleted: Counter[str] = Counter()
        self._raw = raw
        self._differences = differences
        self._pathway_partitions = raw.pathway_partitions
        self._horizon_ms, self._earlier_horizons = horizon_ms, earlier_horizons
        self._has_duplicates_topic = has_duplicates_topic
        self._written: dict[int, Counter[str]] = {topic: Counter() for topic in _TOPICS}
        columns = raw.columns.sorted()
        self._records = Matcher(columns["origin"], columns["content"], columns["verdict"])
        self._ids: U64 = columns["id"]
        self._times: npt.NDArray[np.int64] = columns["time"]
        self._watermarks = np.full(len(self._ids), NO_WATERMARK, np.int64)
        self._replayed = np.zeros(len(self._ids), bool)
        self._void = np.zeros(0, np.uint64)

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
        self._written[_CLEAN if is_clean else _REJECTS] += by_pathway
        self._before_cut += by_pathway

    def find_clean(
        self, origins: Sequence[int], contents: Sequence[int], watermarks: Sequence[int], replayed: Sequence[bool]
    ) -> None:
        """Add records of the clean topic: origins, content digests, and what their headers say."""
        positions = self._match(_CLEAN, origins, contents)
        known = positions >= 0
        self._watermarks[positions[known]] = np.array(watermarks, np.int64)[known]
        self._replayed[positions[known]] = np.array(replayed, bool)[known]

    def find_rejects(self, origins: Sequence[int], contents: Sequence[int], reasons: Sequence[str]) -> None:
        """Add rejects of ingest."""
        positions = self._match(_REJECTS, origins, contents, reasons)
        self.beyond_horizon += reasons.count(BEYOND_HORIZON)
        if self.held_from is not None:
            too_old = positions[(positions >= 0) & np.array([reason == BEYOND_HORIZON for reason in reasons], bool)]
            held = too_old[self._times[too_old] >= self.held_from]
            detail = f"is in rejects as {BEYOND_HORIZON}, but ingest must still know the ids of its event time"
            self._differences.add_all(held.tolist(), lambda at: self._difference("reject_unexpected", at, detail))

    def find_duplicates(self, origins: Sequence[int], contents: Sequence[int]) -> None:
        """Add records of the duplicates topic."""
        self._match(_DUPLICATES, origins, contents)

    def find_void(self, ids: Collection[int], too_late: Collection[int]) -> None:
        """Add void event ids, and the origins of their records that came after the marker. Outputs come first."""
        self._void = np.fromiter(ids, np.uint64)
        if too_late:
            records = self._records
            is_passed = (records.verdicts == _ACCEPTED) & (records.found == _CLEAN)
            passed = np.flatnonzero(is_passed & np.isin(records.origins, np.fromiter(too_late, np.uint64)))
            detail = "is in clean, but ingest had been told that its id is void"
            self._differences.add_all(passed.tolist(), lambda at: self._difference("void_passed", at, detail))

    def close(self, pathways: Iterable[str]) -> IngestBooks:
        """Judge missing outputs and all events. Completes the differences, and returns the books."""
        self._add_orphans()
        records = self._records
        is_filtered = records.verdicts == _FILTERED
        filtered = self._pathway_partitions.by_pathway(records.origins[is_filtered & (records.found == 0)])
        unfound = np.flatnonzero((records.verdicts != _ACCEPTED) & ~is_filtered & (records.found == 0))
        self._report_missing(unfound, self._deleted.rejects, self._missing_reject)
        events = (records.verdicts == _ACCEPTED) & (records.found != _REJECTS)
        # The lowest bits differ in both digests and origins.
        parts = (self._ids % np.uint64(_PARTS)).astype(np.uint8)
        duplicates: Counter[str] = Counter()
        for part in range(_PARTS):
            duplicates += self._judge_events(np.flatnonzero(events & (parts == part)))
        raw, clean, rejected = self._raw.by_pathway, self._written[_CLEAN], self._written[_REJECTS]
        before, gone = self._before_cut, self._outputs_deleted
        names = dict.fromkeys([*pathways, *raw, *clean, *rejected, *before])
        return IngestBooks(
            {n: Flow(raw[n], clean[n], rejected[n], duplicates[n], before[n], gone[n], filtered[n]) for n in names}
        )

    def _add_orphans(self) -> None:
        """Use clean records in place of their deleted raw records."""
        columns, records = self.orphans.columns.sorted(), self._records
        number = len(columns["origin"])
        records.origins = np.concatenate([records.origins, columns["origin"]])
        records.verdicts = np.concatenate([records.verdicts, np.full(number, _ACCEPTED, np.uint8)])
        records.found = np.concatenate([records.found, np.full(number, _CLEAN, np.uint8)])
        self._ids = np.concatenate([self._ids, columns["id"]])
        self._times = np.concatenate([self._times, columns["time"]])
        self._watermarks = np.concatenate([self._watermarks, columns["watermark"]])
        self._replayed = np.concatenate([self._replayed, columns["replayed"].astype(bool)])

    def _report_missing(
        self, positions: Positions, deleted_until: int, difference: Callable[[int], Difference]
    ) -> None:
        """Report raw records without an output.

        Up to the event time ``deleted_until``, the output may be deleted instead.
        """
        may_be_deleted = self._times[positions] <= deleted_until
        self._outputs_deleted += self._pathway_partitions.by_pathway(self._records.origins[positions[may_be_deleted]])
        self._differences.add_all(positions[~may_be_deleted].tolist(), difference)

    def _judge_events(self, members: Positions) -> Counter[str]:
        """Judge all records of some events. Returns the number of duplicates by pathway."""
        ranks = _RANKS[self._records.found[members]]
        clean_order = self._replayed[members], self._times[members], self._watermarks[members]
        members = members[np.lexsort((*clean_order, ranks, self._ids[members]))]
        # Records of an event are adjacent now: clean ones in their order, then all others.
        is_clean = self._records.found[members] == _CLEAN
        ids = self._ids[members]
        is_first = np.ones(len(ids), bool)
        is_first[1:] = ids[1:] != ids[:-1]
        # An event without a clean record may have lost it, or its ``beyond_horizon`` reject.
        deleted_until = max(self._deleted.clean, self._deleted.rejects)
        if len(self._void):
            is_known = (self._times[members] > deleted_until) | (self._records.found[members] == _DUPLICATES)
            is_first &= is_clean | ~(is_known & np.isin(ids, self._void))
        self._report_missing(members[is_first & ~is_clean], deleted_until, self._missing_clean)
        again = np.flatnonzero(is_clean & ~is_first)
        self._judge_repeated(members[again - 1], members[again])
        duplicates = members[~is_clean & ~is_first]
        if self._has_duplicates_topic:
            unfound = duplicates[self._records.found[duplicates] != _DUPLICATES]
            unfound = unfound[self._times[unfound] > self._deleted.latest]
            self._differences.add_all(unfound.tolist(), self._missing_duplicate)
        return self._pathway_partitions.by_pathway(self._records.origins[duplicates])

    def _judge_repeated(self, before: Positions, after: Positions) -> None:
        """Judge clean records ``after`` earlier ones of the same events (``before``)."""
        is_beyond = self._is_beyond(before, after) | self._replayed[after]
        earlier: dict[int, int] = {}
        if self.held_from is not None:
            is_beyond |= (self._times[after] != self._times[before]) & self._is_beyond(after, after)
            earlier = self._repeated_times(np.union1d(before, after), self.held_from)
        earlier |= dict(zip(after[~is_beyond].tolist(), before[~is_beyond].tolist(), strict=True))
        self.counted_again += len(after) - len(earlier)

        def doubled(position: int) -> Difference:
            detail = f"is in clean, but clean already has a record of its event: {self._name(earlier[position])}"
            return self._difference("clean_doubled", position, detail)

        self._differences.add_all(list(earlier), doubled)

    def _is_beyond(self, records: Positions, clean: Positions) -> npt.NDArray[np.bool_]:
        """Whether the event times of ``records`` may have been beyond the horizon when ingest wrote ``clean``."""
        times, watermarks = self._times[records], self._watermarks[clean]
        is_beyond = watermarks > times + self._horizon_ms
        for horizon_ms, until in self._earlier_horizons:
            is_beyond |= (times < until) & (watermarks > times + horizon_ms)
        return is_beyond

    def _repeated_times(self, clean: Positions, held_from: int) -> dict[int, int]:
        """The clean records that repeat the id and the event time of another, each with that one.

        Only a replay gets past ingest with an event time whose ids are forgotten.
        """
        clean = clean[
            np.lexsort((self._replayed[clean], self._watermarks[clean], self._times[clean], self._ids[clean]))
        ]
        before, after = clean[:-1], clean[1:]
        is_same = (self._ids[before] == self._ids[after]) & (self._times[before] == self._times[after])
        is_unchecked = (self._replayed[before] | self._replayed[after]) & (self._times[after] < held_from)
        is_doubled = is_same & ~is_unchecked
        return dict(zip(after[is_doubled].tolist(), before[is_doubled].tolist(), strict=True))

    def _match(
        self, topic: int, origins: Sequence[int], contents: Sequence[int], reasons: Sequence[str] | None = None
    ) -> Positions:
        found = np.array(origins, np.uint64)
        self._written[topic] += self._pathway_partitions.by_pathway(found)
        verdicts = [_ACCEPTED] * len(origins) if reasons is None else list(map(self._verdict, origins, reasons))
        positions, mismatches = self._records.match(
            found, np.array(contents, np.uint64), np.array(verdicts, np.uint8), topic
        )
        for mismatch in mismatches:
            if mismatch.fault != "changed" and self._is_before_a_replay(origins[mismatch.row]):
                self._before_cut += self._pathway_partitions.by_pathway(found[mismatch.row : mismatch.row + 1])
                continue
            found_in = f"in {_TOPICS[topic]}" + (f" as {reasons[mismatch.row]}" if reasons else "")
            kind, detail = self._explain(topic, mismatch, found_in)
            self._differences.add(Difference(kind, detail, self._pathway_partitions.name(origins[mismatch.row])))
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
        if topic != _REJECTS:
            return unexpected, f"is {found_in}, but should be rejected as {reason}"
        # The record has its reject, although with another reason.
        self._records.found[position] = _REJECTS
        return changed, f"is {found_in}, but should be rejected as {reason}"

    def _missing_reject(self, position: int) -> Difference:
        reason = self._raw.reason(int(self._records.verdicts[position]))
        return self._difference("reject_missing", position, f"should be rejected as {reason}, but is not in rejects")

    def _missing_clean(self, position: int) -> Difference:
        return self._difference("clean_missing", position, "is not in clean, nor is another record of its event")

    def _missing_duplicate(self, position: int) -> Difference:
        return self._difference("duplicate_missing", position, "is a duplicate, but is not in the duplicates topic")

    def _difference(self, kind: Kind, position: int, detail: str) -> Difference:
        return Difference(kind, detail, self._name(position))

    def _name(self, position: int) -> str:
        return self._pathway_partitions.name(int(self._records.origins[position]))
