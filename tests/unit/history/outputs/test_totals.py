"""Totals read and write remainders exactly, and nothing merges a measure that no class knows."""

import random
from fractions import Fraction

import pytest

from surecount.answers.explain.totals import Totals
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.audit.records.plans import AggregatePlan
from surecount.history.outputs.measures import UnknownMeasureError, by_kind
from surecount.history.outputs.merging import Output, merge
from surecount.history.outputs.parsing import read_output, to_json
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import UnreadableError
from surecount.history.periods.rows import Totals as PeriodTotals
from surecount.history.periods.rows import read
from surecount.history.periods.shapes import aggregate_of, shape_of
from surecount.model.spec import Aggregate, Field, Measure
from surecount.operate.amend.recount_differences import differs
from tests.support.examples import full_suite_only
from tests.support.remainders import left_out

F = Field("f", "float")
MEDIAN = Measure("median", F)


def members(values, *, has_remainder=True):
    rest = left_out(values) if has_remainder else []
    total = {"count": len(values), "sum": {"f": float(sum(map(Fraction, values)))}}
    return total | ({"remainder": {"sum": {"f": rest}}} if rest else {})


def merged(*outputs):
    return merge([Output(False, 0, at, to_json(output)) for at, output in enumerate(outputs)], 0).total


@full_suite_only
@pytest.mark.parametrize("seed", range(5))
def test_any_division_of_records_gives_the_same_total_and_old_outputs_no_difference(seed):
    chance = random.Random(seed)
    for _ in range(100):
        values = [chance.uniform(-1, 1) * 10.0 ** chance.choice([0, 0, 16, -20, 300]) for _ in range(6)]
        parts = values[: (cut := chance.randint(1, 5))], values[cut:]
        assert merged(*map(members, parts)).members() == members(values)
        of_old_release = merged(*(members(part, has_remainder=False) for part in parts))
        assert not differs(of_old_release, Total.of(members(values)))
        assert not differs(merged(members(values, has_remainder=False)), Total.of(members(values)))


def test_a_total_that_a_void_has_computed_from_rounded_outputs_is_no_difference():
    result, void = members([1e16, 0.3, 0.1], has_remainder=False), members([-0.1])
    total = Total.of(result).plus(Total.of(void)).members() | {"count": 2}
    about = {"id": "void-1", "reason": "", "total": total, "as_of": {"results": [1], "corrections": []}}
    before = merged(result, void | {"count": -1, "late_by_ms": 0, "adjustment": about})
    assert "remainder" in total and not differs(before, Total.of(members([1e16, 0.3])))


def test_a_recount_finds_a_wrong_remainder():
    assert differs(Total.of(members([1e16, 0.25])), Total.of(members([1e16, 0.5])))


@pytest.mark.parametrize("remainder", [[], 0.5, ["0.5"], [1], [float("inf")]])
def test_a_remainder_is_a_list_of_doubles(remainder):
    with pytest.raises(UnreadableError):
        read_output({"count": 1, "sum": {"f": 1e16}, "remainder": {"sum": {"f": remainder}}})


@pytest.mark.parametrize(("remainder", "total"), [(b"", 0.3), (b',"remainder":{}', 0.30000000000000004)])
def test_the_rows_of_a_statement_of_version_1_still_add_up_to_its_head(remainder, total):
    totals = PeriodTotals(Aggregate("a", (), (F,), 1_000))
    for value in (b"0.1", b"0.2"):
        totals.add(read(b'{"count":1,"late":0,"sum":{"f":%b}%b}' % (value, remainder)))
    assert totals.to_dict()["sum"] == {"f": total} and ("remainder" in totals.to_dict()) == bool(remainder)


@pytest.mark.parametrize(
    "use",
    [
        lambda: Total.empty(Aggregate("a", (), (), 1_000, others=(MEDIAN,))),
        lambda: Total.of_values(1, {("median", "f"): 1}),
        lambda: by_kind([("median", "f")]),
        lambda: Totals(AggregatePlan("a", 1_000, (), (), others=(MEDIAN,))).written(),
        lambda: aggregate_of("a", shape_of(Aggregate("a", (), (), 1_000, others=(MEDIAN,)))),
    ],
)
def test_an_unknown_measure_raises(use):
    with pytest.raises(UnknownMeasureError, match="'median' is no measure"):
        use()


def test_an_unknown_measure_raises_in_the_audit():
    with pytest.raises(KeyError, match="median"):
        Tally(1, {("median", "f"): 1}).add(Tally(1, {("median", "f"): 2}))
