"""The lifecycle of a job whose snapshots are on a real S3 server. Only the cluster has Flink's plugins."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.cluster.flink.snapshots import CHECKPOINT_DIR, SAVEPOINT_DIR, maker, read
from surecount.cluster.flink.storage import Folder
from surecount.cluster.local import flink as local_flink
from surecount.cluster.local import prerequisites
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.operate.doctor.storage_rules import ask_checkpoints
from surecount.operate.lifecycle import backup as backups
from tests.released.tools import java_17
from tests.support.commands import run_command, run_for, run_json
from tests.support.pipelines import PIPELINE, Load, Running, changed, life_of, running_stack
from tests.support.s3 import OPERATOR, READER, S3Server, needs_s3, s3_server

pytestmark = [needs_s3]

WAIT_S = 300


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[S3Server]:
    with s3_server(tmp_path_factory.mktemp("s3")) as server, server.exported():
        yield server


@pytest.fixture(scope="module")
def stack(s3: S3Server, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """A stack as Flink's documentation recommends it: Presto's plugin and entropy for checkpoints, else Hadoop's."""
    plugins = tmp_path_factory.mktemp("plugins")
    s3.install_plugins(plugins, "hadoop", "presto")
    settings = {
        **s3.flink_settings("s3a"),
        CHECKPOINT_DIR: s3.uri("_entropy_/checkpoints", "s3p"),
        "s3.entropy.key": "_entropy_",
        # The offsets are in files, as with many partitions, and not within _metadata.
        "execution.checkpointing.data-inline-threshold": "0",
        # In an outage, checkpoints fail at once, and not after minutes.
        "presto.s3.max-error-retries": "1",
        "presto.s3.max-client-retries": "0",
    }
    own_settings, own_variables = local_flink.stack_settings, local_flink._flink_variables
    running = Stack(tmp_path_factory.mktemp("stack"), is_owned=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(local_flink, "stack_settings", lambda *a, **k: own_settings(*a, **k) | settings)
        patch.setattr(
            local_flink, "_flink_variables", lambda *a: own_variables(*a) | {"FLINK_PLUGINS_DIR": str(plugins)}
        )
        # Both plugins fail on Java 25.
        patch.setattr(prerequisites, "JAVA_VERSION", 17)
        patch.setenv("JAVA_HOME", str(java_17()))
        with running_stack(running, request):
            patch.undo()
            yield running


def job_id(run: Running) -> str:
    running = run.flink.running(run.job.name)
    assert running is not None
    return running.id


def counts(run: Running) -> dict[str, int]:
    return dict(run.flink.checkpoints(job_id(run))["counts"])


def wait_for_checkpoints(run: Running) -> None:
    before = counts(run)["completed"]
    wait_until(lambda: counts(run)["completed"] >= before + 2, WAIT_S, "checkpoints", seen=lambda: counts(run))


def kill_flink(stack: Stack) -> None:
    """Kill the JobManager and the TaskManager, and wait until their successors are in service, without the job."""
    pids = stack.processes()
    for name in ("jobmanager", "taskmanager-1"):
        os.kill(pids[name], signal.SIGKILL)

    def is_back() -> bool:
        flink = Flink(stack.flink_url)
        try:
            return not flink.jobs() and flink.free_slots() > 0
        except SurecountError:
            return False

    wait_until(is_back, WAIT_S, "Flink to be back")


def started(make: Callable[..., Running], load: Callable[..., Load]) -> tuple[Running, Load]:
    run = make(PIPELINE.replace('interval = "1 s"', 'interval = "3 s"'))
    assert not [*Path(run.stack.flink_env()["FLINK_PLUGINS_DIR"]).glob("*s3*")]
    run_for(run, "submit")
    feeding = load(run.pipeline, rate=100, keys=20, disorder_ms=500, bad=0.01, seed=39)
    wait_for_checkpoints(run)
    return run, feeding


def check_books(run: Running, feeding: Load) -> None:
    sent = feeding.end()
    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
    assert report.books[0].records_in == sent.records
    assert report.books[0].results > 0
    again = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert (again.balanced, again.basis.read, again.notes) == (True, 0, report.notes)  # its subtotals are on S3, too


def check_secrets(run: Running, s3: S3Server, *texts: str) -> None:
    """No key is in the ledger, in a log or in ``texts``. The endpoint is only in logs, as a setting of Flink."""
    ledger = Folder(run.flink.settings()[SAVEPOINT_DIR]).folder(LEDGER).folder(run.job.name)
    ours = {name: ledger.read(name).decode() for name in ledger.files() if name.endswith(".json")}
    ours["texts"] = "\n".join(texts)
    logs = {file.name: file.read_text(errors="replace") for file in run.stack.logs_dir.iterdir() if file.is_file()}
    assert not [name for name, text in ours.items() if s3.endpoint.removeprefix("http://") in text]
    keys = [*OPERATOR.values(), *READER.values(), "AWS_ENDPOINT_URL="]
    assert not [name for name, text in (ours | logs).items() if any(key in text for key in keys)]


def test_books_balance_after_an_outage_of_the_store_a_kill_and_a_rescale(
    s3: S3Server, make: Callable[..., Running], load: Callable[..., Load]
) -> None:
    run, feeding = started(make, load)
    first, failed = job_id(run), counts(run)["failed"]
    with s3.down():
        refusal = run_for(run, "stop", expect=2)
        assert "was not stopped" in refusal
        wait_until(lambda: counts(run)["failed"] > failed, WAIT_S, "a checkpoint to fail")
    wait_for_checkpoints(run)
    assert job_id(run) == first
    checkpoints = s3.uri(f"checkpoints/{first}/chk-", "s3p")
    assert ask_checkpoints(run.pipeline, run.flink)[run.job.name].startswith(checkpoints)

    kill_flink(run.stack)
    run_for(run, "start")
    assert life_of(run).ledger(run.job).runs()[-1].snapshot.startswith(checkpoints)
    assert [key for key in s3.objects() if f"/checkpoints/{first}/" in key], "no state has entropy in its path"
    run_for(run, "rescale", "--parallelism", "2")
    check_books(run, feeding)
    check_secrets(run, s3, refusal)

    prune = ("snapshots", "prune", run.file.name, "--dir", str(run.stack.directory), "--keep", "1", "--json")
    removed = {row["path"] for row in json.loads(run_command(run.file.parent, *prune))}
    assert s3.uri(f"checkpoints/{first}", "s3p") in removed
    assert not s3.objects(f"checkpoints/{first}")


def test_books_balance_after_a_stop_an_upgrade_and_a_backup(
    s3: S3Server, make: Callable[..., Running], load: Callable[..., Load]
) -> None:
    run, feeding = started(make, load)

    # Commands that lack something leave the job alone.
    first = job_id(run)
    refusals = [run_for(run, "backup", "s3://no-such-bucket/backup", expect=2)]
    with s3.exported(**READER):
        refusals += [run_for(run, "stop", expect=2), run_for(run, "rescale", "--parallelism", "2", expect=2)]
    assert "no job was stopped" in refusals[0]
    assert all(f"{run.job.name} was not stopped" in refusal for refusal in refusals[1:])
    assert job_id(run) == first

    stopped = run_json(run, "stop")[0]["savepoint"]
    assert stopped.startswith(s3.uri("savepoints/savepoint-", "s3a"))
    run_for(run, "start", "--from", stopped.replace("s3a:", "s3:"))
    run = changed(run, run.file.read_text().replace('interval = "3 s"', 'interval = "4 s"'))
    assert "runs as" in run_for(run, "upgrade", "--yes", "--within", f"{WAIT_S} s")

    run_for(run, "backup", s3.uri("backups/first"))
    kept = Folder(s3.uri("backups/first"))
    copy = kept.folder(backups.SAVEPOINTS).folder(backups.load(kept).jobs["aggregate"].savepoint)
    runs = life_of(run).ledger(run.job).runs()
    assert runs[1].snapshot == stopped
    assert copy.files() == Folder(runs[-1].snapshot).files() != ["_metadata"]
    (copied,) = read(lambda: {copy.uri: maker(copy.uri, runs)}, run.stack.flink_env())
    assert copied.offsets == {(topic, partition): offset for topic, partition, offset in runs[-1].offsets} != {}
    check_books(run, feeding)
    check_secrets(run, s3, kept.read(backups.CONTENTS).decode(), *refusals)
