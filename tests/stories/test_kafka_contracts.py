"""The contracts of the simulated Kafka, on a real broker. Its clients reach it through a proxy that loses requests."""

from __future__ import annotations

import threading
from contextlib import closing, contextmanager

import pytest

from surecount.cluster.local import ports
from surecount.cluster.local.stack import Stack
from tests.behaviour.test_kafka_contracts import *  # noqa: F403
from tests.simulation.kafka.contract_broker import SETTINGS, ContractBroker
from tests.support.pipelines import running_stack
from tests.support.proxy import Break, Proxy

_LONGEST_OUTAGE_S = 5
# What the simulation does at once.
_PROMPT = {
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
    "offsets.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "1000",
    "log.cleaner.enable": "true",
    "log.cleaner.backoff.ms": "500",
    "log.cleaner.dedupe.buffer.size": "4000000",
}


@pytest.fixture(scope="module")
def real_broker(tmp_path_factory, request):
    @contextmanager
    def losing(loss, content):
        how = "answer" if loss == "answer" else "cut"
        fault = proxy.once(Break(content, how, strike=lambda _: setattr(proxy, "is_down", True)))
        # Some calls of the client have no time-out, and not even a signal ends them.
        (end := threading.Timer(_LONGEST_OUTAGE_S, setattr, (proxy, "is_down", False))).start()
        try:
            yield
        finally:
            end.cancel()
            proxy.is_down = False
        assert fault.happened.is_set()

    stack = Stack(tmp_path_factory.mktemp("contracts"), is_owned=True)
    port = ports.pick(set())
    with closing(Proxy(port)) as proxy:
        address = f"{ports.HOST}:{proxy.port}"
        settings = {**SETTINGS, **_PROMPT, "advertised.listeners": f"PLAINTEXT://{address}"}
        with running_stack(stack, request, settings, flink=False, kafka_port=port):
            yield ContractBroker(address, losing, clean=lambda: None)


@pytest.fixture
def broker(real_broker):
    yield real_broker
    real_broker.close_consumers()
