"""The id log of one bucket: decides exactly which records are duplicates, and which are too old.

An id is a 128-bit hash (:mod:`surecount.engine.dedup.ids`). Event time is cut into *slices*, each an eighth of the
horizon long. An id is *within the horizon* until the watermark has passed the end of its slice by the horizon.

Records with one id whose event times are at most the horizon apart are one event, at every age
(:mod:`.id_matching`). So an id is kept for one horizon longer than records of its time are accepted.

| ids | are found by | are in |
|---|---|---|
| within the horizon | their hash | :mod:`surecount.engine.dedup.id_sheets`, with the prefix ``i`` |
| of copies that are far from these | their hash | sheets with the prefix ``c`` |
| beyond the horizon | event time and hash | :mod:`surecount.engine.dedup.id_archive`, once their sheet is due |
| void, forever | their hash | sheets with the prefix ``v`` |

A far copy is dropped because its id is held. Its own time is kept, or it would count if it were sent again later.

The manifest is JSON: ``"v":5``, the fields of :class:`_Limits`, and the states of these four. The limits are stored
because Flink's watermark starts again after a restore, and because the settings may change.
:mod:`.id_migration` reads it, and converts earlier versions.
"""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass, field

import numpy as np
import numpy.typing as npt
import orjson

from surecount.engine.dedup import id_migration
from surecount.engine.dedup.id_archive import IdArchive
from surecount.engine.dedup.id_matching import FAR, NEW, Matches, are_near_first, match
from surecount.engine.dedup.id_rows import ENDLESS, IdRows
from surecount.engine.dedup.id_sheets import SHEET_IDS, IdSheets
from surecount.engine.fields.arrow_columns import distinct
from surecount.engine.state.store import Store

Ids = npt.NDArray[np.uint64]
"""``(n, 2)`` words."""
Digests = npt.NDArray[np.uint32]
Int64s = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]

UNKNOWN = np.uint32(0)
"""In place of a digest."""
NO_WATERMARK = -(1 << 63)

_SLICES = 8
_LISTED_ENDS = 256


@dataclass(frozen=True)
class Admitted:
    """Which records of a batch are duplicates, and which are too old. The others are new.

    - ``differs``: duplicates whose value is known to differ from that of the first record.
    - ``oldest``: the earliest event time that was not too old.
    """

    duplicate: Bools
    too_old: Bools
    differs: Bools = field(default_factory=lambda: np.zeros(0, bool))
    oldest: int = 0


@dataclass
class _Limits:
    """What a log still knows, in ms of event time.

    - ``forgotten``: slices that end by then are beyond the horizon.
    - ``lost``: earlier records are too old, and ids from over a horizon before then may be deleted. Without
      ``remember``, it follows ``forgotten``.
    - ``earliest``: ``lost`` need not move until ``remember`` has passed this time.
    - ``ends``: the next ends of slices that have ids, in order. Further ones may lie anywhere up to ``unlisted``.
    """

    forgotten: int = 0
    lost: int = 0
    earliest: int = ENDLESS
    ends: list[int] = field(default_factory=list)
    unlisted: int = 0

    def note(self, ends: list[int]) -> None:
        """Note that the slices with these ends have ids."""
        self.ends = sorted({*self.ends, *ends})
        if len(self.ends) > _LISTED_ENDS:
            self.unlisted = max(self.unlisted, self.ends[-1])
            del self.ends[_LISTED_ENDS:]

    def forget(self, oldest: int) -> None:
        """Forget the slices that end by ``oldest``. Time without ids is not forgotten, since nothing is missing."""
        passed = bisect_right(self.ends, oldest)
        self.forgotten = max(self.forgotten, min(oldest, self.unlisted), *self.ends[:passed])
        del self.ends[:passed]


