"""Judge ingest: what it should have done with each raw record ("Clean records" in docs/contracts/records.md).

A raw record that breaks a rule must be in the rejects topic once, with its reason.
A filtered one is in no topic. Every other raw record is in exactly one account:

- clean: the clean topic has one record of each event. It may have another one only if that came beyond the horizon,
  or if ``surecount rejects replay`` sent it for a reject of this generation.
- rejects: with the reason ``beyond_horizon``, which only ingest can judge, or because ingest failed on the record.
- duplicates: all others. They are in the duplicates topic, if the pipeline has one.

An event with a void id needs no clean record: all its records that came after the marker are duplicates.

A record came beyond the horizon if its watermark is later than the previous clean record's event time plus the horizon.
Clean records of an event are ordered by watermark (none comes first), then by event time.

With ``source.remember``, a record that is itself older than the horizon may follow a clean record, too. But at no age
may the event times of two clean records be within the horizon of each other. Up to 0.3.0, they only had to differ.
Ingest may not reject a record whose id it must hold.

Outputs keep the key, the value, the Kafka timestamp and the producer's headers of the raw record.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

import numpy as np

from surecount.audit.books.differences import Difference, Kind
from surecount.audit.dedup.events import CLEAN, DUPLICATES, EVENTS, ID, REJECTS, EventJudge, TimedAccounts
from surecount.audit.outputs.offsets.matching import U8, U64, Matcher, Mismatch, Positions, among
from surecount.audit.outputs.offsets.origins import Origins, PathwayPartitions
from surecount.audit.records.reasons import BEYOND_HORIZON, GIVEN_UP, RECORD_TOO_LARGE
from surecount.audit.records.wide_ints import Mask
from surecount.audit.scratch.spill import Rows, rows_of

NO_WATERMARK = -(1 << 63)

_TOPICS = {CLEAN: "clean", REJECTS: "rejects", DUPLICATES: "duplicates"}
_ACCOUNTS = {CLEAN: "clean", REJECTS: "rejected"}  # duplicates are counted from raw records
# Kinds of difference by topic: an output that should not be there, a second one, and one with another content.
_KINDS: dict[int, tuple[Kind, Kind, Kind]] = {
    CLEAN: ("clean_unexpected", "clean_doubled", "clean_changed"),
    REJECTS: ("reject_unexpected", "reject_unexpected", "reject_changed"),
    DUPLICATES: ("duplicate_unexpected", "duplicate_unexpected", "duplicate_changed"),
}
_ACCEPTED = 0
_FILTERED = 254
_NO_VERDICT = 255

RAW = np.dtype(
    [("origin", "<u8"), ("content", "<u8"), *ID.descr, ("time", "<i8"), ("verdict", "u1"), ("is_in_range", "?")]
)
"""A raw record. One that is not accepted has its Kafka timestamp as its time."""
OUTPUTS = np.dtype(
    [("origin", "<u8"), ("content", "<u8"), ("watermark", "<i8"), ("found", "u1"), ("replayed", "?"), ("reason", "<u4")]
)


class RawVerdicts:
    """What is known of all raw records, besides their rows. ``by_reason`` counts the rejected ones."""

    def __init__(self, pathway_partitions: PathwayPartitions) -> None:
        self.pathway_partitions = pathway_partitions
        self.by_reason: Counter[str] = Counter()
        self.replayed: set[int] = set()
        """Origins of replayed records. A replayed record has the same origin as the record that it repeats."""
        self.too_large: set[int] = set()
        """Origins of records that ingest may reject as ``record_too_large``."""
        self.given_up: list[tuple[str, str, str | None]] = []
        """Reason, origin and the audit's verdict for each record that ingest failed on."""
        self._codes: dict[str, int] = {}

    def verdicts(self, accepted: Mask, rejected: Mapping[int, str]) -> U8:
        """Count the reasons of some records, and return their verdict codes."""
        self.by_reason.update(rejected.values())
        codes = np.where(accepted, _ACCEPTED, _FILTERED).astype(np.uint8)
        codes[[*rejected]] = [self._codes.setdefault(reason, len(self._codes) + 1) for reason in rejected.values()]
        return codes

    def code(self, reason: str) -> int:
        """The verdict code that a raw record must have to be in rejects for ``reason``."""
        return _ACCEPTED if reason == BEYOND_HORIZON else self._codes.get(reason, _NO_VERDICT)

    def reason(self, code: int) -> str:
        """The reason of a verdict code."""
        return next(reason for reason, its in self._codes.items() if its == code)


