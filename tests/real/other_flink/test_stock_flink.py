"""A Flink cluster that was not prepared for surecount: jobs bring their jars and settings, and leave nothing behind."""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
import zipfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink import job_jars
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.flink.rest_tls import CA, CERT, KEY
from surecount.cluster.kafka import clients, consumer_groups
from surecount.cluster.local import flink, python_workers
from surecount.cluster.local.layout import Layout, flink_home
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.control import Control
from tests.real.other_flink.test_rest import PASSWORD, keys  # noqa: F401  # a fixture
from tests.support.class_loaders import CLEAR_SOFT_REFERENCES, Kept, kept_by, remove_socket
from tests.support.commands import run_command
from tests.support.pipelines import PIPELINE, Running, changed, life_of, results
from tests.support.stock_flink import JOBMANAGER, TASKMANAGER, StockFlink, stock_flink

pytestmark = pytest.mark.release

WAIT_S = 240
OPEN_WINDOWS = PIPELINE.replace('idle_after = "5 s"', 'idle_after = "1 h"')
METRIC, RENAMED = "idleTimeMsPerSecond", "idleTimeOfVersion_2"
DYING = """
import json, os, pathlib

def decode(value):
    for death in pathlib.Path(DEATHS).iterdir():
        death.unlink()
        os._exit(3)
    return json.loads(value)
"""


@pytest.fixture(autouse=True)
def no_flink_home(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("FLINK_")]:
        monkeypatch.delenv(name)


@contextmanager
def fork_server(folder: Path) -> Iterator[dict[str, str]]:
    """Spare each restart of a job the imports of a new Python. Yields the TaskManager's environment for that."""
    layout = Layout(folder)
    layout.conf.mkdir(parents=True)
    python_workers.write_command(layout)
    environment = {"TMPDIR": str(folder), "PYTHON": str(layout.python)}
    with subprocess.Popen(python_workers.server_command(), env=os.environ | environment) as server:
        try:
            yield environment
        finally:
            server.kill()


@pytest.fixture(scope="module")
def shared(stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StockFlink]:
    """A stock cluster with the snapshot folders of the local stack, and some settings of its operator."""
    folder = tmp_path_factory.mktemp("stock")
    with fork_server(folder / "python") as environment:
        settings = {
            "execution.checkpointing.dir": stack.checkpoints_dir.as_uri(),
            "execution.checkpointing.savepoint-dir": stack.savepoints_dir.as_uri(),
            "execution.checkpointing.mode": "AT_LEAST_ONCE",
            "restart-strategy.exponential-delay.initial-backoff": "200 ms",
            "restart-strategy.exponential-delay.max-backoff": "200 ms",
            "restart-strategy.exponential-delay.attempts-before-reset-backoff": "100",
            "python.executable": environment["PYTHON"],
            "env.java.opts.jobmanager": CLEAR_SOFT_REFERENCES,
            "env.java.opts.taskmanager": CLEAR_SOFT_REFERENCES,
        }
        with stock_flink(folder / "flink", settings=settings, environment=environment) as cluster:
            yield cluster
            for role in (JOBMANAGER, TASKMANAGER):
                remove_socket(cluster.pid(role))


@pytest.fixture
def cluster(shared: StockFlink) -> Iterator[StockFlink]:
    yield shared
    cancel_all(Flink(shared.url))


def cancel_all(rest: Flink) -> None:
    for job in rest.jobs():
        if job.state in RUNNING_STATES:
            rest.cancel(job.id)
    wait_until(lambda: all(job.state not in RUNNING_STATES for job in rest.jobs()), WAIT_S, "all jobs to end")


def control(run: Running, cluster: StockFlink, lib: Path | None = None) -> Control:
    """Control a pipeline as commands do, with the jars of ``lib`` if it is given."""
    rest, environment = find_cluster(Path(), cluster.url)
    return Control(run.pipeline, run.file, rest, environment | ({"FLINK_LIB_DIR": str(lib)} if lib else {}))


def version_with(lib: Path, change: Callable[[str, bytes], bytes | None]) -> Path:
    """Fill ``lib`` with the client's jars. ``change`` returns each file of surecount's jar, or None to drop it."""
    flink.link_jars(lib)
    original = (lib / SURECOUNT_JAR).resolve()
    (lib / SURECOUNT_JAR).unlink()
    with zipfile.ZipFile(original) as source, zipfile.ZipFile(lib / SURECOUNT_JAR, "w") as target:
        for name in source.namelist():
            if (content := change(name, source.read(name))) is not None:
                target.writestr(name, content)
    return lib


def produce(run: Running, at_ms: int, codecs: tuple[str, ...] = ("zstd",)) -> int:
    """Send ten records with each codec, and return the offset after them."""
    ends = []
    for codec in codecs:
        producer = Producer({**clients.properties(run.pipeline.kafka), "compression.type": codec, "linger.ms": 500})
        value = json.dumps({"ts": at_ms, "customer": "c", "amount": 1, "compressible": "x" * 500})
        for _ in range(10):
            producer.produce(
                run.job.inputs[0], value, partition=0, on_delivery=lambda _, m: ends.append(m.offset() + 1)
            )
        producer.flush()
    return max(ends)


