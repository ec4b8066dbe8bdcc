"""A user's decode function: commands find it from any folder, and a slow one does not delay checkpoints."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from surecount.cli import templates
from surecount.cluster.kafka import clients
from tests.support.commands import run_command
from tests.support.pipelines import PIPELINE, Running, results
from tests.support.projects import write_packages

pytestmark = pytest.mark.release

NOW = 1_700_000_000_000


def test_commands_and_workers_find_the_function_from_any_folder(make: Callable[..., Running], tmp_path: Path) -> None:
    """The function is that of `surecount new metrics`. The job has a module ``udfs.metrics``, too."""
    run = make(PIPELINE.replace('topics = ["NAME.in"]', 'topics = ["NAME.in"]\ndecode = "udfs.metrics:decode_fast"'))
    templates.write(tmp_path, "metrics")
    good = [f"{NOW + number},{('ada', 'bob', 'cyd')[number % 3]},{number}" for number in range(30)]
    bad = ["junk", f"{NOW},bob,x"]
    (tmp_path / "lines.csv").write_text("".join(f"{line}\n" for line in good + bad))
    other_folder = tmp_path / "elsewhere"
    other_folder.mkdir()
    write_packages(other_folder)
    (other_folder / "aggregate.py").write_text("raise SystemExit('this is not the job')\n")
    options = (str(run.file), "--dir", str(run.stack.directory), "--bounded")
    run_command(other_folder, "check", str(run.file))
    run_command(other_folder, "send", str(run.file), str(tmp_path / "lines.csv"))
    run_command(other_folder, "submit", *options)
    output = run_command(other_folder, "audit", *options)
    assert "books balance: 32 records in = 30 in results + 0 in corrections + 2 rejected" in output
    sums = {result["key"]["customer"]: result["sum"]["amount"] for result in results(run)}
    assert sums == {"ada": 135, "bob": 145, "cyd": 155}
    rejects = {message.value().decode(): dict(message.headers()) for message in run.read(run.pipeline.topics.rejects)}
    assert sorted(rejects) == sorted(bad)
    assert {headers["surecount.reason"] for headers in rejects.values()} == {b"decode_failed"}
    assert b"x" in rejects[bad[1]]["surecount.detail"]


SLOW = """
import time

def decode(value):
    time.sleep(0.001)
    return {"ts": int(value), "customer": "c", "amount": 1}
"""


def test_a_slow_function_does_not_delay_checkpoints(make: Callable[..., Running]) -> None:
    """A batch takes over 1 s. A fast function gets eight at once, which would delay a checkpoint by about 9 s."""
    settings = "[performance]\nbatch_records = 1000\n\n[[aggregate]]"
    pipeline = PIPELINE.replace('topics = ["NAME.in"]', 'topics = ["NAME.in"]\ndecode = "NAME_slow:decode"')
    run = make(pipeline.replace("[[aggregate]]", settings, 1), partitions=1)
    (run.file.parent / f"{run.pipeline.name}_slow.py").write_text(SLOW)
    producer = Producer(clients.properties(run.pipeline.kafka))
    for number in range(10_000):
        producer.produce(f"{run.pipeline.name}.in", b"%d" % (NOW + number))
    producer.flush()

    jobs = run.submit_all(bounded=True)

    for job in jobs.values():
        taken = run.flink.checkpoints(job)
        assert run.failures(job) == []
        assert taken["summary"]["end_to_end_duration"]["max"] < 5_000
