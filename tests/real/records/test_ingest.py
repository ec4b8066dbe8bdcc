"""The ingest job rejects bad records, removes duplicates and keeps the origin of each record."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from itertools import count
from typing import Any

import pytest
from confluent_kafka import Message, Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.fates.rejects.replay import replay
from surecount.model.headers import as_sent
from surecount.operate.lifecycle.submit import submit
from tests.support.headers import origin_of, own_headers
from tests.support.pipelines import Running
from tests.support.records import BAD, GOOD

pytestmark = pytest.mark.release

AGGREGATES = """
[[aggregate]]
name = "a"
key = ["customer", { field = "shop.id", type = "int" }]
sum = ["amount", { field = "shop.tax", type = "decimal", scale = 2 }, { field = "weight", type = "float" }]
window = "1 min"
"""

NOW = GOOD["ts"]


def test_ingest_rejects_every_bad_record_unchanged_and_removes_duplicates(make: Callable[..., Running]) -> None:
    """Both jobs run without our patches of PyFlink and Beam. ``test_adversary`` and ``test_relay`` have them."""
    run = make(
        """
        [source]
        topics = ["NAME.in"]
        event_time = { field = "ts", unit = "ms" }
        event_id = { field = "n", type = "int" }
        deduplicate = "ingest"
        max_ahead = "1 min"
        [topics]
        duplicates = "NAME.duplicates"
        [performance]
        replace_internals = false
        """
        + AGGREGATES
    )
    topic = f"{run.pipeline.name}.in"
    producer = _producer(run)
    headers = [("trace", b"\x00\xff"), ("empty", b"")]
    sent: dict[bytes, tuple[bytes | None, str]] = {}
    numbers = iter(range(10_000))
    good: list[bytes] = []
    for name, (value, reason) in BAD.items():
        key = name.encode()
        # Give bad records an event id, so that a missing id is not a second fault.
        numbered = _numbered(value, next(numbers)) if value is not None and value.startswith(b'{"ts"') else value
        sent[key] = (numbered, "missing_field" if name == "missing" else reason)
        producer.produce(topic, numbered, key, timestamp=NOW, headers=headers)
        good.append(_numbered(json.dumps(GOOD).encode(), next(numbers)))
        producer.produce(topic, good[-1], b"\xff\x00", timestamp=NOW, headers=headers)
    for value in good[:5]:
        producer.produce(topic, value, None, timestamp=NOW)
    producer.produce(topic, b"no key", None, timestamp=NOW)
    producer.flush()

    jobs = run.submit_all(bounded=True)

    assert run.failures(*jobs.values()) == []
    rejects = run.read(run.pipeline.topics.rejects)
    assert len(rejects) == len(BAD) + 1
    for message in rejects:
        found = dict(message.headers())
        if message.key() is None:
            assert message.value() == b"no key"
            continue
        value, reason = sent.pop(message.key())
        assert (message.value(), found["surecount.reason"].decode()) == (value, reason)
        assert (found["trace"], found["empty"]) == (b"\x00\xff", b"")
        assert found["surecount.job"].decode() == f"{run.pipeline.name}.ingest"
        assert origin_of(message)[:2] == ("main", topic)
    assert sent == {}
    clean = run.read(run.pipeline.topics.clean)
    assert sorted(m.value() for m in clean) == sorted(good)
    for message in clean:
        # Ingest keeps the first of two duplicates: either the one with key and headers, or the one without.
        assert (message.key(), own_headers(message)) in [(b"\xff\x00", dict(headers)), (None, {})]
        assert message.timestamp()[1] == NOW
    duplicates = run.read(f"{run.pipeline.name}.duplicates")
    assert sorted(m.value() for m in duplicates) == sorted(good[:5])
    assert len({origin_of(m) for m in (*clean, *duplicates, *rejects)}) == 2 * len(BAD) + 6
    report = audit(run.pipeline, bounded=True)
    assert report.balanced, report.summary()
    assert report.ingest is not None
    counted = sum(json.loads(m.value())["count"] for m in run.read(run.pipeline.topics.results))
    assert counted == len(good)


def test_a_late_relay_does_not_hold_back_the_watermark(make: Callable[..., Running], stack: Any) -> None:
    west = stack.bootstrap_servers.replace("127.0.0.1", "localhost")
    run = make(
        f"""
        [source]
        event_time = {{ field = "ts", unit = "ms" }}
        event_id = {{ field = "n", type = "int" }}
        deduplicate = "ingest"
        out_of_orderness = "1 s"
        idle_after = "20 s"
        [[source.pathway]]
        name = "east"
        topics = ["NAME.one"]
        [[source.pathway]]
        name = "west"
        topics = ["NAME.two"]
        bootstrap_servers = "{west}"
        [checkpoint]
        interval = "1 s"
        """
        + AGGREGATES,
        partitions=1,
    )
    name = run.pipeline.name
    submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=run.pipeline.ingest_job)
    producer = _producer(run)
    numbers = count()
    began = now_ms()

    def send(topic: str, ts: int, headers: dict[str, bytes]) -> None:
        value = json.dumps({**GOOD, "ts": ts, "n": next(numbers)}).encode()
        for partition in producer.list_topics(topic, timeout=10).topics[topic].partitions:
            producer.produce(topic, value, timestamp=now_ms(), headers=headers, partition=partition)

    def watermark_is_recent() -> bool:
        # The relayed record is ten minutes old.
        headers = {"surecount.relayed": f"0 {next(numbers)} {now_ms() // 1000} {name}.two".encode()}
        send(run.pipeline.relay_topic(run.pipeline.pathways[1]), now_ms() - 600_000, headers)
        send(f"{name}.one", now_ms(), {})
        producer.flush()
        clean = [dict(m.headers()) for m in run.read(run.pipeline.topics.clean)]
        return any(int(headers.get("surecount.watermark", 0)) > began - 60_000 for headers in clean)

    wait_until(watermark_is_recent, 60, "a recent watermark", poll_s=0.5)


FORGED = {
    "surecount.pathway": b"main", "surecount.topic": b"NAME.in", "surecount.partition": b"0", "surecount.offset": b"0",
    "surecount.replayed": b"0@0", "surecount.relayed": b"0 0 0 NAME.in", "surecount.watermark": b"9" * 14,
    "surecount.timestamp": b"1", "surecount.reason": b"empty", "surecount.detail": b"none", "surecount.job": b"a.b",
    "surecount.version": b"0", "surecount.value-sha256": b"0",
    "surecount.omitted": b"value", "surecount.sha256": b"", "producer.surecount.topic": b"z",
}  # fmt: skip
"""All headers that surecount adds, and one with the prefix for renamed headers, as a producer may forge them."""


def test_forged_headers_change_neither_origin_nor_watermark(make: Callable[..., Running]) -> None:
    run = make(
        """
        [source]
        event_time = { field = "ts", unit = "ms" }
        idle_after = "2 min"
        horizon = "1 s"
        [[source.pathway]]
        name = "main"
        topics = ["NAME.in"]
        [checkpoint]
        interval = "1 s"
        """
        + AGGREGATES,
        partitions=1,
    )
    topic = f"{run.pipeline.name}.in"
    forged = {name: value.replace(b"NAME", run.pipeline.name.encode()) for name, value in FORGED.items()}
    producer = _producer(run)
    numbers = count()
    sent: dict[int, dict[str, bytes]] = {}

    def send(headers: dict[str, bytes], **changed: Any) -> int:
        number = next(numbers)
        value = json.dumps({**GOOD, "n": number, **changed}).encode()
        # An event time advances the watermark only up to the Kafka timestamp, so both are the same.
        producer.produce(topic, value, timestamp=changed.get("ts", NOW), headers=headers)
        producer.flush()
        sent[number] = headers
        return number

    for _ in range(3):
        send({"trace": b"1"})
        send(forged)
    rejected = send(forged, amount="many")
    recent = send({}, ts=NOW + 50_000)
    jobs = {job: submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=job) for job in run.pipeline.jobs}

    def last_watermark() -> int:
        return max(
            (int(_added_headers(m).get("watermark", b"0")) for m in run.read(run.pipeline.topics.clean)), default=0
        )

    def horizon_has_passed() -> bool:
        send({}, ts=NOW + 50_000)
        return last_watermark() > NOW + 10_000

    wait_until(horizon_has_passed, 60, "a watermark beyond the horizon of the first records", poll_s=0.5)
    too_old = [send(headers) for headers in (forged, {"surecount.replayed": b"0@0"})]
    wait_until(lambda: len(run.read(run.pipeline.topics.rejects)) == 3, 60, "old records to be rejected")

    rejects = {json.loads(m.value())["n"]: m for m in run.read(run.pipeline.topics.rejects)}
    assert {number: _added_headers(m)["reason"] for number, m in rejects.items()} == {
        rejected: b"mistyped_field",
        **dict.fromkeys(too_old, b"beyond_horizon"),
    }
    clean = run.read(run.pipeline.topics.clean)
    assert sorted(json.loads(m.value())["n"] for m in clean) == sorted(sent.keys() - rejects.keys())
    for message in [*clean, *rejects.values()]:
        number = json.loads(message.value())["n"]
        assert origin_of(message) == ("main", topic, 0, number)
        assert {as_sent(name): value for name, value in own_headers(message).items()} == sent[number]
        assert _added_headers(message).keys() - {"watermark"} == {
            "pathway", "topic", "partition", "offset", "version",
            *({"reason", "timestamp", "detail", "job"} if number in rejects else ()),
        }  # fmt: skip
    assert run.failures(*jobs.values()) == []

    # A replay lets the old records in, once. They neither hold back nor advance the watermark.
    before = last_watermark()
    assert replay(run.pipeline, ["beyond_horizon"]).replayed == {("beyond_horizon", run.pipeline.topics.replay): 2}
    assert replay(run.pipeline, ["beyond_horizon"]).replayed == {}
    wait_until(lambda: len(run.read(run.pipeline.topics.clean)) == len(clean) + 2, 60, "the replayed records")
    found = {json.loads(m.value())["n"]: m for m in run.read(run.pipeline.topics.clean)}
    for number in too_old:
        assert origin_of(found[number]) == ("main", topic, 0, number)
        assert found[number].timestamp()[1] == NOW
        assert int(_added_headers(found[number])["watermark"]) >= before
        assert {as_sent(name): value for name, value in own_headers(found[number]).items()} == sent[number]

    def watermark_advances() -> bool:
        send({}, ts=NOW + 58_000)
        return last_watermark() > before

    wait_until(watermark_advances, 60, "a watermark that does not wait for the replay topic", poll_s=0.5)
    assert recent in found
    # The metric counts records of the source topic and of the replay topic.
    wait_until(
        lambda: run.flink.records_read(jobs[run.pipeline.ingest_job]) == len(sent) + 2, 30, "the metric of records read"
    )
    report = audit(run.pipeline)
    assert report.balanced, report.summary()
    assert report.ingest is not None and report.ingest.total.duplicates == 0


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def _producer(run: Running) -> Producer:
    return Producer({**clients.properties(run.pipeline.kafka), "message.max.bytes": 8 << 20})


def _numbered(value: bytes, number: int) -> bytes:
    """Insert the field ``n`` at the beginning of a JSON object."""
    return b'{"n": %d, ' % number + value[1:]


def _added_headers(message: Message) -> dict[str, bytes]:
    """Return the headers that jobs have added, without their prefix."""
    return {n.removeprefix("surecount."): value for n, value in message.headers() or [] if n.startswith("surecount.")}
