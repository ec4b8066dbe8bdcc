"""Kafka's admin client, while brokers restart or create partitions."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec

from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.local.stack import Stack
from surecount.model.config import Kafka
from tests.support.faults import broker_away
from tests.support.pipelines import running_stack

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """Not the shared one, whose restarts would be slow with so many partitions."""
    running = Stack(tmp_path_factory.mktemp("admin"), is_owned=True)
    with running_stack(running, request, flink=False):
        yield running


def test_offsets_are_known_after_a_broker_has_restarted(broker: Stack) -> None:
    """Each restart begins a new leader epoch. A client that knows only the old one is refused."""
    admin = Admin(Kafka(bootstrap_servers=broker.bootstrap_servers))
    admin.create([Topic("t", 1, 1, {})])
    for _ in range(2):
        assert admin.offsets([ClientPartition("t", 0)], OffsetSpec.latest()) == {("t", 0): 0}
        with broker_away(broker):
            pass
    assert admin.offsets([ClientPartition("t", 0)], OffsetSpec.latest()) == {("t", 0): 0}


def test_a_broker_that_has_just_died_gives_no_offsets(broker: Stack, monkeypatch: pytest.MonkeyPatch) -> None:
    """The client still knows it as the leader. It reports the failed request as a success, with an invalid offset."""
    monkeypatch.setattr("surecount.cluster.kafka.admin._CONFIRMED_S", float("inf"))
    admin = Admin(Kafka(bootstrap_servers=broker.bootstrap_servers))
    admin.create([Topic("dying", 1, 1, {})])
    assert admin.offsets([ClientPartition("dying", 0)], OffsetSpec.latest()) == {("dying", 0): 0}
    with broker_away(broker), pytest.raises(NoBrokerError):
        admin.offsets([ClientPartition("dying", 0)], OffsetSpec.latest())


def test_new_partitions_have_offsets_as_soon_as_they_are_created(
    broker: Stack, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The metadata names their leader at once, but the broker needs seconds to create the files of so many."""
    admin = Admin(Kafka(bootstrap_servers=broker.bootstrap_servers))
    admin.create([Topic("many", 1_000, 1, {})])
    monkeypatch.setattr("surecount.cluster.kafka.admin.wait_until", lambda ask, *_: ask())
    offsets = admin.offsets([ClientPartition("many", number) for number in range(1_000)], OffsetSpec.latest())
    assert offsets == {("many", number): 0 for number in range(1_000)}