def count(run: Running, at_ms: int, codecs: tuple[str, ...] = ("zstd",)) -> None:
    """Send records, and wait until a checkpoint contains them."""
    await_checkpoint(run, produce(run, at_ms, codecs))


def await_checkpoint(run: Running, offset: int, timeout_s: float = WAIT_S) -> None:
    partition = (run.job.inputs[0], 0)

    def committed() -> int:
        return consumer_groups.committed(run.pipeline.kafka, run.job.group_id, [partition]).get(partition, 0)

    wait_until(lambda: committed() >= offset, timeout_s, f"a checkpoint at offset {offset}", seen=committed, poll_s=0.5)


def metric_of_jar(rest: Flink, job_id: str) -> str:
    """Which of the two names the running jar gives to a metric of its own."""

    def found() -> str | None:
        names = (name for vertex in rest.vertices(job_id) for name in rest.metric_names(job_id, vertex["id"]))
        ours = (name.rpartition(".")[2] for name in names if name.startswith("watermarks.split."))
        return next((name for name in ours if name in (METRIC, RENAMED)), None)

    return wait_until(found, WAIT_S, "the metrics of the job", poll_s=1)


def assert_balanced(run: Running, rest: Flink, first_ms: int, records: int) -> None:
    """Close the window of ``first_ms``, and check its result and the books."""
    count(run, first_ms + 20_000)
    (result,) = wait_until(lambda: results(run), WAIT_S, "the first window")
    assert result["count"] == records
    report = audit(run.pipeline, history=history(run.pipeline, rest))
    assert report.balanced, report.summary()


def test_a_job_moves_from_jars_in_lib_to_its_own_and_two_versions_run_side_by_side(
    make: Callable[..., Running], cluster: StockFlink, tmp_path: Path
) -> None:
    run, other, rest = make(OPEN_WINDOWS, partitions=1), make(OPEN_WINDOWS, partitions=1), Flink(cluster.url)
    at_ms = time.time_ns() // 1_000_000 - 60_000
    life_of(run).start([run.job])
    count(run, at_ms)
    life_of(run).stop([run.job])

    # The savepoint was written with the jars in lib.
    remote = (run.file.name, "--flink", cluster.url)
    run_command(tmp_path, "start", *remote)
    first = rest.running(run.job.name)
    assert first
    count(run, at_ms, ("zstd", "snappy", "lz4", "gzip"))
    config = rest.checkpoint_config(first.id) or {}
    assert (config["mode"], config["tolerable_failed_checkpoints"]) == ("exactly_once", 3)
    assert config["externalization"] == {"enabled": True, "delete_on_cancellation": False}
    assert "rocksdb" in config["state_backend"].lower()
    assert re.search(r"initialBackoffMS=200,.*attemptsBeforeResetBackoff=2147483647\b", cluster.output(JOBMANAGER))

    rows = {row["id"]: row for row in json.loads(run_command(tmp_path, "doctor", *remote, "--json"))}
    assert {"jars", "connector_versions", "checkpoint_retention", "checkpoint_mode", "state_backend"} <= {
        name for name, row in rows.items() if row["state"] == "ok"
    }
    assert rows["cluster_settings"]["state"] == rows["fatal_errors"]["state"] == "warn"
    assert "taskmanager.memory.task.off-heap.size is not set" in json.dumps(rows["cluster_settings"])

    second_version = version_with(tmp_path / "2", lambda _, content: content.replace(METRIC.encode(), RENAMED.encode()))
    (beside,) = control(other, cluster, second_version).submit([other.job])
    count(other, at_ms)
    assert (metric_of_jar(rest, first.id), metric_of_jar(rest, beside.id)) == (METRIC, RENAMED)
    rest.cancel(beside.id)

    assert control(run, cluster).plans([run.job])[0].changes == ()
    newer = control(run, cluster, second_version)
    (plan,) = newer.plans([run.job])
    assert [change.partition(":")[0] for change in plan.changes] == [f"jar {SURECOUNT_JAR}"]
    upgraded = newer.upgrade([plan], within_s=WAIT_S)[run.job]
    count(run, at_ms)
    assert metric_of_jar(rest, upgraded) == RENAMED

    # Only TaskManagers load this class, so the job is built and then fails. The rollback takes its jar from the ledger.
    without_class = version_with(tmp_path / "3", lambda name, content: None if "KafkaReaders" in name else content)
    broken = control(run, cluster, without_class)
    with pytest.raises(SurecountError, match=r"KafkaReaders(?s:.*)runs again as it did in run 3"):
        broken.upgrade(broken.plans([run.job]), within_s=WAIT_S)
    runs = broken.ledger(run.job).runs()
    assert job_jars.hashes(runs[4].versions) == job_jars.hashes(runs[2].versions) != job_jars.hashes(runs[3].versions)
    count(run, at_ms)
    assert metric_of_jar(rest, runs[4].job_id) == RENAMED

    assert_balanced(run, rest, at_ms, 70)

    cancel_all(rest)
    assert_nothing_is_kept(cluster)


