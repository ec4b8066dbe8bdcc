"""Topics of two Kafka clusters in memory, as a correct relay and ingest job write them."""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from confluent_kafka import Message
from hypothesis import strategies as st

from surecount.audit.books.report import Report
from surecount.audit.proofs.upstream import Upstream
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.versions import ConfigVersion
from surecount.model.config import Pipeline, parse
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, Topics, dump

AGGREGATE = [{"name": "by_who", "key": ["who"], "window": "1 min"}]
SOURCE: dict[str, Any] = {
    "event_time": {"field": "ts"},
    "horizon": "1 min",
    "pathway": [
        {"name": "web", "topics": ["a", "b"]},
        {"name": "eu", "topics": ["a"], "bootstrap_servers": "eu:9092"},
    ],
}
BY_ID: Pipeline = parse(
    {
        "name": "shop",
        "source": {**SOURCE, "event_id": ["who", {"field": "n", "type": "int"}], "remember": "1 min"},
        "aggregate": AGGREGATE,
        "topics": {"duplicates": "twice"},
    },
    "test",
)
BY_ORIGIN: Pipeline = parse({"name": "shop", "source": SOURCE, "aggregate": AGGREGATE}, "test")
EU = BY_ID.pathways[1]
RELAY, REPLAY = "shop.pathway.eu", "shop.replay"
INPUTS = [("a", 0), ("a", 1), ("b", 0), (REPLAY, 0), (RELAY, 0), (RELAY, 1)]
OUTPUTS = [("shop.clean", 0), ("shop.clean", 1), ("shop.rejects", 0), ("twice", 0)]
Headers = dict[str, Any]


@dataclass(frozen=True)
class Sent:
    """A record that a producer sends, or that `surecount rejects replay` replays."""

    n: int = 0
    who: str = "ada"
    minute: int = 0
    topic_partition: TopicPartition = ("a", 0)
    far: bool = False
    """Sent to the other cluster, from which a relay copies it."""
    bad: bool = False
    """Not JSON, so ingest rejects it."""
    replayed: int | None = None
    """Sent by `rejects replay`: the offset in partition 0 of topic "a" at which it was rejected."""
    headers: tuple[tuple[str, bytes | None], ...] = ()

    def is_at(self, topic_partition: TopicPartition) -> bool:
        """Return whether a producer sends it to this partition of the pipeline's own cluster."""
        return self.topic_partition == topic_partition and not self.far and self.replayed is None

    def resolved(self, rejected: Mapping[int, Sent], number: int) -> Sent:
        """Give a replayed record the content of the reject at its offset, or an unused offset if there is none."""
        if self.replayed is None:
            return self
        if self.replayed in rejected:
            return replace(rejected[self.replayed], replayed=self.replayed)
        return replace(self, replayed=100 + number, far=False)


@dataclass
class Clusters:
    """The topics of both clusters, and audits of the two jobs."""

    pipeline: Pipeline = BY_ID
    main: Topics = field(default_factory=Topics)
    far: Topics = field(default_factory=Topics)
    versions: list[ConfigVersion] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.main.messages |= {topic_partition: [] for topic_partition in [*INPUTS, *OUTPUTS]}
        self.far.messages["a", 0] = []

    def next_offset(self, topic_partition: TopicPartition) -> int:
        """Return the offset of the next record in a partition of the pipeline's cluster."""
        log = self.main.messages[topic_partition]
        return (log[-1].offset() or 0) + 1 if log else 0

    def ranges(self, topics: Topics, topic_partitions: list[TopicPartition]) -> dict[TopicPartition, tuple[int, int]]:
        logs = {topic_partition: topics.messages[topic_partition] for topic_partition in topic_partitions}
        return {
            topic_partition: (0, (log[-1].offset() or 0) + 1 if log else 0) for topic_partition, log in logs.items()
        }

    def upstream(self, seed: int) -> Upstream:
        by_address = {"localhost:9092": self.main, "eu:9092": self.far}
        return Upstream(
            self.pipeline,
            self.versions,
            timeout_s=1,
            open_reader=lambda kafka, ranges: MemoryReader(by_address[kafka.bootstrap_servers], ranges, seed),
        )

    def ingest(self, seed: int = 0, at_ms: int = 0) -> Report:
        outputs = [
            topic_partition
            for topic_partition in OUTPUTS
            if topic_partition[0] != "twice" or self.pipeline.topics.duplicates
        ]
        cut = Cut(self.ranges(self.main, INPUTS), self.ranges(self.main, outputs), quiet=True, notes=(), at_ms=at_ms)
        return self.upstream(seed).ingest(cut)

    def relay(self, seed: int = 0) -> Report:
        copies = self.ranges(self.main, INPUTS[4:])
        return self.upstream(seed).relay(EU, Cut(self.ranges(self.far, [("a", 0)]), copies, quiet=True, notes=()))


def origin(pathway: str, topic: str, partition: int, offset: int) -> Headers:
    """Return the headers that name the raw record."""
    texts = {"pathway": pathway, "topic": topic, "partition": partition, "offset": offset}
    return {f"surecount.{name}": str(text).encode() for name, text in texts.items()}


def renamed(headers: Headers) -> Headers:
    """Rename a producer's headers as the jobs do: names that look like surecount's get a prefix."""
    return {
        f"producer.{name}" if re.match(r"(producer\.)*surecount\.", name) else name: headers[name] for name in headers
    }


