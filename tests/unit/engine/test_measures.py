"""All measures, from records to results and corrections, against a plain model."""

from __future__ import annotations

import json
import random
from dataclasses import replace
from typing import Any

import pytest

from surecount.engine.windowing.aggregate_changes import AggregateChanges
from surecount.model.measure_traits import MeasureKind
from surecount.model.spec import MEASURE_KINDS, Aggregate, Condition, EventTime, Field, Measure, Spec
from tests.support.examples import examples
from tests.support.measures_model import expected, merged, milliseconds
from tests.support.window_logs import ReleasedOperator, WindowsOperator, shrink_pages

INT, DECIMAL = Field("i", "int", optional=True), Field("d", "decimal", 2, optional=True)
FLOAT, TEXT = Field("f", "float", optional=True), Field("s", "string", optional=True)
BOOL = Field("b", "bool", optional=True)
ALL = [Measure(kind, field) for kind in MEASURE_KINDS for field in (INT, DECIMAL, FLOAT)]
ALL += [Measure(kind, field) for kind in MEASURE_KINDS[-2:] for field in (TEXT, BOOL)]
KEY = (Field("k", "string", optional=True), Field("n", "int"))
HUGE = 10**38 - 1
VALUES: dict[str, list[Any]] = {
    "i": [0, -1, 1, 7, (1 << 63) - 1, -(1 << 63), 1 << 64, (1 << 64) - 1, HUGE, -HUGE],
    "d": ["0", "-0.00", "1.5", "1.50", "-0.05", f"{HUGE // 100}.99", f"-{HUGE // 100}.98"],
    "f": [0.0, -0.0, 0.25, -3.5, -1024.0, 8.0],  # few bits, so that the double in a result is the exact sum
    "s": ["", "\0", "a", "a\0", 'é"\n\t', "\uffff", "😀", *("x" * n for n in (15, 16, 17, 32, 33, 64, 65, 200))],
    "b": [True, False],
}


def aggregate(measures: list[Measure], name: str = "a", key: tuple[Field, ...] = KEY) -> Aggregate:
    measures = sorted(measures, key=lambda measure: MEASURE_KINDS.index(measure.kind))
    sums = tuple(measure.field for measure in measures if measure.kind == "sum")
    return Aggregate(name, key, sums, 50, others=tuple(measures[len(sums) :]))


def spec(*aggregates: Aggregate, horizon_ms: int = 10_000) -> Spec:
    return Spec(aggregates, EventTime("ts", "ms"), 1 << 40, 1 << 20, buckets=2, horizon_ms=horizon_ms)


def one(kind: MeasureKind, field: Field = TEXT, horizon_ms: int = 100) -> Spec:
    return spec(aggregate([Measure(kind, field)], key=()), horizon_ms=horizon_ms)


def random_records(chance: random.Random, count: int) -> list[dict[str, Any]]:
    narrow = chance.random() < 0.5  # so that columns of both widths meet
    return [
        {
            "ts": chance.choice([0, 1, 49, 50, 51, 120]),
            "k": chance.choice(["", "a", None]),
            "n": chance.choice([0, 0, 1]),
            **{name: chance.choice([None, *values[: 5 if narrow else None]]) for name, values in VALUES.items()},
        }
        for _ in range(count)
    ]


@pytest.fixture
def tiny_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_pages(monkeypatch)


def disturb(operator: WindowsOperator, chance: random.Random) -> None:
    """Move the watermark, with or without its timers, or restart."""
    match chance.randrange(6):
        case 0:
            operator.advance(chance.randrange(170))
        case 1:
            operator.advance(chance.randrange(170), fire=False)
        case 2:
            operator.restart()


@pytest.mark.usefixtures("tiny_limits")
@pytest.mark.parametrize("seed", range(examples(12)))
def test_any_order_lateness_batching_and_restore_give_the_totals_of_the_model(seed: int) -> None:
    chance = random.Random(seed)
    filtering = replace(aggregate(chance.sample(ALL, 6), "b", ()), where=(Condition(KEY[1], allowed=(0,)),))
    both = spec(aggregate(ALL), filtering)
    batches = [random_records(chance, chance.choice([1, 3, 20])) for _ in range(6)]
    records = [record for batch in batches for record in batch]
    model = expected(records, both.aggregates[:1]) | expected([r for r in records if r["n"] == 0], [filtering])
    for shuffled in (batches, [chance.sample(records, len(records))]):
        operator = WindowsOperator(both)
        for batch in shuffled:
            operator.send(batch)
            disturb(operator, chance)
        operator.advance(20_000)
        assert merged(operator.outputs, both.aggregates) == model
        assert not any("lower_bound" in output or "partial" in output for output in operator.outputs)
        assert operator.segments() == []


