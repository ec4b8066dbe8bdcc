"""Shorten a failing plan."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.simulation.histories.plan import Plan


def shortest(plan: Plan, fails: Callable[[Plan], bool], tries: int = 80) -> Plan:
    """Leave out steps, then troubles and retention, as long as it ``fails``, which is called up to ``tries`` times."""

    def still_fails(shorter: Plan) -> bool:
        nonlocal tries
        tries -= 1
        return tries >= 0 and fails(shorter)

    size = len(plan.steps)
    while size := size // 2:
        for end in range(len(plan.steps), 0, -size):
            shorter = replace(plan, steps=plan.steps[: max(0, end - size)] + plan.steps[end:])
            plan = shorter if still_fails(shorter) else plan
    while simpler := next(filter(still_fails, _simpler(plan)), None):
        plan = simpler
    return plan


def _simpler(plan: Plan) -> Iterator[Plan]:
    if plan.input_days or plan.output_days:
        yield replace(plan, input_days=None, output_days=None)
    if plan.parallelism > 1:
        yield replace(plan, parallelism=1)
    for number, step in enumerate(plan.steps):
        before, after = plan.steps[:number], plan.steps[number + 1 :]
        if step.trouble:
            yield replace(plan, steps=(*before, replace(step, trouble="", at=0), *after))
