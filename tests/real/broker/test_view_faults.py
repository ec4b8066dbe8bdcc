"""Whatever breaks around two views, both databases end up with what the topics add up to, and no answer is wrong.

``SURECOUNT_SEED`` picks another run. Each run writes a table of its faults to chaos-reports.
"""

from __future__ import annotations

import random
import signal
import threading
import time
import warnings
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.local.stack import Stack
from surecount.model.config import Pipeline
from tests.support import seeds
from tests.support.faults import broker_away, rounds
from tests.support.postgres import PASSWORD, needs_postgres, running_postgres
from tests.support.proxy import Proxy
from tests.support.questions import Asked, check_answers, keep_asking
from tests.support.results import Readable, check_stores, committed, keep_writing, pipeline_of
from tests.support.threads import running_thread
from tests.support.view_faults import FAULTS, World

pytestmark = needs_postgres

ALWAYS = (
    "broker killed",
    "view killed at any time",
    "view terminated",
    "view killed after COMMIT",
    "PostgreSQL killed after COMMIT",
    "answer to COMMIT lost",
)
"""The faults of each run. The seed chooses the others."""
REPORTS = Path("chaos-reports")
VIEW = """
[view]
store = "postgresql://ada@127.0.0.1:{port}/postgres"
password_env = "VIEW_PASSWORD"
probe_every = "500 ms"
[view.alternate]
store = "sqlite:///{folder}/shop.db"
"""


@pytest.fixture
def world(broker: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[World, Pipeline]]:
    """Two views, and the pipeline for questions: those have a separate proxy, as they are not steps of a commit."""
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with ExitStack() as running:
        postgres = running.enter_context(running_postgres())
        proxies = [Proxy(postgres.port), Proxy(postgres.port)]
        (_, text), (asked, _) = (
            pipeline_of("faults", broker.bootstrap_servers, VIEW.format(port=proxy.port, folder=tmp_path))
            for proxy in proxies
        )
        topics.ensure_source(asked, 3)
        topics.ensure_outputs(asked)
        file = tmp_path / "shop.toml"
        file.write_text(text)
        found = World(file, broker, postgres, proxies[0])
        running.callback(found.kill)
        yield found, asked


@pytest.mark.parametrize(
    ("count", "results_per_s"),
    [
        (4, 400),
        pytest.param(220, 2_000, marks=[pytest.mark.soak, pytest.mark.timeout(7_200)]),
    ],
)
def test_no_number_is_ever_wrong(count: int, results_per_s: int, world: tuple[World, Pipeline]) -> None:
    seed = seeds.SEED
    broken, pipeline = world
    chance, asked, readable = random.Random(seed), list[Asked](), list[Readable]()
    happened: list[tuple[float, str]] = []
    names = [*ALWAYS, *islice(rounds(FAULTS, chance), count)]
    chance.shuffle(names)
    broken.mend()
    with (
        running_thread(keep_writing, pipeline, results_per_s, seed, readable) as writer,
        running_thread(keep_asking, pipeline, asked),
    ):
        # The writer outlasts a dead broker only once it has begun.
        wait_until(lambda: readable, 300, "the writer's first commit")

        def has_caught_up() -> bool:
            """The writer commits twice a second, and falls behind while the broker is down."""
            return len(readable) >= 1.9 * (time.monotonic() - happened[0][0]) - 1

        for name in names:
            happened.append((time.monotonic(), name))
            print(f"{happened[-1][0] - happened[0][0]:5.0f} s  {name}", flush=True)
            FAULTS[name](broken)
            broken.mend()
            wait_until(lambda: has_caught_up() or not writer.is_alive(), 300, "the writer")
            if not writer.is_alive():
                break  # the end of the block raises its error
            time.sleep(chance.uniform(0, 1))  # faults come at any moment of a commit
    codes = broken.end()
    written = committed(pipeline)
    REPORTS.mkdir(exist_ok=True)
    (REPORTS / f"view-{seed}.md").write_text(table(seed, len(written), happened, asked))
    check_answers(asked, written, readable)
    check_stores(pipeline)
    assert codes == [128 + signal.SIGTERM] * len(codes), broken.log
    assert "Traceback" not in broken.log and PASSWORD not in broken.log
    if "by force" in broken.log:
        warnings.warn(f"a view did not end by itself:\n{broken.log[-8_000:]}", stacklevel=1)
    # Transactions fail while the broker is away.
    assert len(written) >= 0.9 * results_per_s * (happened[-1][0] - happened[0][0]), "the faults came under less load"


@pytest.mark.soak
def test_a_broker_that_dies_between_two_requests_makes_no_answer_complete(
    broker: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A view asks for the ends, and then for the stable offsets. Random kills rarely hit these milliseconds."""
    store = f'[view]\nstore = "sqlite:///{tmp_path}/shop.db"\n'
    pipeline, _ = pipeline_of("dying", broker.bootstrap_servers, store)
    topics.ensure_source(pipeline, 3)
    topics.ensure_outputs(pipeline)
    asked, readable = list[Asked](), list[Readable]()
    with (
        running_thread(keep_writing, pipeline, 400, 0, readable),
        running_thread(keep_asking, pipeline, asked),
        Session(pipeline, Database(pipeline.name, pipeline.view)) as session,
        ExitStack() as outage,
    ):
        wait_until(lambda: session.step() and session.is_complete and len(readable) > 10, 300, "the view", poll_s=0)
        offsets, died = session._admin.offsets, threading.Event()

        def die_before_stable_offsets(*arguments: Any, committed: bool) -> dict[tuple[str, int], int]:
            if committed and not died.is_set():
                died.set()
                outage.enter_context(broker_away(broker))
            return offsets(*arguments, committed=committed)

        def step_until_death() -> bool:
            session.step()
            return died.is_set()

        monkeypatch.setattr("surecount.cluster.kafka.admin._CONFIRMED_S", float("inf"))  # a slow kill must not matter
        monkeypatch.setattr(session._admin, "offsets", die_before_stable_offsets)
        with suppress(NoBrokerError, WaitTimeoutError):
            wait_until(step_until_death, 60, "the view's next look", poll_s=0)
        assert died.is_set()
        answers = len(asked)
        wait_until(lambda: len(asked) > answers + 1, 60, "an answer in the outage")
    check_answers(asked, committed(pipeline), readable)


def table(seed: int, records: int, happened: list[tuple[float, str]], asked: list[Asked]) -> str:
    """The faults, and what was answered until the next one."""
    began, ended = happened[0][0], asked[-1].at_s
    lines = [
        f"# {len(happened)} faults in {ended - began:.0f} s, {records:,} results and corrections, seed {seed}\n",
        "| at s | fault | answers | from the alternate store | none | oldest s | slowest s |",
        "|---|---|---|---|---|---|---|",
    ]
    for (at_s, name), (next_s, _) in zip(happened, [*happened[1:], (ended + 1, "")], strict=True):
        found = [one for one in asked if at_s <= one.at_s < next_s]
        known = [one.as_of for one in found if one.as_of is not None]
        oldest = max((as_of.age_s or 0 for as_of in known), default=0)
        slowest = max((one.seconds for one in found), default=0)
        cells = (len(known), sum(one.store == "alternate" for one in known), len(found) - len(known))
        lines.append(f"| {at_s - began:.0f} | {name} | {' | '.join(map(str, cells))} | {oldest:.1f} | {slowest:.1f} |")
    return "\n".join(lines) + "\n"
