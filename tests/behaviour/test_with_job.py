"""The attempts of `serve --with-job` keep the old version counting, whatever has become of Flink and of the file."""

from functools import partial

import pytest

from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.deploy.run import DeployOptions, deploy
from surecount.operate.keeper.attempt import Attempt
from tests.behaviour.test_failing_jobs import assert_counted, edit
from tests.simulation.flink.job import Job
from tests.support.pipelines import PIPELINE, life_of, send

NEEDS_CONSENT = 'sum = ["amount"]', 'sum = ["amount", "absent"]'


def attempt(run):
    on_cluster = (config.load(run.file), run.file, run.flink, run.stack.flink_env())
    Attempt(*on_cluster, lambda _: None).run(partial(deploy, *on_cluster, DeployOptions()))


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
        run.command("stop")
        run.cluster.restart()
        attempt(run)
        run.world.sleep(5)
    assert own.exists()
    assert len([*run.stack.savepoints_dir.glob("savepoint-*")]) <= 6  # five snapshots, and that one
    assert len([*run.stack.checkpoints_dir.iterdir()]) <= 3
    assert_counted(run, 10)
