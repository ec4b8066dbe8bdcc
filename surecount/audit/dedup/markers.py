"""The markers of voids in the replay topic: compare them with the journal, and find out which events are void.

Ingest reads the replay topic beside the raw ones, so a copy that comes at about the time of its marker may be clean.
It is a fault only if some checkpoint of ingest is known to have the marker, and not yet the copy. The cuts of later
journal entries, and the starts of later configurations, are such checkpoints.

A marker with an event time is of a recount. The proof of that recount checks its id.

The replay topic also has the markers of other generations. Their recounts mean nothing here. A record with a void id of
an earlier generation must not pass at all, unless a void of this one has taken it out.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount.audit.books.differences import Difference
from surecount.audit.dedup.events import EVENTS, MARKED, id_digests
from surecount.audit.outputs.contents import PREFIX, Headers, headers_of
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.outputs.offsets.origins import Origins
from surecount.audit.records.wide_ints import Mask
from surecount.audit.scratch.spill import Rows, rows_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, where
from surecount.history.journal.entries import Entry, EventId, Void, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.model.spec import Field

Checkpoint = Mapping[TopicPartition, int]


class _Marker(NamedTuple):
    topic_partition: TopicPartition
    offset: int
    where: str
    is_own: bool = True


class Markers:
    """The markers that were read. ``id_fields`` are those of each configuration of ingest.

    ``on_counted`` gets those of recounts, as rows for an ``EventJudge``.
    """

    def __init__(
        self,
        journal: Journal,
        replay: str,
        id_fields: Iterable[Sequence[Field]],
        on_counted: Callable[[Rows], object] = lambda _: None,
    ) -> None:
        self._journal, self._replay = journal, replay
        self._id_fields = {tuple(fields) for fields in id_fields if fields}
        self._found: dict[tuple[str, EventId], _Marker] = {}
        self._unread: set[tuple[str, EventId]] = set()
        self._void = {one: event for event in journal.void_ids for one in self._digests(event)}
        self._void_digests = np.fromiter(self._void, np.uint64)
        self._recounts = {recount.id for recount in journal.recounts}
        self._inherited = {event for event, void in journal.void_ids.items() if void.generation < journal.generation}
        self._on_counted = on_counted
        self._copies: list[tuple[int, EventId, TopicPartition, int]] = []

    def without(self, run: Run, *, is_unread: bool = False) -> list[Message]:
        """Note the markers among records of the replay topic, and return the others.

        With ``is_unread``, they come after the audit's cut, so ingest did not know them.
        """
        others, ids, times = [], [], []
        for message in run.messages:
            if (named := marked(message, headers := headers_of(message))) is None:
                others.append(message)
                continue
            generation = generation_of(headers)
            is_own = generation == self._journal.generation
            if generation in self._journal.ended_ids or (not is_own and marked_time(headers) is not None):
                continue
            if named[0] in self._recounts and (time := marked_time(headers)) is not None:
                ids += (own := [*self._values(named[1])])
                times += [time] * len(own)
            elif is_unread:
                self._unread.add(named)
            else:
                self._found.setdefault(named, _Marker(run.topic_partition, offset_of(message), where(message), is_own))
        if ids and not is_unread:
            digests = id_digests(ids)
            self._on_counted(
                rows_of(EVENTS, len(ids), id=digests["id"], check=digests["check"], time=times, found=MARKED)
            )
        return others

    def note_ids(self, run: Run, origins: Origins, ids: U64) -> None:
        """Like :meth:`note`, for columns."""
        if self._void and self.are_void(ids).any():
            self.note(run.topic_partition, run.messages, origins.tolist(), ids.tolist())

    def note_places(self, places: Sequence[tuple[TopicPartition, int]], origins: Origins, ids: U64) -> None:
        """Note records with void ids, each with its partition and offset."""
        for (partition, offset), origin, one in zip(places, origins.tolist(), ids.tolist(), strict=True):
            self._copies.append((origin, self._void[one], partition, offset))

    def are_void(self, ids: U64) -> Mask:
        """Whether the journal has each of some ids."""
        return np.isin(ids, self._void_digests)

    def known_ids(self) -> U64:
        """The digests of all ids that the journal or a marker of a void has."""
        return np.concatenate([self._void_digests, np.fromiter(self.void_ids(), np.uint64)])

    def void_of(self, digest: int) -> Void | None:
        """The entry that has voided an id."""
        return self._journal.void_ids.get(self._void.get(digest, ()))

    def note(self, partition: TopicPartition, messages: Sequence[Message], origins: list[int], ids: list[int]) -> None:
        """Note those of some raw records that have void ids. ``ids`` are digests."""
        if self._void and not self._void.keys().isdisjoint(ids):
            for message, origin, one in zip(messages, origins, ids, strict=True):
                if one in self._void:
                    self._copies.append((origin, self._void[one], partition, offset_of(message)))

    def missing(self, begins: Checkpoint) -> list[tuple[Void, EventId]]:
        """The ids of entries without a marker. ``begins`` are the log start offsets: earlier markers are deleted."""
        return [
            (void, event)
            for void in self._journal.voids
            if all(begins.get(at, 0) <= offset for at, offset in _read_by(void).items() if at[0] == self._replay)
            for event in void.ids
            if (void.id, event) not in self._found and (void.id, event) not in self._unread
        ]

    def checked(self, sources: Ranges, log: KafkaLog | None, job: str = "ingest") -> Iterator[Difference]:
        """The differences, once ``sources`` are read. Later markers are sought in the ``log``."""
        begins = {at: begin for at, (begin, _) in sources.items()}
        if log is not None and self.missing(begins):
            ends = log.ends((self._replay, number) for number in range(log.partitions().get(self._replay, 0)))
            rest = {at: (sources.get(at, (begin, begin))[1], ends[at]) for at, begin in log.begins(ends).items()}
            for run in (run for runs in log.scan(rest) for run in runs):
                self.without(run, is_unread=True)
        return self.differences(begins, job)

    def differences(self, begins: Checkpoint, job: str = "ingest") -> Iterator[Difference]:
        """Markers without an entry, and entries without a marker."""
        voids = [entry for entry in self._journal.entries if isinstance(entry, Void)]
        wanted = {(void.id, event) for void in voids for event in void.ids}
        why = "this user may not read the journal to check it" if self._journal.is_hidden else "the journal does not"
        for (entry, event), marker in self._found.items():
            # After the loss of a journal, a rebuild voids the ids of the markers again.
            if (entry, event) not in wanted and (marker.is_own or event not in self._journal.void_ids):
                detail = f"voids the id {json.dumps(event)} in the name of {json.dumps(entry)}, but {why}"
                yield Difference("marker_unexpected", detail, marker.where)
        for void, event in self.missing(begins):
            yield Difference("marker_missing", f"{void.id} voids the id {json.dumps(event)}, but {job} was not told")

    def void_ids(self) -> set[int]:
        """The digests of the ids that ingest may have known to be void."""
        events = {*self._journal.void_ids} - {event for _, event in self._unread} | {event for _, event in self._found}
        events |= self._inherited
        return {one for event in events for one in self._digests(event)}

    def too_late(self, starts: Iterable[Checkpoint]) -> set[int]:
        """The origins of records that ingest certainly read after the marker of their id.

        ``starts`` are further checkpoints of ingest. An origin that a replay has sent again is left out.
        """
        checkpoints = [*starts, *map(_read_by, self._journal.own)]
        markers = {event: marker for (_, event), marker in self._found.items() if marker.is_own}
        late, others = set[int](), set[int]()
        taking = [_read_by(void) for void in self._journal.voids if void.taken]
        for origin, event, partition, offset in self._copies:
            marker = markers.get(event)
            is_late = marker is not None and any(
                read.get(marker.topic_partition, 0) > marker.offset and read.get(partition, offset + 1) <= offset
                for read in checkpoints
            )
            if event in self._inherited:  # the proof of voids judges what they may have taken
                is_late = not any(offset < read.get(partition, 0) for read in taking)
            (late if is_late else others).add(origin)
        return late - others

    def _digests(self, event: EventId) -> Iterator[int]:
        return map(id_digest, self._values(event))

    def _values(self, event: EventId) -> Iterator[object]:
        return _values(event, self._id_fields)


def digests_of(events: Iterable[EventId], id_fields: Collection[Sequence[Field]]) -> U64:
    """The digests that some ids of the journal have under each of some configurations."""
    return np.array(id_digests([values for event in events for values in _values(event, id_fields)])["id"])


def _values(event: EventId, id_fields: Iterable[Sequence[Field]]) -> Iterator[object]:
    for fields in id_fields:
        try:
            values = tuple(_typed(text, field) for text, field in zip(event, fields, strict=True))
        except ValueError:  # an id of other fields
            continue
        yield values if len(values) > 1 else values[0]


def _read_by(entry: Entry) -> Checkpoint:
    """What the job that deduplicates had read at the cut of an entry."""
    return offsets(entry.cut.raw or entry.cut.inputs)


def id_digest(values: object) -> int:
    """A digest of an event id: the value of its field, or a tuple of several."""
    return int(id_digests([values])["id"][0])


def _typed(text: str, field: Field) -> str | int | bool:
    return int(text) if field.type == "int" else text == "true" if field.type == "bool" else text


def generation_of(headers: Headers) -> int:
    """The generation that a marker is for; 0 if its header is invalid."""
    text = headers.get(f"{PREFIX}generation") or b"1"
    return int(text) if text.isascii() and text.isdigit() and len(text) < 5 else 0


def is_own_replay(replayed: bytes | str | None, generation: int) -> bool:
    """Whether a header ``surecount.replayed`` names a reject of a generation. Only such a replay may have any age."""
    name = replayed.decode("utf-8", "replace") if isinstance(replayed, bytes) else replayed or ""
    return name.endswith(f"/g{generation}") if generation > 1 else "/" not in name


def marked_time(headers: Headers) -> int | None:
    """The event time in the marker of a recount."""
    text = headers.get(f"{PREFIX}time") or b""
    return int(text) if text.isascii() and text.isdigit() and len(text) < 16 else None


def marked(message: Message, headers: Headers) -> tuple[str, EventId] | None:
    """The entry and the event id of a marker. None for another record."""
    if message.value() is not None or f"{PREFIX}replayed" in headers:
        return None
    try:
        texts = json.loads(headers.get(f"{PREFIX}void") or b"")
    except ValueError:
        return None
    if not (isinstance(texts, list) and texts and all(isinstance(text, str) for text in texts)):
        return None
    entry = headers.get(f"{PREFIX}entry") or b""
    return entry if isinstance(entry, str) else entry.decode("utf-8", "replace"), tuple(texts)
