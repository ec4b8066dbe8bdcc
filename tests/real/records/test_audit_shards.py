"""Three shards follow a live job through kills and a lost file, with limits so low that their store counts as large."""

import json
import random
import sys
import time
from contextlib import ExitStack

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.follow.id_files import SUFFIX
from surecount.audit.run import audit
from surecount.audit.subtotals.manifest import parse_checked
from surecount.audit.subtotals.volumes import volume_of
from surecount.cluster.kafka import clients
from surecount.history.ledger import history
from surecount.history.stores import SUBTOTALS
from tests.real.records.test_audit_tasks import INLINE
from tests.support.following import following, printed

NEW, COPIES, ROUNDS = 6_000, 100, 10
SMALL = """
import runpy
from surecount.audit.scratch import spill
from surecount.audit.follow import delegation, keeping
from surecount.audit.subtotals import volumes

spill.ROWS, volumes.OFFSETS = 100, 10_000
delegation.SHARED_OFFSETS = delegation.BACKLOG_OFFSETS = 2_000
keeping._LONGEST_TURN_S = delegation._PATIENCE_S = 10
runpy.run_module("surecount.cli.main", run_name="__main__")
"""


@pytest.mark.soak
@pytest.mark.timeout(1_800)
def test_shards_follow_a_job_with_old_copies_through_kills(make, tmp_path):
    run = make(INLINE)
    run.submit()
    store = run.stack.savepoints_dir / SUBTOTALS / run.job.name
    producer = Producer(clients.properties(run.pipeline.kafka))
    chance = random.Random(0)
    hosts = {shard: tmp_path / f"host{shard}" for shard in (1, 2, 3)}
    events, processes = [], {}

    def restart(shard):
        if shard in processes:
            processes[shard].kill()
            processes[shard].wait()
        hosts[shard].mkdir(exist_ok=True)
        started = following(run, hosts[shard], "--shard", f"{shard}/3", command=[sys.executable, "-c", SMALL])
        processes[shard] = running.enter_context(started)

    def send():
        event = {"ts": round(time.time() * 1000), "amount": 1}
        new = [json.dumps({"id": f"e{len(events) + at}", "customer": f"c{at % 50}", **event}) for at in range(NEW)]
        for value in (*new, *chance.sample(events or new, COPIES)):
            producer.produce(run.pipeline.first_topic, value)
        assert producer.flush(60) == 0
        events.extend(new)

    def are_ids_judged():
        for shard, process in processes.items():
            assert process.poll() is None, (hosts[shard] / "out").read_text()[-3_000:]
        heads = [parse_checked(file.read_bytes())["head"] for file in hosts[1].glob(f"*.{SUFFIX}/head.json")]
        judged = sum(sum(head["positions"][run.pipeline.first_topic]) for head in heads)
        return judged == len(events) // NEW * (NEW + COPIES)

    with ExitStack() as running:
        for shard in hosts:
            restart(shard)
        for number in range(ROUNDS):
            send()
            if number in (3, 5):
                restart(2 if number == 3 else 1)
            if number == 7:
                index = wait_until(lambda: next(store.glob("*.index"), None), 200, "a sealed volume")
                next(store.glob(f"{volume_of(index.name)}/*.zip")).unlink()
            wait_until(are_ids_judged, 300, "the ids", seen=lambda: (hosts[1] / "out").read_text()[-1_000:])

    assert not [line for host in hosts.values() for line in printed(host) if line["new_differences"] or line["notes"]]
    known = history(run.pipeline, run.flink)
    stored, fresh = (audit(run.pipeline, history=known, fresh=is_fresh) for is_fresh in (False, True))
    assert stored.balanced and stored.basis.stored > NEW * ROUNDS // 2
    assert (stored.ingest, stored.notes) == (fresh.ingest, fresh.notes)
