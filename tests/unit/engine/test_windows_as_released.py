"""The window logs of 0.2.0 are the oracle: a history gives the same records, also if it begins in their state."""

import random
import re
from collections import Counter
from dataclasses import replace

import pytest

from surecount.engine.windowing import bucket_windows, combine
from surecount.model.spec import Condition, Field, Measure
from tests.support.examples import examples, full_suite_only
from tests.support.measures_model import milliseconds
from tests.support.old_code import distinct_sets
from tests.support.window_logs import ReleasedOperator, shrink_pages
from tests.unit.engine.test_measures import ALL, KEY, TEXT, VALUES, aggregate, spec

OTHER_INT = Field("j", "int", optional=True)
KEYS = [KEY, KEY[:1], (), (TEXT,), (Field("b", "bool", optional=True),)]


def random_aggregate(chance, name, others):
    """Often of the family of another, with other fields."""
    where = chance.choice([(), (Condition(KEY[1], allowed=(chance.randrange(2),)),)])
    if others and chance.random() < 0.6:
        twin = chance.choice(others)
        swap = {"i": OTHER_INT, "j": Field("i", "int", optional=True)}
        measures = [Measure(one.kind, swap.get(one.field.name, one.field)) for one in twin.measures]
        key = {KEYS[1]: KEYS[3], KEYS[3]: KEYS[1]}.get(twin.key, twin.key)
        return replace(aggregate(measures, name, key), window_ms=twin.window_ms, where=where)
    measures = {*chance.sample(ALL, chance.randrange(3)), *[Measure("distinct", TEXT)] * chance.randrange(2)}
    measures = sorted(measures, key=ALL.index)
    return replace(aggregate(measures, name, chance.choice(KEYS)), window_ms=chance.choice([10, 50]), where=where)


def upgraded(chance, aggregates, name):
    at = chance.randrange(len(aggregates))
    old = aggregates[at]
    match chance.randrange(4):
        case 0 if len(aggregates) > 1:
            new = []
        case 1:
            new = [replace(old, window_ms=min(old.window_ms * 2, 100))]  # the release kept sets only for the horizon
        case 2:
            more = aggregate([*dict.fromkeys([*old.measures, chance.choice(ALL)])], old.name, old.key)
            new = [replace(more, window_ms=old.window_ms, where=old.where)]
        case _:
            new = [old, random_aggregate(chance, name, aggregates)]
    return [*aggregates[:at], *new, *aggregates[at + 1 :]]


def random_record(chance, now):
    values = {name: chance.choice([None, *values]) for name, values in (VALUES | {"j": VALUES["i"][:4]}).items()}
    ts = max(0, now + chance.choice([chance.randrange(60), -chance.randrange(200)]))
    return {"ts": ts, "k": chance.choice([None, *"abcdefg"]), "n": chance.randrange(2), **values}


def unmarked(key, text):
    """The release did not mark as a whole the correction of a window from before its aggregate."""
    assert '"late_by_ms"' in text, text
    return key, re.sub(r',"partial":true(,"partial_measures":{[^}]*})?', "", text)


@full_suite_only
@pytest.mark.parametrize("seed", range(examples(20)))
def test_any_history_gives_the_records_of_the_released_logs(seed, monkeypatch):
    chance = random.Random(seed)
    shrink_pages(monkeypatch, chance.choice([1500, 1 << 20]))
    monkeypatch.setattr(bucket_windows, "_STEP_ROWS", 5)
    monkeypatch.setattr(combine, "_MAX_ROWS", 50)
    for name, value in {"_FULL": 8, "_SMALL": 2, "_TRICKLE": 2}.items():
        monkeypatch.setattr(distinct_sets, name, value)
    aggregates = []
    for name in "abc":
        aggregates.append(random_aggregate(chance, name, aggregates))
    first = spec(*aggregates, horizon_ms=100)
    operators, migration, now = [ReleasedOperator(first), ReleasedOperator(first)], chance.randrange(16), 0
    for step in range(20):
        if step == migration:
            operators[1] = operators[1].succeeded()
        action = chance.random()
        now += chance.randrange(40) if action < 0.3 else 0
        aggregates = upgraded(chance, aggregates, f"n{step}") if action > 0.85 else aggregates
        batch = [random_record(chance, now) for _ in range(chance.choice([1, 5, 30]))]
        for operator in operators:
            operator.newest_ms = max(operator.newest_ms, now)
            if action > 0.85:
                operator.upgrade(spec(*aggregates, horizon_ms=100))
            elif action > 0.8:
                operator.restart()
            operator.advance(now)
            operator.send(batch)
    for operator in operators:
        operator.advance(1 << 40)
        assert operator.segments() == []
    released, present = (Counter(zip(operator.keys, operator.texts, strict=True)) for operator in operators)
    marked, before = [*(present - released).elements()], [*(released - present).elements()]
    assert all('"partial":true' in text and "partial_measures" not in text for _, text in marked)
    assert sorted(unmarked(*one) for one in marked) == sorted(unmarked(*one) for one in before)

    ends = {}
    for output in operators[1].outputs:
        if "late_by_ms" not in output:
            ends.setdefault((output["aggregate"], str(output["key"])), []).append(milliseconds(output["end"]))
    assert all(of_key == sorted(of_key) for of_key in ends.values())
