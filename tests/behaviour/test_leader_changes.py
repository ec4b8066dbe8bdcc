"""What brokers and the client answer while a partition gets a new leader. tests/hosts has real elections."""

import pytest
from confluent_kafka import OFFSET_INVALID, KafkaError

from surecount._util.waiting import wait_until
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session
from surecount.history.log import KafkaLog
from tests.simulation.kafka.admin import SimulatedAdmin
from tests.simulation.kafka.consumer import SimulatedConsumer
from tests.simulation.kafka.errors import failure
from tests.simulation.kafka.log import PartitionLog
from tests.simulation.meter import Meter


@pytest.mark.parametrize(("code", "times"), [(KafkaError.OFFSET_NOT_AVAILABLE, 5), (KafkaError._TIMED_OUT_QUEUE, 1)])
def test_the_view_waits_for_a_new_leader(simulate, monkeypatch, code, times):
    meter = Meter(simulate)
    meter.send(5)
    meter.live_until("2025-01-03")
    errors, log_of = [failure(code) for _ in range(times)], SimulatedAdmin._log

    def after_the_election(admin, partition):
        if errors:
            raise errors.pop()
        return log_of(admin, partition)

    monkeypatch.setattr(SimulatedAdmin, "_log", after_the_election)
    meter.command("view", "--once")
    assert not errors
    assert [row["sum"]["amount"] for row in meter.ask("query", "daily", "--key", "customer=ada")["rows"]] == [5]


def leave_unanswered(monkeypatch: pytest.MonkeyPatch, times: int) -> None:
    """The client gives no error if a leader dies before it answers, but an invalid offset."""
    unanswered, offset_at = [OFFSET_INVALID] * times, PartitionLog.offset_at

    def after_the_election(log: PartitionLog, timestamp_ms: int, *, committed: bool) -> int:
        return unanswered.pop() if unanswered else offset_at(log, timestamp_ms, committed=committed)

    monkeypatch.setattr(PartitionLog, "offset_at", after_the_election)


def test_a_view_is_not_complete_because_a_leader_has_not_answered(simulate, monkeypatch):
    meter = Meter(simulate)
    meter.send(5)
    meter.live_until("2025-01-03")
    pipeline = meter.run.pipeline
    monkeypatch.chdir(meter.run.file.parent)
    with Session(pipeline, Database("shop", pipeline.view)) as session:
        wait_until(lambda: session.step() or session.positions, 60, "the view's partitions")
        with monkeypatch.context() as outage:
            outage.setattr(SimulatedConsumer, "_readable", lambda _: [])
            leave_unanswered(outage, times=2 * len(session.positions))  # their ends, and their stable offsets
            session.step()
        answer = meter.ask("query", "daily", "--key", "customer=ada")
        assert (answer["rows"], answer["as_of"]["complete_until"]) == ([], None)
        wait_until(lambda: session.step() and session.is_complete, 60, "the view to be complete")
    assert [row["sum"]["amount"] for row in meter.ask("query", "daily", "--key", "customer=ada")["rows"]] == [5]


def test_a_partition_is_not_empty_because_its_leader_has_not_answered(simulate, monkeypatch):
    meter = Meter(simulate)
    meter.send(5)
    leave_unanswered(monkeypatch, times=1)
    assert KafkaLog(meter.kafka).at_time([("shop.in", 0)], 0) == {("shop.in", 0): 0}
