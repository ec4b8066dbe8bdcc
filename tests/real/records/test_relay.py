"""A relay copies records from another cluster, with every compression codec. Copies on other pathways are removed."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable
from hashlib import sha256

import pytest
from confluent_kafka import Producer

from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.cluster.local.stack import Stack
from tests.support.codecs import CODECS, codecs
from tests.support.headers import origin_of, own_headers
from tests.support.pipelines import Running, alter
from tests.support.records import GOOD

pytestmark = pytest.mark.release

PIPELINE = """
[source]
event_time = { field = "ts", unit = "ms" }
event_id = ["shop.id", "n"]
deduplicate = "ingest"
[[source.pathway]]
name = "east"
topics = ["NAME.one", "NAME.two"]
[[source.pathway]]
name = "west"
topics = ["NAME.three", "NAME.four"]
bootstrap_servers = "WEST"
[[source.check]]
field = "amount"
max = 5
[topics]
duplicates = "NAME.duplicates"
[sink]
compression = "zstd"
[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount", { field = "shop.tax", type = "decimal", scale = 2 }, { field = "weight", type = "float" }]
window = "1 min"
"""
NOW = GOOD["ts"]
TOPICS = ("one", "two", "three", "four")
HUGE = b'{"pad": "%s"}' % (b"x" * 70_000_000)
"""A value that compresses to some kB. The relay copies its record without the value."""


def test_copies_on_other_pathways_are_removed(make: Callable[..., Running], stack: Stack) -> None:
    # Under another host name, the stack's broker counts as a second cluster.
    run = make(PIPELINE.replace("WEST", stack.bootstrap_servers.replace("127.0.0.1", "localhost")))
    assert [job.short_name for job in run.pipeline.jobs] == ["relay.west", "ingest", "aggregate"]
    name, outputs = run.pipeline.name, run.pipeline.topics
    for topic in ("two", "three"):
        alter(run.pipeline.kafka, f"{name}.{topic}", "compression.type", "zstd")
    # A broker reports a setting just before it applies it, and applies it before it reports the next one.
    alter(run.pipeline.kafka, f"{name}.one", "segment.jitter.ms", "1")
    # The producers send at flush(), each one batch a partition, which every codec can compress.
    producers = [producer(run, codec) for codec in CODECS]
    for number in range(300):
        event = {**GOOD, "n": f"{number}", "shop": {**GOOD["shop"], "id": "é"}, "amount": 6 if number == 7 else 5}
        value = json.dumps(event).encode()
        for topic in TOPICS[: 1 + number % 4]:
            # Every third event has no headers, so a relay's header is its only one.
            headers = [("way", topic.encode()), ("surecount.relayed", b"9 9 9 forged")] if number % 3 else []
            to = producers[number % len(CODECS)]
            to.produce(f"{name}.{topic}", value, b"k", timestamp=NOW + number, headers=headers)
    producers[-1].produce(f"{name}.four", HUGE)
    for one in producers:
        assert one.flush(60) == 0

    jobs = run.submit_all(bounded=True)

    assert run.failures(*jobs.values()) == []
    clean = run.read(outputs.clean)
    numbers = Counter(json.loads(m.value())["n"] for m in clean)
    assert numbers == Counter(str(n) for n in range(300) if n != 7)
    for message in clean:
        pathway, topic, _, _ = origin_of(message)
        assert pathway == ("east" if topic.rpartition(".")[2] in ("one", "two") else "west")
        number = int(json.loads(message.value())["n"])
        kept = {"way": topic.rpartition(".")[2].encode(), "producer.surecount.relayed": b"9 9 9 forged"}
        assert own_headers(message) == (kept if number % 3 else {})
        assert message.timestamp()[1] == NOW + number
    assert len(run.read(f"{name}.duplicates")) == 750 - len(clean) - 4
    assert sum(json.loads(m.value())["count"] for m in run.read(outputs.results)) == len(clean)

    (huge,) = (message for message in run.read(outputs.rejects) if message.value() is None)
    found = dict(huge.headers())
    assert (found["surecount.size"], found["surecount.reason"]) == (b"%d" % len(HUGE), b"record_too_large")
    assert found["surecount.sha256"].decode() == sha256(HUGE).hexdigest()
    rejects = [message for message in run.read(outputs.rejects) if message.value()]
    assert {dict(m.headers())["surecount.reason"] for m in rejects} == {b"above_maximum"}
    ways = ("east", "east", "west", "west")
    assert sorted(origin_of(m)[:2] for m in rejects) == [
        (way, f"{name}.{topic}") for way, topic in sorted(zip(ways, TOPICS, strict=True))
    ]
    report = audit(run.pipeline, bounded=True)
    assert report.balanced, report.summary()

    assert codecs(stack, f"{name}.one") == {*CODECS}
    written = [run.pipeline.relay_topic(run.pipeline.pathways[1]), outputs.clean, outputs.results, outputs.rejects]
    for topic in (f"{name}.two", f"{name}.three", *written, f"{name}.duplicates"):
        assert codecs(stack, topic) == {"zstd"}, topic


def producer(run: Running, codec: str) -> Producer:
    settings = {"compression.type": codec, "linger.ms": 60_000, "message.max.bytes": 100_000_000}
    return Producer({**clients.properties(run.pipeline.kafka), **settings})