@pytest.mark.usefixtures("tiny_limits")
@pytest.mark.parametrize("seed", range(examples(12)))
def test_measures_that_upgrades_add_have_the_later_records_and_are_marked(seed: int) -> None:
    chance = random.Random(seed)
    final, present = aggregate(chance.sample(ALL, 8)), list[Measure]()
    waiting, records = chance.sample(final.measures, 8), list[dict[str, Any]]()
    operator, missed = WindowsOperator(spec(aggregate(present))), dict[Measure, int]()
    while waiting:
        added, waiting = waiting[:2], waiting[2:]
        present = chance.sample(present + added, len(present) + 2)
        if records:
            missed |= dict.fromkeys(added, max(record["ts"] for record in records))
        operator.upgrade(spec(now := aggregate(present)))
        written, unseen = len(operator.outputs), [["a", measure.kind, measure.field.name] for measure in waiting]
        for _ in range(chance.randrange(3)):
            batch = [{**record, "unseen": unseen} for record in random_records(chance, 4)]
            records += batch
            operator.send(batch)
            disturb(operator, chance)
        operator.advance(operator.watermark if waiting else 20_000)
        for output in operator.outputs[written:]:
            marks: dict[str, list[str]] = {}
            for measure in now.measures:
                assert measure.field.name in output[measure.kind]
                if milliseconds(output["start"]) <= missed.get(measure, -1):
                    marks.setdefault(measure.kind, []).append(measure.field.name)
            assert (output.get("partial", False), output.get("partial_measures", {})) == (bool(marks), marks)
    assert merged(operator.outputs, [final]) == expected(records, [final])
    assert operator.segments() == []


def test_a_result_and_a_correction_are_written_as_the_contract_says() -> None:
    kinds: list[tuple[MeasureKind, Field]] = [("min", DECIMAL), ("max", FLOAT), ("avg", INT), ("latest", BOOL)]
    measures = [Measure(*pair) for pair in kinds] + [Measure("distinct", TEXT), Measure("distinct", INT)]
    operator = WindowsOperator(spec(aggregate(measures[1:], key=()), horizon_ms=100))
    operator.send([{"ts": 3, "f": -0.0, "i": 1, "b": False, "s": "x"}, {"ts": 3, "i": 4, "b": True, "s": "x"}])
    operator.upgrade(spec(aggregate(measures, key=()), horizon_ms=100))
    operator.send([{"ts": 9, "d": "-1.5"}])
    operator.advance(150)
    operator.send([{"ts": 1, "s": "y"}])
    head = '{"aggregate":"a","key":{},"start":"1970-01-01T00:00:00Z","end":"1970-01-01T00:00:00.050Z",'
    tail = '"partial":true,"partial_measures":{"min":["d"]}}'
    assert operator.texts == [
        head + '"count":3,"sum":{},"min":{"d":"-1.50"},"max":{"f":0.0},"avg":{"i":{"sum":5,"count":2}},'
        '"latest":{"b":true},"latest_time":{"b":"1970-01-01T00:00:00.003Z"},"distinct":{"s":1,"i":2},' + tail,
        head + '"count":1,"sum":{},"min":{"d":null},"max":{"f":null},"avg":{"i":null},"latest":{"b":null},'
        '"latest_time":{"b":null},"distinct":{"s":0,"i":0},"lower_bound":{"distinct":["s"]},"late_by_ms":101,' + tail,
    ]


@pytest.mark.parametrize("value", [5e-324, -5e-324, -1.7976931348623157e308, 1.7976931348623157e308, 0.1])
def test_extreme_doubles_stay_what_they_are(value: float) -> None:
    operator = WindowsOperator(spec(aggregate([measure for measure in ALL if measure.field == FLOAT], key=())))
    operator.send([{"ts": 1, "f": value}, {"ts": 2}])
    operator.advance(50)
    (result,) = operator.outputs
    assert [result[kind]["f"] for kind in ("min", "max", "latest")] == [value] * 3
    assert result["avg"]["f"] == {"sum": value, "count": 1}


def test_an_aggregate_may_have_many_wide_measures() -> None:
    fields = [Field(f"i{number}", "int") for number in range(20)]
    many = aggregate([Measure(kind, field) for kind in MEASURE_KINDS for field in fields], key=())
    records = [{"ts": 1, **{field.name: HUGE for field in fields}}]
    operator = WindowsOperator(spec(many))
    operator.send(records)
    operator.advance(50)
    assert merged(operator.outputs, [many]) == expected(records, [many])


def corrections(operator: WindowsOperator) -> list[tuple[int, int, bool]]:
    late = [output for output in operator.outputs if "late_by_ms" in output]
    return [(output["distinct"]["s"], output["late_by_ms"], "lower_bound" in output) for output in late]


def test_late_values_count_up_to_the_horizon_and_are_a_lower_bound_after_it() -> None:
    operator = WindowsOperator(one("distinct"))
    operator.send([{"ts": 1, "s": "a"}])
    for watermark, value in ((49, "a"), (49, "b"), (149, "b"), (149, "c"), (150, "d"), (150, None)):
        operator.advance(watermark)
        operator.send([{"ts": 1, "s": value}])
    assert corrections(operator) == [
        (0, 0, False), (1, 0, False), (0, 100, False), (1, 100, False), (0, 101, True), (0, 101, False),
    ]  # fmt: skip
    operator.advance(153)
    assert operator.segments() == []


