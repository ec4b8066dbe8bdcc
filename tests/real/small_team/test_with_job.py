"""`surecount serve --with-job` against a Kafka that it does not run, under live traffic."""

import shutil
import signal

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local import processes
from surecount.cluster.local.stack import Stack
from tests.support.commands import run_command
from tests.support.pipelines import running_stack
from tests.support.s3 import needs_s3, s3_server
from tests.support.small_team import PATIENCE_S, Project

pytestmark = [pytest.mark.release, pytest.mark.timeout(1_800)]

WITH_JOB = ("--with-job", "--data=data")
RESUMED = "aggregate resumes from"
UNCHANGED = "job: nothing to do"


@pytest.fixture
def project(broker, tmp_path, request):
    return Project(tmp_path, f"team{request.node.function.__code__.co_firstlineno}", broker.bootstrap_servers)


def test_totals_are_exact_after_kills_of_each_process_and_of_all(project):
    def wait_for_three_checkpoints():
        """The prune keeps five. On a slow machine, these would otherwise be spread over all runs."""

        def of_newest_run():
            newest = max((project.folder / "data/checkpoints").glob("*/taskowned"), key=lambda one: one.stat().st_mtime)
            return len([*newest.parent.glob("chk-*/_metadata")])

        wait_until(lambda: of_newest_run() >= 3, PATIENCE_S, "three checkpoints", seen=of_newest_run)

    with project.serving(*WITH_JOB) as served:
        stack = Stack(served.directory)
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            served.wait_until_counting()
            parts = [process for part in ("view", "audit", "monitor") for process in served.with_argument(part)]
            assert len(parts) == 3
            processes.kill([*parts, *(worker.process for worker in stack.workers("jobmanager"))])
            served.wait_until_counting()

            processes.kill(one.process for one in processes.find(stack.directory) if one.name == "jobmanager")
            attempt = "surecount.cli.with_job"
            wait_until(lambda: served.with_argument(attempt), PATIENCE_S, "an attempt")
            processes.kill(served.with_argument(attempt))
            served.wait_for("job: was killed by signal 9")
            served.wait_for(UNCHANGED)
            wait_for_three_checkpoints()

            processes.kill(served.with_argument("surecount.cluster.local.supervisor"))
            served.wait_for(RESUMED)

            others = served.all_processes()
            served.process.kill()
            wait_until(lambda: not any(map(processes.is_alive, others)), 90, "all to end with `serve`")
            served.start()
            served.wait_for(RESUMED)
            served.wait_until_counting()
            wait_for_three_checkpoints()

            served.kill_all()
            served.start()
            served.wait_for(UNCHANGED)
        served.wait_until_exact()
        assert "books balance" in project.command("audit")
        assert "jobmanager" in run_command(project.folder, "status")

        def runs_with_checkpoints():
            return len([*(project.folder / "data/checkpoints").iterdir()])

        # Five runs have had some. An attempt removes old ones after its last line, and SIGTERM would interrupt that.
        wait_until(lambda: runs_with_checkpoints() < 4, PATIENCE_S, "the prune", seen=runs_with_checkpoints)
        served.terminate()
    assert "stopped with file://" in served.log.read_text()
    assert runs_with_checkpoints() < 4


def test_a_changed_file_is_deployed_unless_it_needs_consent(project):
    with project.serving(*WITH_JOB) as served:
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            served.wait_until_counting()
            served.terminate()
            project.edit('records["tokens"]', 'records["typo"]', "prices.py")
            served.start()
            served.wait_for("meter.toml is not deployed, and the old version keeps running")
            served.wait_until_counting()
        served.wait_until_exact()

        with project.traffic.flowing():
            served.terminate()
            project.edit('records["typo"]', 'records["tokens"]', "prices.py")
            project.edit("PRICE = 2", "PRICE = 3", "prices.py")
            served.start()
            served.wait_for("job: deployed")
        served.wait_until_exact(price=3)
        assert "books balance" in project.command("audit")


def test_its_savepoint_moves_to_a_cluster_and_back(project, request):
    cluster = Stack(project.folder / "cluster", is_owned=True)
    on_cluster, savepoints = f"--dir={cluster.directory}", project.folder / "data/savepoints"
    with project.serving(*WITH_JOB, "--without=audit", "--without=monitor") as served:
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            served.wait_until_counting()
            served.terminate()
            with running_stack(cluster, request):
                shutil.copytree(savepoints, cluster.savepoints_dir, dirs_exist_ok=True)
                project.command("start", on_cluster)

                served.start()
                served.wait_for("its jobs do not all run")
                assert Flink(Stack(served.directory).flink_url).jobs() == []
                served.terminate()

                project.command("stop", on_cluster)
                shutil.copytree(cluster.savepoints_dir, savepoints, dirs_exist_ok=True)
            served.start()
            served.wait_for(UNCHANGED)
        served.wait_until_exact()
        assert "books balance" in project.command("audit")


@needs_s3
def test_of_two_on_s3_only_one_runs(project):
    with s3_server(project.folder / "s3") as store, store.exported():
        options = ("--with-job", f"--data={store.uri('meter')}", "--without=audit", "--without=monitor")
        with project.serving(*options, "--without=view", "--dir=first") as first:
            first.wait_for("job: deployed")
            with project.serving(*options, "--dir=second") as second:
                with project.traffic.flowing():
                    second.wait_for(f"job: process {first.process.pid} on ")
                    assert Stack(second.directory).processes() == {}

                    # As a machine that hangs, and comes back.
                    frozen = first.all_processes()
                    for process in frozen:
                        process.send_signal(signal.SIGSTOP)
                    second.wait_for(UNCHANGED)
                    for process in frozen:
                        process.send_signal(signal.SIGCONT)
                    assert first.process.wait(120) == 1
                    assert "has taken over" in first.log.read_text()
                    assert first.all_processes() == set()
                second.wait_until_exact()
                assert "books balance" in project.command("audit", "--dir=second")
        assert store.objects("meter/checkpoints")
