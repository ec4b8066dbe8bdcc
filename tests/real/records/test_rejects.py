"""A real job rejects every kind of bad record with its reason, bytes and origin, and counts the good ones."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest
from confluent_kafka import Producer

from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from tests.support.codecs import codecs
from tests.support.pipelines import Running
from tests.support.records import BAD, FINE, GOOD
from tests.support.transactions import write_transaction

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
max_ahead = "1 min"

[[aggregate]]
name = "a"
key = ["customer", { field = "shop.id", type = "int" }]
sum = ["amount", { field = "shop.tax", type = "decimal", scale = 2 }, { field = "weight", type = "float" }]
window = "1 min"

[[aggregate]]
name = "b"
key = ["customer"]
window = "1 h"

[sink]
compression = "snappy"
"""


def test_every_bad_record_is_rejected_unchanged_and_the_books_balance(make: Callable[..., Running]) -> None:
    run = make(PIPELINE)
    now = GOOD["ts"]
    topic = f"{run.pipeline.name}.in"
    write_transaction(run.pipeline.kafka, topic, topic, "abort")
    producer = Producer({**clients.properties(run.pipeline.kafka), "message.max.bytes": 8 << 20})
    good = json.dumps(GOOD).encode()
    sent: dict[bytes, tuple[bytes | None, str]] = {}
    headers = [("trace", b"\x00\xff"), ("empty", b"")]
    # Of a long JSON record, Java passes only the used fields to Python. Rejects must still have the whole value.
    long = {
        f"long, {name}": (value.replace(b"{", b'{"note": "%s\xc3\xbc", ' % (b"x" * 2000), 1), reason)
        for name, (value, reason) in BAD.items()
        if value is not None and value.startswith(b'{"')
    }
    bad = BAD | long
    for name, (value, reason) in bad.items():
        key = name.encode()
        sent[key] = (value, reason)
        producer.produce(topic, value, key, timestamp=now, headers=headers)
        producer.produce(topic, good, b"good", timestamp=now)
    for value, _, _ in FINE.values():
        producer.produce(topic, value, None, timestamp=now)
    producer.produce(topic, b"no key", None, timestamp=now)
    producer.flush()

    job = run.submit(bounded=True)

    assert run.failures(job) == []
    rejects = run.read(run.pipeline.topics.rejects)
    assert len(rejects) == len(bad) + 1, "there are rejects of records that were aborted, or some are missing"
    for message in rejects:
        if message.key() is None:
            assert message.value() == b"no key"
            continue
        value, reason = sent.pop(message.key())
        assert message.value() == value
        found = dict(message.headers())
        assert found["surecount.reason"].decode() == reason
        assert (found["trace"], found["empty"]) == (b"\x00\xff", b"")
        assert found["surecount.topic"].decode() == f"{run.pipeline.name}.in"
        assert found["surecount.timestamp"] == str(now).encode()
        assert found["surecount.job"].decode() == f"{run.pipeline.name}.aggregate"
        assert {"surecount.partition", "surecount.offset", "surecount.detail", "surecount.version"} <= set(found)
    assert sent == {}
    report = audit(run.pipeline, bounded=True)
    assert report.balanced, report.summary()
    counts = sum(json.loads(m.value())["count"] for m in run.read(run.pipeline.topics.results)
                 if json.loads(m.value())["aggregate"] == "a")  # fmt: skip
    assert counts == len(bad) + len(FINE)
    assert codecs(run.stack, run.pipeline.topics.results) == {"snappy"}
