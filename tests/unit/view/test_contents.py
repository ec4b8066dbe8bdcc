"""The rows that the audit reads from a view are those that the records add up to."""

from __future__ import annotations

from surecount import config
from surecount.audit.view.digests import Digests
from surecount.audit.view.row_keys import rows_of
from surecount.view.contents import read_contents
from tests.support.filled_view import fill, shop, window


def test_all_three_tables_are_read_with_the_keys_and_numbers_of_the_audit(view: dict[str, str]) -> None:
    results, correction = [window("ada", 0, 3, 10**40), window("a\0b", 0, 1, 1)], window("ada", 0, 2, -5, late=True)
    fill(shop(view), config.Store(**view), [*results, correction])
    expected, found = Digests(), Digests()
    for offset, value in (*enumerate(results), (0, correction)):
        for row in rows_of(0, offset, value):
            expected.add(*row)
    with read_contents("shop", "primary", config.Store(**view)) as contents:
        for row in contents.rows:
            found.add(*row)
    assert (found.added, found.uneven(expected)) == (4, [])
    assert contents.positions == {("shop.results", 0): 2, ("shop.corrections", 0): 1, ("shop.rejects", 0): 0}