def run_jobs(sent: list[Sent], pipeline: Pipeline = BY_ID, seed: int = 0) -> Clusters:
    """Send records, and write the outputs of a correct relay and ingest job. Ingest reads in random order."""
    clusters, order = Clusters(pipeline), random.Random(seed)
    arrivals: list[tuple[Sent, Message, Headers]] = []
    rejected = {offset: one for offset, one in enumerate(o for o in sent if o.is_at(("a", 0))) if one.bad}
    for one in (one.resolved(rejected, number) for number, one in enumerate(sent)):
        ts = T0 + one.minute * MINUTE
        value = b"{" if one.bad else dump({"ts": ts, "who": one.who, "n": one.n})
        own, origin_headers = (
            renamed(dict(one.headers)),
            origin("web", *one.topic_partition, clusters.next_offset(one.topic_partition)),
        )
        options: dict[str, Any] = {"key": b"key", "headers": [*one.headers], "timestamp": (1, ts + one.n)}
        topic_partition = one.topic_partition
        if one.replayed is not None:
            topic_partition, origin_headers = (REPLAY, 0), origin("web", "a", 0, one.replayed)
            own["surecount.replayed"] = b"0@0"
            headers = {**own, **origin_headers, "surecount.timestamp": b"%d" % (ts + one.n)}
            options |= {"headers": shuffled(headers, order), "timestamp": (2, T0 + 99 * MINUTE)}
        elif one.far:
            offset = clusters.far.put("a", value, **options)
            topic_partition, origin_headers = (RELAY, order.randint(0, 1)), origin("eu", "a", 0, offset)
            relayed = {"surecount.relayed": b"0 %d %d a" % (offset, ts // 1000)}
            options["headers"] = shuffled({**own, **relayed}, order)
        clusters.main.put(topic_partition[0], value, partition=topic_partition[1], **options)
        arrivals.append((one, clusters.main.messages[topic_partition][-1], {**own, **origin_headers}))
    order.shuffle(arrivals)
    known: dict[object, int] = {}
    watermark = None
    for one, message, headers in arrivals:
        ts = T0 + one.minute * MINUTE
        known = {event: time for event, time in known.items() if watermark is None or time + MINUTE >= watermark}
        event = (one.who, one.n) if pipeline.source.event_id else tuple(headers[name] for name in origin("", "", 0, 0))
        is_beyond = watermark is not None and ts < watermark - MINUTE and one.replayed is None
        if one.bad or is_beyond:
            headers["surecount.reason"] = b"not_json" if one.bad else b"beyond_horizon"
            headers["surecount.timestamp"] = b"%d" % (ts + one.n)
            headers["surecount.job"] = b"shop.ingest"
            topic = "shop.rejects"
        else:
            topic = "twice" if event in known else "shop.clean"
            known.setdefault(event, ts)
            if watermark is not None:
                headers["surecount.watermark"] = b"%d" % watermark
            watermark = max(watermark or 0, ts - MINUTE // 2)
        if topic != "twice" or pipeline.topics.duplicates:
            partition = order.randint(0, 1) if topic == "shop.clean" else 0
            timestamp = (1, ts + one.n)
            write_copy(clusters.main, message, topic, partition, headers=shuffled(headers, order), timestamp=timestamp)
    return clusters


def write_copy(topics: Topics, message: Message, topic: str, partition: int = 0, **changed: Any) -> None:
    """Append a copy of a message to a topic, with some parts changed."""
    parts = {"key": message.key(), "headers": message.headers(), "timestamp": message.timestamp()}
    topics.put(topic, message.value(), partition=partition, **{**parts, **changed})


def shuffled(headers: Headers, order: random.Random) -> list[tuple[str, bytes]]:
    """Return headers in random order, without null values, as Flink writes them."""
    written = [item for item in headers.items() if item[1] is not None]
    return order.sample(written, len(written))


FORGED_HEADERS = [
    "surecount.offset",
    "surecount.replayed",
    "surecount.relayed",
    "surecount.watermark",
    "producer.surecount.x",
]
OWN = st.lists(
    st.tuples(st.sampled_from(["x", "y", *FORGED_HEADERS]), st.sampled_from([b"", b"1", None])), max_size=3
).map(tuple)
SENT = st.builds(
    Sent,
    n=st.integers(0, 2),
    who=st.sampled_from(["ada", "bob\ud7ff"]),
    minute=st.integers(0, 5),
    topic_partition=st.sampled_from(INPUTS[:3]),
    far=st.booleans(),
    bad=st.integers(0, 5).map(lambda x: x == 0),
    replayed=st.integers(-40, 3).map(lambda x: x if x >= 0 else None),
    headers=OWN,
)
"""Any records, sent to either cluster."""


SOME_SENT = [
    Sent(n, far=far, topic_partition=("b", 0), bad=n == 2, headers=(("x", b"1"),))
    for n in range(3)
    for far in (False, True)
]


def change(topic: str, **changed: Any) -> Callable[[Clusters], None]:
    """Change the first record of a topic; a callable changes its headers."""

    def mutate(clusters: Clusters) -> None:
        topic_partition = next(
            topic_partition
            for topic_partition, log in clusters.main.messages.items()
            if topic_partition[0] == topic and log
        )
        with_headers = dict(changed)
        if callable(headers := with_headers.get("headers")):
            given = dict(clusters.main.messages[topic_partition][0].headers() or [])
            with_headers["headers"] = list(headers(given).items())
        clusters.main.change(topic_partition, 0, **with_headers)

    return mutate


def with_surecount_headers(**texts: str) -> dict[str, Any]:
    return {"headers": lambda given: {**given, **{f"surecount.{name}": text.encode() for name, text in texts.items()}}}


def without_header(name: str) -> dict[str, Any]:
    return {"headers": lambda given: {other: value for other, value in given.items() if other != name}}
