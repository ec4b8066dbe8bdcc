"""Records that are small when compressed, and large in memory: by their values, headers or number."""

from __future__ import annotations

import json
import random
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator

import pytest
from confluent_kafka import Message, Producer

from surecount.audit.run import audit
from surecount.cluster.kafka import clients, topics
from tests.support.pipelines import Running, results

pytestmark = pytest.mark.release

DIRECT = """
[source]
event_time = { field = "at.ts", unit = "s" }
topics = ["NAME.in"]
"""
INGESTED = """
[source]
event_time = "kafka"
[[source.pathway]]
name = "main"
topics = ["NAME.in"]
"""
AGGREGATE = """
[[aggregate]]
name = "a"
key = ["k"]
window = "1 h"
"""
Record = tuple[bytes | None, list[tuple[str, bytes]]]

ONE = (2, 1, 1)
SOME = (1_600, 60_001, 140)
MANY = (3_000, 60_001, 200)
"""Numbers of records with values of 900 kB, with headers of 8 kB, and with values of 10 MB.

Of ``SOME``, each kind of value is just more than the TaskManager's heap of 1.3 GB.

The consumer can receive all compressed values of 900 kB in one poll. They are equal: without an event id, equal records
are no duplicates.
"""
LARGE = 30_000_000
"""Bytes of a large key or header."""


def large_headers() -> list[tuple[str, bytes | None]]:
    return [("trace", b"h" * LARGE), ("trace", None), ("surecount.withheld", b"forged")]


def records(of_many: int, of_headers: int, of_large: int) -> Iterator[Record]:
    def value(key: str, pad: str) -> bytes:
        return json.dumps({"pad": pad, "at": {"ts": int(time.time())}, "k": key}).encode()

    many, headers, large, huge = (
        value("many", "x" * 900_000),
        value("headers", ""),
        value("", "x" * 10_000_000),
        "x" * 70_000_000,
    )
    yield from ((many, []) for _ in range(of_many))
    yield from ((headers, [("trace", b"h" * 8_000)]) for _ in range(of_headers))
    yield from ((large, []) for _ in range(of_large))
    yield value("", huge), []
    # This record has a header of 70 MB. Ingest cannot copy it, but the aggregate job counts it.
    yield value("header", ""), [("trace", huge.encode())]
    # Random hexadecimal digits compress to half their size, so this record is within the topic's limit.
    yield value("", random.Random(7).randbytes(850_000).hex()), []


@pytest.mark.parametrize(
    ("has_ingest", "sent"),
    [
        pytest.param(False, ONE, id="one"),
        pytest.param(True, ONE, id="one ingested"),
        pytest.param(True, SOME, id="some"),
        pytest.param(True, MANY, id="many", marks=pytest.mark.soak),
    ],
)
def test_large_compressed_records_are_counted_or_rejected(
    has_ingest: bool, sent: tuple[int, int, int], make: Callable[..., Running]
) -> None:
    run = make((INGESTED if has_ingest else DIRECT) + AGGREGATE, partitions=1)
    valid = json.dumps({"at": {"ts": int(time.time())}, "k": "large"}).encode()
    send(run, [(b"no JSON", large_headers()), (valid, large_headers())], b"k" * LARGE)
    send(run, records(*sent))

    jobs = run.submit_all(bounded=True)

    assert run.failures(*jobs.values()) == []
    counted = Counter()
    for message in run.read(run.pipeline.topics.results):
        result = json.loads(message.value())
        counted[result["key"]["k"]] += result["count"]
    assert counted == {"many": sent[0], "headers": sent[1]} | ({} if has_ingest else {"header": 1, "large": 1})
    rejects, reasons = run.read(run.pipeline.topics.rejects), Counter[str]()
    check_large_key_and_headers([one for one in rejects if one.key()], valid, has_ingest=has_ingest)
    for message in (one for one in rejects if not one.key()):
        found = dict(message.headers())
        reason, size = found["surecount.reason"].decode(), found.get("surecount.size")
        reasons[f"{reason} {size.decode()}" if size else reason] += 1
        assert message.value() is None if size else message.value().startswith(b'{"pad": "')
    rejected = {"value_too_large": sent[2] + 1, "value_too_large 70000046": 1}
    assert reasons == rejected | ({"record_too_large 52": 1} if has_ingest else {})
    if sent == ONE:  # with more records, the audit takes long
        report = audit(run.pipeline, bounded=True)
        assert report.balanced, report.summary()


def check_large_key_and_headers(rejects: list[Message], valid: bytes, *, has_ingest: bool) -> None:
    """They are unchanged. On their way to Python and back, they would be copied until the heap is full."""
    reasons = {one.value(): dict(one.headers())["surecount.reason"] for one in rejects}
    assert reasons == {b"no JSON": b"not_json"} | ({valid: b"record_too_large"} if has_ingest else {})
    renamed = [*large_headers()[:2], ("producer.surecount.withheld", b"forged")]
    assert all(one.key() == b"k" * LARGE and one.headers()[:3] == renamed for one in rejects)
    assert all("surecount.withheld" not in dict(one.headers()) for one in rejects)


def test_records_with_only_headers_do_not_fill_the_heap(make: Callable[..., Running]) -> None:
    """One fetch of some kilobytes holds them all: 900 MB of headers."""
    run = make(DIRECT + AGGREGATE, partitions=1)
    valid = json.dumps({"at": {"ts": int(time.time())}, "k": "after"}).encode()
    send(run, [*[(None, [("trace", b"h" * 900_000)])] * 1_000, (valid, [])])

    jobs = run.submit_all(bounded=True)

    assert run.failures(*jobs.values()) == []
    assert [result["count"] for result in results(run)] == [1]
    ends = topics.offsets(run.pipeline.kafka, [run.pipeline.topics.rejects])
    assert sum(end for _, end in ends.values()) > 1_000


def send(run: Running, records: Iterable[Record], key: bytes | None = None) -> None:
    settings = {
        "compression.type": "zstd",
        "message.max.bytes": 100_000_000,
        "queue.buffering.max.kbytes": 200_000,
        # This limits the size before compression, so a batch has few records.
        "batch.size": 1_000_000,
    }
    producer = Producer({**clients.properties(run.pipeline.kafka), **settings})
    for value, headers in records:
        while True:
            try:
                producer.produce(f"{run.pipeline.name}.in", value, key, headers=headers)
                break
            except BufferError:
                producer.poll(1)
        producer.poll(0)
    assert producer.flush(120) == 0
