"""`surecount monitor` serves every metric of a real pipeline, and keeps serving when Flink is down."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import requests
from prometheus_client.parser import text_string_to_metric_families

from surecount._util.waiting import wait_until
from surecount.cluster.local.spec import JOBMANAGER, SUPERVISOR
from surecount.cluster.local.stack import Stack
from surecount.operate.doctor import CHECKS
from surecount.operate.monitor import catalog
from surecount.operate.monitor.catalog import METRICS, Metric
from surecount.operate.monitor.exporter import COSTLY_EVERY
from tests.support.commands import COMMAND, run_for
from tests.support.marked import marked_environment, processes_of
from tests.support.pipelines import PIPELINE, Load, Running, alter, running_stack

pytestmark = pytest.mark.release

WEEK_S = 604_800
# Python workers report their versions after their first records, so the second collection of costly facts has them.
# Costly facts are part of every COSTLY_EVERY-th collection, and a collection takes some seconds.
KNOWN_S = COSTLY_EVERY * 15.0
Served = dict[str, dict[tuple[str, ...], float]]
"""The values of each metric, by the values of its labels without ``pipeline``."""


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """A stack for this file only, because its Flink is killed."""
    running = Stack(tmp_path_factory.mktemp("monitored"), is_owned=True)
    with running_stack(running, request):
        yield running


@pytest.fixture
def no_jobs_left() -> None:
    """Replace the fixture that cancels jobs: when the test ends, Flink is down."""


def scrape(url: str, pipeline: str) -> Served:
    """Read all metrics, and check that they are of this pipeline."""
    answer = requests.get(url, timeout=10)
    answer.raise_for_status()
    order = {metric.name: metric.labels for metric in METRICS}
    found: Served = {}
    for family in text_string_to_metric_families(answer.text):
        for sample in family.samples:
            assert sample.labels["pipeline"] == pipeline
            labels = tuple(sample.labels[name] for name in order[sample.name][1:])
            found.setdefault(sample.name, {})[labels] = sample.value
    return found


def test_metrics_of_a_running_pipeline_and_without_flink(
    make: Callable[..., Running], load: Callable[..., Load], stack: Stack, tmp_path: Path
) -> None:
    run = make(PIPELINE)
    source = f"{run.pipeline.name}.in"
    alter(run.pipeline.kafka, source, "retention.ms", str(WEEK_S * 1000))
    run_for(run, "start")
    run_for(run, "backup", str(tmp_path / "backups" / "first"))
    load(run.pipeline, rate=500, keys=20, late=0.02, bad=0.02, disorder_ms=500)
    environment = marked_environment()
    audits = tmp_path / "audits"
    of_pipeline = (str(run.file), "--dir", str(stack.directory))
    follow = [*COMMAND, "audit", *of_pipeline, "--follow", "--state", str(audits)]
    watched = ("--backups", str(tmp_path / "backups"), "--audit", str(audits))
    command = [*COMMAND, "monitor", *of_pipeline, "--every", "1 s", "--listen", "127.0.0.1:0", *watched]
    with (
        subprocess.Popen(follow, stdout=subprocess.DEVNULL, env=environment) as audit,
        subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as monitor,
    ):
        try:
            assert monitor.stdout is not None
            line = monitor.stdout.readline()
            address = re.search(r"http://127\.0\.0\.1:\d+/metrics", line)
            assert address, line
            check_all_metrics(lambda: scrape(address[0], run.pipeline.name), source)
            check_without_flink(lambda: scrape(address[0], run.pipeline.name), stack)
            assert requests.get(address[0].replace("/metrics", "/healthz"), timeout=10).text == "ok\n"
            assert audit.poll() is None
            audit.terminate()
            audit.wait(30)
            monitor.terminate()
            assert monitor.wait(30) == 128 + signal.SIGTERM
            assert processes_of(environment) == []
        finally:
            for process in processes_of(environment):
                process.kill()


def missing_in(scraped: Served) -> set[str]:
    """The metrics that a scrape lacks, the checks that are unknown, and the counts that are still zero."""
    # This pipeline has no view and no spool.
    wanted = {metric.name for metric in METRICS if not metric.name.startswith(("surecount_view_", "surecount_spool_"))}
    unknown = {check for (check,), state in scraped.get(catalog.CHECK_STATE.name, {}).items() if state == 3}
    counts = {
        "verdicts": scraped.get(catalog.AUDIT_WINDOWS.name, {}).get(()),
        "rejects": scraped.get(catalog.RECENT.name, {}).get(("aggregate", "rejected")),
    }
    return (wanted - scraped.keys()) | unknown | {name for name, count in counts.items() if not count}


def check_all_metrics(served: Callable[[], Served], source: str) -> None:
    """Wait for a scrape that has all metrics, and check the values of that scrape.

    A later one may lack the retention's headroom, which is absent whenever the job has read all records.
    """

    def complete_scrape() -> Served | None:
        scraped = served()
        return None if missing_in(scraped) else scraped

    found = wait_until(complete_scrape, KNOWN_S, "all metrics and checks", poll_s=1, seen=lambda: missing_in(served()))
    now = time.time()

    def value(metric: Metric, *labels: str) -> float:
        return found[metric.name][labels]

    states = found[catalog.CHECK_STATE.name]
    assert states.keys() == {(check.id,) for check in CHECKS}
    assert not {check: state for check, state in states.items() if state > 1}
    assert found[catalog.CLUSTER_UP.name] == {("flink",): 1, ("kafka",): 1}
    assert value(catalog.JOB_RUNNING, "aggregate") == value(catalog.JOB_EXPECTED, "aggregate") == 1
    for metric in (catalog.JOB_RESTARTS, catalog.FAILED_CHECKPOINTS):
        assert value(metric, "aggregate") == 0
    assert value(catalog.AUDIT_DIFFERENCES) == 0
    assert now - 120 < value(catalog.AUDIT_VERDICT) < now + 1
    for metric in (catalog.CHECKPOINT_TIME, catalog.SNAPSHOT_TIME, catalog.WATERMARK):
        assert now - 120 < value(metric, "aggregate") < now + 10, metric.name
    assert now - 60 < value(catalog.COLLECTED) < now + 1
    assert now - 2 * KNOWN_S < value(catalog.BACKUP_TIME) < now
    assert 0 < value(catalog.COLLECTION_SECONDS) < 60
    assert value(catalog.PENDING, "aggregate") >= 0
    assert 0 < value(catalog.RECENT, "aggregate", "rejected") < 0.1 * value(catalog.RECENT, "aggregate", "records")
    assert found[catalog.RETENTION_HEADROOM.name].keys() == {("aggregate", source)}
    assert WEEK_S - 600 < value(catalog.RETENTION_HEADROOM, "aggregate", source) < WEEK_S
    assert 0 <= value(catalog.OLDEST_TRANSACTION, "kafka") < 60
    for metric in (catalog.UNDER_REPLICATED, catalog.WITHOUT_LEADER):
        assert set(found[metric.name].values()) == {0}
        assert ("kafka", source) in found[metric.name]
    assert all(lag >= 0 for lag in found[catalog.READERS_BEHIND.name].values())


def check_without_flink(served: Callable[[], Served], stack: Stack) -> None:
    """Kill Flink and its supervisor. The metrics report it, and those of Kafka are still updated."""
    pids = stack.processes()
    for name in (SUPERVISOR, JOBMANAGER):
        os.kill(pids[name], signal.SIGKILL)
    up = {("flink",): 0, ("kafka",): 1}
    wait_until(lambda: served()[catalog.CLUSTER_UP.name] == up, 60, "the end of Flink", seen=served)
    found = served()
    assert found[catalog.CHECK_STATE.name]["running",] == 3
    assert found[catalog.CHECK_STATE.name]["in_sync",] == 0
    assert not {catalog.JOB_RUNNING.name, catalog.JOB_EXPECTED.name, catalog.CHECKPOINT_TIME.name} & found.keys()
    before = found[catalog.COLLECTED.name][()]
    wait_until(lambda: served()[catalog.COLLECTED.name][()] > before, 60, "a later collection")
