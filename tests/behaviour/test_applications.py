"""A job that a launcher starts checks its own start, keeps its run ledger, and lets commands work beside it."""

from __future__ import annotations

import errno
import json
import re
import shutil
from itertools import count
from urllib.parse import urlsplit

import pytest

from surecount._util import clock
from surecount.cluster.flink import storage
from surecount.cluster.flink.outages import OutageError
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import CHECKPOINT_DIR, SAVEPOINT_DIR, Folders, lineage
from surecount.operate.lifecycle.launcher_rules import LAST_STATE
from tests.simulation.launcher import Launcher, RefusedError
from tests.support.pipelines import results

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "1 min"

[checkpoint]
interval = "10 s"

[[aggregate]]
name = "usage"
key = ["customer"]
sum = ["amount"]
window = "1 d"
"""
WITH_INGEST = PIPELINE.replace("idle_after", 'event_id = "id"\ndeduplicate = "ingest"\nidle_after')
FIRST_DAY = "--from", "2025-01-01", "--to", "2025-01-02"
DAY_MS = 86_400_000
_ids = count()


def send(run, number):
    for _ in range(number):
        event = {"id": f"e{next(_ids)}", "ts": clock.now_ms(), "customer": "ada", "country": "DE", "amount": 1}
        run.produce("shop.in", json.dumps(event))
    assert run.cluster.settle()


def end_day(run):
    """Let the day's windows close, and return what all results have counted."""
    run.world.advance(DAY_MS + 600_000)
    assert run.cluster.settle()
    return sum(result["count"] for result in results(run))


def runs(run):
    return Ledger(Folders.of(run.flink).savepoints, "shop.aggregate").runs()


def edit(run, old, new):
    run.file.write_text(run.file.read_text().replace(old, new))


def proven_count(run):
    done = run.attempt("close", *FIRST_DAY, "--name", "day", "--json")
    assert done.code == 0, done.err
    closed = done.json()
    assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
    return closed["totals"]["usage"]["count"]


def refusal(launcher, *arguments, **options):
    with pytest.raises(RefusedError) as refused:
        launcher.deploy(*arguments, **options)
    return str(refused.value)


@pytest.fixture
def run(simulate):
    return simulate(PIPELINE)


@pytest.fixture
def launcher(run):
    """An application that has read 5 events."""
    started = Launcher(run)
    started.deploy()
    send(run, 5)
    return started


@pytest.mark.parametrize("has_results", [False, True])
def test_a_start_without_state_is_refused_and_its_cure_counts_once(run, launcher, has_results):
    if has_results:
        end_day(run)
    said = refusal(launcher)
    assert "spec.job.initialSavepointPath" in said
    assert "without Kubernetes, name the snapshot with --fromSavepoint as the first option" in said
    launcher.deploy(said.partition("start it from ")[2].partition(";")[0])
    assert end_day(run) == 5
    assert proven_count(run) == 5


@pytest.mark.usefixtures("launcher")
def test_a_close_that_misses_the_cluster_names_the_option_that_proves_it(run, tmp_path):
    end_day(run)
    missed = run.attempt("close", *FIRST_DAY, "--name", "missed", "--dir", tmp_path / "no stack")
    assert (missed.code, "name its cluster with --flink" in missed.err) == (2, True)
    assert proven_count(run) == 5


def test_an_accepted_code_does_not_accept_the_next_start(run, launcher):
    launcher.deploy(accept=["not_newest"])
    send(run, 1)
    assert "--accept not_newest@3:" in refusal(launcher, accept=["not_newest"])
    launcher.deploy(accept=["not_newest@3"])
    send(run, 1)
    assert "--accept not_newest@4:" in refusal(launcher, accept=["not_newest@3"])


@pytest.mark.parametrize("is_last_state", [False, True])
def test_a_changed_key_is_refused(run, launcher, is_last_state):
    savepoint = LAST_STATE if is_last_state else launcher.suspend()
    edit(run, '["customer"]', '["country"]')
    assert "aggregate 'usage' had key" in refusal(launcher, savepoint, keeps_id=is_last_state)
    assert len(runs(run)) == 1


