from __future__ import annotations

from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import ConsumerGroupListing, ListConsumerGroupsResult

from surecount.cluster.kafka import admin, clients
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.model.config import Kafka


def test_an_admin_client_ends_with_its_last_reference(monkeypatch: pytest.MonkeyPatch) -> None:
    """A process that runs for months asks Kafka every few seconds, and each client has four threads."""

    def threads() -> int:
        return len([*Path("/proc/self/task").iterdir()])

    monkeypatch.setattr(admin, "_FIRST_TIMEOUT_S", 0.1)
    monkeypatch.setattr(clients, "TIMEOUT_S", 0.1)
    before = threads()
    for _ in range(3):
        Admin(Kafka(bootstrap_servers="127.0.0.1:9"))
    with pytest.raises(NoBrokerError):
        Admin(Kafka(bootstrap_servers="127.0.0.1:9")).metadata()
    assert threads() <= before + 1


def admin_that_hears(monkeypatch, errors):
    """Each listing of groups has the next of ``errors``. The client puts them into its result, and raises none."""

    class Client:
        def poll(self, _timeout):
            return 0

        def list_consumer_groups(self, **_options):
            future = Future()
            future.set_result(ListConsumerGroupsResult([ConsumerGroupListing("spool", True)], errors.pop(0)))
            return future

    monkeypatch.setattr(clients, "in_use", replace(clients.in_use, admin=lambda *_, **__: Client()))
    return Admin(Kafka(bootstrap_servers="127.0.0.1:9"))


@pytest.mark.parametrize("code", [KafkaError._TIMED_OUT, KafkaError.COORDINATOR_LOAD_IN_PROGRESS])
def test_groups_are_listed_again_if_a_broker_has_failed(monkeypatch, code):
    assert admin_that_hears(monkeypatch, [[KafkaError(code)], []]).groups() == ["spool"]


def test_a_broker_that_keeps_failing_to_list_its_groups_is_an_error_with_its_reason(monkeypatch):
    failure = [KafkaError(KafkaError._TIMED_OUT, "ListGroups timed out")]
    with pytest.raises(NoBrokerError, match="ListGroups timed out"):
        admin_that_hears(monkeypatch, [failure, failure]).groups()
