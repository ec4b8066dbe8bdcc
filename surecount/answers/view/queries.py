"""Questions about an aggregate, read from texts. Pure.

The command and HTTP take the same texts, and give the same errors.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal

from surecount._util.wording import plural
from surecount.answers.view.chosen_measures import narrowed
from surecount.answers.view.entries import COUNT, LATE
from surecount.answers.view.fitting import BadQueryError, check_bound, check_span
from surecount.answers.view.key_types import BY_NAME, KeyValue
from surecount.answers.view.records import EXACT, UnreadableError, is_cut, key_text, stored_key
from surecount.answers.view.spans import UNITS
from surecount.errors import SurecountError
from surecount.history.outputs.measures import KINDS
from surecount.history.outputs.values import format_ms
from surecount.history.periods.bounds import checked_zone, parse_time
from surecount.model.config import Pipeline
from surecount.model.config.windows import rules_of
from surecount.model.config.zones import Rules
from surecount.model.spec import Aggregate

__all__ = ["MAX_CSV_ROWS", "MAX_ROWS", "UNITS", "BadQueryError", "Query", "columns", "not_mergeable", "parse"]

MAX_ROWS = 10_000
MAX_CSV_ROWS = 100_000
"""The limit of a download over HTTP, which has no pages."""
_NUMBERS = ("int", "decimal", "float")
_NUMBER = re.compile(r"[+-]?[0-9]{1,100}(\.[0-9]{1,100})?([eE][+-]?[0-9]{1,2})?")


@dataclass(frozen=True)
class Query:
    """A question about an aggregate.

    - ``key``: the values of some key fields, by field.
    - ``since``, ``until``: limits of the windows' starts; the second one is exclusive.
    - ``fields``, ``span``: key fields and one of :data:`UNITS` to group by. Without them, each window of each key is a
      row.
    - ``order``, ``descending``: the column to sort by, as in :func:`columns`. By default, rows are in order of time and
      key.
    - ``after``: the text that marks the end of the page before.
    - ``zone``: the zone of ``span``; None is the aggregate's. ``since`` and ``until`` are in UTC.
    - ``with_open``: whether running totals count, too.
    - ``at_least``: columns, each with the least value that a row must have there.
    - ``chosen_from``: the aggregate with all its measures, if ``aggregate`` has only those that were asked for.
    """

    aggregate: Aggregate
    key: Mapping[str, KeyValue]
    since: str | None = None
    until: str | None = None
    fields: tuple[str, ...] = ()
    span: str | None = None
    order: str | None = None
    descending: bool = False
    limit: int = 1_000
    after: str | None = None
    zone: str | None = None
    with_open: bool = False
    at_least: tuple[tuple[str, Decimal], ...] = ()
    chosen_from: Aggregate | None = None

    @property
    def zone_name(self) -> str:
        """The zone of spans and local times."""
        return self.zone or self.aggregate.window.zone_name

    @property
    def zone_rules(self) -> Rules:
        """The rules of that zone, if the windows have them."""
        return rules_of(self.zone_name, [self.aggregate])

    @property
    def is_grouped(self) -> bool:
        """Whether windows are merged."""
        return bool(self.fields or self.span)

    @property
    def is_over_all_keys(self) -> bool:
        """Whether the answer needs no single keys."""
        return self.span is not None and not (self.key or self.fields)

    @property
    def is_in_order_of_keys(self) -> bool:
        """Whether rows are groups of keys, in their order, and the first rows do not depend on later ones."""
        return bool(self.fields) and not (self.span or self.order or self.compared_unmergeable)

    @property
    def is_order_mergeable(self) -> bool:
        """Whether rows can be sorted even if they cover several keys or windows."""
        return self.order not in self.compared_unmergeable

    @property
    def compared(self) -> list[str]:
        """The columns by which rows are sorted or chosen."""
        return [*([self.order] if self.order else []), *(column for column, _ in self.at_least)]

    @property
    def compared_unmergeable(self) -> list[str]:
        """Those of them that have no value in a row that covers several keys or windows."""
        kinds = ((column, KINDS.get(column.partition(".")[0])) for column in self.compared)
        return [column for column, kind in kinds if kind and not kind.is_mergeable]


HOW_TO_ASK = (
    "ask without grouping, or group by all key fields and by window; for another key or a longer time, add an "
    "aggregate with that key or window"
)
"""How to get a distinct count."""


def not_mergeable(query: Query, what: str) -> BadQueryError:
    """The refusal of a comparison of distinct counts over several ``what``."""
    asked = f"at least {', '.join(query.compared_unmergeable)}" if query.is_order_mergeable else f"order {query.order}"
    return BadQueryError(
        f"{asked}: rows would cover several {what}, and distinct counts cannot be added up", HOW_TO_ASK
    )


def columns(aggregate: Aggregate) -> dict[str, str]:
    """The columns of an answer, as ``start``, ``end``, ``count``, ``late``, ``key.FIELD`` and ``KIND.FIELD``, by name.

    The name of a key field or a sum is the field itself, unless another column needs that name.
    """
    others = [f"{one.kind}.{one.field.name}" for one in aggregate.others]
    found = {name: name for name in ("start", "end", COUNT, LATE, *others)}
    paths = {f"key.{one.path}": one.path for one in aggregate.key} | {
        f"sum.{one.path}": one.path for one in aggregate.sums
    }
    for column, path in paths.items():
        name: str = column if path in found else path
        while (displaced := found.get(name)) is not None:  # a field that is called like this column
            found[name], name, column = column, displaced, displaced
        found[name] = column
    order = ["start", "end", COUNT, LATE, *paths, *others]
    return dict(sorted(found.items(), key=lambda item: order.index(item[1])))


def parse(
    pipeline: Pipeline,
    aggregate: str | Aggregate | None,
    *,
    key: Sequence[str] = (),
    since: str | None = None,
    until: str | None = None,
    group_by: Sequence[str] = (),
    order: str | None = None,
    limit: int = 1_000,
    after: str | None = None,
    former: Callable[[], Mapping[str, Aggregate]] = dict,
    zone: str | None = None,
    with_open: bool = False,
    at_least: Sequence[str] = (),
    measures: Sequence[str] = (),
) -> Query:
    """Read a question: ``key`` has texts like ``customer=ada``, ``at_least`` like ``count=5``. Raises BadQueryError.

    ``aggregate`` may be None if the pipeline has only one. For a name that it does not have, ``former`` is asked.
    Spans, and times without an offset, are in ``zone``, or else in the aggregate's zone. With ``measures``, the
    question is about the count and these alone.
    """
    whole = aggregate if isinstance(aggregate, Aggregate) else _aggregate(pipeline, aggregate, former)
    found = narrowed(whole, [_measure(whole, name) for name in measures]) if measures else whole
    if with_open and not any(one.running for one in pipeline.aggregate if one.name == found.name):
        raise BadQueryError(
            f"open: {found.name} has no running totals",
            'set running = "10 s" in its [[aggregate]], and run `surecount deploy`',
        )
    fields, span = _groups(found, group_by)
    if not 1 <= limit <= MAX_ROWS:
        raise BadQueryError(f"limit {limit}: out of range", f"ask for 1 to {MAX_ROWS:,} rows, and use pages")
    values: dict[str, KeyValue] = {}
    for text in key:
        name, value = _key_value(found, text)
        if values.setdefault(name, value) != value:
            raise BadQueryError(f"key {name}: two values", "ask for one, or leave the field out and group by it")
    zone = found.window.zone_name if zone is None else checked_zone(zone, BadQueryError)
    since, until = _time("from", since, zone, found), _time("to", until, zone, found)
    if span is not None:
        check_span(found, span, zone, since, until)
    for name, bound in (("from", since), ("to", until)):
        if bound is not None:
            check_bound(found, name, bound, zone)
    query = Query(
        found, values, since, until, fields, span,
        None if order is None else _order(found, order.removeprefix("-"), has_times=span is not None or not fields),
        (order or "").startswith("-"), limit, after, zone, with_open,
        _highest(_least(found, text) for text in at_least), whole if measures else None,
    )  # fmt: skip
    if query.is_grouped and query.compared_unmergeable and len({*values, *fields}) < len(found.key):
        raise not_mergeable(query, "keys")
    return query


def _aggregate(pipeline: Pipeline, name: str | None, former: Callable[[], Mapping[str, Aggregate]]) -> Aggregate:
    known = pipeline.spec().by_name
    hint = f"choose one of {', '.join(known)}"
    if name is None:
        if len(known) > 1:
            raise BadQueryError(f"{pipeline.name} has {plural(len(known), 'aggregates')}", hint)
        return next(iter(known.values()))
    if name in known:
        return known[name]
    try:
        stored = former()
    except SurecountError as error:  # it may be a former aggregate, so the question is not known to be wrong
        raise error.saying(
            f"{name!r} is not in the pipeline file, which has {', '.join(known)}; {error.message}"
        ) from None
    if name in stored:
        return stored[name]
    earlier = f"; the database also has the former {', '.join(stored)}" if stored else ""
    raise BadQueryError(f"{name!r} is no aggregate of {pipeline.name}", hint + earlier)


def _groups(aggregate: Aggregate, group_by: Sequence[str]) -> tuple[tuple[str, ...], str | None]:
    """Tell key fields and spans of time apart. A field that is called like a span is a field."""
    fields = [field.path for field in aggregate.key]
    for name in group_by:
        if name not in (*fields, *UNITS):
            raise BadQueryError(f"group by {name!r}: no such field", f"choose from {', '.join([*fields, *UNITS])}")
    spans = {name for name in group_by if name not in fields}
    if len(spans) > 1:
        raise BadQueryError(f"group by {' and '.join(sorted(spans))}: two spans of time", "choose one of them")
    return tuple(dict.fromkeys(name for name in group_by if name in fields)), next(iter(spans), None)


def _measure(aggregate: Aggregate, name: str) -> str:
    """The column of a measure. Each answer has the count, so naming it alone leaves all measures out."""
    known = columns(aggregate).items()
    usable = {head: column for head, column in known if column == COUNT or column.partition(".")[0] in KINDS}
    if (column := name if name in usable.values() else usable.get(name)) is None:
        raise BadQueryError(
            f"measure {name!r}: {aggregate.name} has none of this name", f"choose from {', '.join(usable)}"
        )
    return column


def _order(aggregate: Aggregate, name: str, *, has_times: bool) -> str:
    known = columns(aggregate)
    usable = {
        name: column for name, column in known.items() if column in (COUNT, LATE) or column.partition(".")[0] in KINDS
    }
    usable = ({"start": "start"} if has_times else {}) | usable
    if name in usable.values():
        return name
    if name not in usable:
        raise BadQueryError(
            f"order {name!r}: no such column", f"choose from {', '.join(usable)}; with - the largest come first"
        )
    return usable[name]


def _highest(conditions: Iterable[tuple[str, Decimal]]) -> tuple[tuple[str, Decimal], ...]:
    """One condition for each column, so that a statement does not grow with the question."""
    highest: dict[str, Decimal] = {}
    for column, least in conditions:
        highest[column] = max(least, highest.get(column, least))
    return tuple(highest.items())


def _least(aggregate: Aggregate, text: str) -> tuple[str, Decimal]:
    types: dict[str, str] = {COUNT: "int", LATE: "int"}
    for measure in aggregate.measures:
        types[f"{measure.kind}.{measure.field.name}"] = "int" if measure.traits.keeps_set else measure.field.type
    usable = {name: column for name, column in columns(aggregate).items() if types.get(column) in _NUMBERS}
    name, _, written = text.rpartition("=")
    if (column := name if name in usable.values() else usable.get(name)) is None:
        raise BadQueryError(
            f"at least {text!r}: not MEASURE=N with a number of {aggregate.name}", f"choose from {', '.join(usable)}"
        )
    if not _NUMBER.fullmatch(written):
        raise BadQueryError(f"at least {text!r}: {written!r} is not a number", f"write {name}=1000 or {name}=0.5")
    if types[column] != "float":
        return column, Decimal(written)
    # Answers show the nearest double. A row that shows the number has reached it.
    below = math.nextafter(float(written), -math.inf)
    return column, EXACT.multiply(EXACT.add(Decimal(below), Decimal(float(written))), Decimal("0.5"))


def _key_value(aggregate: Aggregate, text: str) -> tuple[str, KeyValue]:
    fields = {field.path: field for field in aggregate.key}
    for field in fields:
        if text in (json.dumps({field: None}, ensure_ascii=False, separators=(",", colon)) for colon in (":", ": ")):
            return field, None
    # A name may have an equals sign, too.
    name = next((name for name in sorted(fields, key=len, reverse=True) if text.startswith(f"{name}=")), None)
    if name is None:
        raise BadQueryError(
            f"key {text!r}: not FIELD=VALUE with a key field of {aggregate.name}",
            f"the key fields are {', '.join(fields)}" if fields else "it has no key, so ask without one",
        )
    value = text.removeprefix(f"{name}=")
    if (kind := BY_NAME[fields[name].type]).python is not str:
        try:
            return name, stored_key(kind.read(value), len(fields))
        except (ValueError, KeyError, UnreadableError) as error:
            raise BadQueryError(
                f"key {text!r}: {name} has the type {kind.name}", f"write {name}={kind.example}"
            ) from error
    try:
        return name, value if is_cut(value) else key_text(value, len(fields))  # answers have long texts cut
    except UnreadableError as error:
        raise BadQueryError(f"key {name}: not a valid text", "write it in UTF-8") from error


def _time(name: str, text: str | None, zone: str, aggregate: Aggregate) -> str | None:
    if text is None:
        return None
    return format_ms(parse_time(name, text, zone, [aggregate], BadQueryError))