def test_an_older_savepoint_is_refused(run, launcher):
    first = launcher.suspend()
    launcher.deploy(first)
    send(run, 1)
    assert re.search(r"it is savepoint \d+ of run 1, but checkpoint \d+ of run 2 is newer", refusal(launcher, first))


def test_runs_that_share_a_job_id_keep_their_own_snapshots_and_rules(run, launcher):
    savepoint = launcher.suspend()
    launcher.deploy(savepoint)
    for given in (LAST_STATE, savepoint, None):  # Flink ignores each of them
        send(run, 1)
        run.flink.savepoint(launcher.job_id, 60, stop=False)
        launcher.deploy(given, keeps_id=True, parallelism=2)
        assert "/chk-" in runs(run)[-1].snapshot
    assert [(one.number, one.offsets[0][2]) for one in lineage(runs(run))[1:]] == [(2, 5), (3, 6), (4, 7), (5, 8)]
    run.command("snapshots prune", "--keep", 1)
    launcher.deploy(LAST_STATE, keeps_id=True)
    assert end_day(run) == 8
    assert proven_count(run) == 8


def test_prune_keeps_the_origin_of_a_job_on_another_cluster_until_its_first_checkpoint(run, launcher):
    origin = launcher.suspend()
    edit(run, '"10 s"', '"5 min"')
    launcher.deploy(origin)
    run.flink.savepoint(launcher.job_id, 60, stop=False)
    launcher.hide()
    shutil.rmtree(run.stack.checkpoints_dir / launcher.job_id)  # as before its first one
    assert origin not in run.command("snapshots prune", "--keep", 1)
    send(run, 1)
    assert origin in run.command("snapshots prune", "--keep", 1)


def test_a_jobmanager_that_dies_before_it_submits_adds_no_run(run, launcher, monkeypatch):
    savepoint = launcher.suspend()
    with monkeypatch.context() as patch:
        patch.setattr(launcher, "_submit", lambda *_: None)
        launcher.deploy(savepoint, accept=["drained"])
    launcher.deploy(savepoint, keeps_id=True, accept=["drained"])
    assert [one.accepted for one in runs(run)] == [(), ("drained",)]


@pytest.mark.parametrize("snapshot", ["savepoint", "renamed", "last state"])
def test_an_application_without_a_ledger_continues_and_its_past_stays_marked(run, snapshot):
    launcher = Launcher(run)
    launcher.deploy_without_ledger()
    send(run, 5)
    path = LAST_STATE if snapshot == "last state" else launcher.suspend()
    if snapshot == "renamed":
        path = shutil.move(path.removeprefix("file://"), run.world.folder / "kept")
    launcher.deploy(str(path), keeps_id=snapshot == "last state")
    send(run, 2)
    assert [one.placement for one in runs(run)] == ["hashed", "hashed"]
    launcher.deploy(launcher.suspend())
    assert end_day(run) == 7
    assert "`surecount recount" in run.command("close", *FIRST_DAY, "--name", "day", expect=1)
    run.command("recount", *FIRST_DAY, "--reason", "before the ledger", "--yes")
    assert proven_count(run) == 7


def test_a_snapshot_from_before_the_ledger_is_refused_later(run):
    launcher = Launcher(run)
    launcher.deploy_without_ledger()
    old = launcher.suspend()
    launcher.deploy_without_ledger(old)
    launcher.deploy(launcher.suspend())
    assert "older than run 2" in refusal(launcher, old)


def test_an_application_waits_for_its_source_topic(run, monkeypatch):
    kafka, sleep = run.world.kafka, clock.sleep
    kafka.delete_topic("shop.in")

    def create_meanwhile(seconds):
        if "shop.in" not in kafka.topics:
            kafka.create_topic("shop.in")
        sleep(seconds)

    monkeypatch.setattr(clock, "sleep", create_meanwhile)
    Launcher(run).deploy()
    send(run, 5)
    assert end_day(run) == 5


