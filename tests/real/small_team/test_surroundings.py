"""`surecount serve --with-job` depends only on Kafka and its folder, and outlasts the loss of either."""

import errno
import os
import signal
import subprocess
import threading
from contextlib import ExitStack, contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local import processes
from surecount.cluster.local.stack import Stack
from tests.support.faults import broker_away, frozen_broker
from tests.support.small_team import PATIENCE_S, Project, Served
from tests.support.wheels import install

pytestmark = [pytest.mark.release, pytest.mark.timeout(1_800)]

WITH_JOB = ("--with-job", "--data=data")
ONLY_THE_VIEW = ("--without=audit", "--without=monitor")
RESUMED = "aggregate resumes from"
GRACE_S = 30
"""The time that Kubernetes leaves between SIGTERM and SIGKILL."""


@pytest.fixture
def project(broker, tmp_path, request):
    return Project(tmp_path, f"alone{request.node.function.__code__.co_firstlineno}", broker.bootstrap_servers)


@pytest.fixture
def proxy():
    """The variables for a proxy that refuses all. It must get no request."""
    asked = []

    class Refusing(BaseHTTPRequestHandler):
        def parse_request(self):
            asked.append(self.raw_requestline)
            if super().parse_request():
                self.send_error(HTTPStatus.FORBIDDEN)
            return False

    with ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as server:
        threading.Thread(target=server.serve_forever).start()
        url = f"http://127.0.0.1:{server.server_port}"
        variables = {"http_proxy": url, "https_proxy": url, "all_proxy": url, "no_proxy": ""}
        yield variables | {name.upper(): value for name, value in variables.items()}
        server.shutdown()
    assert asked == []


@pytest.fixture
def small_disk(tmp_path):
    folder = tmp_path / "disk"
    subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=600m", "small", folder], check=True)
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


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


def test_it_resumes_from_a_moved_folder_behind_a_proxy_and_without_pip(project, proxy, monkeypatch):
    site = project.folder / "site"
    install(site, "rate_card", "1.0", "CENTS = 2\n")
    install(site, "pip", "1.0", "raise SystemExit('No module named pip')")
    monkeypatch.setenv("PYTHONPATH", str(site), prepend=os.pathsep)
    (project.folder / "requirements.txt").write_text("rate_card==1.0\n")
    project.edit("PRICE = 2", "from rate_card import CENTS as PRICE", "prices.py")
    project.edit('event_id = "id"', 'event_id = "id"\nrequirements = "requirements.txt"')

    with project.serving(*WITH_JOB, *ONLY_THE_VIEW, "--dir=old", **proxy) as served:
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            # Small state is within a checkpoint's metadata, and would move without help.
            wait_until(lambda: [*project.folder.glob("data/checkpoints/*/shared/*")], PATIENCE_S, "a file of state")
            served.wait_until_counting()
    (project.folder / "data").rename(project.folder / "another-disk")

    with project.serving("--with-job", "--data=another-disk", **proxy) as served:
        with project.traffic.flowing():
            served.wait_for("have moved to")
            served.wait_for(RESUMED)
            served.wait_until_counting()
        served.wait_until_exact()
        assert "books balance" in project.command("audit")
    assert not (project.folder / "data").exists()


def test_it_continues_when_a_full_disk_has_room_again(broker, small_disk):
    project = Project(small_disk, "cramped", broker.bootstrap_servers)
    project.logs = small_disk.parent
    with project.serving(*WITH_JOB) as served:
        stack = Stack(served.directory)
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            served.wait_until_counting()
            flink = Flink(stack.flink_url)
            job_id = flink.running("cramped.aggregate").id
            with full(small_disk):
                wait_until(lambda: flink.failures(job_id, 1), PATIENCE_S, "the job to fail", poll_s=1)
                print(project.command("doctor", expect=1))
            served.wait_until_counting()

            with full(small_disk):
                pid = stack.processes()["jobmanager"]
                os.kill(pid, signal.SIGKILL)
                processes.kill(served.with_argument("view"))
                started = {pid, None}

                def has_failed_twice():
                    started.add(stack.processes().get("jobmanager"))
                    return len(started) > 4

                wait_until(has_failed_twice, PATIENCE_S, "starts of the JobManager to fail", poll_s=0.2)
            served.wait_for(RESUMED)
        served.wait_until_exact()
        assert served.process.poll() is None
        assert "books balance" in project.command("audit")

        with full(small_disk):
            served.terminate()
            served.start()
            assert served.process.wait(PATIENCE_S) == 2
            served.wait_for("make room on that disk")
    assert "Traceback" not in served.log.read_text()


def test_it_waits_for_its_broker_and_loses_nothing_to_a_short_grace_period(project, broker):
    with ExitStack() as ending:
        with broker_away(broker):
            served = ending.enter_context(project.serving(*WITH_JOB))
            served.wait_for("it tries again in")
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            served.wait_until_counting()

        # Without Kafka, the savepoint of the stop cannot end in time.
        with frozen_broker(broker):
            served.process.terminate()
            with suppress(subprocess.TimeoutExpired):
                served.process.wait(GRACE_S)
            served.kill_all()
            served.start()
            served.wait_for("it tries again in")
        with project.traffic.flowing():
            served.wait_for(RESUMED)
            served.wait_until_counting()

            # The kill comes between the savepoint and its entry in the run ledger.
            savepoints = project.folder / "data/savepoints"
            earlier = {*savepoints.glob("savepoint-*/_metadata")}
            served.process.terminate()
            wait_until(lambda: {*savepoints.glob("savepoint-*/_metadata")} - earlier, 60, "a savepoint", poll_s=0.01)
            served.kill_all()
            served.start()
            served.wait_for(f"{RESUMED} {savepoints.as_uri()}")
            served.wait_until_counting()
        served.wait_until_exact()
        assert "books balance" in project.command("audit")
    assert "Traceback" not in served.log.read_text()


def test_of_several_at_once_only_one_counts(project):
    only_the_job = (*ONLY_THE_VIEW, "--without=view")
    with (
        ExitStack() as traffic,
        project.serving(*WITH_JOB, *ONLY_THE_VIEW) as one,
        project.serving(*WITH_JOB, *ONLY_THE_VIEW) as other,
    ):
        second = wait_until(
            lambda: next((served for served in (one, other) if "waiting until it" in served.log.read_text()), None),
            PATIENCE_S, "one of them to wait",
        )  # fmt: skip
        first = other if second is one else one
        first.wait_for("job: deployed")
        traffic.enter_context(project.traffic.flowing())
        first.wait_until_counting()
        flink = Stack(first.directory).processes()

        # One that gives up leaves the Flink in their common folder alone.
        for data, sign, code in [("data", "waiting until it", 128 + signal.SIGTERM), ("other", "its own --dir", 2)]:
            third = Served(project, ("--with-job", f"--data={data}", *only_the_job), {})
            try:
                third.wait_for(sign)
                if data == "data":
                    third.process.terminate()
                assert third.process.wait(60) == code
            finally:
                third.process.kill()
        with project.serving("--with-job", "--data=other", "--dir=apart", *only_the_job) as stranger:
            stranger.wait_for("its jobs do not all run")
            assert Flink(Stack(stranger.directory).flink_url).jobs() == []
        assert Stack(first.directory).processes() == flink

        first.process.terminate()
        assert first.process.wait(120) == 128 + signal.SIGTERM
        second.wait_for(RESUMED)
        second.wait_until_counting()
        traffic.close()
        second.wait_until_exact()
        assert "books balance" in project.command("audit")
