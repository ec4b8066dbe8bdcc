"""The items of a row add up to its total, and only a reader's own batches can be acknowledged."""

from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.answers.outbox import items
from surecount.answers.outbox.state import ReaderState
from surecount.errors import SurecountError
from surecount.history.outputs.totals import Total

AT = ("ada",), "2026-03-01T00:00:00.000Z", "2026-03-02T00:00:00.000Z"
EMPTY = {"count": 0, "sum": {"tokens": 0, "price": "0.00"}}
SUMS = {"tokens": st.integers(-(2**70), 2**70), "price": st.integers().map(lambda cents: Decimal(f"{cents}e-2"))}
STATE = ReaderState("daily", "billing", "a seed", AT[1], {"key": []}, batch_ms=20)


@given(st.lists(st.tuples(st.integers(-1, 3), st.fixed_dictionaries({}, optional=SUMS))))
def test_the_differences_add_up_and_a_sum_that_a_row_lacks_is_not_taken_back(totals):
    last, added, right = None, dict.fromkeys(("count", *SUMS), 0), dict.fromkeys(("count", *SUMS), 0)
    for count, sums in totals:
        was, right = right, right | {"count": count, **sums} if count > 0 else dict.fromkeys(right, 0)
        step = items.step_of(AT, last, Total(count, 0, sums), EMPTY)
        assert (step is None) == (was == right)
        if step is not None:
            assert step.is_first == (last is None)
            made = items.OutboxItem("", {}, *AT[1:], *items.differences_of(step), step.before, step.after, None, "", "")
            last = items.read(items.written(made))
            for name, difference in {"count": last.count, **last.sum}.items():
                added[name] += Fraction(difference)
        assert added == right


def test_a_reader_knows_its_own_batches():
    assert STATE.has_made(STATE.batch) and STATE.has_made(STATE.batch_id(10))
    others = STATE.batch_id(21), replace(STATE, seed="another").batch, f"{STATE.batch}-0", "10" + STATE.batch[2:], ""
    assert not any(map(STATE.has_made, others))


def test_a_state_of_a_later_release_or_of_another_program_is_refused():
    assert ReaderState.of(STATE.stored(), "it") == STATE
    with pytest.raises(SurecountError, match="newer version"):
        ReaderState.of(STATE.stored().replace(b'"version":1', b'"version":2'), "it")
    for foreign in (b"", b"[]", b'{"version": 1}'):
        with pytest.raises(SurecountError, match="it was not written by an outbox"):
            ReaderState.of(foreign, "it")
