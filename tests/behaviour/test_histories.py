"""Simulated years, and what their runner promises. CI has a few, and the release suite many more."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

import pytest

from surecount._util.places import PROJECT
from tests.simulation.histories import planted
from tests.simulation.histories.finders import FINDERS
from tests.simulation.histories.plan import Plan, Step, plain_plan_of
from tests.simulation.histories.rules import Rules
from tests.simulation.histories.running import simulate, without_timing
from tests.simulation.histories.shrinking import shortest
from tests.support.examples import cases_in_ci
from tests.support.seeds import SEED


def histories(*arguments):
    command = [sys.executable, "-m", "tests.simulation.histories", "--processes", "1", *map(str, arguments)]
    return subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=False)


@pytest.mark.release
def test_histories_pass_and_a_seed_repeats_whatever_ran_before_it():
    digests = []
    for seeds in ((101, 103), (103,)):
        done = histories("--tell", *seeds)
        assert done.returncode == 0, done.stdout + done.stderr
        digests += re.findall(r"digest of all that Kafka has: (\w+)", done.stdout)
    assert len({*digests}) == 2
    assert digests[1] == digests[2]


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param([], marks=[pytest.mark.release, pytest.mark.timeout(3_600)], id="fixed"),
        pytest.param([f"{SEED}-{SEED + 299}"], marks=[pytest.mark.soak, pytest.mark.timeout(0)], id="drawn"),
    ],
)
def test_many_histories_pass(seeds):
    done = histories("--processes", os.cpu_count(), *seeds)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.release
@pytest.mark.parametrize("name", planted.FAULTS)
def test_a_planted_fault_is_found_by_its_known_history(name):
    """The fixed histories have it, too, so it passes without the fault."""
    done = histories("--plant", name)
    assert done.returncode == 1
    assert re.match(r"seed \d+, ", done.stdout), done.stdout + done.stderr


@pytest.mark.parametrize("fault", planted.FAULTS.values(), ids=planted.FAULTS)
def test_each_fault_can_be_planted(fault):
    assert Path(find_spec(fault.module).origin).read_text(encoding="utf-8").count(fault.right) == 1


SHORT_PLANS = {
    "a void says that a deleted record may stay in an aggregate that was not recounted": replace(
        plain_plan_of(2525162096),
        steps=(
            *(Step("days", 174, days=9), Step("days", 957, days=1), Step("upgrade", 520), Step("backfill", 444)),
            *(Step("days", 372, days=240), Step("dispute", 634)),
        ),
    ),
    "an event after the cut of a recount is partial": Plan(
        169,
        Rules(),
        (Step("days", 850, days=60), Step("upgrade", 131), Step("recount", 234, trouble="late", at=2), Step("query")),
    ),
    "a row that is partial as a whole does not name its added measures": Plan(
        2693445500,
        Rules(has_running=True),
        (Step("upgrade", 47), Step("upgrade", 243), Step("days", 762, days=2), Step("kill", 942), Step("query", 748)),
    ),
}


@pytest.mark.parametrize("plan", SHORT_PLANS.values(), ids=SHORT_PLANS)
def test_a_plan_that_once_failed(plan):
    outcome = simulate(plan)
    assert not outcome.fault, outcome


@pytest.mark.parametrize("name", [name for name, plan in FINDERS.items() if len(plan.steps) < 10])
def test_a_short_history_passes_without_the_fault_that_it_would_find(name):
    outcome = simulate(FINDERS[name])
    assert not outcome.fault, outcome


def test_a_replay_withholds_an_event_if_retention_does_not_explain_what_a_recounted_topic_lacks():
    """The topic's first record is weeks younger than retention would leave, so somebody may have deleted more."""
    steps = (
        *(Step("days", 417, days=33), Step("days", 970, days=20), Step("upgrade", 349), Step("recount", 604)),
        *(Step("days", 228, days=33), Step("old", 146), Step("replay", 763), Step("query")),
    )
    rules = Rules(zone="Europe/Berlin", retention_days=70)
    deleting, keeping = (simulate(Plan(2693445497, its, steps)) for its in (rules, replace(rules, retention_days=None)))
    assert not deleting.fault, deleting
    assert not keeping.fault, keeping
    assert deleting.counts["rejects replay: exit code 1"] == keeping.counts["rejects replay: exit code 0"] == 1


@pytest.mark.parametrize("kill_seed", [200, 201])
def test_an_old_event_before_a_kill_is_rejected_once(kill_seed):
    """With the first seed, the restored job has no watermark when it reads the event. Its state has the limit."""
    steps = (Step("days", 317, days=33), Step("old", 66), Step("kill", kill_seed))
    outcome = simulate(Plan(1130, Rules(zone="Europe/Berlin"), (*steps, *map(Step, ("query", "replay", "query")))))
    assert not outcome.fault, outcome
    assert outcome.counts["old record before a restore: rejected"] >= 2


@cases_in_ci(1)
@pytest.mark.parametrize("remembers", [False, True])
def test_both_modes_of_deduplication_give_the_same_totals(remembers):
    kinds = ("days", "kill", "void", "days", "old", "replay", "query", "pause", "backfill", "copies", "query")
    steps = tuple(Step(kind, seed, days=25 * (kind == "days")) for seed, kind in enumerate(kinds))
    rules = Rules(remembers=remembers, has_running=True)
    ingest, inline = (simulate(Plan(1, replace(rules, is_inline=mode), steps)) for mode in (False, True))
    assert not ingest.fault, ingest
    assert not inline.fault, inline
    assert {row.get("open", False) for row in inline.answers[-1]} == {False, True}
    assert without_timing(inline.answers) == without_timing(ingest.answers)


def test_a_failing_plan_is_shortened_to_what_it_needs():
    void, close = Step("void", 1, trouble="killed", at=3), Step("close", 2, trouble="late", at=1)
    long = plain_plan_of(7)
    long = replace(long, steps=(*long.steps[:5], void, *long.steps[5:], close), input_days=7, output_days=7)

    def fails(plan):
        return void in plan.steps and any((step.kind, step.seed) == ("close", 2) for step in plan.steps)

    short = shortest(long, fails)
    assert short == replace(long, steps=(void, Step("close", 2)), input_days=None, output_days=None, parallelism=1)
