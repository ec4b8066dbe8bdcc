"""The count of 0.3.0 took events one by one, as plain values. It is the oracle for the one that subtotals have."""

import random
from collections import defaultdict

import numpy as np
import pytest

from surecount.audit.proofs.adjustments import window_count
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.audit.records import exact
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.count import rows_of_events
from surecount.model.spec import Field, Measure
from tests.support.examples import few_cases

MINUTE = 60_000
KEY, INT, FLOAT, TEXT = Field("k", "string"), Field("n", "int"), Field("x", "float"), Field("t", "string")
VALUES = {
    KEY: ["ada", "bob", "", None],
    INT: [0, -3, 2**63, -(10**30), None],
    FLOAT: [0.1, -1e300, 5e-324, 2.5, None],
    TEXT: ["", "a", "ü", None],
}
OTHERS = (
    *(Measure(kind, field) for kind in ("min", "max", "avg", "latest") for field in (INT, FLOAT)),
    Measure("latest", TEXT),
    Measure("distinct", TEXT),
    Measure("distinct", INT),
)
PLAN = AggregatePlan("a", MINUTE, (KEY,), (INT, FLOAT), 0, False, None, OTHERS)


def old_value(kind, field, timed):
    values = [value for _, value in timed]
    if kind in ("sum", "avg"):
        total = sum(map(exact.float_units, values) if field.type == "float" else values)
        return total, len(values) if kind == "avg" else 0
    return max(timed) if kind == "latest" else {"min": min, "max": max, "distinct": set}[kind](values)


def old_count(events):
    tally = Tally(len(events))
    for measure in PLAN.measures:
        if timed := [(time, value) for time, values in events if (value := values[measure.field]) is not None]:
            tally.values[measure.kind, measure.field.name] = old_value(measure.kind, measure.field, timed)
    return tally


def shown(tally):
    return tally.count, [tally.value((measure.kind, measure.field.name)) for measure in PLAN.measures]


@few_cases(1)
@pytest.mark.parametrize("seed", range(10))
def test_batches_of_rows_add_up_to_the_old_count(seed, monkeypatch):
    chance = random.Random(seed)
    monkeypatch.setattr(window_count, "LOOSE_ROWS", chance.choice([0, 250]))
    monkeypatch.setattr(window_count, "MOST_ROWS", chance.choice([5, 1_000]))
    events, found = defaultdict(list), defaultdict(Tally)
    count = window_count.WindowCount(PLAN, lambda window, tally: found[window[2], *window[4]].add(tally))
    for size in chance.choices(range(1, 20), k=5):
        judged = Judged(size, 1, [*VALUES])
        judged.wanted[:] = True
        judged.times = np.array(chance.choices(range(0, 3 * MINUTE, 20_000), k=size))
        judged.columns = {field: chance.choices(values, k=size) for field, values in VALUES.items()}
        count.add(rows_of_events(judged, PLAN, windows_of(PLAN)))
        for row, time in enumerate(judged.times.tolist()):
            values = {field: column[row] for field, column in judged.columns.items()}
            events[time - time % MINUTE, values[KEY]].append((time, values))
    count.flush()

    assert {window: shown(tally) for window, tally in found.items()} == {
        window: shown(old_count(its)) for window, its in events.items()
    }
