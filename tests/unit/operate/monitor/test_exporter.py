"""The exporter: what it serves while clusters are slow, fail or do not answer, and how it ends.

The facts about clusters are made up. `tests/real/own_stacks/test_monitor.py` runs the exporter with a real pipeline.
"""

from __future__ import annotations

import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import requests
from typer.testing import CliRunner

from surecount._util.http_server import Server, listen
from surecount._util.waiting import wait_until
from surecount.cli.main import app
from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.doctor.facts import Away, Broken, FileFacts
from surecount.operate.monitor import exporter
from surecount.operate.monitor.catalog import CHECK_STATE, CLUSTER_UP, COLLECTED
from surecount.operate.monitor.exporter import COSTLY_EVERY, Exporter, Watch, application
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import FACTS, NOW

PIPELINE = """
name = "NAME"
[kafka]
bootstrap_servers = "127.0.0.1:1"
[source]
topics = ["in"]
event_time = "kafka"
[[aggregate]]
name = "a"
key = ["k"]
window = "1 min"
"""
NOWHERE = "http://127.0.0.1:1"
FLINK_AWAY: dict[str, Any] = dict.fromkeys(("settings", "slots", "runs", "jobs", "versions", "lost"), Away("no Flink"))


def write(folder: Path, name: str = "shop") -> Path:
    file = folder / f"{name}.toml"
    file.write_text(PIPELINE.replace("NAME", name))
    return file


class Clusters:
    """Returns the facts of a healthy pipeline with ``changes``, and records whether costly ones were requested."""

    def __init__(self) -> None:
        self.changes: dict[str, Any] = {}
        self.costly: list[bool] = []
        self.wait: Callable[[], object] = lambda: None

    def gather(self, pipeline, _flink, _environment, *, costly, earlier=None, ask_file=None):  # noqa: ARG002
        self.costly.append(costly)
        self.wait()
        return replace(FACTS, pipeline=pipeline, **self.changes)


@pytest.fixture
def clusters(monkeypatch: pytest.MonkeyPatch) -> Clusters:
    found = Clusters()
    monkeypatch.setattr(exporter, "gather", found.gather)
    monkeypatch.setattr(exporter, "headrooms", lambda _: {})
    return found


@pytest.fixture
def problems() -> list[str]:
    return []


@pytest.fixture
def watch(clusters: Clusters, problems: list[str], tmp_path: Path) -> Watch:  # noqa: ARG001
    return Watch(write(tmp_path), Flink(NOWHERE), {}, on_problem=problems.append)


def state(watch: Watch, check: str) -> float:
    return watch.samples(60)[CHECK_STATE]["shop", check]


def test_costly_facts_are_gathered_rarely_and_kept_in_between(watch: Watch, clusters: Clusters) -> None:
    for _ in range(2 * COSTLY_EVERY):
        watch.collect()
        assert state(watch, "open_transactions") == 0
    assert clusters.costly == 2 * [True, *(COSTLY_EVERY - 1) * [False]]


def test_costly_facts_are_dropped_when_a_cluster_fails_and_gathered_again_soon(
    watch: Watch, clusters: Clusters
) -> None:
    watch.collect()
    clusters.changes = FLINK_AWAY
    watch.collect()
    assert state(watch, "open_transactions") == 3
    watch.collect()
    watch.collect()
    assert state(watch, "open_transactions") == 0
    assert clusters.costly == [True, False, False, True]
    watch.collect()
    assert clusters.costly[-1] is False


def test_a_costly_check_that_breaks_is_told_and_tried_again_soon_but_only_once(watch, clusters, problems):
    clusters.changes = {"spools": Broken("no answer")}
    for _ in range(6):
        watch.collect()
    assert clusters.costly == [True, False, True, False, False, False]
    assert problems == ["shop: cannot check spools: no answer"]


def test_one_pipeline_at_a_time_gathers_costly_facts(watch: Watch, clusters: Clusters) -> None:
    with exporter._one_at_a_time:
        watch.collect()
    watch.collect()
    assert clusters.costly == [False, True]
    assert not exporter._one_at_a_time.locked()


