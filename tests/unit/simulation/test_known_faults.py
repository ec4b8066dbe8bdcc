"""Faults that a history has found, and that are not fixed. docs/rebuild.md warns of this one."""

import pytest

from tests.simulation.histories.plan import Plan, Step
from tests.simulation.histories.rules import Rules
from tests.simulation.histories.running import simulate


@pytest.mark.xfail(strict=True, raises=AssertionError, reason="it counts both the raw record and its replay")
def test_a_rebuild_counts_a_replayed_old_event_once():
    rules = Rules(has_ids=True, remembers=False, zone="Europe/Berlin", envs=("live", "test"), is_inline=False)
    steps = (
        Step("days", 534, days=60),
        Step("old", 3),
        Step("replay", 469),
        Step("days", 966, days=33),
        Step("kill", 809),
        Step("rebuild", 825, trouble="late", at=3),
    )
    plan = Plan(seed=1260924173, rules=rules, steps=steps, input_days=None, output_days=None, is_followed=False)
    assert "count is 11 for 9" not in simulate(plan).detail