def assert_nothing_is_kept(cluster: StockFlink) -> None:
    for role in (JOBMANAGER, TASKMANAGER):
        seen: list[Kept] = []

        def is_free(role: str = role, seen: list[Kept] = seen) -> bool:
            seen.append(kept_by(cluster.pid(role)))
            return seen[-1].loaders == 0

        wait_until(is_free, WAIT_S, f"the {role} to unload ended jobs", seen=seen.copy, poll_s=10)
        print(role, "without jobs:", seen)


@pytest.mark.parametrize("restarts", [4, pytest.param(50, marks=[pytest.mark.soak, pytest.mark.timeout(3_600)])])
def test_restarts_leak_no_class_loader(make: Callable[..., Running], cluster: StockFlink, restarts: int) -> None:
    run = make(OPEN_WINDOWS, partitions=1)
    (deaths := run.file.with_name("deaths")).mkdir()
    run = with_decode(run, f"dying_{restarts}", DYING.replace("DEATHS", repr(str(deaths))))
    rest, at_ms = Flink(cluster.url), time.time_ns() // 1_000_000 - 60_000
    (job,) = control(run, cluster).submit([run.job])
    count(run, at_ms)

    def restart(times: int) -> Mapping[str, Kept]:
        """Let the worker die so many times, each time at its first record."""
        for number in range(times):
            (deaths / str(number)).touch()
        await_checkpoint(run, produce(run, at_ms), WAIT_S + 60 * times)
        return {role: kept_by(cluster.pid(role)) for role in (JOBMANAGER, TASKMANAGER)}

    before = restart(1)  # loads the classes that handle a failure
    after = restart(restarts)
    print(f"before {restarts} restarts: {before}\nafter: {after}")
    assert rest.checkpoints(job.id)["counts"]["restored"] > restarts
    for role, kept in after.items():
        assert 1 <= kept.loaders <= before[role].loaders, role
        assert kept.metaspace_mb < before[role].metaspace_mb + 10, role
        assert kept.admin_clients <= 2, role  # that of the source, and that of the sinks

    remove_socket(cluster.pid(TASKMANAGER))
    cluster.kill_taskmanager()
    cluster.start_taskmanager()
    assert_balanced(run, rest, at_ms, 30)


def test_a_job_that_fails_before_its_sinks_start_is_unloaded(make, cluster, tmp_path):
    # Only the first jobs of a TaskManager start the threads of its file cache.
    remove_socket(cluster.pid(TASKMANAGER))
    cluster.kill_taskmanager()
    cluster.start_taskmanager()
    run = make(OPEN_WINDOWS, partitions=1)
    # Each writer starts after its committer.
    broken = version_with(tmp_path / "lib", lambda name, content: None if "RecoveringCommitter" in name else content)

    with pytest.raises(SurecountError, match="RecoveringCommitter"):
        control(run, cluster, broken).submit([run.job])
    cancel_all(Flink(cluster.url))

    assert_nothing_is_kept(cluster)


def with_decode(run: Running, module: str, source: str) -> Running:
    run.file.with_name(f"{module}.py").write_text(source)
    return changed(run, run.file.read_text().replace("[source]", f'[source]\ndecode = "{module}:decode"'))


def test_pem_files_suffice_for_tls_and_flink_python_may_be_in_lib(
    make: Callable[..., Running],
    keys: Path,  # noqa: F811
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    run = make(PIPELINE, partitions=1)
    produce(run, time.time_ns() // 1_000_000)
    for name, file in {CA: "ca.pem", CERT: "client.pem", KEY: "client.key"}.items():
        monkeypatch.setenv(name, str(keys / file))
    tls = {
        **dict.fromkeys(("enabled", "authentication-enabled"), "true"),
        **dict.fromkeys(("keystore-password", "key-password", "truststore-password"), PASSWORD),
        "keystore": str(keys / "server.p12"),
        "truststore": str(keys / "trust.p12"),
    }
    settings = {f"security.ssl.rest.{key}": value for key, value in tls.items()}
    with stock_flink(tmp_path / "flink", settings=settings, lib=[*flink_home().glob("opt/flink-python-*")]) as cluster:
        (scratch := tmp_path / "scratch").mkdir()
        monkeypatch.setenv("TMPDIR", str(scratch))
        run_command(tmp_path, "submit", run.file.name, "--flink", cluster.url, "--bounded")
    assert [result["count"] for result in results(run)] == [10]
    assert not [*scratch.iterdir()]  # no copy of the key is left