class PagedIdLog:
    """The id log of one bucket. It must be the only writer of its store."""

    def __init__(self, store: Store, horizon_ms: int, remember_ms: int | None = None) -> None:
        self._store = store
        self._horizon_ms, self._remember_ms = horizon_ms, remember_ms
        self._width = max(1, horizon_ms // _SLICES)
        self._manifest = store.read_manifest()
        state = {} if self._manifest is None else id_migration.read_manifest(store, self._manifest)
        self._limits = _Limits(**state.get("limits", {}))
        self._ids = IdSheets(store, "i", state.get("ids"))
        self._far_copies = IdSheets(store, "c", state.get("far_copies"))
        self._void = IdSheets(store, "v", state.get("void"))
        self._archive = IdArchive(store, horizon_ms, state.get("archive"))

    def void(self, ids: Ids) -> None:
        """Make every later record with one of these ids a duplicate, forever."""
        rows = IdRows.of(ids, 0, ENDLESS, UNKNOWN)
        known = self._void.find(rows.first)
        self._void.add(rows[_earliest(known, rows) == len(known) + np.arange(len(rows))])
        self._write_manifest()

    def admit(
        self, ids: Ids, time_ms: Int64s, watermark: int, replayed: Bools, digests: Digests | None = None
    ) -> Admitted:
        """Check records in order of arrival, and remember the ids of new ones, with the ``digests`` of their values.

        Of several records with one id in a batch, the first is new. ``replayed`` records are never too old, nor are
        those with a void id.
        """
        horizon, oldest = self._advance(watermark, len(ids))
        ends = (time_ms // self._width + 1) * self._width
        rows = IdRows.of(ids, time_ms, ends, UNKNOWN if digests is None else digests)
        duplicate, differs = np.zeros((2, len(rows)), bool)
        if self._void:
            duplicate = _is_among(self._void.find(rows.first), rows)
        too_old = (time_ms < oldest) & ~replayed & ~duplicate
        is_open = ~(too_old | duplicate)
        if is_open.any():
            arrived = rows if is_open.all() else rows[is_open]
            # Only a replay brings a record from before the oldest time. A held id is all that may tell its copy.
            matches = self._match(arrived, is_recent=(arrived.time >= horizon) | (arrived.time < oldest))
            expected = matches.digests
            duplicate[is_open] = matches.kinds != NEW
            differs[is_open] = (arrived.digests != expected) & (expected != UNKNOWN) & (arrived.digests != UNKNOWN)
            self._add(arrived[matches.kinds == NEW], horizon)
            if (is_far := matches.kinds == FAR).any():
                far_copies = arrived[is_far]
                far_copies.digests[:] = expected[is_far]
                self._far_copies.add(far_copies)
        self._write_manifest()
        return Admitted(duplicate, too_old, differs, oldest)

    def _advance(self, watermark: int, records: int) -> tuple[int, int]:
        """Follow the watermark. Returns the earliest event times that are within the horizon, and not too old.

        The work is in proportion to the ``records`` of the batch. After a leap of the watermark, later batches finish.
        """
        limits, sheets = self._limits, 2 + 2 * records // SHEET_IDS
        horizon = oldest = max(watermark - self._horizon_ms, limits.forgotten, limits.lost)
        limits.forget(horizon)
        if self._remember_ms is None:
            limits.lost = max(limits.lost, limits.forgotten)
        else:
            passed = (watermark - self._remember_ms) // self._width * self._width
            if limits.earliest < passed:
                limits.lost = limits.earliest = max(limits.lost, passed)
            oldest = max(watermark - self._remember_ms, limits.lost)
        for held in (self._ids, self._far_copies):
            for rows in held.retire(limits.forgotten, sheets, self._kept_from):
                self._archive.add(rows, self._kept_from)
        self._archive.delete_before(self._kept_from)
        return horizon, oldest

    @property
    def _kept_from(self) -> int:
        """The earliest event time that is near a record which is not too old."""
        return self._limits.lost - self._horizon_ms

    def _match(self, rows: IdRows, is_recent: Bools) -> Matches:
        """Compare records with the sheets. Only late ones that these do not decide read the archive."""
        counted = self._ids.find(rows.first)
        known = IdRows.joined([counted, self._far_copies.find(rows.first)]) if self._far_copies else counted
        if (is_late := rows.time <= self._archive.reach).any():
            late = rows[is_late]
            undecided = late[~are_near_first(known, late, self._horizon_ms)]
            known = IdRows.joined([known, self._archive.find(undecided)])
        is_held = np.zeros(len(known), bool)
        is_held[: len(counted)] = counted.end > self._limits.forgotten
        return match(known, is_held, rows, is_recent, self._horizon_ms)

    def _add(self, rows: IdRows, horizon: int) -> None:
        if not len(rows):
            return
        limits = self._limits
        limits.earliest = min(limits.earliest, int(rows.time.min()))
        if (is_beyond := rows.end <= horizon).any():
            # Their copies must not pass for recent ones, even when a restore has lost the watermark.
            beyond, rows = rows[is_beyond], rows[~is_beyond]
            limits.forgotten = max(limits.forgotten, int(beyond.end.max()))
            if self._remember_ms is None:
                limits.lost = max(limits.lost, limits.forgotten)
            self._archive.add(beyond, self._kept_from)
        limits.note(distinct(rows.end))
        self._ids.add(rows)

    def _write_manifest(self) -> None:
        states = {
            "ids": self._ids.state(),
            "far_copies": self._far_copies.state(),
            "void": self._void.state(),
            "archive": self._archive.state(),
        }
        manifest = orjson.dumps({"v": id_migration.VERSION, "limits": self._limits} | states)
        if manifest != self._manifest:
            self._store.write_manifest(manifest)
            self._manifest = manifest


def _earliest(known: IdRows, rows: IdRows) -> Int64s:
    """Return for each of ``rows`` the first row with its id, counting the ``known`` ones first."""
    return IdRows.joined([known, rows]).earliest_equal()[len(known) :]


def _is_among(known: IdRows, rows: IdRows) -> Bools:
    return _earliest(known, rows) < len(known) if len(known) else np.zeros(len(rows), bool)
