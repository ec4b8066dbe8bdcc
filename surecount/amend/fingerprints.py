"""Read raw records by their origins, and make the fingerprints by which a rebuild finds them again."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing
from hashlib import sha256

from confluent_kafka import Message

from surecount.config import Pipeline
from surecount.history.log import KafkaLog
from surecount.journal.entries import Fingerprint, Origin
from surecount.kafka.reader import offset_of

_NEAR = 1_000
"""To read over so many records takes less time than to ask for another range."""


def digest_of(message: Message) -> str:
    """A digest of key, value and headers. A mirror keeps these."""
    return sha256(repr((message.key(), message.value(), message.headers() or [])).encode()).hexdigest()[:32]


def fingerprints(pipeline: Pipeline, origins: Iterable[Origin]) -> tuple[Fingerprint, ...]:
    """The fingerprints of those records that the pipeline's own cluster has. Raises SurecountError."""
    records = records_at(pipeline, origins)
    return tuple(Fingerprint(origin, digest_of(message), message.timestamp()[1]) for origin, message in records)


def records_at(pipeline: Pipeline, origins: Iterable[Origin]) -> Iterator[tuple[Origin, Message]]:
    """Those records that the pipeline's own cluster has. Raises SurecountError."""
    relayed = {pathway.name for pathway in pipeline.pathways if pipeline.is_relayed(pathway)}
    wanted = {origin[1:]: origin for origin in origins if origin.pathway not in relayed}
    if not wanted:
        return
    with closing(KafkaLog(pipeline.kafka)) as log:
        counts = log.partitions()
        bounds = log.bounds({at[:2] for at in wanted if at[1] < counts.get(at[0], 0)})
        for (topic, partition), (low, end) in sorted(bounds.items()):
            offsets = sorted(at[2] for at in wanted if at[:2] == (topic, partition) and low <= at[2] < end)
            for near in _ranges(offsets):
                for run in log.read({(topic, partition): near}):
                    for message in run.messages:
                        if (origin := wanted.get((topic, partition, offset_of(message)))) is not None:
                            yield origin, message


def _ranges(offsets: list[int]) -> list[tuple[int, int]]:
    ranges: list[tuple[int, int]] = []
    for offset in offsets:
        if ranges and offset - ranges[-1][1] < _NEAR:
            ranges[-1] = ranges[-1][0], offset + 1
        else:
            ranges.append((offset, offset + 1))
    return ranges
