"""What a new generation has to take out. Its job knows the void ids from its start, but nothing of the rest:

- records that are void by their origin, whose offsets may have moved;
- void events whose id is now read from other fields, or not at all;
- without ids, the rejected records that a replay has sent to their raw topic again;
- the ids of markers that a lost journal no longer explains.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from typing import Any

from confluent_kafka import Message

from surecount.amend.fingerprints import digest_of, records_at
from surecount.amend.void_request import id_text
from surecount.audit.markers import marked, marked_time
from surecount.audit.outputs.contents import headers_of
from surecount.config import Pipeline
from surecount.engine.headers import REPLAYED_HEADER
from surecount.history.log import KafkaLog, Offsets
from surecount.journal.entries import EventId, Fingerprint, Origin, Void
from surecount.journal.log import Journal
from surecount.kafka import topics
from surecount.kafka.reader import Ranges, offset_of, partition_of
from surecount.rejects.event_ids import EventIds, of_texts
from surecount.rejects.origins import as_rejected


@dataclass(frozen=True)
class Carried:
    """Void records, at their present ``origins``. ``not_found`` names those that may count, for people."""

    origins: tuple[Origin, ...] = ()
    not_found: tuple[str, ...] = ()


def carried(pipeline: Pipeline, journal: Journal) -> Carried:
    """Find the void records that no void id covers. Raises SurecountError."""
    old = journal.of_generation(journal.current)
    replayed = {*old.switch.replayed} if old.switch else set()  # these are searched for again
    wanted = [(void, origin) for void in old.voids for origin in void.origins if origin not in replayed]
    finder = _Finder(pipeline)
    finder.find_origins(wanted)
    finder.find_other_ids([void for void in (*old.earlier_voids, *old.voids) if void.ids], old.void_ids)
    return Carried(tuple(dict.fromkeys(finder.origins)), tuple(finder.not_found))


class _Finder:
    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self._pathways = _own_raw_topics(pipeline)
        self._ids = topics.ids_of(pipeline.kafka, self._pathways) if self._pathways else {}
        self._relayed = {pathway.name for pathway in pipeline.pathways if pipeline.is_relayed(pathway)}
        self.origins: list[Origin] = []
        self.not_found: list[str] = []

    def find_origins(self, wanted: Sequence[tuple[Void, Origin]]) -> None:
        """Take each origin as it is, unless its topic is another one now."""
        in_place = [origin for void, origin in wanted if self._is_in_place(void, origin)]
        self.origins += [origin for origin in in_place if origin.pathway in self._relayed]
        self.origins += [self._present(origin) for origin, _ in records_at(self._pipeline, in_place)]
        moved = [(void, origin) for void, origin in wanted if not self._is_in_place(void, origin)]
        voids = {void.id: void for void, _ in moved}.values()
        prints = {(void.id, one.origin): one for void in voids for one in void.fingerprints}
        found = self._search([prints[void.id, origin] for void, origin in moved if (void.id, origin) in prints])
        for void, origin in moved:
            if (present := found.get(origin)) is not None:
                self.origins.append(present)
            else:
                self.not_found.append(f"{origin.topic}:{origin.partition}:{origin.offset} of {void.id}")

    def find_other_ids(self, voids: Sequence[Void], void_ids: Collection[EventId]) -> None:
        """Find the records that voids by id have taken out, and that have another id now, or none."""
        pipeline, taken = self._pipeline, list[Origin]()
        for void in voids:
            origins = [one.origin for one in void.taken if one.origin not in void.origins]
            in_place = [origin for origin in origins if self._is_in_place(void, origin)]
            taken += in_place
            if len(in_place) < len(origins) and len(void.ids[0]) != len(pipeline.source.id_fields):
                self.not_found += [f"{id_text(event_id)} of {void.id}" for event_id in void.ids]
        if not (records := [*records_at(pipeline, taken)]):
            return
        ids: Sequence[bytes | None] = [None] * len(records)
        if pipeline.source.id_fields:
            ids = EventIds(pipeline.spec()).of_raw([message for _, message in records], partial(as_rejected, pipeline))
        known = {*map(of_texts, void_ids)}
        self.origins += [
            self._present(origin) for (origin, _), one in zip(records, ids, strict=True) if one not in known
        ]

    def _is_in_place(self, void: Void, origin: Origin) -> bool:
        if origin.pathway in self._relayed:
            return True
        return origin.topic in self._pathways and void.cut.topic_ids.get(origin.topic) == self._ids.get(origin.topic)

    def _present(self, origin: Origin) -> Origin:
        """The topic may be in another pathway now."""
        return origin._replace(pathway=self._pathways[origin.topic])

    def _search(self, wanted: Sequence[Fingerprint]) -> dict[Origin, Origin]:
        """Give each fingerprint a record of its own. Equal records count alike, but one with its timestamp is first."""
        if not wanted or not self._pathways:
            return {}
        log = KafkaLog(self._pipeline.kafka)
        bounds = log.bounds(topics.offsets(self._pipeline.kafka, self._pathways))
        begins = log.at_time(bounds, min(one.timestamp for one in wanted))
        needed = Counter((one.digest, one.timestamp) for one in wanted)
        by_digest = Counter(one.digest for one in wanted)
        exact: defaultdict[tuple[str, int], list[Origin]] = defaultdict(list)
        others: defaultdict[str, list[Origin]] = defaultdict(list)
        left = len(wanted)
        for message in log.messages({at: (begin, bounds[at][1]) for at, begin in begins.items()}):
            if (digest := digest_of(message)) not in by_digest:
                continue
            key = digest, message.timestamp()[1]
            if len(exact.get(key, ())) < needed[key]:
                exact[key].append(_origin_of(message, self._pathways))
                if not (left := left - 1):
                    break
            elif len(others[digest]) < by_digest[digest]:
                others[digest].append(_origin_of(message, self._pathways))
        candidates = ((one.origin, exact[one.digest, one.timestamp] or others[one.digest]) for one in wanted)
        return {origin: records.pop(0) for origin, records in candidates if records}


def unexplained_ids(pipeline: Pipeline, journal: Journal) -> list[EventId]:
    """The ids of the void markers that no entry has. Raises SurecountError."""
    kafka, log = pipeline.kafka, KafkaLog(pipeline.kafka)
    if not (names := topics.existing(kafka, [pipeline.topics.replay])):
        return []
    known = {event_id for entry in journal.entries if isinstance(entry, Void) for event_id in entry.ids}
    unexplained: dict[EventId, None] = {}
    for message in log.messages(log.bounds(topics.offsets(kafka, names))):
        marker = marked(message, headers := headers_of(message))
        if marker is not None and marked_time(headers) is None and marker[1] not in known:
            unexplained[marker[1]] = None
    return [event_id for event_id in unexplained if len(event_id) == len(pipeline.source.id_fields)]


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
            if (
                waiting
                and offset_of(message) < waiting[-1]
                and (origin := _origin_of(message, self._pathways)) not in void
            ):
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


def _origin_of(message: Message, pathways: dict[str, str]) -> Origin:
    topic = message.topic() or ""
    return Origin(pathways[topic], topic, partition_of(message), offset_of(message))
