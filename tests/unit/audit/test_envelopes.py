"""Filters, fields outside of the value and very large keys, in both audits, with and without ingest."""

from __future__ import annotations

import hashlib

import pytest

from surecount.audit.books.report import Flow
from surecount.audit.count.reading import read_given_up
from surecount.audit.count.running_count import RunningCount
from surecount.audit.count.whole import WholeCount
from surecount.cluster.kafka.alignment import Run
from surecount.history.cuts.consistent_cut import Cut
from surecount.model.config import parse
from tests.support.examples import few_cases
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, Topics, dump, rfc3339
from tests.support.two_clusters import RELAY, SOURCE, Clusters, origin, write_copy

LIMIT = 4 << 20
WHERE = [{"field": "env", "not_one_of": ["test"]}]
VALID = dump({"ts": T0})
OUTPUTS = ("shop.results", "shop.rejects")


def pipeline_of(source, *aggregates):
    named = [{"name": name, "window": "1 min", **one} for name, one in zip("ab", aggregates, strict=False)]
    return parse({"name": "shop", "source": source, "aggregate": named}, "test")


def put_result(topics, name, key, count):
    identity = {"aggregate": name, "key": key, "start": rfc3339(T0)}
    topics.put(
        "shop.results", dump({**identity, "end": rfc3339(T0 + MINUTE), "count": count, "sum": {}}), dump(identity)
    )


def put_copy(topics, message, at, *, reason=None, job="ingest"):
    """Write the clean record or the reject of a message with this origin."""
    headers = {**dict(message.headers() or []), **origin(*at)}
    headers.pop("surecount.relayed", None)
    if reason:
        texts = {"reason": reason, "timestamp": str(T0), "job": f"shop.{job}"}
        headers |= {f"surecount.{name}": text.encode() for name, text in texts.items()}
    write_copy(topics, message, "shop.rejects" if reason else "shop.clean", headers=[*headers.items()])


def both_audits(pipeline, topics, source):
    """Audit the aggregate job. Returns the report, and the state of the audit that follows."""
    sources, outputs = ({(one, 0): (0, len(topics.messages[one, 0])) for one in names} for names in ([source], OUTPUTS))
    count = WholeCount(pipeline, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, 0))
    report = count.report(Cut(sources, outputs, quiet=True, notes=()), bounded=True)
    running = RunningCount(pipeline)
    running.take_input([Run((source, 0), topics.messages[source, 0])])
    running.take_outputs([Run(one, topics.messages[one]) for one in outputs if topics.messages[one]], T0 + MINUTE)
    read_given_up(running.rejects.given_up(), lambda ranges: MemoryReader(topics, ranges, 0), running)
    running.judge(running.positions, T0 + MINUTE, is_final=True)
    return report, running.state


@few_cases(4)
@pytest.mark.parametrize("is_right", [True, False])
@pytest.mark.parametrize(
    ("field", "value", "size", "reason"),
    [
        ({"header": "h"}, VALID, LIMIT, None),
        ({"header": "h"}, VALID, LIMIT + 1, "record_too_large"),
        ({"header": "h"}, b"{", LIMIT + 1, "record_too_large"),
        ({"header": "h"}, None, LIMIT + 1, "tombstone"),
        ({"header": "h"}, b" " * 2_000_000, LIMIT + 1, "value_too_large"),
        ({"kafka": "topic", "name": "h"}, VALID, LIMIT + 1, None),
    ],
    ids=["at the limit", "over it", "no JSON", "tombstone", "large value", "not read"],
)
def test_a_large_key_is_rejected_only_if_the_key_or_a_header_is_read(field, value, size, reason, is_right):
    pipeline, topics = pipeline_of({"topics": ["in"], "event_time": {"field": "ts"}}, {"key": [field]}), Topics()
    topics.put("in", value, b"k" * (size - 11), headers=[("h", b"in")])
    if written := reason if is_right else None if reason else "record_too_large":
        put_copy(topics, topics.messages["in", 0][0], ("main", "in", 0, 0), reason=written, job="aggregate")
    else:
        put_result(topics, "a", {"h": "in"}, 1)
    report, state = both_audits(pipeline, topics, "in")
    assert (report.balanced, state.differences == 0) == (is_right, is_right)


@pytest.mark.parametrize("key", [[], [{"kafka": "key"}]], ids=["key not read", "key read"])
@pytest.mark.parametrize("size", [LIMIT, LIMIT + 1])
def test_ingest_may_reject_a_key_only_above_the_limit(key, size):
    clusters = Clusters(pipeline_of(SOURCE, {"key": key}))
    clusters.main.put("a", VALID, b"k" * size)
    put_copy(clusters.main, clusters.main.messages["a", 0][0], ("web", "a", 0, 0), reason="record_too_large")
    assert clusters.ingest().balanced == (size > LIMIT)


