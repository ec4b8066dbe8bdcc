"""A row that is made without parsing has the same bytes, place and totals as one that was parsed."""

import json
import random
from contextlib import closing

import pytest

from surecount.amend.period_rows import rows_of
from surecount.amend.totals import cell_of, grouped
from surecount.errors import SurecountError
from surecount.outputs.parsing import UNREADABLE
from surecount.periods.plain_rows import PlainRow, PlainRows
from surecount.periods.statement import Draft
from tests.support import measured_view
from tests.support.filled_view import shop

NUMBERS = [
    {"field": "n", "type": "int", "optional": True},
    {"field": "price", "type": "decimal", "scale": 2, "optional": True},
]
WORD = {"field": "word", "optional": True}
PIPELINE = shop({}, **dict.fromkeys(("sum", "min", "max", "avg"), NUMBERS), distinct=[WORD])
CUSTOMERS = ["ada", "", None, "é😀", 'a","sum":{', "a\\b", "\n", "\x7f", "null"]
OTHER_SPELLINGS = [
    (b':"0.00"', b':"-0.00"'),
    (b':"0.00"', b':"0.0"'),
    (b':"9.50"', b':"09.50"'),
    (b':"9.50"', b":9.50"),
    (b'"n":0', b'"n":-0'),
    (b'"n":9', b'"n":9.0'),
    (b'"count":1', b'"count":0'),
    (b'"count":1}', b'"count":0}'),
    (b'"shard":1', b'"shard":"1"'),
    (b'"shard":0', b'"shard":-0'),
    (b"ada", b"\\u0061da"),
    (b"ada", b"\xffda"),
    (b":00Z", b":00.000Z"),
    (b":00Z", b":00+00:00"),
    (b',"min":', b', "min":'),
    (b"}}", b'},"partial":true}'),
    (b'"distinct":', b'"late_by_ms":5,"distinct":'),
]


def result(chance):
    events = measured_view.events(chance, chance.randint(1, 3), hours=1)
    output = measured_view.output(events)
    output["key"]["customer"] = chance.choice(CUSTOMERS)
    del output["latest"], output["latest_time"]
    for kind in ("sum", "min", "max", "avg"):
        del output[kind]["x"]
    text = json.dumps(output, separators=(",", ":"), ensure_ascii=False)
    return text.replace(".000Z", "Z").encode()


def rows(value):
    cells = grouped(PIPELINE, [(*cell_of(value), False, 0, 0, value)])
    return [*rows_of(PIPELINE.spec().aggregates, cells)]


def drafted(value):
    with closing(Draft(PIPELINE.spec().aggregates)) as draft:
        try:
            draft.add(rows(value))
        except (SurecountError, *UNREADABLE):
            return "unreadable"
        [totals] = draft.totals.values()
        return [*draft.sorted_lines("per_customer", 0, 1 << 62)], totals.to_dict(), draft.last_end, draft.left_out


@pytest.mark.parametrize("seed", range(3))
def test_both_ways_give_the_same_row_however_a_result_is_spelled(seed, monkeypatch):
    chance = random.Random(seed)
    usual = [result(chance) for _ in range(40)]
    values = [*usual, *(value.replace(*change) for value in usual[:15] for change in OTHER_SPELLINGS)]
    plain = [value for value in usual if isinstance(rows(value)[0], PlainRow)]
    assert plain == [value for value in usual if b"\\" not in value] != []

    quickly = [*map(drafted, values)]
    monkeypatch.setattr(PlainRows, "of", lambda *_: None)
    assert quickly == [*map(drafted, values)]


def test_rows_with_floats_or_latest_values_are_parsed():
    [with_float] = shop({}, sum=[{"field": "x", "type": "float"}]).spec().aggregates
    value = (
        b'{"aggregate":"per_customer","key":{"customer":"ada","shard":1},'
        b'"start":"2026-01-31T22:00:00Z","end":"2026-01-31T23:00:00Z","count":1,"sum":{"x":1}}'
    )
    [with_int] = shop({}, sum=["x"]).spec().aggregates
    [with_latest] = shop({}, sum=["x"], latest=["x"]).spec().aggregates
    made = [PlainRows(one).of(("per_customer", 0, b"", 1), value) for one in (with_int, with_float, with_latest)]
    assert [row is not None for row in made] == [True, False, False]
