"""The id log of 0.1.0 and 0.2.0, versions 1 to 3: remembers the event ids of a bucket within the horizon.

An id is a 128-bit hash (:mod:`surecount.engine.dedup.ids`). Ids are grouped in *slices* of event time, each an eighth
of the horizon long. A slice is dropped when the watermark has passed its end by the horizon. The ids of a slice are in
sorted *runs*. Runs of similar size are merged, so that there are few.

State of a bucket, in a :class:`~surecount.engine.state.store.Store`:

- The *id manifest*: JSON ``{"v":2,"forgotten":ms,"slices":[[start,end,[[number,ids],…]],…]}``. Ids with event times
  before ``forgotten`` are not known any more. It is stored because Flink's watermark starts again after a restore.
- *Segments*: one per run, named ``start|end|number``. First come the ids, each as two little-endian words of 8 bytes,
  sorted by the first word. Then come the *digests* of their records' values, 4 bytes each; 0 is unknown.
- *Void ids* never expire. They are in the segment ``void``, without digests, and ``"void"`` in the manifest is their
  number. Only such a manifest has ``"v":3``, so that a release that would forget them refuses it.

Version 1 had no digests. Its segments are recognised by their length, and stay until they are merged or dropped.

The first word of every id is in memory, 8 bytes each, so most new ids are recognised without reading the store. The
second words confirm a match. They and the digests are in memory for the slices used last, and read again for others.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

import numpy as np
import numpy.typing as npt
import orjson

from surecount.engine.dedup.id_log import NO_WATERMARK, UNKNOWN, Admitted, Bools, Digests, Ids, Int64s
from surecount.engine.fields.arrow_columns import distinct
from surecount.engine.state.store import Store, UnknownVersionError

Words = npt.NDArray[np.uint64]

VERSION = 2
VOID_VERSION = 3

_VOID = "void"
_SLICES = 8
_LOADED_SLICES = 3
_MERGED_RUNS = 4


@dataclass
class _Rest:
    """The second words and the digests of a run."""

    second: Words
    digests: Digests


@dataclass
class _Run:
    """Sorted ids. ``rest`` is None while only the first words are in memory."""

    number: int
    first: Words
    rest: _Rest | None

    def __len__(self) -> int:
        return len(self.first)


@dataclass
class _Slice:
    start: int
    end: int
    runs: list[_Run] = field(default_factory=list)

    @property
    def key(self) -> tuple[int, int]:
        return self.start, self.end

    @property
    def is_loaded(self) -> bool:
        return all(run.rest is not None for run in self.runs)

    def segment(self, number: int) -> str:
        return f"{self.start}|{self.end}|{number}"


class IdLog:
    """The id log of one bucket. It must be the only writer of its store."""

    def __init__(self, store: Store, horizon_ms: int) -> None:
        self._store = store
        self._horizon_ms = horizon_ms
        self._width = max(1, horizon_ms // _SLICES)
        self._forgotten = 0
        self._void: _Run | None = None
        self._slices = {slice_.key: slice_ for slice_ in self._read_manifest()}
        # Slices whose second words are in memory, least recently used first.
        self._loaded = [key for key, slice_ in self._slices.items() if slice_.is_loaded]

    def void(self, ids: Ids) -> None:
        """Make every later record with one of these ids a duplicate, forever."""
        if self._void is not None:
            ids = np.concatenate([_words(self._store.read_segment(_VOID), len(self._void)), ids])
            self._store.remove_segment(_VOID)
        rows, is_first = _sorted(ids, np.arange(len(ids)))
        if len(rows):
            words = ids[rows[is_first]]
            self._void = _void_run(words)
            self._store.write_segment(_VOID, words.tobytes())
            self._store.write_manifest(self._encode_manifest())

    def admit(
        self, ids: Ids, time_ms: Int64s, watermark: int, replayed: Bools, digests: Digests | None = None
    ) -> Admitted:
        """Check records in order of arrival, and remember the ids of new ones, with the ``digests`` of their values.

        Of several records with one id in a batch, the first is new. ``replayed`` records are never too old, nor are
        those with a void id.
        """
        before = self._encode_manifest()
        digests = np.full(len(ids), UNKNOWN) if digests is None else digests
        oldest = max(watermark - self._horizon_ms if watermark > NO_WATERMARK else 0, self._forgotten)
        self._forget(oldest)
        too_old = (time_ms < oldest) & ~replayed
        is_candidate = ~too_old
        if self._void is not None:
            void, _ = _confirmed(self._void, ids[:, 1], *_find(self._void, ids[:, 0]))
            too_old[void] = is_candidate[void] = False
        rows, is_first = _sorted(ids, np.flatnonzero(is_candidate))
        firsts = rows[is_first]
        first, second = ids[:, 0][firsts], ids[:, 1][firsts]
        is_known, stored = self._known(first, second)
        new = firsts[~is_known]
        duplicate, differs = ~too_old, np.zeros(len(ids), bool)
        duplicate[new] = False
        if duplicate.any():
            expected = np.where(is_known, stored, digests[firsts])[np.cumsum(is_first) - 1]
            differs[rows] = (digests[rows] != expected) & (expected != UNKNOWN) & (digests[rows] != UNKNOWN)
        self._remember(first[~is_known], second[~is_known], digests[new], time_ms[new], oldest)
        if (manifest := self._encode_manifest()) != before:
            self._store.write_manifest(manifest)
        return Admitted(duplicate, too_old, differs, oldest)

    def _known(self, first: Words, second: Words) -> tuple[Bools, Digests]:
        """Return which of the sorted ids are remembered, and their digests."""
        is_known, digests = np.zeros(len(first), bool), np.full(len(first), UNKNOWN)
        for slice_ in list(self._slices.values()):
            matches = [_find(run, first) for run in slice_.runs]
            if any(len(rows) for rows, _ in matches):
                self._load(slice_)
                for run, match in zip(slice_.runs, matches, strict=True):
                    assert run.rest is not None
                    rows, at = _confirmed(run, second, *match)
                    is_known[rows], digests[rows] = True, run.rest.digests[at]
        return is_known, digests

    def _remember(self, first: Words, second: Words, digests: Digests, time_ms: Int64s, oldest: int) -> None:
        numbers = time_ms // self._width
        for number in distinct(numbers):
            start, end = number * self._width, (number + 1) * self._width
            if end <= oldest:
                # Replayed records from before the horizon. Their ids are not kept, so copies must stay too old.
                self._forgotten = max(self._forgotten, end)
                continue
            slice_ = self._slices.setdefault((start, end), _Slice(start, end))
            self._load(slice_)
            chosen = numbers == number
            self._add(slice_, first[chosen], _Rest(second[chosen], digests[chosen]))

    def _add(self, slice_: _Slice, first: Words, rest: _Rest) -> None:
        """Add sorted ids as a new run. The last runs are merged into it if several are of similar size."""
        number = 1 + max((run.number for run in slice_.runs), default=-1)
        size, merged = len(first), 0
        while True:
            similar = 0
            for run in reversed(slice_.runs[: len(slice_.runs) - merged]):
                if len(run) > _MERGED_RUNS * size:
                    break
                similar += 1
            if similar < _MERGED_RUNS - 1:
                break
            size += sum(
                len(run) for run in slice_.runs[len(slice_.runs) - merged - similar : len(slice_.runs) - merged]
            )
            merged += similar
        self._replace(slice_, len(slice_.runs) - merged, _Run(number, first, rest))

    def _replace(self, slice_: _Slice, keep: int, new: _Run) -> None:
        """Merge ``new`` with the runs from index ``keep`` on, in memory and in the store."""
        old = slice_.runs[keep:]
        if old:
            runs = [*old, new]
            first = np.concatenate([run.first for run in runs])
            rests = [run.rest for run in runs if run.rest is not None]
            second, digests = np.concatenate([r.second for r in rests]), np.concatenate([r.digests for r in rests])
            order = np.argsort(first, kind="stable")
            new = _Run(new.number, first[order], _Rest(second[order], digests[order]))
        self._store.write_segment(slice_.segment(new.number), _encode(new))
        for run in old:
            self._store.remove_segment(slice_.segment(run.number))
        slice_.runs[keep:] = [new]

    def _load(self, slice_: _Slice) -> None:
        """Load the second words of a slice. If too many are loaded, unload the least recently used slice."""
        if slice_.key in self._loaded:
            self._loaded.remove(slice_.key)
        else:
            for run in slice_.runs:
                run.rest = _read_rest(self._store.read_segment(slice_.segment(run.number)), len(run))
        self._loaded.append(slice_.key)
        if len(self._loaded) > _LOADED_SLICES:
            self._unload(self._slices[self._loaded.pop(0)])

    def _unload(self, slice_: _Slice) -> None:
        """Merge the runs of a slice into one, and drop its second words from memory."""
        if len(slice_.runs) > 1:
            last = slice_.runs.pop()
            self._store.remove_segment(slice_.segment(last.number))
            self._replace(slice_, 0, _Run(last.number + 1, last.first, last.rest))
        for run in slice_.runs:
            run.rest = None

    def _forget(self, oldest: int) -> None:
        for key, slice_ in list(self._slices.items()):
            if slice_.end <= oldest:
                self._forgotten = max(self._forgotten, slice_.end)
                for run in slice_.runs:
                    self._store.remove_segment(slice_.segment(run.number))
                del self._slices[key]
                if key in self._loaded:
                    self._loaded.remove(key)

    def _read_manifest(self) -> Iterator[_Slice]:
        data = self._store.read_manifest()
        if data is None:
            return
        content = orjson.loads(data)
        if (version := content["v"]) not in (1, VERSION, VOID_VERSION):
            raise UnknownVersionError(f"the id log has version {version}; this code reads versions 1 to {VOID_VERSION}")
        self._forgotten = content["forgotten"]
        if version == VOID_VERSION:
            self._void = _void_run(_words(self._store.read_segment(_VOID), content[_VOID]))
        for start, end, runs in content["slices"]:
            slice_ = _Slice(start, end)
            for number, count in runs:
                words = _words(self._store.read_segment(slice_.segment(number)), count)
                slice_.runs.append(_Run(number, words[:, 0].copy(), None))
            yield slice_

    def _encode_manifest(self) -> bytes:
        slices = [
            [slice_.start, slice_.end, [[run.number, len(run)] for run in slice_.runs]]
            for slice_ in self._slices.values()
        ]
        void = {} if self._void is None else {"v": VOID_VERSION, _VOID: len(self._void)}
        return orjson.dumps({"v": VERSION, "forgotten": self._forgotten, "slices": slices} | void)


def _void_run(words: Ids) -> _Run:
    return _Run(0, words[:, 0].copy(), _Rest(words[:, 1].copy(), np.zeros(0, np.uint32)))


def _encode(run: _Run) -> bytes:
    assert run.rest is not None
    return b"".join([np.stack([run.first, run.rest.second], axis=1).data, run.rest.digests.data])


def _words(segment: bytes, count: int) -> Ids:
    return np.frombuffer(segment, "<u8", 2 * count).reshape(-1, 2)


def _read_rest(segment: bytes, count: int) -> _Rest:
    words = _words(segment, count)
    has_digests = len(segment) > words.nbytes
    digests = np.frombuffer(segment, "<u4", count, words.nbytes).copy() if has_digests else np.full(count, UNKNOWN)
    return _Rest(words[:, 1].copy(), digests)


def _sorted(ids: Ids, rows: Int64s) -> tuple[Int64s, Bools]:
    """Sort rows by id, and those of one id by arrival. Also return which are the first of their id."""
    rows = rows[np.argsort(ids[:, 0][rows])]
    first, is_first = ids[:, 0][rows], np.ones(len(rows), bool)
    # Sorting by several columns is slow, so only rows that share their first word take part.
    shared = np.flatnonzero(first[1:] == first[:-1]) + 1
    if len(shared):
        is_tied = np.zeros(len(rows), bool)
        is_tied[shared] = is_tied[shared - 1] = True
        tied = rows[is_tied]
        rows[is_tied] = tied[np.lexsort((tied, ids[:, 1][tied], first[is_tied]))]
        is_first[shared] = ids[:, 1][rows[shared]] != ids[:, 1][rows[shared - 1]]
    return rows, is_first


def _find(run: _Run, first: Words) -> tuple[Int64s, Int64s]:
    """Return the rows whose first words are in the run, and the first position of each."""
    at = np.searchsorted(run.first, first)
    rows = np.flatnonzero(run.first.take(at, mode="clip") == first)
    return rows, at[rows]


def _confirmed(run: _Run, second: Words, rows: Int64s, at: Int64s) -> tuple[Int64s, Int64s]:
    """Narrow the result of :func:`_find` to the ids whose second words are equal, too."""
    assert run.rest is not None
    is_equal = run.rest.second[at] == second[rows]
    # Different ids may share the first word. They are adjacent, in any order.
    for match in np.flatnonzero(~is_equal):
        end = np.searchsorted(run.first, run.first[at[match]], "right")
        if len(equal := np.flatnonzero(run.rest.second[at[match] : end] == second[rows[match]])):
            at[match] += equal[0]
            is_equal[match] = True
    return rows[is_equal], at[is_equal]