@pytest.mark.parametrize("where", [[], WHERE], ids=["plain", "tombstones are filtered"])
def test_ingest_rejects_a_relayed_copy_without_its_value(where):
    clusters = Clusters(pipeline_of({**SOURCE, "where": where}, {"key": []}))
    left_out = [("surecount.size", b"70000000"), ("surecount.sha256", hashlib.sha256().hexdigest().encode())]
    clusters.main.put(RELAY, None, headers=[("surecount.relayed", b"0 0 1 a"), *left_out])
    put_copy(clusters.main, clusters.main.messages[RELAY, 0][0], ("eu", "a", 0, 0), reason="record_too_large")
    report = clusters.ingest()
    assert report.balanced, report.differences
    assert (report.rejected_by_reason, report.ingest.total) == ({"record_too_large": 1}, Flow(1, 0, 1, 0))


def ingested():
    """The topics of a correct run. Ingest filters three records, and the aggregate job one more for ``b``."""
    source = {**SOURCE, "lenient": True, "where": WHERE, "event_id": [{"kafka": "key"}], "deduplicate": "ingest"}
    by_origin = {"key": [{"kafka": "topic"}, {"kafka": "partition"}], "where": [{"field": "n", "min": 1}]}
    by_tenant = {"key": [{"header": "tenant", "type": "int"}], "where": [{"field": "n", "equals": 2}]}
    clusters = Clusters(pipeline_of(source, by_origin, by_tenant))
    topics = clusters.main
    records = [({"n": "2"}, b"1"), ({"n": 1}, b"2"), ({"n": 2}, b"1"), ({"n": 2, "env": "test"}, b"3"), ({}, b"4")]
    for record, key in [*records, ({"n": 2}, b"\xff")]:
        topics.put("a", dump({"ts": T0, **record}), key, partition=1, headers=[("tenant", b"7")])
    topics.put("a", None, partition=1)
    topics.put(RELAY, dump({"ts": T0, "n": 2}), b"5", headers=[("tenant", b"7.0"), ("surecount.relayed", b"3 0 1 a")])
    for offset, reason in [(0, None), (1, None), (5, "invalid_utf8")]:
        put_copy(topics, topics.messages["a", 1][offset], ("web", "a", 1, offset), reason=reason)
    put_copy(topics, topics.messages[RELAY, 0][0], ("eu", "a", 3, 0))
    put_result(topics, "a", {"topic": "a", "partition": 1}, 2)
    put_result(topics, "a", {"topic": "a", "partition": 3}, 1)
    put_result(topics, "b", {"tenant": 7}, 2)
    return clusters


def test_records_that_ingest_filters_are_in_its_books():
    report = ingested().ingest()
    assert report.balanced, report.differences
    assert report.ingest.pathways == {"web": Flow(7, 2, 1, 1, filtered=3), "eu": Flow(1, 1, 0, 0)}


@pytest.mark.parametrize(("reason", "kind"), [(None, "clean_unexpected"), ("missing_field", "reject_unexpected")])
def test_a_filtered_record_must_be_in_no_topic(reason, kind):
    clusters = ingested()
    put_copy(clusters.main, clusters.main.messages["a", 1][3], ("web", "a", 1, 3), reason=reason)
    [difference] = clusters.ingest().differences
    assert difference.kind == kind and "should be filtered" in difference.detail


@pytest.mark.parametrize("is_right", [True, False])
def test_behind_ingest_topic_and_partition_are_those_of_the_origin(is_right):
    clusters = ingested()
    if not is_right:
        clusters.main.remove(("shop.results", 0), 1)
        put_result(clusters.main, "a", {"topic": "shop.clean", "partition": 0}, 1)
    report, state = both_audits(clusters.pipeline, clusters.main, "shop.clean")
    assert (report.balanced, report.difference_count, state.differences) == (
        (True, 0, 0) if is_right else (False, 2, 2)
    )
    assert ([books.filtered for books in report.books], state.filtered) == ([0, 1], 1)


def test_behind_ingest_a_record_that_the_job_failed_on_is_known_by_its_origin():
    """Its reject names the clean topic, while its key has the raw topic."""
    clusters = ingested()
    topics = clusters.main
    del topics.messages["shop.results", 0][1:]
    put_result(topics, "b", {"tenant": 7}, 1)
    failed = topics.messages["shop.clean", 0][2]
    put_copy(topics, failed, ("eu", "shop.clean", 0, 2), reason="internal_error", job="aggregate")
    report, state = both_audits(clusters.pipeline, topics, "shop.clean")
    assert (report.balanced, report.rejected_by_reason, state.differences) == (True, {"internal_error": 1}, 0)
