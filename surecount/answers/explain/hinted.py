"""Narrow a search for event ids by the audit's subtotals. Without them, it reads all that it would have read."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from surecount.answers.explain.search import Intervals, merged, without
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.hints import Hints, hints
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.journal.entries import EventId, Recount, offsets
from surecount.history.versions import NO_PAST, Past

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


def of_ids(
    pipeline: Pipeline,
    history: Mapping[str, Past],
    scope: Intervals,
    ids: Collection[EventId],
    recounts: Collection[Recount],
    *,
    only_counting: bool,
) -> Intervals:
    """The part of a scope that can have records with some ids.

    A file does not know the ids of the records that the job has filtered or rejected. With ``only_counting``, these
    matter only if a recount has read them, or if an id has no other record.
    """
    store = _store(pipeline, history)
    if store is None:
        return scope

    def is_whole(file: File) -> bool:
        return not file.uncounted

    def has_all_that_count(file: File) -> bool:
        return is_whole(file) or not any(_has_read(recount, file.ranges) for recount in recounts)

    found = hints(store, _hull(scope), ids, has_all_that_count if only_counting else is_whole)
    if only_counting and found.unfound:
        found = hints(store, _hull(scope), ids, is_whole)
    return _narrowed(scope, found)


def of_kept_ids(pipeline: Pipeline, history: Mapping[str, Past], ranges: Ranges, ids: Collection[EventId]) -> Intervals:
    """The part of some ranges that can have records with some ids which deduplication has kept."""
    scope = {at: merged([ends]) for at, ends in ranges.items()}
    store = _store(pipeline, history)
    return scope if store is None else _narrowed(scope, hints(store, ranges, ids, only_kept=True))


def _store(pipeline: Pipeline, history: Mapping[str, Past]) -> Subtotals | None:
    return Subtotals.of(pipeline, history.get("aggregate", NO_PAST)) if pipeline.is_inline else None


def _hull(scope: Intervals) -> Ranges:
    return {at: (min(some)[0], max(end for _, end in some)) for at, some in scope.items() if some}


def _narrowed(scope: Intervals, found: Hints) -> Intervals:
    empty = {at: without(covered, merged(found.places[at])) for at, covered in found.covered.items()}
    return {at: without(some, empty.get(at, ())) for at, some in scope.items()}


def _has_read(recount: Recount, ranges: Ranges) -> bool:
    begins, ends = offsets(recount.begins), offsets(recount.cut.inputs)
    return any(max(begin, begins.get(at, 0)) < min(end, ends.get(at, 0)) for at, (begin, end) in ranges.items())
