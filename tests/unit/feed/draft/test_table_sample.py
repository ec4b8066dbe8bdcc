"""The sample of a table is read by columns, with the results of the reader of any records."""

import random

import orjson
import pytest

from surecount.feed.draft.columns import columns_of
from surecount.feed.draft.table_sample import columns_of_rows

CELLS = [None, "", "7", "7.0", "a", "Zürich", 'a "b"\n', "\0", "2026-01-01", "true", "null"]


def described(columns, objects):
    facts = []
    for column in columns:
        codes = column.codes.tolist()
        assert len({*codes}) == len({*zip(codes, column.values, strict=True)}) == len(column.counts)
        facts.append((column.parts, column.rows, column.values, column.total, column.types, column.texts))
        facts.append(([*column.counts.items()], column.numbers, column.kind))
    return facts, objects


@pytest.mark.parametrize("seed", range(30))
def test_columns_are_those_of_single_records(seed):
    chance = random.Random(seed)
    names = chance.sample(["a", "b.c", "größe", "d", "e f", ""], chance.randint(1, 4))
    pools = {name: chance.choice([CELLS, [None], [*map(str, range(900))]]) for name in names}
    rows = [{name: chance.choice(pools[name]) for name in names} for _ in range(chance.choice([1, 5, 600]))]
    # A later header may reorder, drop or add columns.
    rows += chance.choice([[], [dict(reversed(rows[0].items()))], [{names[0]: "x"}], [{**rows[0], "new": "1"}]])
    lines = [orjson.dumps(row, option=orjson.OPT_APPEND_NEWLINE) for row in rows]

    assert described(*columns_of_rows(lines)) == described(*columns_of(lines))
