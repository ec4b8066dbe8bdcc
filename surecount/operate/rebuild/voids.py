"""What a new generation has to keep out (docs/guides/recovery.md).

Its job knows the void ids that hold, but not the rest:

- records that are void by their origin, whose offsets may have moved;
- the records of void ids that end, since ids are now read by another rule, or not at all;
- without ids, the rejected records that a replay has sent to their raw topic again.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256
from typing import Any

from confluent_kafka import Message

from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.errors import SurecountError
from surecount.history.evidence.doubts import Doubt
from surecount.history.generations import of_generation
from surecount.history.journal.entries import EventId, Origin
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, Offsets
from surecount.model.config import Pipeline
from surecount.model.headers import REPLAYED_HEADER
from surecount.operate.amend.void_request import MOST, Request, origin_text
from surecount.operate.rebuild.named_records import Locator, named_by
from surecount.operate.rebuild.raw_records import RawRecord, RawTopics, origin_of
from surecount.operate.rebuild.readings import Past, Reading
from surecount.operate.rebuild.void_ids import IdCarrier, unexplained_markers, unsure


@dataclass(frozen=True)
class Carried:
    """The voids of earlier generations, in the terms of a new one.

    - ``ids``: the void ids that hold. ``ended``: the generations whose void ids end.
    - ``origins``: the void records that no such id covers, where they are now.
    - ``unexplained``: the ids that only markers tell, whether they hold or not.
    - ``not_found``: the voids that it may not keep, named for people. ``doubts`` say why.
    """

    origins: tuple[Origin, ...] = ()
    not_found: tuple[str, ...] = ()
    ids: tuple[EventId, ...] = ()
    ended: tuple[int, ...] = ()
    unexplained: tuple[EventId, ...] = ()
    doubts: tuple[Doubt, ...] = ()


def carried(pipeline: Pipeline, journal: Journal, flink: Flink | None = None) -> Carried:
    """Find what the generation of ``pipeline`` has to keep out. Raises SurecountError.

    With ``flink``, the run ledger tells what voids of earlier releases have not recorded.
    """
    raw, past, present = RawTopics(pipeline), Past(pipeline, journal, flink), Reading(pipeline)
    old = journal.of_generation(journal.current)
    replayed = {*old.switch.replayed} if old.switch else set()  # these are searched for again
    wanted = []
    had_ids = bool(of_generation(pipeline, old, flink).source.id_fields)
    for void in old.voids:
        origins = {*void.origins} - replayed
        if had_ids and not void.ids:
            # These were retries. To void them again would void their ids, and the new generation counts each id once.
            origins -= {taken.origin for taken in void.taken}
        wanted += [named for named in named_by(void) if named.origin in origins]
    by_origin = Locator(raw, past, present).locate(wanted)
    problem = "void records cannot be found again, and may count"
    fix = "`surecount explain` shows their present origins, to void them after the rebuild"
    in_doubt = unsure([*map(str, by_origin.missing)], problem, fix)

    markers = unexplained_markers(pipeline, journal)
    by_id = IdCarrier(journal.of_generation(pipeline.generation), raw, past, present).carry(markers)
    in_doubt += by_id.unsure

    records = {record.origin: record for record in (*by_origin.records, *by_id.records)}
    sharing = [origin_text(pipeline, origin) for origin in _sharing_ids(raw, present, records, by_id.holding)]
    problem = "by the new source.event_id, these records have the id of a void one, and would no longer count"
    fix = (
        "if they should be void, run `surecount void PIPELINE --origin ORIGIN --reason TEXT` with the old file first; "
        "if not, choose an id that tells them apart, or send them again with new ids after the rebuild"
    )
    in_doubt += unsure(sharing, problem, fix)
    return Carried(
        origins=tuple(records),
        not_found=tuple(name for one in in_doubt for name in one.names[:MOST]),
        ids=tuple(dict.fromkeys(by_id.holding)),
        ended=tuple(by_id.ended),
        unexplained=tuple(dict.fromkeys(marker.event_id for marker in markers)),
        doubts=tuple(one.doubt for one in in_doubt),
    )


def _sharing_ids(
    raw: RawTopics, present: Reading, void: Mapping[Origin, RawRecord], void_ids: Collection[EventId]
) -> Iterator[Origin]:
    """The valid records that are not void, but have the new id of a void record. That id becomes void."""
    if not present.id_fields:
        return
    new_ids = {verdict.event_id for part in parts([*void.values()]) for verdict in present.verdicts(part)}
    ids = {event_id for event_id in new_ids if event_id is not None} - {*void_ids}
    others = [record for _, record in present.with_ids(raw, ids) if record.origin not in void]
    for part in parts(others):
        for record, verdict in zip(part, present.verdicts(part), strict=True):
            if verdict.is_accepted:
                yield record.origin


def requests(kept_out: Carried, journal: Journal, known: Collection[EventId]) -> list[Request]:
    """The voids that bring a new generation up to ``kept_out``, in their order. Those that it has are not repeated.

    ``known`` are the ids that its job knew from its start. Raises SurecountError if one of them is not void.
    """
    own = {event_id for void in journal.voids for event_id in void.ids}
    if {*known} - {*kept_out.ids} - own:
        raise SurecountError(
            f"generation {journal.generation} has begun with void ids of another source.event_id",
            f"set `generation = {journal.generation + 1}`, and run the command again",
            exit_code=1,
        )
    earlier = Request(reason="void in an earlier generation", accepts_unknown=True, accepts_gone=True)
    ending = tuple(generation for generation in kept_out.ended if generation not in journal.ended_ids)
    unexplained = {*kept_out.unexplained}
    untold = [one for one in kept_out.ids if one not in own and (one not in known or one in unexplained)]
    return [
        # First, since a record may have a new id that is spelled like an old one.
        *([replace(earlier, ends_ids_of=ending, reason="event ids are read by another rule")] if ending else []),
        *(replace(earlier, told_late=part) for part in parts(untold)),
        *(replace(earlier, origins=part) for part in parts(kept_out.origins)),
    ]


def parts(items: Sequence[Any]) -> list[tuple[Any, ...]]:
    """Divide ids or records into parts that fit into one entry of the journal."""
    return [tuple(items[at : at + MOST]) for at in range(0, len(items), MOST)]


class Replays:
    """The rejected records that a replay has sent to their raw topic again. New rules may accept both."""

    def __init__(self, pipeline: Pipeline, old: Pipeline, journal: Journal) -> None:
        self._kafka = pipeline.kafka
        self._pathways = {} if pipeline.source.id_fields else _own_raw_topics(pipeline)
        self._old, self._is_first = old, journal.current == 1
        self._searched: Offsets = {}
        self._copies: defaultdict[tuple[str, int, bytes], list[int]] = defaultdict(list)

    def has_more(self) -> bool:
        """Search what has come since the last call. Returns whether it has a replayed record."""
        if not self._pathways or self._never_rejected():
            return False
        log, is_found = KafkaLog(self._kafka), False
        bounds = log.bounds(topics.offsets(self._kafka, self._pathways))
        for message in log.messages(
            {at: (max(low, self._searched.get(at, 0)), end) for at, (low, end) in bounds.items()}
        ):
            headers: Any = message.headers()
            if headers and any(name == REPLAYED_HEADER for name, _ in headers):
                self._copies[_content(message)].append(offset_of(message))
                is_found = True
        self._searched = {at: end for at, (_, end) in bounds.items()}
        return is_found

    def originals(self, void: Collection[Origin]) -> list[Origin]:
        """For each replayed record, an earlier equal one that is not ``void``. Any producer can set the header."""
        self.has_more()
        if not self._copies:
            return []
        log, ends = KafkaLog(self._kafka), dict[tuple[str, int], int]()
        for (topic, partition, _), offsets in self._copies.items():
            ends[topic, partition] = max(offsets[-1], ends.get((topic, partition), 0))
        ranges: Ranges = {at: (low, ends[at]) for at, low in log.begins(ends).items()}
        matched: Counter[tuple[str, int, bytes]] = Counter()
        originals = []
        for message in log.messages(ranges):
            content = _content(message)
            waiting = self._copies.get(content, ())[matched[content] :]
            if waiting and offset_of(message) < waiting[-1]:
                origin = origin_of(self._pathways[message.topic() or ""], message)
                if origin not in void:
                    matched[content] += 1
                    originals.append(origin)
        return originals

    def _never_rejected(self) -> bool:
        names = topics.existing(self._kafka, [self._old.topics.rejects]) if self._is_first else []
        return bool(names) and not any(end for _, end in topics.offsets(self._kafka, names).values())


def _content(message: Message) -> tuple[str, int, bytes]:
    digest = sha256(repr((message.key(), message.value())).encode()).digest()[:16]
    return message.topic() or "", partition_of(message), digest


def _own_raw_topics(pipeline: Pipeline) -> dict[str, str]:
    """The pathway of each raw topic on the pipeline's own cluster."""
    return {topic: one.name for one in pipeline.pathways if not pipeline.is_relayed(one) for topic in one.topics}
