"""The raw records that a new generation will read, on the cluster of each pathway."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from functools import cached_property
from typing import NamedTuple

from confluent_kafka import Message

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.needles import Needles, sift
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.history.journal.entries import Fingerprint, Origin
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.operate.amend.fingerprints import Digests, digest_of, headers_as_list, records_at


class RawRecord(NamedTuple):
    """A record, and its origin in the new generation."""

    origin: Origin
    message: Message

    @property
    def timestamp(self) -> int:
        """Its Kafka timestamp, in ms since 1970."""
        return self.message.timestamp()[1]

    @property
    def digest(self) -> str:
        """Its digest, as a new void would store it."""
        return digest_of(self.message.key(), self.message.value(), headers_as_list(self.message))


class RawTopics:
    """The raw topics of a pipeline. The methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._topics = {pathway.name: pathway.topics for pathway in pipeline.pathways if pathway.topics}
        self._clusters = {pathway.name: pipeline.kafka_of(pathway) for pathway in pipeline.pathways}

    def present(self, origin: Origin) -> Origin | None:
        """The same position in the pathway that has its topic now. None if none has."""
        having = [pathway for pathway, names in self._topics.items() if origin.topic in names]
        if origin.pathway in having:
            return origin
        return origin._replace(pathway=having[0]) if having else None

    def topic_id(self, present: Origin) -> str | None:
        """Kafka's id of the topic of a present origin."""
        return self._topic_ids[present.pathway].get(present.topic)

    def is_deleted(self, present: Origin) -> bool:
        """Whether the partition of a present origin begins after it."""
        low, _ = self._bounds[present.pathway].get((present.topic, present.partition), (0, 0))
        return present.offset < low

    def at(self, origins: Collection[Origin]) -> dict[Origin, RawRecord]:
        """The records at some present origins, if there are any."""
        records = {}
        for pathway in self._topics:
            positions = {origin[1:] for origin in origins if origin.pathway == pathway}
            for position, message in records_at(self._clusters[pathway], positions):
                origin = Origin(pathway, *position)
                records[origin] = RawRecord(origin, message)
        return records

    def scan(self, needles: Needles = None, since_ms: int | None = None) -> Iterator[list[RawRecord]]:
        """All records that have a needle, in batches. With ``since_ms``, partitions begin at this Kafka timestamp."""
        for pathway, names in self._topics.items():
            kafka = self._clusters[pathway]
            with closing(KafkaLog(kafka)) as log:
                ranges = log.bounds(topics.offsets(kafka, names))
                if since_ms is not None:
                    ranges = {at: (begin, ranges[at][1]) for at, begin in log.at_time(ranges, since_ms).items()}
                for runs in log.scan(ranges):
                    messages = [message for run in runs for message in sift(run.messages, needles)]
                    if messages:
                        yield [RawRecord(origin_of(pathway, message), message) for message in messages]

    def with_digests(self, digests: Collection[str], since_ms: int | None = None) -> Iterator[tuple[str, RawRecord]]:
        """The records with some digests, each after its digest."""
        wanted = Digests(digests)
        for records in self.scan(since_ms=since_ms) if digests else ():
            for record in records:
                for digest in wanted.of(record.message):
                    yield digest, record

    def search(self, wanted: Sequence[Fingerprint], besides: Collection[Origin]) -> list[RawRecord | None]:
        """Give each fingerprint a record of its own, but none of ``besides``.

        Equal records count alike, but one with the fingerprint's timestamp is first.
        """
        needed = Counter((one.digest, one.timestamp) for one in wanted)
        by_digest = Counter(one.digest for one in wanted)
        exact: defaultdict[tuple[str, int], list[RawRecord]] = defaultdict(list)
        others: defaultdict[str, list[RawRecord]] = defaultdict(list)
        given, left = {*besides}, len(wanted)
        for digest, record in self.with_digests(by_digest, min((one.timestamp for one in wanted), default=None)):
            if record.origin in given:
                continue
            key = digest, record.timestamp
            if len(exact.get(key, ())) < needed[key]:
                exact[key].append(record)
                given.add(record.origin)
                left -= 1
            elif len(others[digest]) < by_digest[digest]:
                others[digest].append(record)
            if not left:
                break
        records: list[RawRecord | None] = []
        for one in wanted:
            candidates = exact[one.digest, one.timestamp] or others[one.digest]
            records.append(candidates.pop(0) if candidates else None)
        return records

    @cached_property
    def _topic_ids(self) -> dict[str, dict[str, str]]:
        return {pathway: topics.ids_of(self._clusters[pathway], names) for pathway, names in self._topics.items()}

    @cached_property
    def _bounds(self) -> dict[str, dict[tuple[str, int], tuple[int, int]]]:
        return {pathway: topics.offsets(self._clusters[pathway], names) for pathway, names in self._topics.items()}


def origin_of(pathway: str, message: Message) -> Origin:
    """The origin of a raw record."""
    return Origin(pathway, message.topic() or "", partition_of(message), offset_of(message))
