"""A live meter runs unattended while its secrets rotate, on a broker that forgets ids and offsets within a minute."""

import json
import time
from contextlib import ExitStack, contextmanager

import psutil
import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.local.stack import Stack
from tests.support import oauth, reference_meter
from tests.support.commands import run_for
from tests.support.pipelines import running_stack
from tests.support.unattended import heap
from tests.support.unattended.meter import Meter
from tests.support.unattended.rotation import ClientRotation, Rotation
from tests.support.unattended.usage import Usage, cpu_seconds

pytestmark = pytest.mark.soak

TOKEN_S = 60
SAMPLE_S = 20
CLOSING_S = 180
IDLE_S = 310
"""That covers one of the monitor's costly collections."""
BROKER = {
    "transactional.id.expiration.ms": "60000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "5000",
    "producer.id.expiration.ms": "60000",
    "producer.id.expiration.check.interval.ms": "5000",
    "offsets.retention.minutes": "1",
    "offsets.retention.check.interval.ms": "5000",
    # So clients meet each new certificate and password.
    "connections.max.idle.ms": "30000",
    "listener.name.clients.scram-sha-512.connections.max.reauth.ms": "40000",
}


@contextmanager
def live_meter(folder, request, login):
    stack, tokens, settings = Stack(folder / "stack", is_owned=True), None, BROKER
    with ExitStack() as running:
        running.enter_context(heap.fixed())
        if login == "tokens":
            tokens = running.enter_context(oauth.token_server(folder, TOKEN_S))
            settings = running.enter_context(oauth.brokers(tokens, BROKER))
        running.enter_context(running_stack(stack, request, settings, slots=1, secure=True))
        if login == "certificate":
            rotation = ClientRotation(stack, folder)
            meter = Meter(stack, rotation.kafka, folder)
        else:
            meter = Meter(stack, tokens.client(stack, oauth.USER) if tokens else stack.kafka, folder)
            rotation = Rotation(stack, tokens, meter.page_token)
        running.enter_context(meter.running())
        running.callback(lambda: print(meter.logs()))
        yield meter, tokens, rotation


def live(meter, tokens, rotation, rotations, samples_for_each):
    """Old secrets are withdrawn halfway between two rotations."""
    usage = Usage()
    for step in [rotation.add_new, rotation.withdraw_old] * rotations:
        step()
        for _ in range(samples_for_each // 2):
            issued = len(tokens.issued) if tokens else 0
            meter.send_for(SAMPLE_S)
            usage.sample(meter.pids())
            if tokens:
                usage.add("all", "tokens", (len(tokens.issued) - issued) * 60 / SAMPLE_S)
        usage.add("kafka-1", "heap MiB", heap.live_mib(meter.pids()["kafka-1"]))
        meter.run.file.with_name("usage.txt").write_text(str(usage))
    print(usage)
    return usage


def check_books(meter):
    def counted():
        report, _ = json.JSONDecoder().raw_decode(run_for(meter.run, "audit", "--json"))
        return report["ingest"]["clean"]

    wait_until(lambda: counted() == meter.events, 900, f"{meter.events} events in books that balance", seen=counted)
    assert meter.get("page", f"v1/{reference_meter.MONTHLY[0]}").ok
    assert meter.get("metrics", "healthz").ok


def idle_cores(meter):
    """A figure for the docs, and no condition of the test."""
    serve = psutil.Process(meter.pids()["serve"])
    time.sleep(CLOSING_S)
    before_s = cpu_seconds(serve)
    time.sleep(IDLE_S)
    return (cpu_seconds(serve) - before_s) / IDLE_S


def restarts(meter):
    flink = meter.run.flink
    return [failure.cause for failure in flink.failures(flink.running(meter.run.job.name).id, 16)]


@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("login", ["password", "tokens", "certificate"])
def test_nothing_restarts_when_secrets_rotate(tmp_path, request, login):
    with live_meter(tmp_path, request, login) as (meter, tokens, rotation):
        live(meter, tokens, rotation, rotations=2, samples_for_each=4)
        check_books(meter)
        print(f"idle serve: {idle_cores(meter):.3f} cores")
        assert restarts(meter) == []
        assert "starts again" not in meter.logs()


@pytest.mark.timeout(9_600)
def test_nothing_grows_in_the_second_hour(tmp_path, request):
    with live_meter(tmp_path, request, "tokens") as (meter, tokens, rotation):
        usage = live(meter, tokens, rotation, rotations=12, samples_for_each=30)
        check_books(meter)
        print(f"{meter.events:,} events; {len(tokens.issued):,} tokens, {tokens.refused:,} refused; {restarts(meter)}")
        print(f"idle serve: {idle_cores(meter):.3f} cores")
        assert usage.growing() == []
        assert restarts(meter) == []
        assert "starts again" not in meter.logs()