@pytest.mark.parametrize("horizon_ms", [100, 5_000])
def test_a_forgotten_set_stays_forgotten_after_a_restore_and_with_a_longer_horizon(horizon_ms: int) -> None:
    operator = WindowsOperator(one("distinct"))
    operator.send([{"ts": 1, "s": "a"}])
    operator.advance(200)
    operator.upgrade(one("distinct", horizon_ms=horizon_ms))
    operator.send([{"ts": 1, "s": "a"}])
    assert corrections(operator) == [(0, max(151, horizon_ms + 1), True)]


@pytest.mark.parametrize(("horizon_ms", "last"), [(5_000, (1, 951, False)), (20, (0, 951, True))])
def test_a_kept_set_follows_a_new_horizon(horizon_ms: int, last: tuple[int, int, bool]) -> None:
    operator = WindowsOperator(one("distinct"))
    operator.send([{"ts": 1, "s": "a"}])
    operator.advance(60)
    operator.upgrade(one("distinct", horizon_ms=horizon_ms))
    for watermark in (60, 1_000):
        operator.advance(watermark)
        operator.send([{"ts": 1, "s": "a"}, {"ts": 1, "s": str(watermark)}])
    assert corrections(operator) == [(1, 11, False), last]
    operator.advance(6_000)
    assert operator.segments() == []


def test_each_aggregate_keeps_its_sets_for_one_more_window() -> None:
    short = aggregate([Measure("distinct", TEXT)], key=())
    both = spec(short, replace(short, name="long", window_ms=1_000), horizon_ms=100)
    operator = WindowsOperator(both)
    operator.send([{"ts": 1, "s": "a"}, {"ts": 1_010, "s": "a"}])
    operator.advance(1_999)
    # The short windows have lost their sets, also one that ends after the long window. No horizon brings them back.
    operator.upgrade(replace(both, horizon_ms=5_000))
    operator.send([{"ts": 1, "s": "a"}, {"ts": 1, "s": "b"}])
    late = {one["aggregate"]: one for one in operator.outputs if "late_by_ms" in one}
    assert (late["long"]["distinct"], "lower_bound" in late["long"]) == ({"s": 1}, False)
    assert (late["a"]["distinct"], "lower_bound" in late["a"]) == ({"s": 0}, True)


def test_a_window_with_only_late_values_does_not_open_after_a_restore() -> None:
    operator = WindowsOperator(one("distinct"))
    operator.advance(60)
    operator.send([{"ts": 1, "s": "a"}])
    operator.restart()
    operator.send([{"ts": 1, "s": "a"}])
    operator.advance(1_000)
    assert [output["distinct"]["s"] for output in operator.outputs] == [1, 0]
    assert operator.segments() == []


def test_a_sum_is_added_in_front_in_state_of_the_release() -> None:
    before, after = (spec(aggregate([Measure("sum", field) for field in fields])) for fields in ([INT], [FLOAT, INT]))
    operator = ReleasedOperator(before)
    operator.send([{"ts": 1, "n": 0, "i": HUGE}])
    for store in operator.stores:
        content = json.loads(store.manifest or '{"v":1,"closed":{},"open":[],"measures":{}}')
        assert content["v"] == 1
        del content["measures"]
        store.manifest = json.dumps(content).encode()
    operator = operator.succeeded(after)
    operator.send([{"ts": 1, "n": 0, "i": 1, "f": 0.5}])
    operator.advance(50)
    assert [output["sum"] for output in operator.outputs] == [{"f": 0.5, "i": HUGE + 1}]


def test_a_failed_upgrade_goes_back_to_fewer_measures() -> None:
    operator = WindowsOperator(before := one("max", INT))
    operator.send([{"ts": 1, "i": 5}])
    operator.upgrade(spec(aggregate(ALL, key=())))
    operator.send([{"ts": 1, "i": 3, "s": "a"}])
    operator.upgrade(before)
    operator.advance(1_000)
    assert [text.partition('"count":')[2] for text in operator.texts] == ['2,"sum":{},"max":{"i":5}}']
    assert operator.segments() == []


def test_an_open_window_after_the_clock_is_marked_too() -> None:
    operator = WindowsOperator(one("max", INT))
    operator.send([{"ts": 1_000, "i": 5}])
    operator.newest_ms = 10
    operator.upgrade(spec(aggregate([Measure("max", INT), Measure("min", INT)], key=())))
    operator.advance(2_000)
    assert [output["partial_measures"] for output in operator.outputs] == [{"min": ["i"]}]


def test_only_new_measures_and_aggregates_need_the_newest_event_time() -> None:
    before, after = one("max", INT), spec(aggregate([Measure("min", INT), Measure("max", INT)], key=()))
    assert AggregateChanges.between([before], after).added == (("a", Measure("min", INT)),)
    assert not AggregateChanges.between([before, after], after).added


def test_an_unknown_kind_raises() -> None:
    unknown = Measure("median", INT)  # type: ignore[arg-type]
    with pytest.raises(KeyError, match="median"):
        WindowsOperator(spec(Aggregate("a", (), (), 50, others=(unknown,)))).send([{"ts": 1, "i": 1}])
    with pytest.raises(KeyError, match="median"):
        _ = unknown.traits
