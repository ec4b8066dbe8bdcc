"""Rows that are made without parsing have the same bytes, order and totals as those that were parsed."""

import json
import random
from contextlib import closing

import pytest
from confluent_kafka import Message

from surecount.errors import SurecountError
from surecount.history.outputs.parsing import UNREADABLE
from surecount.history.periods import row_file
from surecount.history.periods.bounds import Period
from surecount.history.periods.plain_rows import PlainRows
from surecount.history.periods.rows import loads, order_of
from surecount.history.periods.statement import Draft
from surecount.operate.amend.period_outputs import PeriodOutputs, merged_rows
from surecount.operate.amend.totals import grouped, output_rows
from tests.support import measured_view
from tests.support.examples import full_suite_only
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


PERIOD = Period("", 0, 1 << 45, "UTC", PIPELINE.spec().aggregates)


def messages(values):
    return [Message(partition=0, offset=offset, value=value) for offset, value in enumerate(values)]


def quickly(results, corrections=()):
    to_merge = []
    outputs = PeriodOutputs(PERIOD, to_merge.extend)
    outputs.add_corrections(messages(corrections))
    yield from outputs.plain_blocks(messages(results))
    yield from merged_rows(grouped(PIPELINE, sorted(to_merge)))


def parsed(results, corrections=()):
    late = output_rows(messages(corrections), is_correction=True)
    yield from merged_rows(grouped(PIPELINE, sorted([*output_rows(messages(results), is_correction=False), *late])))


def drafted(rows):
    with closing(Draft(PIPELINE.spec().aggregates)) as draft:
        try:
            draft.add(rows)
        except (SurecountError, *UNREADABLE):
            return "unreadable"
        [totals] = draft.totals.values()
        return [*draft.sorted_lines("per_customer", 0, 1 << 62)], totals.to_dict(), draft.last_end, draft.left_out


@full_suite_only
@pytest.mark.parametrize("seed", range(3))
def test_both_ways_give_the_same_row_however_a_result_is_spelled(seed):
    chance = random.Random(seed)
    usual = [result(chance) for _ in range(40)]
    plain = [value for value in usual if PlainRows(*PERIOD.aggregates).is_plain(value)]
    assert plain == [value for value in usual if b"\\" not in value] != []
    for value in (*usual, *(value.replace(*change) for value in usual[:15] for change in OTHER_SPELLINGS)):
        assert drafted(quickly([value])) == drafted(parsed([value]))


@pytest.mark.parametrize("seed", range(6))
def test_many_results_with_corrections_and_longer_windows_are_in_order(seed, monkeypatch):
    chance = random.Random(seed)
    monkeypatch.setattr(row_file, "SORTED_BYTES", chance.choice([500, 1 << 20]))
    ends = [b'23:00:00Z"', b'23:00:00.500Z"', b'23:30:00Z"']
    values = [result(chance).replace(ends[0], chance.choice(ends[: seed % 3 + 1])) for _ in range(60)]
    results = [*{value.partition(b',"count":')[0]: value for value in values}.values()]
    corrections = [value[:-1] + b',"late_by_ms":5}' for value in chance.sample(values, 5)]

    lines, *_ = found = drafted(quickly(results, corrections))

    assert found == drafted(parsed(results, corrections))
    places = [order_of(loads(line)) for line in lines]
    assert places == sorted({*places})
    assert len(places) == len(results)


def test_rows_with_floats_or_latest_values_are_parsed():
    [with_float] = shop({}, sum=[{"field": "x", "type": "float"}]).spec().aggregates
    value = (
        b'{"aggregate":"per_customer","key":{"customer":"ada","shard":1},'
        b'"start":"2026-01-31T22:00:00Z","end":"2026-01-31T23:00:00Z","count":1,"sum":{"x":1}}'
    )
    [with_int] = shop({}, sum=["x"]).spec().aggregates
    [with_latest] = shop({}, sum=["x"], latest=["x"]).spec().aggregates
    made = [PlainRows(one).block(0, 1, [value]) for one in (with_int, with_float, with_latest)]
    assert [block is not None for block in made] == [True, False, False]
    assert PlainRows(with_int).block(0, 1, [value + b"\n" + value, b"other"]) is None
