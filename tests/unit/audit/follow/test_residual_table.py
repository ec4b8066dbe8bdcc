"""The table of residuals, compared with a dict of Python ints."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.audit.count import residual_table
from surecount.audit.count.residual_table import CHECKPOINTS, ResidualTable, Verdict
from surecount.audit.records.truth import Truth
from surecount.audit.subtotals.subtotal import Rows
from surecount.history.deletions.retention import Reach
from tests.support.examples import examples, full_suite_only
from tests.support.shop_topics import PIPELINE

PLAN = Truth(PIPELINE).plans[0]
"""Windows of a minute with one int sum, by one string."""
MINUTE = 60_000
NOTHING_DELETED = Reach()


def add(table: ResidualTable, rows: list[tuple[int, str, int, float]], sign: int = 1) -> None:
    """Add rows of a minute, a key, a count and a sum: records, or outputs with the ``sign`` -1."""
    starts, keys, counts, sums = zip(*rows, strict=True)
    [measure] = table.measures
    columns = measure.of_records([*sums]) if sign > 0 else measure.of_outputs(sums)
    added = Rows(np.array(starts) * MINUTE, [pa.array(keys, pa.binary())], np.array(counts), [columns])
    (table.expect if sign > 0 else table.find)(added)


def named(verdict: Verdict) -> list[tuple[int, Any, int, int]]:
    differences = [(start, key, expected.plus(found, -1)) for start, key, expected, found in verdict.named]
    return [(start // MINUTE, key[0], total.count, total.sums[0]) for start, key, total in differences]


ROWS = st.lists(
    st.tuples(
        st.integers(0, 3),
        st.sampled_from(["", "ada", "ç"]),
        st.integers(0, 2),
        st.integers(-2, 2) | st.integers(-(10**38), 10**38) | st.sampled_from([1 << 63, 1 << 64]),
    ),
    min_size=1,
    max_size=6,
)


@full_suite_only
@settings(max_examples=examples(300), deadline=None)
@given(
    st.lists(st.tuples(ROWS, st.sampled_from([1, -1])), max_size=6),
    st.integers(1, 8),
    st.integers(1, 8),
    st.integers(0, 4),
)
def test_the_table_finds_the_same_differences_as_a_dict(
    steps: list[Any], merged: int, divided: int, through: int
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(residual_table, "MERGED_ROWS", merged)
        patch.setattr(residual_table, "DIVIDED_ROWS", divided)
        table = ResidualTable(PLAN)
        expected: dict[tuple[int, str], list[int]] = defaultdict(lambda: [0, 0])
        for rows, sign in steps:
            add(table, rows, sign)
            for minute, key, count, total in rows:
                expected[minute, key][0] += sign * count
                expected[minute, key][1] += sign * total
            table = ResidualTable(PLAN, table.rows)
        left = {window: tuple(total) for window, total in expected.items() if any(total)}
        assert len(table.rows) == len(left)
        uneven = table.judge(through * MINUTE, NOTHING_DELETED, is_next=True, is_final=True)
        closed = [(*window, *total) for window, total in sorted(left.items()) if window[0] < through]
        assert named(uneven) == closed
        assert len(uneven.uneven) == len(closed)
        still_open = [total for window, total in left.items() if window[0] >= through]
        assert uneven.open.windows == len(still_open)
        assert [uneven.open.total.count, *uneven.open.total.sums] == [sum(one[i] for one in still_open) for i in (0, 1)]
        assert len(table.rows) == len(left) - len(closed)


def test_a_difference_is_reported_once_it_has_lasted_for_several_checkpoints() -> None:
    table = ResidualTable(PLAN)
    add(table, [(0, "ada", 1, 5), (0, "bob", 1, 5), (1, "ada", 1, 5)])
    for number in range(1, CHECKPOINTS + 1):
        # Seeing the same checkpoint again proves nothing new.
        assert not table.judge(MINUTE, NOTHING_DELETED, is_next=False, is_final=False).named
        uneven = table.judge(MINUTE, NOTHING_DELETED, is_next=True, is_final=False)
        assert len(uneven.uneven) == (number == CHECKPOINTS)
        if number == 1:
            add(table, [(0, "bob", 1, 5)], -1)
    assert named(uneven) == [(0, "ada", 1, 5)]
    assert not table.judge(MINUTE, NOTHING_DELETED, is_next=True, is_final=True).named


@pytest.mark.parametrize(
    ("reach", "left"),
    [
        (Reach(), ["fewer", "more", "sum"]),
        (Reach(input=0), ["more", "sum"]),
        (Reach(outputs=MINUTE), ["fewer", "sum"]),
        (Reach(input=0, outputs=MINUTE), []),
        (Reach(input=-1, outputs=MINUTE - 1), ["fewer", "more", "sum"]),
    ],
)
def test_deleted_records_explain_differences_in_one_direction(reach: Reach, left: list[str]) -> None:
    table = ResidualTable(PLAN)
    add(table, [(0, "more", 1, 1), (0, "fewer", -1, -1), (0, "sum", 0, 1)])
    uneven = table.judge(MINUTE, reach, is_next=True, is_final=True)
    unjudged = uneven.before_cut.windows + uneven.outputs_deleted.windows
    assert ([key for _, key, _, _ in named(uneven)], unjudged) == (left, 3 - len(left))


FLOATS = replace(PLAN, sums=Truth(PIPELINE).plans[1].sums[1:])


@pytest.mark.parametrize(
    ("values", "outputs", "differs"),
    [
        ([0.1, 0.2], [(2, 0.1 + 0.2)], False),
        ([0.1, 0.2], [(2, 0.3)], True),  # as near as the other, but a tie goes to the even double
        ([0.1, 0.2, 0.0], [(2, 0.3), (1, 0.0)], False),
        ([0.1, 0.2, 0.0], [(2, 0.30000000000000016), (1, 0.0)], True),
        ([1.5e308, 1.5e308], [(2, 2 * int(1.5e308))], False),
    ],
)
def test_floats_may_differ_by_the_rounding_of_outputs(values, outputs, differs):
    table = ResidualTable(FLOATS)
    add(table, [(0, "ada", 1, value) for value in values])
    add(table, [(0, "ada", *output) for output in outputs], -1)
    assert len(table.judge(MINUTE, NOTHING_DELETED, is_next=True, is_final=True).uneven) == differs
    assert not len(table.rows)


@pytest.mark.parametrize(
    ("plan", "forget", "rows"), [(PLAN, "never", 1), (PLAN, "safely", 0), (FLOATS, "safely", 1), (FLOATS, "eagerly", 0)]
)
def test_even_windows_are_forgotten_before_their_verdict(plan, forget, rows):
    table = ResidualTable(plan, forget=forget)
    for sign in (1, -1):
        add(table, [(0, "ada", 1, 5.0 if plan is FLOATS else 5)], sign)
    assert len(table.rows) == rows


def test_a_window_that_keeps_getting_late_records_is_given_more_checkpoints() -> None:
    """At each cut, the group's offset is one record behind the corrections."""
    table, reported = ResidualTable(PLAN), []
    add(table, [(0, "ada", 1, 5)], -1)
    for _ in range(residual_table.BUSY_CHECKPOINTS):
        reported.append(bool(table.judge(MINUTE, NOTHING_DELETED, is_next=True, is_final=False).named))
        add(table, [(0, "ada", 1, 5)])
        add(table, [(0, "ada", 1, 5)], -1)

    assert reported == [False] * (residual_table.BUSY_CHECKPOINTS - 1) + [True]
