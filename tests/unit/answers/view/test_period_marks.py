"""The marks of a period's adjustments do not depend on the order of the rows, and wait on disk."""

import random
import tracemalloc
from collections import Counter

import pytest

from surecount._util.sorting import Sorted
from surecount.answers.view.period_doubts import Marks
from surecount.history.periods.rows import MARKS, dumps
from surecount.model import config
from tests.support.examples import examples

AGGREGATE = (
    config.Pipeline.model_validate(
        {
            "name": "shop",
            "source": {"topics": ["in"]},
            "aggregate": [{"name": "all", "key": ["customer"], "window": "1 d", "max": ["amount"]}],
        }
    )
    .spec()
    .aggregates[0]
)


def row_of(customer, **members):
    return {"key": {"customer": customer}, "start": "2025-01-01T00:00:00Z", "partition": 0, "offset": 0, **members}


@pytest.mark.parametrize("seed", range(examples(50)))
def test_only_the_last_adjustment_and_later_corrections_count(seed):
    chance = random.Random(seed)
    rows = []
    expected = Counter()
    without_measures = 0
    for customer in "abcdef":
        last = None
        for number in range(1, chance.randint(1, 3)):
            last = {"id": f"recount-{number}", "as_of": {"corrections": [chance.randrange(5)]}}
            last |= chance.choice([{}, {"total": {}}, {"total": {chance.choice(MARKS): True}}])
            rows.append(row_of(customer, adjustment=last))
        if last:
            expected.update([*last.get("total", ())])
            without_measures += "total" not in last
        for offset in range(chance.randrange(5)):
            mark = chance.choice(MARKS)
            partition = chance.randrange(2)
            rows.append(row_of(customer, partition=partition, offset=offset, **{mark: True}))
            expected[mark] += not last or partition > 0 or offset >= last["as_of"]["corrections"][0]
    chance.shuffle(rows)

    with Sorted(chance.choice([500, 50_000])) as changes:
        marks = Marks(AGGREGATE, changes)
        for row in rows:
            marks.add(row)
        assert marks.inexact() == (+expected, without_measures)


def test_a_kept_text_takes_the_memory_of_its_size():
    tracemalloc.start()
    try:
        before, _ = tracemalloc.get_traced_memory()
        kept = [dumps({"customer": number}) for number in range(1_000)]
        after, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert (after - before) / len(kept) < 500
