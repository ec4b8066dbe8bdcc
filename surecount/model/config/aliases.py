"""Give each use of a field the aliases that any table of the pipeline file states for it. Pure.

Otherwise a renamed field would count in one aggregate, and be missing in another one or in a filter.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from surecount.model.config.aggregate import Aggregate
from surecount.model.config.fields import Placed
from surecount.model.config.source import Source
from surecount.model.spec import MEASURE_KINDS, Condition, Field, Place, Spec

Aliases = Mapping[Place, tuple[Place, ...]]


def stated(source: Source, aggregates: Sequence[Aggregate]) -> Aliases:
    """Return the aliases of each place that has some. Raises ValueError if two tables state different ones.

    Commands take the event id from the source alone, so its aliases must be stated there.
    """
    tables: dict[Place, Placed] = {}
    for table in _entries(source, aggregates):
        if not isinstance(table, Placed) or not table.aliases:
            continue
        first = tables.setdefault(table.place, table)
        if first.aliases != table.aliases:
            raise ValueError(
                f"field {table.place.name!r} has aliases = {first.aliases} and aliases = {table.aliases}; "
                "list them once: they hold wherever the file names the field"
            )
    for field in source.id_fields:
        if field.place in tables and not field.aliases:
            raise ValueError(f"field {field.place.name!r} is an event id; list its aliases in source.event_id")
    return {place: table.alias_places for place, table in tables.items()}


def _entries(source: Source, aggregates: Sequence[Aggregate]) -> Iterator[object]:
    """Yield each setting that may name a field of a record."""
    yield source.event_time
    yield from source.event_id if isinstance(source.event_id, list) else [source.event_id]
    yield from (*source.fields, *source.where, *source.check)
    for aggregate in aggregates:
        for setting in ("where", "key", *MEASURE_KINDS):
            yield from getattr(aggregate, setting)


def applied(spec: Spec, aliases: Aliases) -> Spec:
    """Return a spec in which each field has the aliases of its place."""
    if not aliases:
        return spec

    def of_field(field: Field) -> Field:
        return replace(field, aliases=aliases.get(field.place, ()))

    def of_conditions(conditions: Iterable[Condition]) -> tuple[Condition, ...]:
        return tuple(replace(condition, field=of_field(condition.field)) for condition in conditions)

    aggregates = tuple(
        replace(
            aggregate,
            key=tuple(map(of_field, aggregate.key)),
            sums=tuple(map(of_field, aggregate.sums)),
            others=tuple(replace(measure, field=of_field(measure.field)) for measure in aggregate.others),
            where=of_conditions(aggregate.where),
        )
        for aggregate in spec.aggregates
    )
    time, transform = spec.event_time, spec.transform
    if time.field is not None:
        time = replace(time, aliases=of_field(time.field).aliases)
    if transform is not None:
        inputs = tuple(replace(column, field=of_field(column.field)) for column in transform.inputs)
        transform = replace(transform, inputs=inputs)
    return replace(
        spec,
        aggregates=aggregates,
        event_time=time,
        checks=of_conditions(spec.checks),
        where=of_conditions(spec.where),
        transform=transform,
    )
