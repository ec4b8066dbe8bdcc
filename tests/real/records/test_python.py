"""surecount from Python on a real cluster: a program with a pipeline and a client, and a user's own jobs."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

import surecount as sc
from docs.python_reference import PAGE
from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.flink.bounded import wait_until_running
from surecount.cluster.flink.code import package_for
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local.layout import EXAMPLES
from surecount.cluster.local.stack import Stack
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support.commands import run_command
from tests.support.own_jobs import flink_run, produce
from tests.support.pipelines import PIPELINE, Running, changed, life_of, read_committed, send
from tests.support.projects import write_packages

pytestmark = [pytest.mark.release, pytest.mark.usefixtures("no_jobs_left")]
WAIT_S = 240


def from_page(title: str) -> str:
    """The code of a file on the reference page."""
    [code] = re.findall(rf'title="{title}"\n(.*?)^```', PAGE.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE)
    return code


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The working directory, with its own packages ``jobs`` and ``udfs``. Its modules are forgotten afterwards."""
    write_packages(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    yield tmp_path
    for name, module in [*sys.modules.items()]:
        if (getattr(module, "__file__", None) or "").startswith(str(tmp_path)):
            del sys.modules[name]


SHOP = """
from pathlib import Path

import surecount as sc
from udfs.decode import decode as read_line

PRICE = int(Path(__file__).with_name("price.txt").read_text())


def decode(value):
    event = read_line(value)
    return {**event, "amount": event["amount"] * PRICE}


pipeline = sc.Pipeline(
    name="client",
    kafka={"bootstrap_servers": "SERVERS"},
    source=sc.Source(topics=["client.in"], decode=decode, event_time={"field": "ts"}, files=["price.txt"]),
    aggregate=[sc.Aggregate(name="totals", key=["customer"], sum=["amount"], window="1 s")],
    checkpoint={"interval": "1 s"},
)
"""


def test_a_client_runs_a_python_pipeline_beside_the_users_packages(stack: Stack, project: Path) -> None:
    file, now = project / "shop.py", int(time.time()) * 1000 - 60_000
    file.write_text(SHOP.replace("SERVERS", stack.bootstrap_servers))
    (project / "price.txt").write_text("10")
    (project / "lines.txt").write_text(f"{now},ada,1\n{now + 1},ada,2\njunk\n")
    client = sc.Client(file, directory=stack.directory)
    with pytest.raises(sc.SurecountError, match=r"client\.in"):
        client.submit()

    assert client.send("lines.txt", partitions=1).records == 3
    [submitted] = client.submit()
    assert (submitted.state, client.status().is_running, client.status().problems) == ("RUNNING", True, ())
    assert [plan.changes for plan in client.upgrade(dry_run=True)] == [()]
    assert [*client.stop()] == ["aggregate"]
    assert not client.status().is_running
    with pytest.raises(sc.SurecountError, match="earlier run"):
        client.submit()
    produce(stack, "client.in", [f"{now + 2},ada,4", f"{now + 30_000},bob,1"])
    assert client.start()["aggregate"] != submitted.id

    pipeline = config.load(file)
    wait_until(lambda: read_committed(pipeline, pipeline.topics.results), WAIT_S, "a result")
    report = client.audit(timeout_s=WAIT_S)
    assert (report.balanced, dict(report.rejected_by_reason)) == (True, {"decode_failed": 1})
    client.update_view()
    [row] = client.query(key={"customer": "ada"}).rows
    assert (row["count"], row["sum"]) == (3, {"amount": 70})
    (project / "price.txt").write_text("20")
    assert "code: " in run_command(project, "upgrade", "shop.py", "--dry-run", "--dir", str(stack.directory))


READ_TO_WRITE = """
from pyflink.datastream import StreamExecutionEnvironment
from surecount import datastream

from ads import pipeline

environment = StreamExecutionEnvironment.get_execution_environment().set_parallelism(2)
environment.enable_checkpointing(1_000)
counted = datastream.aggregate(datastream.read(environment, pipeline, bounded=True))
datastream.write(counted)
counted.rejects.map(len).print()
environment.execute()
"""


def test_the_pipeline_of_the_reference_page_runs_from_read_to_write_in_a_users_job(stack: Stack, project: Path) -> None:
    (project / "ads.py").write_text(from_page("ads.py").replace("localhost:9092", stack.bootstrap_servers))
    (project / "job.py").write_text(READ_TO_WRITE)
    now, pipeline = int(time.time()) * 1000, config.load(project / "ads.py")
    topics.ensure_source(pipeline, 2)
    produce(stack, "ads.events", (json.dumps({"ts": now, "ad": f"a{n}", "cents": n}) for n in range(1, 5)))
    flink = Flink(stack.flink_url)

    job = flink_run(stack, project, "-pyfs", project / "ads.py", "-py", "job.py")

    wait_until(lambda: flink.state(job) == "FINISHED" or flink.cause(job), WAIT_S, "the job to end")
    assert not flink.cause(job)
    results = [json.loads(message.value()) for message in read_committed(pipeline, pipeline.topics.results)]
    assert {result["key"]["campaign"]: result["sum"]["cents"] for result in results} == {"spring": 3, "sale": 3}
    report = sc.Client("ads.py", directory=stack.directory).audit(bounded=True)
    assert (report.balanced, sum(report.rejected_by_reason.values())) == (True, 1)


def test_the_program_of_the_reference_page_counts_a_file(stack: Stack, project: Path) -> None:
    pipeline = from_page("ads.py").replace("localhost:9092", stack.bootstrap_servers).replace('"ads', '"page')
    (project / "ads.py").write_text(pipeline)
    (project / "count_ads.py").write_text(from_page("count_ads.py"))
    events = ({"ts": 1767225600000, "ad": f"a{n}", "cents": n} for n in range(1, 5))
    (project / "events.jsonl").write_text("".join(f"{json.dumps(event)}\n" for event in events))
    environment = os.environ | {"SURECOUNT_DIR": str(stack.directory)}
    command = [sys.executable, "count_ads.py"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.stdout.startswith("books balance: 4 records in"), done.stdout + done.stderr
    assert done.stdout.splitlines()[-2:] == ["sale 1 3", "spring 2 3"]


PRICES = """
import json
from pathlib import Path

def priced(value):
    return json.loads(value) | {"amount": int(Path(__file__).with_name("price.txt").read_text())}
"""


def test_the_aggregate_job_can_be_submitted_by_hand(make: Callable[..., Running], project: Path) -> None:
    run = make(PIPELINE, partitions=1)
    run = changed(run, run.file.read_text().replace("[source]", '[source]\ndecode = "prices:priced"'))
    send(run, 3, int(time.time()) * 1000)
    run.file.with_name("prices.py").write_text(PRICES)
    package_for(project / "code", run.file, run.pipeline)
    (project / "code" / "price.txt").write_text("20")  # only -pyfs has it, so the job must not ship another prices.py
    program = ("-py", PROJECT / "jobs" / "aggregate.py", "-pyfs", project / "code")

    job = flink_run(run.stack, project, *program, "--pipeline", run.file, "--bounded")

    wait_until(lambda: run.flink.state(job) == "FINISHED" or run.flink.cause(job), WAIT_S, "the job to end")
    results = [json.loads(result.value()) for result in run.read(run.pipeline.topics.results)]
    assert [(result["count"], result["sum"]["amount"]) for result in results] == [(3, 60)]
    assert [one.job_id for one in life_of(run).ledger(run.job).runs()] == [job]
    with pytest.raises(AssertionError, match="is started without state"):
        flink_run(run.stack, project, *program, "--pipeline", run.file, "--bounded")


def test_the_example_of_an_own_job_survives_a_kill_and_a_savepoint(stack: Stack, tmp_path: Path) -> None:
    totals = {"name": "a", "key": [], "window": "1 min"}
    names = {"results": "access.totals", "rejects": "access.rejects"}
    content = {"name": "access", "source": {"topics": ["access.log"]}, "aggregate": [totals], "topics": names}
    of_topics = config.parse(content | {"kafka": {"bootstrap_servers": stack.bootstrap_servers}}, "topics")
    topics.ensure_source(of_topics, 2)
    topics.ensure_outputs(of_topics)
    flink, first = Flink(stack.flink_url), int(time.time()) // 60 * 60 - 3_600
    expected = Counter[tuple[str, int, str]]()

    def send_step(step: int) -> None:
        """Send 90 s of requests, so that a window stays open, with one that is late and one that is bad."""
        requests = [(first + 90 * step + n // 10, f"site{n % 7}", n) for n in range(900)] + [(first, "site0", 1)]
        for ts, site, size in requests:
            expected.update({(site, ts // 60 * 60, "count"): 1, (site, ts // 60 * 60, "bytes"): size})
        produce(stack, "access.log", [*(" ".join(map(str, request)) for request in requests), f"bad {step}"])

    def wait_for_rejects(count: int) -> None:
        wait_until(lambda: len(_values(of_topics, "access.rejects")) >= count, WAIT_S, f"{count} committed rejects")

    def submit(*options: str) -> str:
        job = flink_run(stack, tmp_path, *options, "-py", EXAMPLES / "own_job" / "job.py", stack.bootstrap_servers)
        wait_until_running(flink, job)
        return job

    job = submit()
    send_step(0)
    wait_for_rejects(1)
    send_step(1)
    for pid in stack.taskmanagers().values():
        os.kill(pid, signal.SIGKILL)
    send_step(2)
    wait_for_rejects(3)
    assert flink.checkpoints(job)["counts"]["restored"] >= 1
    savepoint = flink.savepoint(job, WAIT_S, stop=True)
    wait_until(lambda: flink.state(job) == "FINISHED", WAIT_S, "the job to stop")
    send_step(3)
    submit("--fromSavepoint", savepoint)
    produce(stack, "access.log", [f"{first + 600} last 0"])

    def counted() -> Counter[tuple[str, int, str]]:
        found = Counter[tuple[str, int, str]]()
        for output in _values(of_topics, "access.totals"):
            window = output["key"]["site"], int(datetime.fromisoformat(output["start"]).timestamp())
            found.update({(*window, "count"): output["count"], (*window, "bytes"): output["sum"]["bytes"]})
        return found

    wait_for_rejects(4)
    wait_until(lambda: counted() >= expected, WAIT_S, "all windows", seen=lambda: expected - counted())
    assert {key: value for key, value in counted().items() if key[0] != "last"} == expected
    outputs = _values(of_topics, "access.totals")
    windows = Counter((output["key"]["site"], output["start"]) for output in outputs if "late_by_ms" not in output)
    assert set(windows.values()) == {1}
    assert any("late_by_ms" in output for output in outputs)
    assert sorted(json.loads(reject["value"])["site"] for reject in _values(of_topics, "access.rejects")) == [*"0123"]


def _values(pipeline: Pipeline, topic: str) -> list[Any]:
    return [json.loads(message.value()) for message in read_committed(pipeline, topic)]
