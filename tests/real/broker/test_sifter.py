"""Two processes find the same records in a real topic as one, whatever happens to the second."""

from __future__ import annotations

import random
import signal

import pytest
from confluent_kafka import Producer
from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import AdminClient

from surecount.answers.explain.reading import Moment, Reading
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.reader import DeletedError
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.sifter import Sifter
from surecount.fates.records.topics import Topics
from surecount.history.journal.log import Journal
from tests.support.results import pipeline_of

pytestmark = pytest.mark.release

RECORDS = 120_000
RARE, OTHER, EVERY = (frozenset([text]) for text in (b"<7>", b"<8>", b"<"))


@pytest.fixture(scope="module")
def pipeline(broker):
    """Of a broker with the topics ``t`` and ``trimmed``. Some transactions in ``t`` are aborted."""
    found, _ = pipeline_of("shop", broker.bootstrap_servers)
    Admin(found.kafka).create([Topic("t", 2, 1, {}), Topic("trimmed", 1, 1, {})])
    chance = random.Random(1)
    producer = Producer(clients.properties(found.kafka) | {"transactional.id": "t"}, logger=clients.log)
    producer.init_transactions(60)
    for batch in range(12):
        producer.begin_transaction()
        for n in range(RECORDS // 12):
            value = None if n % 1_000 == 0 else f"<{chance.randrange(300)}>"
            headers = [("a", str(n)), ("a", None)] if n % 2 else None
            producer.produce("t", value, str(n) if n % 3 else None, partition=n // 7 % 2, headers=headers)
        for _ in range(1_000):
            producer.produce("trimmed", "<7>")
        assert producer.flush(60) == 0
        (producer.abort_transaction if batch % 4 == 2 else producer.commit_transaction)(60)
    return found


@pytest.fixture
def sifters(monkeypatch):
    """The second processes that were started, also on one core and for small topics."""
    started = []

    def start(properties):
        started.append(Sifter(properties))
        return started[-1]

    monkeypatch.setattr("surecount.history.log.Sifter", start)
    monkeypatch.setattr("os.cpu_count", lambda: 2)
    monkeypatch.setattr("surecount.answers.explain.reading._WORTH_A_PROCESS", 0)
    monkeypatch.setattr("surecount.cluster.kafka.sifter._PATIENCE_S", 60)
    return started


class Reader:
    def __init__(self, pipeline, on_progress=lambda *_: None):
        self.reading = Reading(pipeline, None, None, on_progress, None)
        bounds = self.reading.log.bounds([("t", 0), ("t", 1), ("trimmed", 0)])
        self.now = Moment(Topics(pipeline), Journal(), bounds, {}, {})

    def rows(self, needles, topic="t"):
        found = {}

        def take(run):
            found.setdefault(run.topic_partition, []).extend(
                (m.topic(), m.partition(), m.offset(), m.timestamp(), m.key(), m.value(), m.headers())
                for m in run.messages
            )

        wanted = {one: [(5, 9_000), (9_100, end)] for one, (_, end) in self.now.of([topic]).items()}
        self.reading.read(self.now, wanted, take, needles=needles)
        return found


@pytest.fixture
def reader(pipeline):
    opened = []

    def open_one(*arguments):
        opened.append(Reader(pipeline, *arguments))
        return opened[-1]

    yield open_one
    for one in opened:
        one.reading.close()


@pytest.fixture
def expected(reader):
    """What a plain reading of all records gives for some needles."""
    every = reader().rows(None)
    assert 0.7 * RECORDS < sum(map(len, every.values())) < 0.75 * RECORDS
    return lambda needles: {
        one: [row for row in rows if any(text in (row[5] or b"") for text in needles)] for one, rows in every.items()
    }


def test_the_records_are_the_same_and_in_order(reader, expected, sifters, monkeypatch):
    monkeypatch.setattr("surecount.answers.explain.reading._PART", 25_000)
    progress = []
    two = reader(lambda *at: progress.append(at))
    assert two.rows(RARE) == expected(RARE)
    assert two.rows(OTHER) == expected(OTHER)
    assert progress == sorted(progress) and progress[-1][0] == progress[-1][1]
    [process] = (one.process for one in sifters)
    assert process.poll() is None, "it has answered every question"
    two.reading.close()
    assert process.poll() is not None


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_the_caller_reads_what_a_broken_process_has_left(reader, expected, sifters, monkeypatch, fault):
    monkeypatch.setattr("surecount.answers.explain.reading._PART", 25_000)

    def strike(done, _planned):
        if done > RECORDS // 2 and sifters[0].process:
            monkeypatch.setattr("surecount.cluster.kafka.sifter._PATIENCE_S", 0.5)
            sifters[0].process.send_signal(fault)

    assert reader(strike).rows(RARE) == expected(RARE)
    assert sifters[0].process is None


def test_the_caller_reads_alone_if_most_records_pass(reader, expected, sifters):
    assert reader().rows(EVERY) == expected(EVERY)
    assert sifters[0].process is None


def test_a_reading_after_a_failed_one_gets_none_of_its_records(reader, expected, sifters):
    failures = [TimeoutError()]

    def fail(*_):
        if failures:
            raise failures.pop()

    two = reader(fail)
    with pytest.raises(TimeoutError):
        two.rows(RARE)
    assert sifters and two.rows(OTHER) == expected(OTHER)


def test_deleted_records_are_an_error_and_no_gap(pipeline, reader, sifters):
    two = reader()
    admin = AdminClient(clients.properties(pipeline.kafka), logger=clients.log)
    for future in admin.delete_records([ClientPartition("trimmed", 0, 9_000)]).values():
        future.result(60)
    with pytest.raises(DeletedError):
        two.rows(RARE, "trimmed")
    assert sifters[0].answer(lambda: None) is None


def test_the_process_ends_when_its_caller_is_gone(reader, sifters):
    two = reader()
    two.reading.expect(two.now.whole(["t"]), RARE)
    sifters[0].ask([{("absent", 0): (0, 10)}], RARE)
    sifters[0].process.stdin.close()
    assert sifters[0].process.wait(60) == 1
