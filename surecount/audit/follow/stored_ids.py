"""The ids of a job that deduplicates inline, as far as the subtotals have them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

import numpy as np

from surecount.audit.count.reading import OpenReader, subtotals_of
from surecount.audit.dedup.events import CLEAN, MARKED
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.proofs.inline.kept_events import as_events, events_of
from surecount.audit.proofs.inline.replays import OwnReplays
from surecount.audit.scratch.spill import Rows
from surecount.audit.subtotals import choice
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_rows import IdRows
from surecount.audit.subtotals.id_search import Found, IdFile, IdSearch, SearchArea
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.upkeep import foreign_in_gaps
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.errors import SurecountError
from surecount.history.log import Offsets
from surecount.model.spec import NEVER

_MOST_PASSES = 4

Count = Callable[[Ranges], Iterable[object]]
"""Counts some ranges into the store, batch by batch."""
Elsewhere = list[list[object]]
"""Offsets whose ids are in no file, but in the follower's own ids: topic, partition, begin and end."""


def with_ranges(elsewhere: Elsewhere, ranges: Ranges) -> Elsewhere:
    """Add some ranges."""
    found = [[*item] for item in elsewhere]
    for (topic, partition), (begin, end) in ranges.items():
        before = next((item for item in found if item[:2] == [topic, partition] and item[3] == begin), None)
        if before is not None:
            before[3] = end
        elif begin < end:
            found.append([topic, partition, begin, end])
    return found


class StoredIds:
    """The kept records before the offsets ``until``. Its methods raise NoAnswerError if the store fails."""

    def __init__(self, store: Subtotals, until: Offsets, numbers: PathwayPartitions, replays: OwnReplays) -> None:
        self._store = store
        self._replays = replays
        self._ranges = {at: (0, end) for at, end in until.items()}
        self._numbers = numbers
        self._files: Sequence[IdFile] = ()
        self._searched: Sequence[File] = ()

    def complete(
        self, elsewhere: Elsewhere, begins: Offsets, inputs: Inputs, open_reader: OpenReader, now_ms: int
    ) -> tuple[int, int]:
        """Count again what is lost, as far as Kafka's ``begins`` allow.

        Returns what tells which ids are gone: a time by which their records had been read, and the latest event time
        of the files that have expired.
        """
        store = self._store
        count = partial(subtotals_of, store=store, inputs=inputs, open_reader=open_reader)
        for _ in range(_MOST_PASSES):
            heads = self._heads()
            read_by = self._fill_gaps(heads, elsewhere, begins, count, now_ms)
            # Filling a gap may show that more is lost. Only the files whose gaps are known may be searched.
            if {head.name for head in heads} == {head.name for head in self._heads()}:
                earlier = _overlapping(heads, self._ranges)
                self._files = [IdFile(head.name, head.times, self._version_of(head)) for head in earlier]
                self._searched = earlier
                return read_by, store.manifest.expired_ms
        raise NoAnswerError(f"{store.manifest.folder.uri} keeps losing files, which are counted again")

    def _heads(self) -> list[File]:
        """The files that hold, and in their gaps those of earlier code or of an earlier count, for their ids."""
        store = self._store
        holding = store.heads()
        foreign = foreign_in_gaps(store, choice.in_a_row(holding))
        return [*holding, *(head for head in foreign if head.rules in store.rules.earlier_digests)]

    def _version_of(self, head: File) -> int:
        rules = self._store.rules
        return self._store.version_of(head) if head.rules in rules.digests else rules.earlier_digests[head.rules]

    def _fill_gaps(
        self, heads: Sequence[File], elsewhere: Elsewhere, begins: Offsets, count: Count, now_ms: int
    ) -> int:
        store = self._store
        read_by = NEVER
        pieces = choice.pieces(heads, self._ranges)
        for number, (ranges, file) in enumerate(pieces):
            lacking = {} if file else _without(ranges, store.manifest.expired, elsewhere)
            if size(lacking):  # a file that overlaps with the pieces is searched, too
                lacking = _without(lacking, {}, _offsets_of(_overlapping(heads, lacking)))
            if not size(lacking):
                continue
            if store.problem:  # the files may still be there
                raise NoAnswerError(store.problem)
            in_kafka = {at: (min(max(begin, begins.get(at, end)), end), end) for at, (begin, end) in lacking.items()}
            if size(in_kafka) < size(lacking):
                later = (piece.file for own, head in pieces[number:] if head for piece in store.pieces(own))
                read_by = next((file.at_ms for file in later if file), now_ms)
            for _ in count(in_kafka):
                pass
            if size(in_kafka) and not all(file for _, file in store.pieces(in_kafka)):
                read_by = now_ms  # they could not be stored
        return read_by

    def area(self, reach_ms: int, recent_ms: int) -> SearchArea:
        """Where tasks would search. Its records are those of the files that are asked for all ids."""
        recent = (head for head in self._searched if head.times and head.times[-1][1] > recent_ms)
        return SearchArea(self._files, sum(head.records for head in recent), reach_ms, recent_ms)

    def among(self, found: Sequence[Found], ids: U64) -> list[Rows]:
        """The records with some ids among those that tasks have found, as rows of ``EVENTS``."""
        sought = IdSet(ids)
        several = (pair for by_version in found for pair in by_version.items())
        return [self._events(version, rows.only(sought.has(rows.rows["id"]))) for version, rows in several]

    def near(self, search: IdSearch) -> list[Rows]:
        """The records that a search finds, as rows of ``EVENTS``."""
        with _as_passing():
            found = search.run(self._store.manifest, self._files)
        return [self._events(version, rows) for version, rows in found.items()]

    def _events(self, version: int, found: IdRows) -> Rows:
        pipeline = self._store.rules.versions[version].pipeline
        kept_ms = pipeline.source.remember or pipeline.source.horizon
        earlier = found.only(found.are_in(self._ranges))
        events = as_events(events_of(earlier, self._numbers, self._replays.among(earlier), kept_ms))
        events["is_earlier"] = True
        return events[np.isin(events["found"], (CLEAN, MARKED))]


def _overlapping(heads: Sequence[File], ranges: Ranges) -> list[File]:
    return [head for head in heads if choice.overlap(ranges, head.ranges)]


def _offsets_of(files: Sequence[File]) -> Elsewhere:
    return [[*place] for place in sorted((*at, *ends) for file in files for at, ends in file.ranges.items())]


def _without(ranges: Ranges, expired: Offsets, elsewhere: Elsewhere) -> Ranges:
    """Shorten ranges by the offsets that need no file."""
    found = {}
    for at, (first, end) in ranges.items():
        begin = max(first, expired.get(at, 0))
        for *partition, low, high in elsewhere:
            if tuple(partition) == at and low <= begin < high:  # type: ignore[operator]
                begin = high  # type: ignore[assignment]
        found[at] = min(begin, end), end
    return found


@contextmanager
def _as_passing() -> Iterator[None]:
    try:
        yield
    except SurecountError as error:
        raise NoAnswerError(error.message) from error
