"""Fixtures and hooks: a local Kafka and Flink stack, and pipelines on it."""

from __future__ import annotations

import gc
import os
import signal
import subprocess
import tomllib
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from hypothesis import settings

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local.stack import Stack
from surecount.feed.generator.generate import Options
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support import tally
from tests.support.environment import LESS_CPU, switch_threads_less
from tests.support.examples import HAS_SEED, IS_FAST, beyond, cases_in_ci, examples, few_cases
from tests.support.job_starts import job_starts  # noqa: F401  # a fixture of each test
from tests.support.once import Once
from tests.support.pipelines import FAILED, Load, Running, keep_forever, running_stack

# No deadline for single examples: their time depends on how busy the machine is.
# Only a run with a seed of its own draws new examples.
settings.register_profile("surecount", deadline=None, max_examples=examples(100), derandomize=not HAS_SEED)
settings.load_profile("surecount")


def pytest_configure(config: pytest.Config) -> None:
    if folder := tally.folder():
        config.pluginmanager.register(Once(folder))
    # SIGTERM ends pytest like Ctrl-C, so that fixtures stop the processes that they started.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.environ.update({name: value for name, value in LESS_CPU.items() if name not in os.environ})
    switch_threads_less()


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> Iterator[None]:
    for item in beyond(cases_in_ci, items):
        item.add_marker("release")
    yield  # the markers choose
    if IS_FAST:
        left_out = beyond(few_cases, items)
        items[:] = [item for item in items if item not in left_out]
    # The shared stack takes CPU time from its start on, also while it is idle. So its files run last.
    sharing = {item.path for item in items if "stack" in item.fixturenames and not hasattr(item.module, "stack")}
    items.sort(key=lambda item: item.path in sharing)
    # With xdist, the longest tests begin first, so that no core waits for them at the end.
    if hasattr(config, "workerinput"):
        items.sort(key=lambda item: item.path.parent.name != "stories")


@pytest.hookimpl(hookwrapper=True)
def pytest_collection() -> Iterator[None]:
    """Modules and tests stay until the end. Searching them for garbage again and again would take seconds."""
    gc.disable()
    yield
    gc.freeze()
    gc.set_threshold(20_000, 20, 20)  # Python's 700, 10, 10 cost a fifteenth of the unit tests' time
    gc.enable()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    outcome: Any = yield
    report = outcome.get_result()
    # What `make test` skips, CI runs afterwards. Any other skip would pass for a test that has run.
    if report.skipped and tally.folder() and not IS_FAST:
        report.outcome, report.longrepr = "failed", f"CI allows no skip, so mark this test `release`: {report.longrepr}"
    if report.failed:
        item.session.stash[FAILED] = True


@pytest.fixture(scope="session")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """One broker, one JobManager and one TaskManager with four slots, on free ports."""
    running = Stack(tmp_path_factory.mktemp("stack"), is_owned=True)
    # Tests wait for timed-out transactions. The default is 10 s.
    kafka = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000"}
    with running_stack(running, request, slots=4, kafka_settings=kafka):
        yield running


@pytest.fixture(scope="session")
def broker(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """One broker without Flink, on a free port."""
    running = Stack(tmp_path_factory.mktemp("broker"), is_owned=True)
    with running_stack(running, request, flink=False):
        yield running


@pytest.fixture
def load() -> Iterator[Callable[..., Load]]:
    """Start a :class:`Load` on a pipeline; takes the fields of :class:`Options`. It stops when the test ends."""
    started: list[Load] = []

    def start(pipeline: Pipeline, rate: int, **options: Any) -> Load:
        started.append(Load(pipeline, Options(events=rate * 3_600, rate=rate, **options)))
        return started[-1]

    yield start
    for one in started:
        one.stop()
    for one in started:
        one.end()


_numbers = count()


@pytest.fixture
def no_jobs_left(stack: Stack) -> Iterator[None]:
    """Cancel all running jobs when the test ends, to free their slots."""
    yield
    flink = Flink(stack.flink_url)
    for job in flink.jobs():
        if job.state in RUNNING_STATES:
            flink.cancel(job.id)

    def ended() -> bool:
        return not [job for job in flink.jobs() if job.state in RUNNING_STATES]

    wait_until(ended, 60, "the test's jobs to be cancelled, so that their slots are free")


@pytest.fixture
def make(stack: Stack, tmp_path: Path, no_jobs_left: None) -> Callable[..., Running]:  # noqa: ARG001
    """Make a pipeline and its topics from TOML text, to which a name and [kafka] are added."""

    def build(toml: str, *, partitions: int = 2, sources: list[str] | None = None) -> Running:
        name = f"t{next(_numbers)}"
        text = toml.replace("NAME", name)
        data = {"name": name, "kafka": {"bootstrap_servers": stack.bootstrap_servers}, **tomllib.loads(text)}
        head = f'name = "{name}"\n[kafka]\nbootstrap_servers = "{stack.bootstrap_servers}"\n'
        file = tmp_path / f"{name}.toml"
        file.write_text(head + text, encoding="utf-8")
        pipeline = config.parse(data, str(file))
        if sources is None:
            topics.ensure_source(pipeline, partitions)
            keep_forever(pipeline)
            topics.ensure_outputs(pipeline)
        return Running(pipeline, file, stack)

    return build


@pytest.fixture
def simulate(tmp_path: Path) -> Iterator[Callable[..., Running]]:
    """Like ``make``, but for one pipeline in a simulated world, which lasts until the test ends."""
    from tests.simulation.pipelines import simulated  # it imports PyFlink, which takes a second

    with ExitStack() as worlds:
        yield lambda toml, partitions=1: worlds.enter_context(simulated(tmp_path, toml, partitions))


@pytest.fixture(scope="session")
def pem(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder of certificates and private keys in many formats, made by openssl."""
    folder = tmp_path_factory.mktemp("pem")
    for name in ("one", "two"):
        _openssl(
            folder, f"req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem -days 2"
        )
    _openssl(folder, "rsa -in one.key -traditional -out pkcs1.key")
    _openssl(folder, "pkcs8 -topk8 -in one.key -out encrypted.key -passout pass:x")
    _openssl(folder, "rsa -in one.key -traditional -aes128 -out old-encrypted.key -passout pass:x")
    _openssl(folder, "ecparam -name prime256v1 -genkey -out sec1.key")
    _openssl(folder, "pkcs8 -topk8 -nocrypt -in sec1.key -out ec.key")
    _openssl(folder, "req -x509 -new -key ec.key -subj /CN=ec -out ec.pem -days 2")
    _openssl(folder, "genpkey -algorithm ed25519 -out ed25519.key")
    _openssl(folder, "req -x509 -new -key ed25519.key -subj /CN=ed -out ed25519.pem -days 2")
    (folder / "both.key").write_bytes((folder / "one.key").read_bytes() + (folder / "two.key").read_bytes())
    (folder / "broken.key").write_text("-----BEGIN PRIVATE KEY-----\n!\n-----END PRIVATE KEY-----\n")
    (folder / "empty").write_text("")
    return folder


def _openssl(folder: Path, command: str) -> None:
    subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
