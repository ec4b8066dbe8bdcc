"""A fatal error ends a JobManager or TaskManager. Counting continues without a person, and stays exact."""

import os
import signal
import subprocess
import zipfile
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from surecount._util import clock
from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.container import health
from surecount.cluster.local import ports, processes
from surecount.cluster.local.layout import flink_home
from surecount.cluster.local.patience import LOOK_EVERY_S
from surecount.cluster.local.prerequisites import find_java
from surecount.cluster.local.stack import Stack
from tests.support.pipelines import running_stack
from tests.support.small_team import PATIENCE_S, Project

pytestmark = [pytest.mark.release, pytest.mark.timeout(1_800)]

TASKMANAGER = "taskmanager-1"
FLINKS_EXIT_CODE = 239


@pytest.fixture(scope="module")
def fail(tmp_path_factory):
    """A function that lets a thread of a JVM fail, and waits until the JVM has ended."""
    folder, tools = tmp_path_factory.mktemp("agent"), find_java().resolve().parent
    [dist] = flink_home().glob("lib/flink-dist-*.jar")
    source = Path(__file__).parents[2] / "support" / "FatalFault.java"
    subprocess.run([tools / "javac", "-cp", dist, "-d", folder, source], check=True)
    with zipfile.ZipFile(folder / "fault.jar", "w") as jar:
        jar.writestr("META-INF/MANIFEST.MF", "Agent-Class: FatalFault\n")
        jar.write(folder / "FatalFault.class", "FatalFault.class")

    def fail(pid, fault):
        jvm = psutil.Process(pid)
        subprocess.run([tools / "jcmd", str(pid), "JVMTI.agent_load", folder / "fault.jar", fault], check=True)
        wait_until(lambda: not processes.is_alive(jvm), 60, f"the process to end after the fault {fault}")

    return fail


def test_a_standby_takes_over_and_taskmanagers_are_restarted(fail, tmp_path, request):
    stack = Stack(tmp_path / ".surecount", is_owned=True)
    with running_stack(stack, request, ha=True):
        project = Project(tmp_path, "fatal", stack.bootstrap_servers)
        project.command("deploy", "--yes")
        with project.serving("--without=audit", "--without=monitor") as served:
            with project.traffic.flowing():
                served.wait_until_counting()
                fail(stack.processes()[stack.status().leader], "bug")
                served.wait_until_counting()
                for fault in ("direct_memory", "heap"):
                    fail(stack.processes()[TASKMANAGER], fault)
                    served.wait_until_counting()
            served.wait_until_exact()
        assert "books balance" in project.command("audit")


def test_the_one_process_counts_on_after_fatal_errors_and_a_jobmanager_that_hangs(fail, broker, tmp_path):
    project = Project(tmp_path, "fatal", broker.bootstrap_servers)
    with project.serving("--with-job", "--data=data", "--without=audit", "--without=monitor") as served:
        stack = Stack(served.directory)
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            served.wait_until_counting()
            for fault in ("bug", "direct_memory"):
                fail(stack.processes()["jobmanager"], fault)
                served.wait_until_counting()
            os.kill(stack.processes()["jobmanager"], signal.SIGSTOP)
            served.wait_for("Flink stays out of service")
        served.wait_until_exact()
        assert "books balance" in project.command("audit")


@contextmanager
def jobmanager_of_the_image(folder):
    """Yield the entrypoint and the JVM of a watched JobManager that is in service."""
    taken = set()
    rest, rpc = ports.pick(taken), ports.pick(taken)
    url = f"http://127.0.0.1:{rest}"
    settings = f"rest.port: {rest}\njobmanager.rpc.port: {rpc}\nmetrics.reporters: none"
    environ = os.environ | {"SURECOUNT_ROLE_DIR": str(folder), "FLINK_PROPERTIES": settings}
    command = [PROJECT / "deploy/entrypoint.sh", f"--watch=jobmanager {url}", "jobmanager", "127.0.0.1"]
    with subprocess.Popen(command, env=environ) as entrypoint:
        shell = psutil.Process(entrypoint.pid)
        try:
            wait_until(lambda: health.jobmanager(url), PATIENCE_S, "the JobManager to be in service")
            [jvm] = [child for child in shell.children() if child.name() == "java"]
            yield entrypoint, jvm
        finally:
            if entrypoint.poll() is None:
                processes.kill([*shell.children(recursive=True), shell])


def test_the_images_jobmanager_ends_after_a_fatal_error(fail, tmp_path):
    with jobmanager_of_the_image(tmp_path) as (entrypoint, jvm):
        children = psutil.Process(entrypoint.pid).children()
        fail(jvm.pid, "bug")
        assert entrypoint.wait(60) == FLINKS_EXIT_CODE
        wait_until(lambda: not any(map(processes.is_alive, children)), 10, "the watchdog to end")


def test_the_images_jobmanager_is_killed_if_it_hangs(tmp_path):
    with jobmanager_of_the_image(tmp_path) as (entrypoint, jvm):
        # The watchdog has to see it in service once. Until then, it allows the time of a start.
        clock.sleep(2 * LOOK_EVERY_S)
        jvm.suspend()
        assert entrypoint.wait(PATIENCE_S) == 128 + signal.SIGKILL