def test_a_failed_check_refuses_a_first_run_and_its_accepted_period_is_not_proven(run):
    run.world.kafka.topics["shop.in"].own["cleanup.policy"] = "compact"
    launcher = Launcher(run)
    assert "raw_topics: shop.in has cleanup.policy=compact" in refusal(launcher)
    assert runs(run) == []
    launcher.deploy(accept=["compacted_source"])
    run.produce("shop.in", json.dumps({"ts": clock.now_ms(), "customer": "ada", "amount": 1}), key="ada")
    assert end_day(run) == 1
    closed = run.attempt("close", *FIRST_DAY, "--name", "day", "--json")
    assert "is compacted" in str(closed.json()["audit"]["unproven"] if closed.code == 0 else closed.err)


def test_a_failed_check_keeps_no_later_run_down(run, launcher):
    run.world.kafka.topics["shop.in"].own["cleanup.policy"] = "compact"
    launcher.deploy(launcher.suspend())
    assert any(note.startswith("warning: raw_topics: shop.in has cleanup.policy=compact") for note in launcher.notes)


def test_a_first_run_is_refused_only_for_settings_that_it_would_have(run):
    hazards = {"restart-strategy.type": "none", "execution.checkpointing.mode": "AT_LEAST_ONCE"}
    own_job = Launcher(run, uid_prefix="shop.")
    own_job.own_settings = hazards
    said = refusal(own_job)
    assert "restart-strategy.type is none" in said
    assert "AT_LEAST_ONCE" not in said
    application = Launcher(run)
    application.own_settings = hazards
    application.deploy()


