"""A view behind a running job: while PostgreSQL is down the job notices nothing, and afterwards the books balance."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from surecount._util.waiting import wait_until
from surecount.answers.view.answers import Answers
from surecount.answers.view.fill import fill_once
from surecount.answers.view.stores import Filling, members
from tests.support.commands import run_for
from tests.support.pipelines import PIPELINE, Load, Running
from tests.support.postgres import PASSWORD, needs_postgres, running_postgres

pytestmark = pytest.mark.release


@needs_postgres
def test_checkpoints_go_on_while_the_database_is_down(
    make: Callable[..., Running], load: Callable[..., Load], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with running_postgres() as postgres:
        view = f'[view]\nstore = "{postgres.url}"\npassword_env = "VIEW_PASSWORD"\nprobe_every = "200 ms"\n'
        run = make(PIPELINE.replace('window = "5 s"', 'window = "1 s"') + view)
        job, events, answers = run.submit(), load(run.pipeline, 500), Answers(run.pipeline)
        (primary,) = members(run.pipeline)
        fill_once(run.pipeline, primary.database)

        def checkpoints() -> dict[str, int]:
            return run.flink.checkpoints(job)["counts"]

        with Filling(run.pipeline, (primary,), print):
            watermark = wait_until(lambda: answers.as_of().watermark, 60, "results in the database")
            before = checkpoints()
            postgres.kill()
            wait_until(lambda: primary.breaker.state == "open", 60, "the circuit breaker to open")
            wait_until(lambda: checkpoints()["completed"] >= before["completed"] + 3, 60, "checkpoints")
            postgres.start()
            wait_until(lambda: answers.as_of().watermark != watermark, 60, "later results in the database")
            events.end()
            assert "primary" in run_for(run, "audit", "--view")
        assert (checkpoints()["failed"], checkpoints()["restored"]) == (before["failed"], 0)
