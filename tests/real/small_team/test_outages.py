"""`surecount serve --with-job` outlasts its broker, a full disk, a short grace period and other such processes.

A start takes long, so the tests share one process, whose folder is on a small disk. Each can run alone.
"""

import errno
import os
import signal
import subprocess
import threading
from contextlib import ExitStack, contextmanager, suppress

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local import processes
from surecount.cluster.local.stack import Stack
from tests.support.faults import broker_away, frozen_broker
from tests.support.small_team import PATIENCE_S, Project, Served

pytestmark = [pytest.mark.release, pytest.mark.timeout(1_800)]

WITH_JOB = ("--with-job", "--data=data")
ONLY_THE_VIEW = ("--without=audit", "--without=monitor")
ONLY_THE_JOB = (*ONLY_THE_VIEW, "--without=view")
RESUMED = "aggregate resumes from"
RETRIES = "it tries again in"
WAITS = "waiting until it ends"
TERMINATED = 128 + signal.SIGTERM
GRACE_S = 30
"""The time that Kubernetes leaves between SIGTERM and SIGKILL."""


@pytest.fixture(scope="module")
def project(broker, tmp_path_factory):
    disk = tmp_path_factory.mktemp("disk")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=600m", "small", disk], check=True)
    project = Project(disk, "outages", broker.bootstrap_servers)
    project.logs = tmp_path_factory.mktemp("logs")
    yield project
    subprocess.run(["umount", "--lazy", disk], check=True)


@pytest.fixture(scope="module")
def begun_without_broker(project, broker):
    with ExitStack() as ending:
        with broker_away(broker):
            served = ending.enter_context(project.serving(*WITH_JOB, "--without=monitor"))
            served.wait_for(RETRIES)
        served.wait_for("job: deployed")
        yield served


@pytest.fixture
def served(begun_without_broker, project):
    served = begun_without_broker
    if served.process.poll() is not None:
        served.start()
    with project.traffic.flowing():
        served.wait_until_counting()
    return served


@contextmanager
def full(disk):
    """Take all room on a small disk, also what becomes free during the block."""
    assert disk.is_mount()
    ended = threading.Event()
    with (disk / "ballast").open("wb", buffering=0) as ballast:

        def fill():
            with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
                while True:
                    ballast.write(bytes(1 << 20))

        def keep_full():
            while not ended.wait(0.05):
                fill()

        fill()
        thread = threading.Thread(target=keep_full)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
            (disk / "ballast").unlink()


def test_a_first_start_waits_for_its_broker(served):
    served.wait_until_exact()
    assert "Traceback" not in served.log.read_text()


def test_it_continues_when_a_full_disk_has_room_again(project, served):
    stack = Stack(served.directory)
    flink = Flink(stack.flink_url)
    job_id = flink.running("outages.aggregate").id
    with project.traffic.flowing():
        failures = flink.failures(job_id, 1)
        with full(project.folder):
            wait_until(lambda: flink.failures(job_id, 1) != failures, PATIENCE_S, "the job to fail", poll_s=1)
            print(project.command("doctor", expect=1))
        served.wait_until_counting()

        with full(project.folder):
            pid = stack.processes()["jobmanager"]
            os.kill(pid, signal.SIGKILL)
            processes.kill(served.with_argument("view"))
            seen = {pid, None}

            def has_started_twice():
                seen.add(stack.processes().get("jobmanager"))
                return len(seen) >= 4

            wait_until(has_started_twice, PATIENCE_S, "a start of the JobManager to fail", poll_s=1)
        served.wait_for(RESUMED)
    served.wait_until_exact()
    assert served.process.poll() is None


def test_a_kill_during_the_stop_loses_nothing(project, served, broker):
    # Without Kafka, the savepoint cannot end in time. The broker is still down at the next start.
    with frozen_broker(broker):
        served.process.terminate()
        with suppress(subprocess.TimeoutExpired):
            served.process.wait(GRACE_S)
        served.kill_all()
        served.start()
        served.wait_for(RETRIES)
    with project.traffic.flowing():
        served.wait_for(RESUMED)
        served.wait_until_counting()

        # This kill comes between the savepoint and its entry in the run ledger.
        savepoints = project.folder / "data/savepoints"
        earlier = {*savepoints.glob("savepoint-*/_metadata")}
        served.process.terminate()
        wait_until(lambda: {*savepoints.glob("savepoint-*/_metadata")} - earlier, 60, "a savepoint", poll_s=0.02)
        served.kill_all()
        served.start()
        served.wait_for(f"{RESUMED} {savepoints.as_uri()}")
    served.wait_until_exact()
    assert "books balance" in project.command("audit")


def test_of_several_at_once_only_one_counts(project, served):
    flink = Stack(served.directory).processes()

    # Those that give up must leave the Flink in the common folder alone.
    with ExitStack() as ending:
        waiting, misplaced = (
            Served(project, ("--with-job", data, *ONLY_THE_JOB), {}) for data in ("--data=data", "--data=other")
        )
        ending.callback(waiting.process.kill)
        ending.callback(misplaced.process.kill)
        waiting.wait_for(WAITS)
        waiting.process.terminate()
        assert waiting.process.wait(60) == TERMINATED
        misplaced.wait_for("its own --dir")
        assert misplaced.process.wait(60) == 2

    with project.serving("--with-job", "--data=other", f"--dir={project.logs}/apart", *ONLY_THE_JOB) as stranger:
        stranger.wait_for("its jobs do not all run")
        assert Flink(Stack(stranger.directory).flink_url).jobs() == []
    assert Stack(served.directory).processes() == flink

    with project.serving(*WITH_JOB, *ONLY_THE_VIEW) as successor:
        with project.traffic.flowing():
            successor.wait_for(WAITS)
            served.process.terminate()
            assert served.process.wait(120) == TERMINATED
            successor.wait_for(RESUMED)
        successor.wait_until_exact()
        assert "books balance" in project.command("audit")


def test_a_start_on_a_full_disk_says_so(project, begun_without_broker):
    served = begun_without_broker
    served.kill_all()
    with full(project.folder):
        served.start()
        assert served.process.wait(PATIENCE_S) == 2
    served.wait_for("make room on that disk")
