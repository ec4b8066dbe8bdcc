"""The documented Compose cluster keeps exact numbers through kills and a night, and its audit finds a lost record.

The tests are one story, in their order.
"""

from __future__ import annotations

import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from surecount._util.waiting import wait_until
from tests.containers.cluster import FILE, PATIENCE_S, Cluster, documented_commands
from tests.containers.engines import IMAGE, running_engine
from tests.support.pipelines import FAILED, KEPT_LOGS

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3_600)]

UP = "up --detach --wait"
DOWN = "--profile '*' down"
OURS = "--filter=label=com.docker.compose.project=surecount-test"
TIMEOUT_S = 40
LOSES_A_RECORD = f"""
FROM {IMAGE}
USER 0
RUN sed -i 's/of_member = None if wanted is None/of_member = np.arange(1, len(columns.rows)) if wanted is None/' \\
    /opt/surecount/surecount/engine/windowing/combine.py
USER 9999:9999
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, request):
    with running_engine() as engine:
        running = Cluster(engine, tmp_path_factory.mktemp("compose"))
        is_up = False
        try:
            running.documented("build")
            running.documented(UP)
            if engine.is_podman:  # where `run` starts no dependencies
                running.compose("run --rm password")
            is_up = True
            yield running
        finally:
            if not is_up or request.session.stash.get(FAILED, False):
                KEPT_LOGS.mkdir(exist_ok=True)
                (KEPT_LOGS / "containers.log").write_text(running.compose("--profile '*' logs", codes=None).stdout)
            running.compose(f"{DOWN} --volumes --remove-orphans --timeout 1")


def records_in(report):
    assert report["balanced"], report
    (number,) = {books["records_in"] for books in report["books"]}
    return number


def test_the_documented_commands_count_through_a_kill(cluster):
    cluster.documented(f"run --rm surecount generate {FILE} --events 200000 --late 0.01 --bad 0.01")
    cluster.documented(f"run --rm surecount submit {FILE} --parallelism 2")
    cluster.wait_for_checkpoint()
    assert "RUNNING" in cluster.documented("run --rm surecount status")
    print(cluster.compose("stats --no-stream", codes=None).stdout)

    cluster.documented("kill taskmanager-1")
    books = re.findall(r"books balance: ([\d,]+) records? in", cluster.documented(f"run --rm surecount audit {FILE}"))
    assert int(books[-1].replace(",", "")) > 200_000
    cluster.compose("start taskmanager-1")


@pytest.mark.parametrize("service", ["kafka-1", "jobmanager-1", "taskmanager-2"])
def test_a_server_uses_its_ahead_of_time_cache(cluster, service):
    maps = cluster.compose(f"exec -T {service} sh -c 'cat /proc/[0-9]*/maps'", codes=None).stdout
    assert f"/caches/{'broker' if service == 'kafka-1' else 'flink'}-" in maps


def test_the_books_balance_after_crashes_under_load(cluster):
    before = records_in(cluster.audit())
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(cluster.surecount, "generate", "--events", 12_000, "--rate", 100, "--seed", 1)
        cluster.wait_for_checkpoint()
        for services in (["taskmanager-1", "taskmanager-2"], [cluster.leader()], ["kafka-2"]):
            for service in services:
                cluster.crash(service)
            cluster.wait_for_checkpoint()
        load.result()
    cluster.wait_for_checkpoint()
    assert records_in(cluster.audit()) == before + 12_000

    restarts = cluster.listed("inspect", "--format={{.RestartCount}}", *cluster.listed("ps", "--quiet", OURS))
    assert sum(map(int, restarts)) >= 4


def test_the_profiles_serve_totals_and_metrics(cluster):
    cluster.documented(f"--profile serve {UP}")
    token = cluster.documented("exec serve cat /state/view-token").split()[0]
    url, login = "localhost:8080/v1/per_customer?group_by=customer", f"Authorization: Bearer {token}"
    wait_until(lambda: (cluster.get(url, "--header", login) or {}).get("rows"), PATIENCE_S, "totals", poll_s=3)
    assert cluster.get(url) is None
    stranger = cluster.compose("exec -T postgres psql --host=postgres --username=surecount --no-password", codes=None)
    assert "no password supplied" in stranger.stdout + stranger.stderr

    if cluster.engine.is_podman:  # Debian has no Grafana
        cluster.compose(f"--profile monitoring {UP} monitor prometheus alertmanager")
        cluster.done.add(f"--profile monitoring {UP}")
    else:
        cluster.documented(f"--profile monitoring {UP}")
        assert cluster.get("localhost:3000/api/search")

    def healths():
        targets = cluster.get("localhost:9090/api/v1/targets")["data"]["activeTargets"]
        return [target["health"] for target in targets]

    wait_until(lambda: healths() == ["up"] * 5, PATIENCE_S, "Prometheus to read all", poll_s=3, seen=healths)
    assert cluster.get("localhost:9090/api/v1/rules")["data"]["groups"]
    assert cluster.get("localhost:9091/api/v2/status")


def test_a_stopped_job_starts_after_down_and_up(cluster):
    before = records_in(cluster.audit())
    cluster.documented(f"run --rm surecount stop {FILE}")
    if cluster.engine.is_podman:  # in place of --rm
        cluster.listed("rm", "--volumes", *cluster.listed("ps", "-aq", "--filter=label=com.docker.compose.oneoff=True"))
    cluster.documented(DOWN)
    assert cluster.listed("ps", "--all", "--quiet", OURS) == []
    if cluster.engine.is_podman:  # which has no volumes but ours
        assert all(name.startswith("surecount-test_") for name in cluster.listed("volume", "ls", "--quiet"))

    file = cluster.pipelines / FILE
    short = f'[sink]\ntransaction_timeout = "{TIMEOUT_S} s"\n[checkpoint]\ntimeout = "30 s"'
    file.write_text(file.read_text().replace("[checkpoint]", short))
    cluster.documented(UP)
    cluster.documented(f"run --rm surecount start {FILE}")
    assert records_in(cluster.audit()) == before
    assert cluster.done == documented_commands()


def test_a_running_job_is_exact_after_a_night(cluster):
    before = records_in(cluster.audit())
    # Rejects and corrections keep transactions open all the time.
    sent = cluster.surecount("generate", "--events", 2_000, "--rate", 200, "--late", 0.1, "--seed", 2)
    cluster.documented(DOWN)
    time.sleep(TIMEOUT_S)  # this is the fault
    cluster.documented(UP)
    cluster.wait_for_checkpoint()

    def closed_books():
        report = cluster.audit()
        return None if any(books["open"] for books in report["books"]) else report

    wait_until(closed_books, PATIENCE_S, "all windows to close", poll_s=5)
    assert records_in(cluster.audit()) == before + 2_000, sent


def test_the_audit_fails_if_the_job_of_an_image_loses_a_record(cluster):
    (cluster.folder / "Dockerfile").write_text(LOSES_A_RECORD)
    cluster.engine.build(f"{IMAGE}-loses", cluster.folder)
    text = (cluster.pipelines / FILE).read_text()
    (cluster.pipelines / "loses.toml").write_text(text.replace('"shop', '"loses'))

    cluster.surecount("generate", "--events", 1_000, file="loses.toml")
    cluster.surecount("submit", "--bounded", file="loses.toml", TEST_IMAGE=f"{IMAGE}-loses")
    report = cluster.audit("loses.toml")
    assert not report["balanced"]
    assert report["differences"]