def test_old_samples_disappear_except_for_their_time(watch: Watch, clusters: Clusters) -> None:  # noqa: ARG001
    assert watch.samples(60) == {COLLECTED: {("shop",): 0}}
    watch.collect()
    assert CLUSTER_UP in watch.samples(60)
    assert watch.samples(-1) == {COLLECTED: {("shop",): NOW / 1000}}


def test_an_unchanged_file_is_validated_only_with_the_costly_facts(watch, monkeypatch):
    loaded, load = [], config.load
    monkeypatch.setattr(config, "load", lambda file: loaded.append(file) or load(file))
    for _ in range(2 * COSTLY_EVERY):
        watch.collect()
    assert len(loaded) == 2


def test_the_pipeline_file_is_read_again(watch: Watch, problems: list[str], tmp_path: Path) -> None:
    watch.collect()
    file = tmp_path / "shop.toml"
    text = file.read_text()
    file.write_text(text.replace("1 min", "2 min"))
    watch.collect()
    assert watch.pipeline.aggregate[0].window == 120_000
    assert problems == []
    for bad, problem in (("half a fi", "the last valid version is used"), (text.replace("shop", "till"), "restart")):
        file.write_text(bad)
        watch.collect()
        watch.collect()
        assert (watch.pipeline.name, watch.pipeline.aggregate[0].window) == ("shop", 120_000)
        assert [problem in line for line in problems] == [True]
        problems.clear()
        file.write_text(text.replace("1 min", "2 min"))
        watch.collect()
    file.unlink()
    watch.collect()
    assert "No such file" in problems[0]


def test_an_error_does_not_end_the_collection(watch: Watch, clusters: Clusters, problems: list[str]) -> None:
    errors: Iterator[Exception] = iter([KeyError("slots-available"), SurecountError("no"), ValueError("odd")])

    def fail_at_first() -> None:
        if error := next(errors, None):
            raise error

    clusters.wait, ended = fail_at_first, threading.Event()
    thread = threading.Thread(target=watch.keep_collecting, args=(0.01, ended))
    thread.start()
    try:
        wait_until(lambda: CLUSTER_UP in watch.samples(60), 10, "facts")
    finally:
        ended.set()
        thread.join(10)
    assert "KeyError: 'slots-available'" in problems[0]
    assert len(problems) == 1
    assert not exporter._one_at_a_time.locked()


@contextmanager
def served(*watches: Watch) -> Iterator[str]:
    """Serve an exporter, and yield its URL."""
    listener = listen("127.0.0.1", 0)
    with Exporter(watches, 0.01) as metrics, Server(application(metrics, is_local=True), [listener], 8):
        yield listener.url


def get(url: str) -> tuple[int, str]:
    answer = requests.get(url, timeout=10)
    return answer.status_code, answer.text


@pytest.mark.parametrize(("host", "status"), [("shop.example", 403), ("127.0.0.1.example", 403), ("localhost:1", 200)])
def test_a_monitor_at_a_loopback_address_answers_no_foreign_host(host, status):
    with served() as url:
        assert requests.get(f"{url}/metrics", headers={"Host": host}, timeout=10).status_code == status


