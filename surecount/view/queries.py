"""Questions about an aggregate, read from texts. Pure.

The command and HTTP take the same texts, and give the same errors.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from surecount.config import Pipeline
from surecount.config.zones import check_zone
from surecount.engine.spec import Aggregate
from surecount.errors import SurecountError
from surecount.outputs.measures import KINDS
from surecount.view.fitting import BadQueryError, check_bound, check_span
from surecount.view.key_types import BY_NAME, KeyValue
from surecount.view.records import UnreadableError, is_cut, key_text, stored_key
from surecount.view.spans import UNITS, instant
from surecount.view.tables import COUNT, LATE, moment_of

__all__ = ["MAX_CSV_ROWS", "MAX_ROWS", "UNITS", "BadQueryError", "Query", "columns", "not_mergeable", "parse"]

MAX_ROWS = 10_000
MAX_CSV_ROWS = 100_000
"""The limit of a download over HTTP, which has no pages."""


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

    @property
    def zone_name(self) -> str:
        """The zone of spans and local times."""
        return self.zone or self.aggregate.window.zone_name

    @property
    def is_grouped(self) -> bool:
        """Whether windows are merged."""
        return bool(self.fields or self.span)

    @property
    def is_over_all_keys(self) -> bool:
        """Whether the answer needs no single keys."""
        return self.span is not None and not (self.key or self.fields)

    @property
    def is_order_mergeable(self) -> bool:
        """Whether rows can be sorted even if they cover several keys or windows."""
        kind = KINDS.get((self.order or "").partition(".")[0])
        return kind is None or kind.is_mergeable


HOW_TO_ASK = (
    "ask without grouping, or group by all key fields and by window; for another key or a longer time, add an "
    "aggregate with that key or window"
)
"""How to get a distinct count."""


def not_mergeable(query: Query, what: str) -> BadQueryError:
    """The refusal of an order by a distinct count over several ``what``."""
    return BadQueryError(
        f"order {query.order}: rows would cover several {what}, and distinct counts cannot be added up", HOW_TO_ASK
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
) -> Query:
    """Read a question: ``key`` has texts like ``customer=ada``. Raises BadQueryError.

    ``aggregate`` may be None if the pipeline has only one. For a name that it does not have, ``former`` is asked.
    Spans, and times without an offset, are in ``zone``, or else in the aggregate's zone.
    """
    found = aggregate if isinstance(aggregate, Aggregate) else _aggregate(pipeline, aggregate, former)
    fields, span = _groups(found, group_by)
    if not 1 <= limit <= MAX_ROWS:
        raise BadQueryError(f"limit {limit}: out of range", f"ask for 1 to {MAX_ROWS:,} rows, and use pages")
    values: dict[str, KeyValue] = {}
    for text in key:
        name, value = _key_value(found, text)
        if values.setdefault(name, value) != value:
            raise BadQueryError(f"key {name}: two values", "ask for one, or leave the field out and group by it")
    zone = _zone(zone) or found.window.zone_name
    since, until = _time("from", since, zone), _time("to", until, zone)
    if span is not None:
        check_span(found, span, zone, since, until)
    for name, bound in (("from", since), ("to", until)):
        if bound is not None:
            check_bound(found, name, bound, zone)
    query = Query(
        found, values, since, until, fields, span,
        None if order is None else _order(found, order.removeprefix("-"), has_times=span is not None or not fields),
        (order or "").startswith("-"), limit, after, zone,
    )  # fmt: skip
    if query.is_grouped and not query.is_order_mergeable and len({*values, *fields}) < len(found.key):
        raise not_mergeable(query, "keys")
    return query


def _aggregate(pipeline: Pipeline, name: str | None, former: Callable[[], Mapping[str, Aggregate]]) -> Aggregate:
    known = pipeline.spec().by_name
    hint = f"choose one of {', '.join(known)}"
    if name is None:
        if len(known) > 1:
            raise BadQueryError(f"{pipeline.name} has {len(known)} aggregates", hint)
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


def _zone(name: str | None) -> str | None:
    if name is not None:
        try:
            check_zone(name[:100])
        except ValueError as error:
            problem, _, hint = str(error).rpartition("; ")
            raise BadQueryError(f"zone: {problem}", hint) from None
    return name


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


def _time(name: str, text: str | None, zone: str) -> str | None:
    if text is None:
        return None
    try:
        at = datetime.fromisoformat(text)
        return moment_of(at) if at.tzinfo else instant(at, zone)
    except (ValueError, OverflowError) as error:
        raise BadQueryError(
            f"{name} {text!r}: not a time", "write a date like 2026-01-31, or a time like 2026-01-31T23:59:00Z"
        ) from error