def test_a_first_run_that_would_count_in_1970_is_refused(run):
    run.produce("shop.in", json.dumps({"ts": clock.now_ms() // DAY_MS, "customer": "ada", "amount": 1}))
    assert "would count in 1970" in refusal(Launcher(run))


@pytest.mark.parametrize("key", [SAVEPOINT_DIR, CHECKPOINT_DIR])
def test_a_start_without_a_folder_is_refused(run, key):
    launcher = Launcher(run)
    del launcher.settings[key]
    said = refusal(launcher)
    assert "shop.aggregate cannot keep its run ledger" in said
    assert f"set {key} in Flink's config.yaml" in said


@pytest.mark.parametrize(
    ("snapshot", "why"), [("file:///nowhere/savepoint-1", "finds no snapshot"), (LAST_STATE, "has none of job")]
)
def test_a_start_from_a_snapshot_that_cannot_be_checked_is_refused(run, snapshot, why):
    assert why in refusal(Launcher(run), snapshot)


def test_the_older_keys_of_the_folders_serve_starts_and_commands(run):
    launcher = Launcher(run)
    launcher.settings["state.checkpoints.dir"] = launcher.settings.pop(CHECKPOINT_DIR)
    launcher.settings["state.savepoints.dir"] = launcher.settings.pop(SAVEPOINT_DIR)
    launcher.deploy()
    send(run, 5)
    run.command("doctor")
    assert end_day(run) == 5
    assert proven_count(run) == 5
    edit(run, '["customer"]', '["country"]')
    assert "aggregate 'usage' had key" in refusal(launcher, launcher.suspend())


def fail_storage(monkeypatch, is_failing, *, after_the_write=False):
    """Let each request fail for which ``is_failing()``. A write may have reached the storage before."""
    put, system = storage._put_locally, storage.Folder._system

    def check():
        if is_failing():
            raise OSError(errno.EIO, "Input/output error")

    def put_and_check(*arguments, **options):
        is_created = put(*arguments, **options)
        check()
        return is_created

    if after_the_write:
        monkeypatch.setattr(storage, "_put_locally", put_and_check)
    else:
        monkeypatch.setattr(storage.Folder, "_system", lambda folder: check() or system(folder))


@pytest.mark.parametrize("after_the_write", [False, True])
def test_a_start_waits_for_a_storage_that_fails_each_request_once(run, launcher, monkeypatch, after_the_write):
    savepoint, requests = launcher.suspend(), count(1)
    with monkeypatch.context() as patch:
        fail_storage(patch, lambda: next(requests) % 2, after_the_write=after_the_write)
        launcher.deploy(savepoint)
    assert any(note.startswith("waiting for the storage") for note in launcher.notes)
    assert [one.snapshot for one in runs(run)] == [None, savepoint]
    assert end_day(run) == 5
    assert proven_count(run) == 5


def test_a_start_waits_for_a_storage_that_fails_the_reader_of_snapshots(run, launcher, monkeypatch):
    savepoint, describe = launcher.suspend(), run.cluster._store.describe
    outages = [OutageError("the store throttles")] * 3

    def throttled(paths):
        if outages:
            raise outages.pop()
        return describe(paths)

    monkeypatch.setattr(run.cluster._store, "describe", throttled)
    launcher.deploy(savepoint)
    assert launcher.notes.count("waiting for the storage: the store throttles") == 3


def test_a_start_does_not_wait_for_a_folder_that_cannot_exist(run):
    launcher = Launcher(run)
    launcher.settings[SAVEPOINT_DIR] = f"file://{run.file}/savepoints"
    assert "cannot keep its run ledger" in refusal(launcher)
    assert launcher.notes == []


def test_a_start_is_refused_if_the_storage_stays_down(run, launcher, monkeypatch):
    savepoint, began_ms = launcher.suspend(), clock.now_ms()
    with monkeypatch.context() as patch:
        fail_storage(patch, lambda: True)
        assert "cannot keep its run ledger" in refusal(launcher, savepoint)
    assert clock.now_ms() - began_ms >= 900_000
    assert (len(runs(run)), run.cluster.running) == (1, [])


def with_address(run):
    """A launcher whose cluster the next start can ask."""
    launcher, url = Launcher(run), urlsplit(run.cluster.url)
    launcher.own_settings = {"rest.address": url.hostname, "rest.port": str(url.port)}
    return launcher


@pytest.mark.parametrize("accept", [(), ("not_newest", "namesake")])
@pytest.mark.parametrize(
    ("interval", "answers", "sign"), [("5 min", True, "as RUNNING"), ("10 s", False, "has just completed")]
)
def test_a_second_application_beside_the_first_is_refused(run, interval, answers, sign, accept):
    edit(run, '"10 s"', f'"{interval}"')
    blue, green = with_address(run), Launcher(run)
    blue.deploy()
    send(run, 5)
    savepoint = run.flink.savepoint(blue.job_id, 60, stop=False)
    if not answers:
        blue.hide()
    said = refusal(green, savepoint, accept=accept)
    assert "run 1 of shop.aggregate still runs" in said
    assert sign in said
    blue.show()
    green.deploy(blue.suspend())
    assert end_day(run) == 5


def test_an_application_beside_a_job_of_submit_is_refused(run):
    edit(run, '"10 s"', '"5 min"')
    run.command("submit")
    send(run, 5)
    savepoint = run.flink.savepoint(runs(run)[-1].job_id, 60, stop=False)
    assert "still runs" in refusal(Launcher(run), savepoint)


@pytest.mark.parametrize("interval", ["10 s", "5 min"])
@pytest.mark.parametrize("is_listed", [False, True])
def test_an_application_follows_one_that_has_died_within_half_a_minute(run, interval, is_listed):
    edit(run, '"10 s"', f'"{interval}"')
    first = with_address(run)
    first.deploy()
    send(run, 5)
    savepoint = run.flink.savepoint(first.job_id, 60, stop=False)
    first.delete()
    if not is_listed:
        first.hide()
    died_ms = clock.now_ms()
    Launcher(run).deploy(savepoint)
    assert runs(run)[-1].started_ms - died_ms < (10_000 if is_listed else 40_000)
    assert end_day(run) == 5


@pytest.mark.parametrize(
    "command", [("stop",), ("start",), ("submit",), ("rescale", "--parallelism", 2), ("upgrade", "--parallelism", 2)]
)
def test_commands_leave_starts_and_stops_to_the_launcher(run, launcher, command):
    said = " ".join(run.command(*command, expect=1).split())
    assert "FlinkDeployment" in said
    assert "without Kubernetes, `flink stop JOB_ID`" in said
    assert run.flink.state(launcher.job_id) == "RUNNING"


def test_the_doctor_advises_no_command_that_is_refused(run, launcher):
    launcher.deploy(launcher.suspend(), parallelism=4)
    launcher.delete()
    advice = json.dumps([row["mend"] for row in run.attempt("doctor", "--json").json()])
    assert "spec.job.parallelism" in advice
    assert [name for name in ("start", "stop", "rescale", "upgrade") if f"`surecount {name}" in advice] == []


def test_a_pipeline_moves_to_a_session_cluster_and_back(run, launcher):
    del launcher.settings["execution.target"]
    launcher.hide()
    assert "may still run" in run.command("start", expect=1)
    launcher.show()
    launcher.suspend()
    launcher.hide()
    run.command("start")
    send(run, 2)
    run.command("stop")
    Launcher(run).deploy(runs(run)[-1].stopped_with)
    send(run, 1)
    assert end_day(run) == 8
    assert proven_count(run) == 8


def test_commands_wait_for_an_ingest_job_on_its_own_cluster(simulate):
    run = simulate(WITH_INGEST)
    ingest = Launcher(run, "ingest")
    ingest.deploy()
    ingest.hide()
    Launcher(run).deploy()
    send(run, 5)
    end_day(run)
    run.command("doctor")
    run.produce("shop.in", json.dumps({"id": "late", "ts": clock.now_ms() - DAY_MS, "customer": "ada", "amount": 1}))
    assert proven_count(run) == 6


def test_a_rebuild_takes_a_second_deployment(run, launcher):
    end_day(run)
    assert proven_count(run) == 5
    send(run, 1)
    run.file.write_text("generation = 2\n" + run.file.read_text().replace('["customer"]', '["country"]'))
    second = Launcher(run)
    assert "`surecount rebuild" in refusal(second)
    rebuild = "rebuild", "--reason", "by country", "--yes"
    said = " ".join(run.command(*rebuild, expect=1).split())
    assert "another FlinkDeployment for shop.g2.aggregate" in said
    assert "stops shop.aggregate" not in said
    second.deploy()
    launcher.hide()
    assert " ".join(run.command(*rebuild).split()).count("delete its FlinkDeployment") == 1
    assert proven_count(run) == 5
    assert "generation" in refusal(Launcher(run, file=_first_generation(run)))


@pytest.fixture
def own_job(run):
    """A user's own job with a ledger, which has read 5 events."""
    started = Launcher(run, uid_prefix="shop.")
    started.deploy()
    send(run, 5)
    return started


@pytest.mark.parametrize("command", [("start",), ("rescale", "--parallelism", 2), ("upgrade",), ("backup", "copy")])
def test_no_command_puts_our_job_in_place_of_an_own_job(run, own_job, command):
    assert "is your own job" in run.command(*command, expect=1)
    assert run.flink.state(own_job.job_id) == "RUNNING"


def test_an_own_job_continues_only_with_its_uid(run, own_job):
    run.command("stop")
    savepoint = runs(run)[-1].stopped_with
    assert 'with uid="shop"' in refusal(Launcher(run, uid_prefix="other."), savepoint)
    own_job.deploy(savepoint)
    assert end_day(run) == 5
    assert proven_count(run) == 5


def test_a_rebuild_waits_for_the_second_start_of_an_own_job(run, own_job):
    end_day(run)
    send(run, 1)
    run.file.write_text("generation = 2\n" + run.file.read_text())
    rebuild = "rebuild", "--reason", "to be sure", "--yes"
    assert "no command can start your own job" in " ".join(run.command(*rebuild, expect=1).split())
    Launcher(run, uid_prefix="shop.").deploy()
    run.command(*rebuild)
    assert run.flink.state(own_job.job_id) == "FINISHED"
    assert proven_count(run) == 5


def _first_generation(run):
    file = run.file.with_name("old.toml")
    file.write_text(run.file.read_text().replace("generation = 2\n", ""))
    return file
