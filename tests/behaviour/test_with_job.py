"""The attempts of `serve --with-job` keep the old version counting, whatever has become of Flink and of the file."""

import pytest

from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.deploy.run import DeployOptions, deploy
from surecount.operate.keeper.attempt import Attempt
from surecount.operate.lifecycle.what_runs import WhatRuns, notes_in
from tests.behaviour.test_failing_jobs import assert_counted, edit
from tests.simulation.flink.job import Job
from tests.support.pipelines import PIPELINE, life_of, send

NEEDS_CONSENT = 'sum = ["amount"]', 'sum = ["amount", "absent"]'


def attempt(run):
    on_cluster = (run.file, run.flink, run.stack.flink_env())
    attempt_of(run).run(lambda: deploy(config.load(run.file), *on_cluster, DeployOptions()))


def attempt_of(run):
    what_runs = WhatRuns(run.file, run.flink, notes_in(run.stack.directory))
    return Attempt(what_runs, run.file, run.flink, run.stack.flink_env(), lambda _: None)


@pytest.fixture
def counting(simulate):
    run = simulate(PIPELINE.replace('window = "5 s"', 'window = "1 d"'))
    send(run, 10, run.world.now_ms)
    attempt(run)
    return run


@pytest.mark.parametrize("dies_again", [False, True])
def test_a_refused_file_leaves_the_old_version_running(counting, monkeypatch, dies_again):
    run = counting
    run.cluster.restart()
    if dies_again:  # before its first checkpoint, so that only the run ledger knows of it
        with monkeypatch.context() as patch:
            patch.setattr(Job, "_checkpoint_if_due", lambda _: None)
            life_of(run).start(run.pipeline.jobs)
            run.cluster.restart()
    edit(run, *NEEDS_CONSENT)
    with pytest.raises(SurecountError, match=r"(?s)missing_field.*the old version keeps running"):
        attempt(run)
    send(run, 5, run.world.now_ms)
    edit(run, *reversed(NEEDS_CONSENT))
    assert_counted(run, 15)


def test_restarts_leave_few_snapshots_but_keep_a_persons_savepoint(counting):
    run = counting
    run.command("savepoint")
    [own] = run.stack.savepoints_dir.glob("savepoint-*")
    for _ in range(8):
        attempt_of(run).stop()
        run.cluster.restart()
        attempt(run)
        run.world.sleep(5)
    assert own.exists()
    assert len([*run.stack.savepoints_dir.glob("savepoint-*")]) <= 6  # five snapshots, and that one
    assert len([*run.stack.checkpoints_dir.iterdir()]) <= 3
    assert_counted(run, 10)


def test_a_job_resumes_and_stops_although_its_file_has_a_typo(counting):
    run = counting
    run.cluster.restart()
    edit(run, "[source]", "[source")
    with pytest.raises(SurecountError, match=r"(?s)not valid TOML.*the old version keeps running"):
        attempt(run)
    send(run, 5, run.world.now_ms)
    attempt_of(run).stop()
    assert not run.cluster.running
    edit(run, "[source", "[source]")
    attempt(run)
    assert_counted(run, 15)


def test_a_job_that_a_person_has_stopped_stays_stopped_until_it_is_started(counting):
    run = counting
    run.command("stop")
    for _ in range(2):
        run.cluster.restart()
        attempt(run)
        assert not run.cluster.running
    run.command("start")
    run.world.sleep(5)
    run.cluster.restart()
    attempt(run)
    assert_counted(run, 10)
