"""A history for each of the faults that are not fixed yet. When one is fixed, remove it from ``KNOWN``."""

from __future__ import annotations

import pytest

from tests.simulation.histories.faults import KNOWN
from tests.simulation.histories.plan import Plan, Step, plan_of
from tests.simulation.histories.rules import Rules
from tests.simulation.histories.running import simulate
from tests.support.examples import full_suite_only

ADD_AN_AGGREGATE, CHANGE_THE_FILTER = Step("upgrade", 1), Step("upgrade", 7)


def days(number, seed=1):
    return Step("days", seed, days=number)


def with_outputs_of_a_week(*steps):
    return Plan(1, Rules(), steps, input_days=400, output_days=7)


PLANS = {
    "incomplete_bill": Plan(1, Rules(), (days(40), ADD_AN_AGGREGATE, Step("close"))),
    "short_view": with_outputs_of_a_week(days(2), days(20), Step("new_view", 1), Step("query")),
    "short_explanation": plan_of(135),
    "expired_adjustment": plan_of(238),
    "copy_after_recount": Plan(
        1, Rules(remembers=True), (days(20, 0), CHANGE_THE_FILTER, Step("mend", 1), Step("old"), Step("query", 1))
    ),
    "unmarked_past": Plan(1, Rules(), (days(2, 0), ADD_AN_AGGREGATE, Step("late"), Step("late", 1), Step("query", 1))),
    "unchecked_view": with_outputs_of_a_week(days(2), days(20), Step("tamper", 1)),
}


@full_suite_only
@pytest.mark.parametrize("fault", KNOWN)
def test_a_known_fault_is_still_there(fault):
    outcome = simulate(PLANS[fault], strict=[fault])
    assert outcome.fault == fault, outcome
