"""The audits prove the remainders of float sums, and accept outputs of earlier releases without them."""

import json
from dataclasses import replace

import pytest

from surecount.audit.count.output_columns import WindowReader
from surecount.audit.records.plans import plan
from surecount.history.ledger import versions
from surecount.model.config.stored import config_of
from tests.support.examples import few_cases, full_suite_only
from tests.support.journaled_job import JournaledJob, use
from tests.support.runs import a_run
from tests.support.topics_in_memory import MINUTE, T0, dump

FLOATS = {"sum": ["n", "weight"], "avg": ["weight"]}


def job_of(keys, exact_from_ms, change=None, topic="results"):
    """Each key has 1e16 and 0.25. ``change`` gives the remainder of the first output, or None to drop it."""
    job = JournaledJob(ingest=False, measures=FLOATS)
    job.versions[0] = replace(job.versions[0], exact_from_ms=exact_from_ms)
    job.advance(topic == "corrections")
    events = [use(f"{key}{weight}", 0, 1, f"k{key}", weight=weight) for key in range(keys) for weight in (1e16, 0.25)]
    job.read(events) if topic == "corrections" else job.send(*events)  # `send` would give a correction for each
    job.advance(1)
    if change:
        rewrite(job, topic, change)
    return job


def rewrite(job, topic, change):
    first, *others = messages = job.topics.messages[topic, 0][:]
    record = json.loads(first.value())
    record["remainder"] = change(record["remainder"])
    values = [dump({name: value for name, value in record.items() if value is not None}), *(m.value() for m in others)]
    job.topics.messages[topic, 0].clear()
    for message, value in zip(messages, values, strict=True):
        job.topics.put(topic, value, message.key(), timestamp=message.timestamp())


FAULTS = {
    "wrong": lambda was: was | {"sum": {"weight": [0.5]}},
    "wrong for the average": lambda was: was | {"avg": {"weight": [0.25, 1e-30]}},
    "not rounded": lambda was: was | {"sum": {"weight": [0.125, 0.125]}},
    "zero": lambda was: was | {"sum": {"weight": [0.25, 0.0]}},
    "empty": lambda _: {},
    "of no field": lambda was: was | {"sum": {"weight": [0.25], "other": [0.25]}},
    "out of order": lambda was: dict(reversed(was.items())),
}
MANY_OR_FEW = pytest.mark.parametrize("keys", [1, 60])


@few_cases(1)
@MANY_OR_FEW
@pytest.mark.parametrize("fault", FAULTS)
def test_a_wrong_remainder_is_found_whoever_wrote_it(keys, fault):
    assert job_of(keys, None, FAULTS[fault]).audit().difference_count


@few_cases(1)
@MANY_OR_FEW
@pytest.mark.parametrize("topic", ["results", "corrections"])
@pytest.mark.parametrize(
    ("exact_from_ms", "is_found"), [(0, True), (T0, True), (None, False), (T0 + 999 * MINUTE, False)]
)
def test_a_missing_remainder_is_a_difference_if_the_run_writes_them(keys, topic, exact_from_ms, is_found):
    assert job_of(keys, exact_from_ms, topic=topic).audit().balanced
    assert job_of(keys, exact_from_ms, lambda _: None, topic).audit().balanced is not is_found


@full_suite_only
def test_outputs_with_remainders_are_read_as_columns():
    job = job_of(60, 0)
    reader, messages = WindowReader(plan(job.pipeline.aggregate_spec())), job.topics.messages["results", 0]
    reader._read = None
    [group] = reader.read([message.key() for message in messages], [message.value() for message in messages]).written
    assert len(group.numbers) == 60


@few_cases(2)
@pytest.mark.parametrize("fault", FAULTS)
def test_a_wrong_remainder_of_an_adjustment_is_found(fault):
    job = job_of(1, 0)
    job.void("01e+16", "00.25")
    assert job.audit().balanced
    rewrite(job, "corrections", FAULTS[fault])
    job.seal()
    assert job.audit().difference_count


@pytest.mark.parametrize(
    ("releases", "snapshot", "exact_from_ms"),
    [
        (["0.3.0", "0.10.0"], None, 0),
        (["0.3.0"], "of a lost ledger", 100),
        (["0.1.0", "0.2.0", "0.3.0", "0.3.1"], None, 102),
        (["0.3.0", "0.2.0"], None, None),
    ],
)
def test_the_ledger_tells_since_when_outputs_have_remainders(releases, snapshot, exact_from_ms):
    pipeline = JournaledJob(ingest=False).pipeline
    run = replace(a_run(snapshot=snapshot), config=config_of(pipeline))
    runs = [replace(run, versions={"surecount": release}, started_ms=100 + at) for at, release in enumerate(releases)]
    assert [version.exact_from_ms for version in versions(pipeline.aggregate_job, runs)] == [exact_from_ms]
