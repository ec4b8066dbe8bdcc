"""The journal and the jobs' offsets as rows for the tables of ``accounts``. They state facts, and decide nothing."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

from surecount.fates.records.events import origin_text
from surecount.fates.records.topics import Topics
from surecount.fates.table.database import Database, Row
from surecount.fates.table.places import MAX_OFFSET, OFFSET_BITS, Places
from surecount.history.journal.entries import EventId, Origin, Recount, Void, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import Offsets

PackIds = Callable[[Collection[EventId]], list[bytes]]


def add_entries(
    database: Database, places: Places, journal: Journal, recounts: Sequence[Recount], pack_ids: PackIds
) -> None:
    """Add the voids, and some of the recounts."""
    entries: list[Void | Recount] = [*journal.earlier_voids, *journal.voids, *recounts]
    database.append("entries", ((entry.number, entry.id, entry.reason) for entry in entries))
    numbers = [void.number for void in journal.void_ids.values()]
    database.insert("void_ids", len(numbers), event_id=pack_ids(journal.void_ids), void=numbers)
    for origin, void in journal.void_origins.items():
        database.append("void_origins", [(places.of_origin(origin), void.number)])
    for void in journal.voids:
        database.append("taken", ((places.of_origin(taken.origin), void.number) for taken in void.taken))
    for recount in recounts:
        database.append("replayed", ((recount.number, places.of_origin(origin)) for origin in {*recount.replayed}))
        database.append("spans", ((recount.number, *span) for span in journal.held_spans.get(recount.number, ())))


def part_rows(places: Places, topics: Topics, counted: Offsets, ingested: Offsets) -> Iterator[Row]:
    """The rows of ``parts``. The jobs have committed the offsets ``counted`` and ``ingested``."""
    ranks = {source: rank for rank, source in enumerate(sorted(places.sources))}
    for part, source in enumerate(places.sources):
        name = origin_text(Origin(*source, 0), with_pathway=len(topics.pipeline.pathways) > 1).removesuffix("0")
        ends = (_place(part, of_job.get(source[1:], 0)) for of_job in (counted, ingested))
        yield part, name, ranks[source], *ends


def cut_rows(places: Places, topics: Topics, recounts: Sequence[Recount]) -> Iterator[Row]:
    """The rows of ``cuts``, for the parts that are on the pipeline's own cluster."""
    # A topic on another cluster may have the name of one on this cluster.
    far = {topics.raw[relay] for relay in topics.relays}
    for recount in recounts:
        cut = recount.cut
        bounds = [*map(offsets, (recount.begins, cut.read, cut.inputs, cut.clean))]
        for part, (pathway, topic, partition) in enumerate(places.sources):
            if pathway not in far or topic in topics.relays:
                yield recount.number, part, *(_place(part, bound.get((topic, partition), 0)) for bound in bounds)


def _place(part: int, offset: int) -> int:
    return part << OFFSET_BITS | min(max(0, offset), MAX_OFFSET)
