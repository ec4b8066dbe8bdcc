"""The properties of a transactional producer. tests/real/broker/test_send.py has its transactions."""

from __future__ import annotations

import pytest

from surecount.cluster.kafka.transactional_producer import TransactionalProducer
from surecount.errors import SurecountError
from surecount.model.config import Kafka


def producer(properties: dict[str, str]) -> TransactionalProducer:
    kafka = Kafka(bootstrap_servers="127.0.0.1:1", properties=properties)
    return TransactionalProducer(kafka, "shop.send", pytest.fail, defaults={"batch.size": 1}, settings={"linger.ms": 2})


def test_the_pipeline_file_overrides_defaults_but_no_setting_of_the_caller() -> None:
    found = producer({"batch.size": "7", "linger.ms": "7"})._config
    assert (found["batch.size"], found["linger.ms"]) == ("7", 2)


def test_a_property_that_does_not_go_with_transactions_is_named(monkeypatch) -> None:
    monkeypatch.setattr(TransactionalProducer, "_servers", lambda _: "127.0.0.1:1")
    with pytest.raises(SurecountError, match=r"cannot use these kafka\.properties: .*max\.in\.flight"):
        producer({"max.in.flight": "6"}).connect()
