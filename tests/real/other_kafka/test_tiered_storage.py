"""Topics whose records are in a remote store that is slower than any reader's first wait.

The oldest supported Kafka then answers fetches with no records and no error. ``SURECOUNT_TEST_KAFKA=3.9.1`` runs these
tests on another version of Kafka 3, and an empty value on the local stack's own.
"""

import json
import os
from collections import Counter
from contextlib import closing
from functools import partial

import pytest

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog
from tests.support.aborted_output import (
    CUSTOMERS,
    PIPELINE,
    WAIT_S,
    abort,
    cancel,
    savepoint,
    send_day,
    wait_for_records,
)
from tests.support.brokers import tiered
from tests.support.commands import run_for
from tests.support.pipelines import alter, life_of, running_stack, take_checkpoint

pytestmark = pytest.mark.release

VERSION = os.environ.get("SURECOUNT_TEST_KAFKA", "3.6.2")
READ_MS = 1_200
METER = PIPELINE.replace("MODE", "inline") + '[view]\nstore = "sqlite:///NAME.db"\n'
ADDED = '[[aggregate]]\nname = "added"\nkey = []\nsum = ["tokens"]\nwindow = "1 d"\n'


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return tmp_path_factory.mktemp("remote")


@pytest.fixture(scope="module")
def stack(tmp_path_factory, request, store):
    running = Stack(tmp_path_factory.mktemp("tiered"), is_owned=True)
    with tiered(store, VERSION) as settings, running_stack(running, request, settings, slots=3):
        yield running


@pytest.fixture(autouse=True)
def read_ms(store):
    (store / "read-ms").write_text(str(READ_MS))
    return store / "read-ms"


def move_to_remote(run, topic, append):
    """Leave the present records of a topic only in the remote store. ``append`` writes to each of its partitions."""
    kafka, data = run.pipeline.kafka, Layout(run.stack.directory).broker(1) / "data"
    ends = {number: end for (_, number), (_, end) in topics.offsets(kafka, [topic]).items()}
    # A segment moves only after a write has begun the next one.
    alter(kafka, topic, "segment.ms", "1")
    append()
    alter(kafka, topic, "remote.storage.enable", "true")
    alter(kafka, topic, "local.retention.ms", "1")

    def local_starts():
        segments = {number: (data / f"{topic}-{number}").glob("*.log") for number in ends}
        return {number: min(int(file.stem) for file in files) for number, files in segments.items()}

    def have_moved():
        return all(start >= ends[number] for number, start in local_starts().items())

    wait_until(have_moved, WAIT_S, f"{topic} to leave the broker's disk up to {ends}", seen=local_starts)
    alter(kafka, topic, "segment.ms", "86400000")


def tokens_by_day(run, aggregate):
    run_for(run, "view", "--once")
    tokens = Counter()
    said = run_for(run, "query", aggregate, "--from", "2026-01-01", "--to", "2026-01-03", "--json")
    for row in json.JSONDecoder().raw_decode(said, said.index("{"))[0]["rows"]:
        tokens[row["start"][:10]] += row["sum"]["tokens"]
    return tokens


def test_a_first_start_a_restore_and_a_recount_read_the_remote_records(make):
    run = make(METER.replace('interval = "1 h"', 'interval = "2 s"'))
    raw, results = run.pipeline.first_topic, run.pipeline.topics.results
    two_days = {"2026-01-01": 25 * CUSTOMERS, "2026-01-02": 25 * CUSTOMERS}
    send_day(run, 0)
    send_day(run, 1)
    move_to_remote(run, raw, partial(send_day, run, 2))

    assert "not tried" not in run_for(run, "submit")
    wait_for_records(run, results, 2 * CUSTOMERS)
    run_for(run, "stop")
    assert tokens_by_day(run, "daily") == two_days

    # The restored job continues only once it has seen its last records again, which are remote by now.
    move_to_remote(run, raw, partial(send_day, run, 3))
    run.file.write_text(run.file.read_text() + ADDED)
    run_for(run, "start")
    wait_for_records(run, results, 3 * CUSTOMERS)

    run_for(run, "recount", "--from", "2026-01-01", "--to", "2026-01-03", "--reason", "a new aggregate", "--yes")
    assert tokens_by_day(run, "added") == two_days
    run_for(run, "audit")


def test_aborted_output_is_copied_from_the_remote_store(make):
    run = make(METER)
    job, results = run.job, run.pipeline.topics.results
    job_id = life_of(run).start([job], parallelism=1)[job]
    take_checkpoint(run, job_id)
    send_day(run, 0)
    send_day(run, 1)
    wait_for_records(run, results, CUSTOMERS)
    committables = savepoint(run, job)
    cancel(run.flink, job_id)
    move_to_remote(run, results, partial(abort, run, committables))

    take_checkpoint(run, life_of(run).start([job], parallelism=1)[job])

    assert tokens_by_day(run, "daily") == {"2026-01-01": 25 * CUSTOMERS}
    assert audit(run.pipeline).balanced


def test_a_store_that_is_down_is_an_error_and_no_deletion(make, read_ms):
    run = make(METER)
    raw = run.pipeline.first_topic
    send_day(run, 0)
    ranges = topics.offsets(run.pipeline.kafka, [raw])
    move_to_remote(run, raw, partial(send_day, run, 1))

    read_ms.unlink()
    with closing(KafkaLog(run.pipeline.kafka, timeout_s=5)) as log:
        with pytest.raises(NoAnswerError, match=f"{raw}-0 at 0 of {CUSTOMERS + 1}"):
            log.sample(ranges)
        with pytest.raises(SurecountError):
            log.at_time(ranges, 1)

    read_ms.write_text(str(READ_MS))
    with closing(KafkaLog(run.pipeline.kafka)) as log:
        assert log.at_time(ranges, 1) == dict.fromkeys(ranges, 0)
        assert sum(len(part.messages) for part in log.read(ranges)) == 2 * (CUSTOMERS + 1)
