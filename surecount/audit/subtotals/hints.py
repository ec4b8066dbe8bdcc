"""Tell a search where records are, by their event ids or their times. It reads the records itself."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from typing import NamedTuple

from surecount.audit.dedup.markers import digests_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.dropped import KEPT
from surecount.history.journal.entries import EventId


class Hints(NamedTuple):
    """Among the offsets that are ``covered``, only the ``places`` have such records. ``unfound`` ids have none."""

    covered: dict[TopicPartition, list[tuple[int, int]]]
    places: dict[TopicPartition, list[tuple[int, int]]]
    unfound: int


def hints(
    store: Subtotals,
    ranges: Ranges,
    ids: Collection[EventId],
    is_enough: Callable[[File], bool] = lambda _: True,
    *,
    only_kept: bool = False,
) -> Hints:
    """Look up ids in the files of some ranges. These know only the ids of accepted records, which may be enough."""
    newest = store.rules.versions[-1].pipeline
    if not (newest.is_inline and newest.source.id_fields):
        return Hints({}, {}, len(ids))
    digests = IdSet(digests_of(ids, {version.pipeline.source.id_fields for version in store.rules.versions}))
    covered: dict[TopicPartition, list[tuple[int, int]]] = {at: [] for at in ranges if at[0] != newest.topics.replay}
    places: dict[TopicPartition, list[tuple[int, int]]] = {at: [] for at in covered}
    found = set[int]()
    for file in store.files({at: ranges[at] for at in covered}):
        own = {at: ends for at, ends in file.ranges.items() if at in covered}
        with suppress(SurecountError):
            _, rows = store.with_ids(file, digests)
            found.update(rows.rows["id"].tolist())
            for at, offset in (rows.only(rows.rows["fate"] == KEPT) if only_kept else rows).places():
                places.get(at, []).append((offset, offset + 1))
            for at, ends in own.items() if is_enough(file) and not file.has_forgotten else ():
                covered[at].append(ends)
    return Hints(covered, places, max(0, len(ids) - len(found)))


def are_all_timed(store: Subtotals, ranges: Ranges) -> bool:
    """Whether files have all records of some ranges, and each has a valid Kafka timestamp."""
    pieces = store.around(ranges, lambda series: series.has_untimed)
    return all(file is not None and not file.has_untimed for _, file in pieces)
