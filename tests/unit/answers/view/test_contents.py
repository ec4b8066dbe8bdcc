"""The rows that the audit reads from a view are those that the records add up to."""

from __future__ import annotations

import json
from collections import defaultdict
from fractions import Fraction

import pytest

from surecount.answers.view.contents import read_contents
from surecount.audit.proofs.view.row_keys import rows_of
from surecount.model import config
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, shop, window


def added_up(rows):
    """The sum of each number of each row, without zeros. Keys are texts, as for the audit, so True is not 1."""
    sums = defaultdict(Fraction)
    for row_key, numbers in rows:
        for name, number in numbers.items():
            sums[repr(row_key), name] += Fraction(number or 0)
    return {place: total for place, total in sums.items() if total}


def test_all_three_tables_are_read_with_the_keys_and_numbers_of_the_audit(view: dict[str, str]) -> None:
    results, correction = [window("ada", 0, 3, 10**40), window("a\0b", 0, 1, 1)], window("ada", 0, 2, -5, late=True)
    fill(shop(view), config.Store(**view), [*results, correction])
    expected, found = [], []
    for offset, value in (*enumerate(results), (0, correction)):
        expected += rows_of(0, offset, value)
    with read_contents("shop", "primary", config.Store(**view)) as contents:
        found += contents.rows
    assert (len(found), added_up(found)) == (4, added_up(expected))
    assert contents.positions == {("shop.results", 0): 2, ("shop.corrections", 0): 1, ("shop.rejects", 0): 0}


@full_suite_only
@pytest.mark.parametrize(
    ("field", "values"),
    [({"type": "bool"}, [True, None, False]), ({"type": "int"}, [None, 0]), ({}, ["None", None, ""]), (None, [0])],
)
def test_null_boolean_and_empty_keys_are_those_of_the_audit(view, field, values):
    pipeline = shop(view, key=[] if field is None else [{"field": "k", "optional": True, **field}])
    expected, found = [], []
    for late in (False, True):
        record = json.loads(window("", 0, 2, 3, late=late))
        records = [json.dumps(record | {"key": {} if field is None else {"k": one}}).encode() for one in values]
        fill(pipeline, pipeline.view, records)
        for offset, value in enumerate(records):
            expected += rows_of(0, offset, value)
    with read_contents("shop", "primary", pipeline.view) as contents:
        found += contents.rows
    assert (len(found), added_up(found)) == (2 * len(values) + 1, added_up(expected))
