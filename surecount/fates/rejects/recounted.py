"""Tell the table of fates what recounts have read of some rejects, and what of that can still be found."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import chain

import numpy as np

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.fates.rejects import states
from surecount.fates.rejects.event_ids import batch_of_rejects, stated_ms
from surecount.fates.rejects.reading import Reject, committed_ranges, no_progress, read_messages
from surecount.fates.rejects.table import RejectTable
from surecount.fates.table.database import Row
from surecount.fates.table.filling import LocatedRecords
from surecount.fates.table.places import MAX_OFFSET
from surecount.history.evidence.input.trimmed import deleted_until
from surecount.history.journal.entries import Recount, offsets
from surecount.model.spec import FOREVER, NEVER

_READ_BY_RECOUNTS = f"""
SELECT place, origin, list(near.recount)
FROM ({states.NEAR_RECOUNTS}) near
JOIN rejects USING (place)
JOIN cuts ON cuts.recount = near.recount AND part = part_of(origin) AND has_read(cuts, origin)
WHERE reason NOT IN {states.BY_LIMITS}
GROUP BY place, origin
"""
_NOT_FOUND = """
-- A clean record is a record of its first origin. Any other origin stands for itself.
SELECT place, origin, root, event_id, list(cuts.recount)
FROM origins
JOIN roots USING (place)
JOIN sought USING (place)
JOIN cuts ON part = part_of(origin) AND (has_read(cuts, origin) OR (part IN {clean} AND origin < inputs_end))
WHERE event_id NOT NULL AND origin NOT IN (SELECT place FROM copies WHERE part_of(place) NOT IN {clean})
GROUP BY place, origin, root, event_id
"""


def judge_own_records(table: RejectTable) -> None:
    """Make ``recounted_rejects``, by the rejects themselves. Raises SurecountError."""
    database, fates = table.database, table.fates
    if table.decodes and fates.recounts and database.has(states.NEAR_RECOUNTS):
        fates.locate_cuts()
        database.append("cuts", [*_relayed_cuts(table)])
        for rejects, rows in table.read(_READ_BY_RECOUNTS):
            places, origins, recounts = zip(*rows, strict=True)
            with suppress(SurecountError):  # what cannot be shown to be settled is open
                _add(table, rejects, places, origins, {*chain(*recounts)}, [None] * len(rejects))
    if fates.additions:
        fates.gather_stories()
    database.run(states.RECOUNTED if fates.additions else states.UNCOUNTED)


def add_own_records(table: RejectTable) -> None:
    """Let sought rejects stand in for their records, where a recount has read these and the search has not."""
    sources = enumerate(table.places.sources)
    clean = [part for part, (_, topic, _) in sources if topic == table.fates.topics.clean]
    for rejects, rows in table.read(_NOT_FOUND.format(clean=[*clean, -1])):
        recounts = {number for row in rows for number in row[-1]}
        for is_clean in (False, True):
            own = [at for at, row in enumerate(rows) if (table.places.part_of(row[1]) in clean) == is_clean]
            if own:
                places, origins, roots, ids, _ = zip(*(rows[at] for at in own), strict=True)
                located = (origins, roots) if is_clean else (places, origins)
                _add(table, [rejects[at] for at in own], *located, recounts, [*ids], is_input=is_clean)


def _add(
    table: RejectTable,
    rejects: Sequence[Reject],
    places: Sequence[int],
    origins: Sequence[int],
    recounts: Collection[int],
    ids: list[bytes | None],
    *,
    is_input: bool = False,
) -> None:
    judges = {number: table.judge_of(number) for number in recounts}
    batch = batch_of_rejects(rejects, [*map(stated_ms, rejects)], *(judge.spec for judge in judges.values()))
    refusals = None if is_input else [""] * len(rejects)
    located = LocatedRecords(batch, np.array(places), np.array(origins), is_input=is_input, refusals=refusals)
    table.fates.add(located, judges, ids)


def _relayed_cuts(table: RejectTable) -> Iterator[Row]:
    """Rows of ``cuts`` for origins on other clusters. A recount has read all that were relayed before its cut."""
    pipeline, places = table.pipeline, table.places
    near = {number for (number,) in table.database.rows(f"SELECT DISTINCT recount FROM ({states.NEAR_RECOUNTS})")}
    for pathway in filter(pipeline.is_relayed, pipeline.pathways):
        relay = pipeline.relay_topic(pathway)
        sources = [source for source in places.sources if source[0] == pathway.name and source[1] != relay]
        for recount in (recount for recount in table.fates.recounts if sources and recount.number in near):
            unread = _first_unread(table, recount, relay)
            for source in sources if unread is not None else ():
                first = places.first_of(source)
                end = first + (unread or {}).get(source[1:], MAX_OFFSET)
                yield recount.number, places.part_of(first), first, end, first, first


def _first_unread(table: RejectTable, recount: Recount, relay: str) -> dict[TopicPartition, int] | None:
    """The lowest raw offsets among the copies after a recount's cut. None if Kafka has deleted some of these."""
    cut, kept = offsets(recount.cut.read), committed_ranges(table.pipeline, relay)
    if any(low > cut.get(at, 0) for at, (low, _) in kept.items()):
        return None
    firsts: dict[TopicPartition, int] = {}
    after = {at: (cut.get(at, 0), end) for at, (_, end) in kept.items()}
    for message in chain.from_iterable(read_messages(table.pipeline.kafka, after, no_progress)):
        _, topic, partition, offset = table.fates.topics.origin_of(message)
        firsts[topic, partition] = min(offset, firsts.get((topic, partition), offset))
    return firsts


