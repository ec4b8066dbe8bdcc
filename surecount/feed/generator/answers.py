"""Compute the expected counts and measures of a generator run.

The amounts of a key in a window are 1 to ``per_window``, so their sum is ``per_window * (per_window + 1) / 2``. With
filters, optional fields, rounding or other measures, :mod:`surecount.feed.generator.tally` counts a window instead.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from decimal import Decimal
from fractions import Fraction
from itertools import groupby, pairwise, takewhile
from typing import Any, NamedTuple

import numpy as np

from surecount._util.wording import plural
from surecount.engine.fields.times import to_rfc3339
from surecount.feed.generator import windows
from surecount.feed.generator.field_types import Total, spot, type_of
from surecount.feed.generator.measures import Measures, Measuring
from surecount.feed.generator.plan import Plan
from surecount.feed.generator.tally import Key, Tally
from surecount.model import spec
from surecount.model.config import format_duration
from surecount.model.measure_traits import TRAITS


class Amounts(NamedTuple):
    """A number of records, and their sums by field."""

    records: int
    sums: dict[str, Total]


@dataclass(frozen=True)
class Answer:
    """The count and measures of each key in some full windows of an aggregate, which have the same length.

    ``sums`` is by field, in the type of the field. ``windows`` is the number of full windows, from ``start_ms`` to
    ``end_ms``. If windows differ, ``unknown`` says why, and count and sums are empty. If keys differ, ``by_key`` has
    the amounts of each, by its JSON as in results, and count and sums are those of all keys together. ``measures`` has
    the other measures of each key, if the aggregate has some.
    """

    aggregate: str
    keys: int
    window_ms: int
    windows: int
    start_ms: int
    end_ms: int
    count: int
    sums: dict[str, int | Decimal | float]
    unknown: str = ""
    by_key: dict[str, Amounts] = field(default_factory=dict)
    measures: dict[str, Measures] = field(default_factory=dict)

    def __str__(self) -> str:
        head = f"{self.aggregate}: {plural(self.keys, 'keys')}"
        if self.unknown:
            return f"{head}, {self.unknown}"
        if not self.keys:
            return f"{self.aggregate}: no event meets its conditions"
        what = f"windows of {format_duration(self.window_ms)}"
        if not self.windows:
            return f"{head}, no full {what if self.count else 'window'}"
        start, end = (to_rfc3339(ms - ms % 1000) for ms in (self.start_ms, self.end_ms))
        sums = "".join(f", sum of {path} {_plain(total)}" for path, total in self.sums.items())
        each = "all keys of a window together" if self.by_key else "each"
        line = f"{head} × {self.windows:,} full {what} ({start} to {end}), {each}: count {self.count:,}{sums}"
        return line + self._other_measures()

    def _other_measures(self) -> str:
        texts = {key: ", ".join(_described(measures)) for key, measures in self.measures.items()}
        key, text = next(iter(texts.items()), ("", ""))
        if len({*texts.values()}) > 1:
            return f"; {key}: {text} (--json has all keys)"
        return text and f"{'; each:' if self.by_key else ','} {text}"


def _described(measures: Measures) -> Iterator[str]:
    for kind, traits in TRAITS.items():
        for name, value in measures.get(kind, {}).items():
            is_quotient = traits.has_count and value is not None
            text = f"{_plain(value['sum'])} / {value['count']:,}" if is_quotient else _plain(value)
            yield f"{kind}{' of' if traits.needs_numbers else ''} {name} {text}"


def _plain(value: Any) -> str:
    if value is None or isinstance(value, str | bool):
        return json.dumps(value, ensure_ascii=False)
    return f"{value:f}" if isinstance(value, Decimal) else f"{value:,}"


@dataclass(frozen=True)
class Expected:
    """The answers: the totals of results and corrections, with each duplicate counted once.

    An aggregate has one answer, or several in the order of time if its windows differ in length, as months do.
    """

    answers: tuple[Answer, ...]

    def __str__(self) -> str:
        return "\n".join(str(answer) for answer in self.answers)


class _Stretch(NamedTuple):
    """Consecutive windows of one length. Each has ``multiple`` windows of the first aggregate, the last ``last_ms``."""

    start_ms: int
    windows: int
    window_ms: int
    multiple: int
    last_ms: int


def expected(plan: Plan, tally: Tally | None = None) -> Expected:
    """Return the answers for the events of a plan; raise SurecountError if the pipeline would reject some."""
    tally = None if plan.is_even else tally or Tally(plan)
    return Expected(tuple(answer for one in plan.spec.aggregates for answer in _answers(plan, one, tally)))


def _answers(plan: Plan, aggregate: spec.Aggregate, tally: Tally | None) -> Iterator[Answer]:
    by_key = tally.amounts(aggregate) if tally else {}
    keys = len(by_key) if tally else _keys(plan, aggregate)
    stretches = _stretches(plan, aggregate)
    if why := _rounded(aggregate, tally, by_key) if stretches else _misfit(plan, aggregate):
        yield Answer(aggregate.name, keys, aggregate.window_ms, 0, plan.start_ms, plan.start_ms, 0, {}, why)
        return
    rows = [*by_key.values()] if tally else [_even(plan, aggregate, keys)]
    differ = any(row != rows[0] for row in rows)
    shown = [
        sum((row[n] for row in (rows if differ else rows[:1])), Fraction()) for n in range(1 + len(aggregate.sums))
    ]
    groups = tally.groups(aggregate) if tally and aggregate.others else {}
    for start, number, length, multiple, last_ms in stretches:
        amounts = _amounts(aggregate, shown, multiple)
        answer = Answer(aggregate.name, keys, length, number, start, start + number * length, *amounts)
        if differ:
            each = {_key_json(aggregate, key): _amounts(aggregate, row, multiple) for key, row in by_key.items()}
            answer = replace(answer, by_key=each)
        if groups and number:
            measuring = Measuring(plan, aggregate, multiple, last_ms)
            answer = replace(
                answer, measures={_key_json(aggregate, key): measuring.of(of) for key, of in groups.items()}
            )
        yield answer


def _amounts(aggregate: spec.Aggregate, numbers: list[Fraction], multiple: int) -> Amounts:
    count, *sums = (number * multiple for number in numbers)
    totals = zip(aggregate.sums, (int(s) if s.denominator == 1 else float(s) for s in sums), strict=True)
    return Amounts(int(count), {one.name: type_of(one).total(total) for one, total in totals})


def _stretches(plan: Plan, aggregate: spec.Aggregate) -> list[_Stretch]:
    """Return the full windows of an aggregate; nothing if they cut through those of the first one."""
    covered_ms = plan.start_of(plan.events // plan.events_per_window)
    length = aggregate.window_ms
    if plan.bounds is None and windows.is_regular(aggregate):
        start = -(-plan.start_ms // length) * length
        number = max(0, (covered_ms - start) // length)
        multiple, rest = divmod(length, plan.window_ms)
        return [] if rest else [_Stretch(start, number, length, multiple, plan.window_ms)]
    bounds = [*takewhile(lambda ms: ms <= covered_ms, windows.bounds(aggregate, plan.start_ms))]
    numbers = [plan.window_at(ms) for ms in bounds]
    if any(plan.start_of(number) != ms for number, ms in zip(numbers, bounds, strict=True)):
        return []
    single = [
        _Stretch(start, 1, end - start, last - first, end - plan.start_of(last - 1))
        for (start, end), (first, last) in zip(pairwise(bounds), pairwise(numbers), strict=True)
    ]
    alike = ([*group] for _, group in groupby(single, key=lambda one: one[2:]))
    return [some[0]._replace(windows=len(some)) for some in alike] or [_Stretch(plan.start_ms, 0, length, 0, 0)]


def _misfit(plan: Plan, aggregate: spec.Aggregate) -> str:
    if plan.bounds is None and windows.is_regular(aggregate):
        lengths = f"{format_duration(aggregate.window_ms)} are not a multiple of {format_duration(plan.window_ms)}"
        return f"windows of {lengths}, so their counts differ"
    return f"its windows are not made of whole windows of {plan.spec.aggregates[0].name}, so their counts differ"


def _keys(plan: Plan, aggregate: spec.Aggregate) -> int:
    names = {spot(one) for one in aggregate.key}
    return plan.keys if plan.first in names else int(np.prod([plan.digits[name][1] for name in names]))


def _even(plan: Plan, aggregate: spec.Aggregate, keys: int) -> list[Fraction]:
    """Return the count and sums of a key in a window of the first aggregate, by formula."""
    times = plan.keys // keys
    amounts = times * (plan.per_window * (plan.per_window + 1) // 2)
    sums = [amounts * plan.factors[spot(one)] * Fraction(type_of(one).step) for one in aggregate.sums]
    return [Fraction(times * plan.per_window), *sums]


def _rounded(aggregate: spec.Aggregate, tally: Tally | None, by_key: dict[Key, list[Fraction]]) -> str:
    """Say which sum no double holds exactly, if there is one."""
    inexact = [
        one
        for number, one in enumerate(aggregate.sums, start=1)
        if any(row[number] % Fraction(type_of(one).step) for row in by_key.values())
    ]
    inexact += [one.field for one in aggregate.others if one.traits.is_sum and tally and tally.is_inexact(one.field)]
    return f"the sums of {inexact[0].name} are rounded" if inexact else ""


def _key_json(aggregate: spec.Aggregate, key: Key) -> str:
    named = {one.name: value for one, value in zip(aggregate.key, key, strict=True)}
    return json.dumps(named, ensure_ascii=False, separators=(",", ":"))
