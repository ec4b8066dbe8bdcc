"""Real processes and a real Flink job run the audit's tasks, with the user's code, and may be killed."""

import json
import shutil

import psutil
import pytest
from confluent_kafka import Producer

from surecount.audit.run import audit
from surecount.audit.tasks import planner, pool
from surecount.cluster.kafka import clients
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from surecount.history.ledger import history
from surecount.history.stores import SUBTOTALS
from tests.support.commands import run_for
from tests.support.pipelines import PIPELINE

pytestmark = pytest.mark.release

INLINE = PIPELINE.replace("[source]", '[source]\nevent_id = "id"\ndeduplicate = "inline"')


def test_processes_change_no_book_and_hide_no_fault(make, monkeypatch):
    run = make(INLINE)
    generate(run.pipeline, Options(events=9_000, keys=20, bad=0.02, duplicates=0.05))
    run.submit(bounded=True)
    known = history(run.pipeline, run.flink)
    alone = audit(run.pipeline, history=known, bounded=True, fresh=True)
    monkeypatch.setattr(planner, "LEAST_OFFSETS", 1_000)
    monkeypatch.setattr(pool, "LEAST_COST", 50)
    monkeypatch.setattr(pool, "processes", lambda: 2)
    store = run.stack.savepoints_dir / SUBTOTALS / run.job.name
    before = {*psutil.Process().children()}

    def first_audit(**more):
        shutil.rmtree(store, ignore_errors=True)
        return audit(run.pipeline, history=known, bounded=True, **more)

    for is_fresh in (True, False):
        helped = first_audit(fresh=is_fresh)
        assert alone.balanced and helped.balanced, helped.summary()
        assert (helped.books, helped.ingest, helped.basis) == (alone.books, alone.ingest, alone.basis)
        assert bool([*store.glob("days/*-1-of-2.ids")]) != is_fresh

    def interrupt(_read, _all):
        if {*psutil.Process().children()} - before:
            raise KeyboardInterrupt

    monkeypatch.setattr(planner, "_PROGRESS_S", 0)
    with pytest.raises(KeyboardInterrupt):
        first_audit(on_progress=interrupt)
    assert {*psutil.Process().children()} <= before

    with monkeypatch.context() as patch:
        patch.setattr(pool, "_MAIN", "no_such_module")
        unhelped = first_audit()
    assert (unhelped.balanced, unhelped.books, unhelped.basis.stored) == (True, alone.books, 0)

    last = run.read(run.pipeline.topics.results)[-1]
    producer = Producer(clients.properties(run.pipeline.kafka))
    producer.produce(last.topic(), json.dumps(json.loads(last.value())), last.key(), last.partition())
    assert producer.flush(60) == 0
    assert not first_audit().balanced


DECODE = """
import json, os, signal, sys

def decode(value):
    if os.path.exists({trap!r}) and "pyflink" in sys.modules and "surecount.audit.tasks.work" in sys.modules:
        os.rename({trap!r}, {trap!r} + ".sprung")
        with open({trap!r} + ".sprung") as file:
            os.kill(int(file.read()), signal.SIGKILL)
        os._exit(1)
    return json.loads(value)
"""


def test_a_flink_job_has_the_verdict_of_one_process_after_a_killed_taskmanager(make, tmp_path):
    run = make(INLINE.replace("[source]", '[source]\ndecode = "NAME_trapped:decode"'))
    trap = tmp_path / "trap"
    (tmp_path / f"{run.pipeline.name}_trapped.py").write_text(DECODE.format(trap=str(trap)))
    producer = Producer(clients.properties(run.pipeline.kafka))
    for number in range(2_100):
        event = {"id": f"e{number % 2_000}", "ts": 1_700_000_000_000 + number % 2_000, "customer": "ada", "amount": 1}
        producer.produce(run.pipeline.first_topic, json.dumps(event))
    assert producer.flush(60) == 0
    run.submit(bounded=True)
    alone = json.loads(run_for(run, "audit", "--bounded", "--fresh", "--json"))
    trap.write_text(str(run.stack.taskmanagers()["taskmanager-1"]))

    said = run_for(run, "audit", "--bounded", "--parallelism", "2", "--json")

    assert "the audit's job has failed" in said
    report, _ = json.JSONDecoder().raw_decode(said[said.index("{") :])
    assert report | {"seconds": 0} == alone | {"seconds": 0}
    assert report["books"][0]["duplicates"] == 100
    store = run.stack.savepoints_dir / SUBTOTALS / run.job.name
    assert len([*store.glob("days/*-of-2.ids")]) >= 2