def test_a_scrape_does_not_wait_for_a_cluster(
    watch: Watch, clusters: Clusters, monkeypatch: pytest.MonkeyPatch
) -> None:
    answered = threading.Event()
    clusters.wait = answered.wait
    try:
        with served(watch) as url:
            wait_until(lambda: clusters.costly, 10, "a collection that waits")
            never = 'surecount_collected_timestamp_seconds{pipeline="shop"} 0.0'
            assert get(f"{url}/metrics") == (200, _exposed(COLLECTED.name, COLLECTED.help, never))
            assert get(f"{url}/healthz") == (200, "ok\n")
            assert get(url)[0] == 404
            answered.set()
            up = 'surecount_cluster_up{cluster="flink",pipeline="shop"} 1.0'
            wait_until(lambda: up in get(f"{url}/metrics")[1], 10, "facts")
            assert get(f"{url}/metrics?name[]=surecount_cluster_up")[1].count("# HELP") == 1
        clusters.changes = {"file": FileFacts("shop.toml", changes=("a new key",))}
        with served(watch) as url:
            wait_until(lambda: not watch.is_deployed, 10, "a collection")
            assert get(f"{url}/healthz")[0] == 503
            assert get(f"{url}/livez") == (200, "ok\n")
        # A collection that never ends.
        monkeypatch.setattr(exporter, "_LONGEST_S", -1)
        with served(watch) as url:
            assert get(f"{url}/healthz") == get(f"{url}/livez") == (503, "no collection of shop\n")
            assert 'surecount_collected_timestamp_seconds{pipeline="shop"} 1.8e+09' in get(f"{url}/metrics")[1]
            assert "surecount_cluster_up" not in get(f"{url}/metrics")[1]
    finally:
        answered.set()


def _exposed(name: str, text: str, sample: str) -> str:
    return f"# HELP {name} {text}\n# TYPE {name} gauge\n{sample}\n"


@pytest.fixture
def flink_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An almost empty Flink folder, which is enough for ``--flink``."""
    (tmp_path / "flink" / "lib").mkdir(parents=True)
    (tmp_path / "flink" / "lib" / "flink-python-2.3.0.jar").touch()
    monkeypatch.setenv("FLINK_HOME", str(tmp_path / "flink"))


@pytest.mark.usefixtures("flink_home")
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["shop.toml", "shop.toml"], "both describe pipeline 'shop'"),
        (["shop.toml", "./again.toml"], "both describe pipeline 'shop'"),
        (["shop.toml", "--listen", "9464"], "write HOST:PORT"),
        (["shop.toml", "--listen", "127.0.0.1:99999"], "write HOST:PORT"),
        (["shop.toml", "--listen", "127.0.0.1:USED"], "Address already in use"),
        (["shop.toml", "--every", "10 ms"], "too short"),
        (["shop.toml", "--every", "soon"], "--every: 'soon' is not a duration"),
    ],
)
def test_invalid_arguments_are_refused(
    arguments: list[str], message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    # The command replaces the handlers of the whole process.
    monkeypatch.setattr("surecount.cli.monitor.end_at_once_on_signals", lambda: None)
    write(tmp_path)
    (tmp_path / "again.toml").write_text((tmp_path / "shop.toml").read_text())
    with listen("127.0.0.1", 0).socket as other:
        used = [argument.replace("USED", str(other.getsockname()[1])) for argument in arguments]
        done = CliRunner().invoke(app, ["monitor", *used, "--flink", NOWHERE])
    assert isinstance(done.exception, SurecountError)
    assert message in str(done.exception)
    assert done.exception.exit_code == 2


@full_suite_only
@pytest.mark.usefixtures("flink_home")
def test_sigterm_ends_the_monitor_at_once_while_it_waits_for_clusters(tmp_path: Path) -> None:
    """Run the real command with addresses at which no cluster answers."""
    files = [str(write(tmp_path)), str(write(tmp_path, "till"))]
    command = [sys.executable, "-m", "surecount.cli.main", "monitor", *files, "--flink", NOWHERE]
    with subprocess.Popen([*command, "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE, text=True) as monitor:
        try:
            assert monitor.stdout is not None
            line = monitor.stdout.readline()
            found = re.fullmatch(r"metrics of shop, till at (http://127\.0\.0\.1:\d+/metrics)\n", line)
            assert found, line
            assert 'surecount_collected_timestamp_seconds{pipeline="till"} 0.0' in get(found[1])[1]
            assert requests.get(found[1], headers={"Host": "shop.example"}, timeout=10).status_code == 403
            began = time.monotonic()
            monitor.terminate()
            assert monitor.wait(30) == 128 + signal.SIGTERM
            # Kafka's client would wait for 10 s.
            assert time.monotonic() - began < 8
        finally:
            monitor.kill()