class RecountedRanges:
    """What Kafka still has of the ranges that recounts have read. ``searched`` may hold copies of rejects.

    It raises SurecountError, as do its methods.
    """

    def __init__(self, table: RejectTable) -> None:
        self._table, pipeline = table, table.pipeline
        self.searched: dict[TopicPartition, tuple[int, int]] = {}
        self._recounts = table.fates.recounts
        if not self._recounts:
            return
        existing = topics.existing(pipeline.kafka, [*{topic for one in self._recounts for topic in one.cut.read}])
        self._ids = topics.ids_of(pipeline.kafka, sorted({*existing, *pipeline.copies}))
        self._held = topics.offsets(pipeline.kafka, existing)
        for recount in self._recounts:
            for at, (begin, end) in self._with_copies(recount).items():
                if at[0] not in self._replaced_topics(recount) and at in self._held:
                    (low, high), (first, last) = self._held[at], self.searched.get(at, (FOREVER, 0))
                    self.searched[at] = min(first, max(begin, low)), max(last, min(end, high))

    def locate_cuts(self) -> None:
        """Give the table the cuts, but none in a topic that was made again since."""
        table = self._table
        table.fates.locate_cuts()
        for recount in self._recounts:
            replaced = self._replaced_topics(recount)
            if parts := [part for part, (_, topic, _) in enumerate(table.places.sources) if topic in replaced]:
                table.database.run(f"DELETE FROM cuts WHERE recount = {recount.number} AND part IN {parts}")

    def add_gaps(self) -> list[int]:
        """Fill ``gaps`` and ``taking_spans``. Returns the numbers of the recounts with a gap."""
        if not self._recounts:
            return []
        table, pipeline, journal = self._table, self._table.pipeline, self._table.journal
        lows = {at: low for at, (low, _) in self._held.items()}
        lost_until = deleted_until(pipeline, lows, journal, journal.recounts[-1].cut.topic_ids)
        gaps = []
        for recount in self._recounts:
            why, until_ms = "", NEVER
            for at, (begin, end) in self._with_copies(recount).items():
                low, high = self._held.get(at, (end, end))
                if (low > begin or high < end) and not (pipeline.is_inline and at[0] == pipeline.topics.replay):
                    why = f"Kafka has deleted records of {at[0]} that {recount.id} has read"
                    until_ms = max(until_ms, FOREVER if high < end else lost_until.get(at, (FOREVER, FOREVER))[1])
            for topic, _ in _read_by(recount):
                if topic in self._replaced_topics(recount):
                    why, until_ms = f"{topic} is another topic than the one that {recount.id} has read", FOREVER
            if why:  # a copy may have been sent so much earlier than the time of its event
                gaps.append((recount.number, why, until_ms + table.ids.reach_ms))
        table.database.append("gaps", gaps)
        for recount in journal.recounts:
            if recount.moves is None or recount.moves.taken_in:
                table.database.append("taking_spans", recount.spans)
        return [number for number, _, _ in gaps]

    def _with_copies(self, recount: Recount) -> dict[TopicPartition, tuple[int, int]]:
        """Without event ids, only a relay makes copies."""
        pipeline = self._table.pipeline
        read = _read_by(recount)
        return read if pipeline.source.id_fields else {at: read[at] for at in read if at[0] in pipeline.copies}

    def _replaced_topics(self, recount: Recount) -> set[str]:
        return {name for name, was in recount.cut.topic_ids.items() if self._ids.get(name, was) != was}


def _read_by(recount: Recount) -> dict[TopicPartition, tuple[int, int]]:
    begins = offsets(recount.begins)
    return {at: (begins.get(at, 0), end) for at, end in offsets(recount.cut.read).items() if begins.get(at, 0) < end}
