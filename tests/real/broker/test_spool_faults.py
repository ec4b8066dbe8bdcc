"""Whatever is killed around a spool, each event that it acknowledged is in Kafka once and in order.

``SURECOUNT_SEED`` picks another run. Each run writes a table to chaos-reports.
"""

from __future__ import annotations

import gc
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

import psutil
import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.proofs.spools import audit_spools
from surecount.cluster.kafka import clients as kafka
from surecount.cluster.kafka.positioned_producer import PositionedProducer
from surecount.cluster.local.stack import Stack
from tests.support import planted_spools as planted
from tests.support import seeds
from tests.support.clients import Client, clients, wait_for
from tests.support.faults import frozen_broker, rounds
from tests.support.journals import Verdict, judge
from tests.support.power import cut_power, note_syncs
from tests.support.spool_faults import FAULTS, OTHERWISE, STEPS, Life, break_around, report
from tests.support.spool_processes import TIMEOUT_S, Act, At, Spools, freeze, kill, kill_slowly
from tests.support.threads import running_thread

pytestmark = pytest.mark.release

CLIENTS = 16
REPORTS = Path("chaos-reports")


def right_and_wrong(*plants: Act) -> pytest.MarkDecorator:
    """Run a test with the real spool. The soak also shows that it finds each planted fault."""
    return pytest.mark.parametrize("plant", [None, *(pytest.param(one, marks=pytest.mark.soak) for one in plants)])


@pytest.fixture
def spools(broker: Stack, tmp_path: Path) -> Iterator[Spools]:
    """A pipeline whose topics exist."""
    made = Spools(broker, tmp_path, f"t{time.time_ns()}")
    made.create_topics()
    yield made
    made.kill()


def judged(spools: Spools, senders: list[Client]) -> Verdict:
    """Compare the clients' journals with the topic."""
    return judge([one.journal for one in senders], spools.records())


@pytest.mark.parametrize(
    ("kills", "outage_s", "events_per_s"),
    [
        (2 * len(STEPS), 5.0, 1_000),
        pytest.param(500, 120.0, 5_000, marks=[pytest.mark.soak, pytest.mark.timeout(3_000)]),
    ],
)
def test_acknowledged_events_are_in_kafka_once(kills: int, outage_s: float, events_per_s: int, spools: Spools) -> None:
    seed = seeds.SEED
    chance, life, killed, faults = random.Random(seed), Life(spools), Counter[str](), Counter[str]()
    steps, began = rounds(STEPS, chance), time.monotonic()
    with clients(spools.client, CLIENTS, rate=events_per_s, seed=seed) as senders:
        with running_thread(break_around, life, outage_s, random.Random(f"faults {seed}"), faults) as breaking:
            while breaking.is_alive() and (killed.total() - killed[OTHERWISE] < kills or len(faults) < len(FAULTS)):
                step = life.end_at(next(steps), chance)
                killed[step] += 1
                print(f"kill {killed.total()}: {step}", flush=True)
        seconds = time.monotonic() - began
        spools.start()
    spools.kill()
    spools.drain()
    verdict = judged(spools, senders)
    REPORTS.mkdir(exist_ok=True)
    (REPORTS / f"spool-{seed}.md").write_text(report(seed, seconds, verdict, killed, faults))
    assert verdict.passed, f"{verdict}\n{spools.log}"
    account = spools.account()
    assert account.accepted == account.sent == verdict.found
    assert sum(one.repeated for one in senders) > 0
    books = audit_spools(spools.pipeline, timeout_s=TIMEOUT_S)
    assert books is not None and books.balanced, books


@right_and_wrong(planted.without_sync, planted.early_answers)
def test_the_power_fails_while_the_broker_is_away(plant: Act | None, spools: Spools, tmp_path: Path) -> None:
    plants = [partial(note_syncs, tmp_path / "syncs"), *filter(None, [plant])]
    with frozen_broker(spools.stack), clients(spools.client) as senders:
        spools.start(*plants, at=At("written", 30, kill_slowly)).join(TIMEOUT_S)
    cut_power(spools.folder, tmp_path / "syncs")
    spools.drain()
    verdict = judged(spools, senders)
    assert verdict.acknowledged
    assert (verdict.passed, verdict.lost > 0) == (plant is None, plant is not None), f"{verdict}\n{spools.log}"


@right_and_wrong(planted.position_apart)
def test_the_spool_is_killed_before_a_commit(plant: Act | None, spools: Spools) -> None:
    plants = filter(None, [plant])
    with clients(spools.client) as senders:
        # With the position apart, the fourth commit is that of the position after the first events.
        spools.start(*plants, at=At("produced", 4, kill)).join(TIMEOUT_S)
    spools.drain()
    verdict = judged(spools, senders)
    assert (verdict.passed, verdict.doubled > 0) == (plant is None, plant is not None), f"{verdict}\n{spools.log}"


@right_and_wrong(planted.without_fencing)
def test_a_frozen_spool_wakes_up_after_another_has_sent_its_events(plant: Act | None, spools: Spools) -> None:
    plants = [*filter(None, [plant])]
    with frozen_broker(spools.stack), clients(spools.client) as senders:
        spools.start()
        wait_for(senders, 500)
    spools.kill()
    zombie = spools.start(*plants, at=At("sending", 1, freeze), accepts=False)
    process = psutil.Process(zombie.pid)
    wait_until(lambda: process.status() == psutil.STATUS_STOPPED, TIMEOUT_S, "the spool to freeze")
    (spools.folder / "lock").unlink()  # as a network disk may lose it
    spools.drain(*plants)
    process.resume()
    zombie.join(TIMEOUT_S)
    verdict = judged(spools, senders)
    assert (verdict.passed, verdict.doubled > 0) == (plant is None, plant is not None), f"{verdict}\n{spools.log}"


def kafka_clients(pid: int) -> int:
    """Each client of librdkafka has one main thread."""
    names = []
    for file in Path(f"/proc/{pid}/task").glob("*/comm"):
        with suppress(OSError):  # the thread has ended
            names.append(file.read_text().strip())
    return names.count("rdk:main")


def delay_aborts() -> None:
    """An abort returns only after the spool has abandoned it, and has sent by a new producer."""
    has_sent = threading.Event()
    send = PositionedProducer.send

    class Delayed(Producer):
        def abort_transaction(self, timeout_s):
            has_sent.clear()
            has_sent.wait()
            super().abort_transaction(timeout_s)

    def send_and_tell(*arguments):
        send(*arguments)
        has_sent.set()

    PositionedProducer.send = send_and_tell
    kafka.in_use = replace(kafka.in_use, producer=Delayed)


@pytest.mark.parametrize("plants", [(), (delay_aborts,)], ids=["plain", "with an abandoned call"])
def test_no_client_stays_from_an_outage_with_records_under_way(plants: tuple[Act, ...], spools: Spools) -> None:
    with clients(spools.client, rate=200) as senders:
        process = psutil.Process(spools.start(gc.disable, *plants, at=At("sending", 2, freeze)).pid)
        wait_until(lambda: process.status() == psutil.STATUS_STOPPED, TIMEOUT_S, "the spool to freeze")
        with frozen_broker(spools.stack):
            process.resume()
            wait_until(lambda: "pathway main" in spools.log, TIMEOUT_S, "the spool to give up")
    spools.wait_until_sent()
    count = partial(kafka_clients, process.pid)
    wait_until(lambda: count() == 1, 30, "only the new producer to be left", seen=count)
    assert judged(spools, senders).passed
