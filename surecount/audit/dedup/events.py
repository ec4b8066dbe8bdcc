"""Judge all accepted records of each event together: it has one clean record, and the others are duplicates. Pure.

:mod:`surecount.audit.dedup.ingest` states the rules.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import compress
from typing import Any

import numpy as np
from xxhash import xxh3_128_digest

from surecount._util.wording import plural
from surecount.audit.books.differences import Difference, Differences, Kind
from surecount.audit.books.report import Flow, IngestBooks
from surecount.audit.dedup.held_ids import NO_NEAR_RULE, NearRule
from surecount.audit.outputs.offsets.beginnings import NOTHING_DELETED, Deleted
from surecount.audit.outputs.offsets.matching import U64, Positions, are_repeated
from surecount.audit.outputs.offsets.origins import Origins, PathwayPartitions
from surecount.audit.records.judged import Judged
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows, rows_of
from surecount.model.config import format_duration
from surecount.model.spec import FOREVER, NEVER, Field

NOWHERE, CLEAN, REJECTS, DUPLICATES, MARKED = range(5)
"""Where a record was found. ``MARKED`` is no record, but the marker of a recount that has counted the event."""

ID = np.dtype([("id", "<u8"), ("check", "<u4")])
"""A digest of an event id. Among the ids of a month, 64 bits alone would repeat."""
CHECK_MASK = np.uint32((1 << 24) - 1)
"""The bits of ``check`` that are used. At 100,000 events a second, two ids are confused in one month of 9,000."""

EVENTS = np.dtype(
    [*ID.descr, ("time", "<i8"), ("watermark", "<i8"), ("origin", "<u8"), ("found", "u1"), ("replayed", "?"),
     ("is_earlier", "?")]
)  # fmt: skip
"""An accepted record. One that ``is_earlier`` was judged by an earlier step of a continuous audit."""

# The order within an event: clean records, markers, records in no topic, and duplicates.
_RANKS = np.array([2, 0, 0, 3, 1], np.uint8)
_DIGEST = np.dtype([*ID.descr, ("unused", "<u4")])
_UNESCAPED = bytes(code for code in range(0x20, 0x7F) if chr(code) not in "'\\")
_FACTOR = np.uint64(0x9E3779B97F4A7C15)


def id_digests(ids: Sequence[object]) -> Rows:
    """The digests of event ids. Each is the value of its field, or a tuple of several."""
    return _digests(map(str.encode, map(repr, ids)))


def _digests(spelled: Iterable[bytes]) -> Rows:
    digests = np.frombuffer(b"".join(map(xxh3_128_digest, spelled)), _DIGEST)
    return rows_of(ID, len(digests), id=digests["id"], check=digests["check"] & CHECK_MASK)


def _digests_of_columns(columns: Sequence[list[Any]]) -> Rows:
    """Like :func:`id_digests`. Texts without anything to escape are spelled together, which is twice as fast."""
    first, *others = columns
    if not (first and all(map(_is_plain, columns))):
        return id_digests([*zip(*columns, strict=True)] if others else first)
    before, after = ("('", "')") if others else ("'", "'")
    rows = map("', '".join, zip(*columns, strict=True)) if others else first
    text = before + f"{after}\n{before}".join(rows) + after
    return _digests(text.encode().split(b"\n"))


def _is_plain(column: list[Any]) -> bool:
    if {*map(type, column)} != {str}:
        return False
    text = "".join(column)
    return text.isascii() and not text.encode().translate(None, _UNESCAPED)


def ids_of(fields: Sequence[Field], judged: Judged, origins: Origins) -> Rows:
    """The digests of the ids of accepted records, and 0 for the others. Without ``event_id``, origins are the ids."""
    if not fields:
        return rows_of(ID, len(origins), id=origins)
    columns = [judged.columns[field] for field in fields]
    accepted, ids = judged.accepted, np.zeros(len(origins), ID)
    if accepted.all():
        return _digests_of_columns(columns)
    ids[accepted] = _digests_of_columns([[*compress(column, accepted.tolist())] for column in columns])
    return ids


class PathwayAccounts:
    """Counts records by account, which is a field of ``Flow``, and by pathway."""

    def __init__(self, pathway_partitions: PathwayPartitions) -> None:
        self.pathway_partitions = pathway_partitions
        self.records: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def add(self, account: str, origins: Origins) -> None:
        """Add records to an account."""
        self.records[account] += self.pathway_partitions.by_pathway(origins)

    def books(self, pathways: Iterable[str], *, is_inline: bool = False) -> IngestBooks:
        """The books of some pathways, and of all others that have records."""
        names = [*pathways, *(name for counts in self.records.values() for name in counts)]
        flows = {name: Flow(**{account: counts[name] for account, counts in self.records.items()}) for name in names}
        return IngestBooks(flows, is_inline)


class TimedAccounts:
    """Counts the records of a range. ``has`` tells for each of some times, in ms, whether it belongs to the range."""

    def __init__(self, pathway_partitions: PathwayPartitions, has: Callable[[Ints], Mask]) -> None:
        self.has = has
        self.accounts = PathwayAccounts(pathway_partitions)
        self.reasons: Counter[str] = Counter()
        """Those of its rejected records."""

    def add(self, account: str, origins: Origins, times: Ints) -> None:
        """Add those of some records to an account whose times belong to the range."""
        self.accounts.add(account, origins[self.has(times)])


@dataclass
class EventJudge:
    """Judges events, and counts their records by pathway.

    - ``held_from``, ``earlier_horizons``, ``near_rule``: from :mod:`surecount.audit.dedup.held_ids`
    - ``since_ms``: events before this time may have a clean record that was not read
    - ``void``: the ids that need no clean record
    - ``counted_again``: clean records whose event was in clean, and which came beyond the horizon or were replayed
    - ``is_inline``: there is no clean topic, so differences speak of kept records
    - ``of_range``: also gets the records
    """

    accounts: PathwayAccounts
    differences: Differences
    horizon_ms: int
    has_duplicates_topic: bool
    deleted: Deleted = NOTHING_DELETED
    held_from: int | None = None
    earlier_horizons: Sequence[tuple[int, int]] = ()
    since_ms: int = NEVER
    void: U64 = field(default_factory=lambda: np.zeros(0, np.uint64))
    counted_again: int = 0
    is_inline: bool = False
    near_rule: NearRule = NO_NEAR_RULE
    of_range: TimedAccounts | None = None

    def notes(self) -> list[str]:
        """Tell of the events that count again."""
        how = "" if self.held_from is None else " with another event time"
        note = (
            f"{plural(self.counted_again, 'events count')} again: they were sent again{how} beyond the horizon of"
            f" {format_duration(self.horizon_ms)}, or replayed"
        )
        return [note] if self.counted_again else []

    def judge(self, events: Rows) -> None:
        """Judge all records of some events."""
        # Leave out the events that have one record, which is clean. That is most of them.
        events = events.compress(are_repeated(np.ascontiguousarray(events["id"])) | (events["found"] != CLEAN))
        ids = events["id"] ^ events["check"].astype(np.uint64) * _FACTOR
        order = np.lexsort((events["replayed"], events["time"], events["watermark"], _RANKS[events["found"]], ids))
        # Records of an event are adjacent now: clean ones in their order, then all others.
        events, ids = events.take(order), ids[order]
        found, times, is_first = events["found"], events["time"], np.append(True, ids[1:] != ids[:-1])[: len(ids)]
        is_clean, needs_clean = found == CLEAN, (found == NOWHERE) | (found == DUPLICATES)

        # An event without a clean record may have lost it, or its ``beyond_horizon`` reject.
        may_be_deleted = times <= max(self.deleted.clean, self.deleted.rejects)
        is_void = (~may_be_deleted | (found == DUPLICATES)) & np.isin(events["id"], self.void)
        is_missing = is_first & needs_clean & ~is_void & (times >= self.since_ms)
        self._book("outputs_deleted", events, is_missing & may_be_deleted)
        detail = f"is not {'kept' if self.is_inline else 'in clean'}, nor is another record of its event"
        self._report("clean_missing", events, is_missing & ~may_be_deleted, detail)

        again = np.flatnonzero(is_clean & ~is_first)
        self._judge_repeated(events, ids, again - 1, again)

        is_duplicate = needs_clean & ~is_missing
        self._book("duplicates", events, is_duplicate)
        if self.has_duplicates_topic:
            unfound = is_duplicate & (found == NOWHERE) & (times > self.deleted.latest) & (times >= self.since_ms)
            self._report("duplicate_missing", events, unfound, "is a duplicate, but is not in the duplicates topic")

    def _book(self, account: str, events: Rows, chosen: Mask) -> None:
        self.accounts.add(account, events["origin"][chosen])
        if self.of_range is not None:
            self.of_range.add(account, events["origin"][chosen], events["time"][chosen])

    def _judge_repeated(self, events: Rows, ids: U64, before: Positions, after: Positions) -> None:
        """Judge clean records ``after`` earlier ones of the same events (``before``)."""
        first, second, is_new = events[before], events[after], ~events["is_earlier"]
        is_beyond = self._is_beyond(first, second) | second["replayed"]
        if self.held_from is not None:
            is_beyond |= (first["time"] != second["time"]) & self._is_beyond(second, second)
        earlier = self._near_pairs(events, ids, np.union1d(before, after))
        earlier |= dict(zip(after[~is_beyond].tolist(), before[~is_beyond].tolist(), strict=True))
        earlier = {one: other for one, other in earlier.items() if is_new[one] or is_new[other]}
        self.counted_again += int((is_new[before] | is_new[after]).sum()) - len(earlier)

        def doubled(row: int) -> Difference:
            what = "is kept, and so is another" if self.is_inline else "is in clean, but clean already has a"
            detail = f"{what} record of its event: {self._name(events, earlier[row])}"
            return Difference("clean_doubled", detail, self._name(events, row))

        self.differences.add_all(list(earlier), doubled)

    def _near_pairs(self, events: Rows, ids: U64, clean: Positions) -> dict[int, int]:
        """The clean records whose event time is within the horizon of an earlier one's, each with that one.

        Only a replay gets past ingest with an event time whose ids are forgotten.
        """
        times, watermarks, replayed = (events[name] for name in ("time", "watermark", "replayed"))
        clean = clean[np.lexsort((replayed[clean], watermarks[clean], times[clean], ids[clean]))]
        before = clean[:-1]
        after = clean[1:]
        # A horizon that was raised does not reach the ids that a shorter one has passed.
        reach = np.full(len(before), self.horizon_ms)
        for horizon_ms, until in self.earlier_horizons:
            reach = np.where(times[before] < until, np.minimum(reach, horizon_ms), reach)
        gaps = times[after] - times[before]
        is_new_rule = np.maximum(watermarks[before], watermarks[after]) > self.near_rule.watermark
        is_near = (gaps <= reach) & is_new_rule & (times[before] >= self.near_rule.since)
        if self.held_from is not None:
            is_near |= gaps == 0
        held_from = FOREVER if self.held_from is None else self.held_from
        is_unchecked = (replayed[before] | replayed[after]) & (times[before] < held_from)
        is_doubled = (ids[before] == ids[after]) & is_near & ~is_unchecked
        later = np.maximum(before, after)[is_doubled]
        earlier = np.minimum(before, after)[is_doubled]
        return dict(zip(later.tolist(), earlier.tolist(), strict=True))

    def _is_beyond(self, records: Rows, clean: Rows) -> Mask:
        """Whether the event times of ``records`` may have been beyond the horizon when ingest wrote ``clean``."""
        times, watermarks = records["time"], clean["watermark"]
        is_beyond: Mask = watermarks > times + self.horizon_ms
        for horizon_ms, until in self.earlier_horizons:
            is_beyond |= (times < until) & (watermarks > times + horizon_ms)
        return is_beyond

    def _report(self, kind: Kind, events: Rows, chosen: Mask, detail: str) -> None:
        rows = np.flatnonzero(chosen).tolist()
        self.differences.add_all(rows, lambda row: Difference(kind, detail, self._name(events, row)))

    def _name(self, events: Rows, row: int) -> str:
        return self.accounts.pathway_partitions.name(int(events["origin"][row]))