class OriginJudge:
    """Compares what ingest wrote with all raw ``records`` of some origins, which have the columns :data:`RAW`.

    It shares the settings, the accounts and the differences of ``events``.
    """

    def __init__(self, raw: RawVerdicts, records: Rows, events: EventJudge) -> None:
        self._raw, self._pathway_partitions = raw, raw.pathway_partitions
        self._accounts, self._differences = events.accounts, events.differences
        self._deleted, self._held_from = events.deleted, events.held_from
        order = np.argsort(records["origin"], kind="stable")
        self._records = Matcher(records["origin"][order], records["content"][order], records["verdict"][order])
        columns = {name: records[name][order] for name in ("id", "check", "time", "origin")}
        self._events = rows_of(EVENTS, len(records), watermark=NO_WATERMARK, **columns)
        self._accounts.add("raw_in", self._records.origins)
        self._of_range, self._is_in_range = events.of_range, records["is_in_range"][order]

    def lacks(self, origins: Origins) -> Mask:
        """Whether no raw record has each origin."""
        return ~among(origins, self._records.origins)

    def find_before_cut(self, topic: int, origins: Origins) -> None:
        """Add outputs whose raw records are deleted."""
        if topic in _ACCOUNTS:
            self._accounts.add(_ACCOUNTS[topic], origins)
            self._accounts.add("before_cut", origins)

    def find(self, topic: int, outputs: Rows, reasons: Sequence[str] = ()) -> None:
        """Add outputs of a topic, with the columns :data:`OUTPUTS`. Rejects have indexes into ``reasons``."""
        if topic in _ACCOUNTS:
            self._accounts.add(_ACCOUNTS[topic], outputs["origin"])
        stated = [reasons[index] for index in outputs["reason"].tolist()] if topic == REJECTS else []
        positions = self._match(topic, np.ascontiguousarray(outputs["origin"]), outputs["content"], stated)
        known = positions >= 0
        if topic == CLEAN:
            for name in ("watermark", "replayed"):
                self._events[name][positions[known]] = outputs[name][known]
        self._raw.by_reason[BEYOND_HORIZON] += stated.count(BEYOND_HORIZON)
        if topic == REJECTS and self._of_range is not None:
            rows = np.flatnonzero(known)[self._is_in_range[positions[known]]]
            self._of_range.reasons.update(stated[row] for row in rows.tolist())
        if topic == REJECTS and self._held_from is not None:
            too_old = positions[known & np.array([reason == BEYOND_HORIZON for reason in stated], bool)]
            held = too_old[self._events["time"][too_old] >= self._held_from]
            detail = f"is in rejects as {BEYOND_HORIZON}, but ingest must still know the ids of its event time"
            self._differences.add_all(held.tolist(), lambda at: self._difference("reject_unexpected", at, detail))

    def find_void(self, too_late: Origins) -> None:
        """Add the origins of records that came after the marker of their void id. Outputs come first."""
        records = self._records
        is_passed = (records.verdicts == _ACCEPTED) & (records.found == CLEAN)
        passed = np.flatnonzero(is_passed & np.isin(records.origins, too_late))
        detail = "is in clean, but ingest had been told that its id is void"
        self._differences.add_all(passed.tolist(), lambda at: self._difference("void_passed", at, detail))

    def close(self) -> Rows:
        """Judge missing rejects. Returns the accepted records, for the ``EventJudge``."""
        records = self._records
        is_filtered = records.verdicts == _FILTERED
        unfound = np.flatnonzero((records.verdicts != _ACCEPTED) & ~is_filtered & (records.found == 0))
        may_be_deleted = self._events["time"][unfound] <= self._deleted.rejects
        self._differences.add_all(unfound[~may_be_deleted].tolist(), self._missing_reject)
        self._accounts.add("outputs_deleted", records.origins[unfound[may_be_deleted]])
        self._accounts.add("filtered", records.origins[is_filtered & (records.found == 0)])
        self._events["found"] = records.found
        if self._of_range is not None:
            self._book_range(self._of_range, unfound, unfound[may_be_deleted])
        return self._events.compress((records.verdicts == _ACCEPTED) & (records.found != REJECTS))

    def _book_range(self, of_range: TimedAccounts, unfound: Positions, deleted: Positions) -> None:
        """Book the records of a range. Some invalid ones are ``unfound`` in rejects, or ``deleted`` there."""
        records = self._records
        accounts = {
            "raw_in": np.ones(len(records.origins), bool),
            "clean": records.found == CLEAN,
            "rejected": records.found == REJECTS,
            "filtered": (records.verdicts == _FILTERED) & (records.found == 0),
            "outputs_deleted": np.isin(np.arange(len(records.origins)), deleted),
        }
        for account, chosen in accounts.items():
            of_range.accounts.add(account, records.origins[chosen & self._is_in_range])
        of_range.reasons.update(map(self._raw.reason, records.verdicts[unfound[self._is_in_range[unfound]]].tolist()))

    def _match(self, topic: int, found: Origins, contents: U64, reasons: Sequence[str]) -> Positions:
        verdicts = np.full(len(found), _ACCEPTED, np.uint8)
        if reasons:
            verdicts[:] = [*map(self._verdict, found.tolist(), reasons)]
        positions, mismatches = self._records.match(found, contents, verdicts, topic)
        for mismatch in mismatches:
            if mismatch.fault != "changed" and self._is_before_a_replay(int(found[mismatch.row])):
                self._accounts.add("before_cut", found[mismatch.row : mismatch.row + 1])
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
        expected = None if verdict in (_ACCEPTED, _FILTERED) else self._raw.reason(verdict)
        self._raw.given_up.append((reason, self._pathway_partitions.name(origin), expected))
        self._raw.by_reason[reason] += 1
        if expected is not None:
            self._raw.by_reason[expected] -= 1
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
        return Difference(kind, detail, self._pathway_partitions.name(int(self._records.origins[position])))
