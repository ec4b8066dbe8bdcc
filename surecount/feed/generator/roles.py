"""The roles of fields in generated events: event time, key, sum or event id. Each role needs its own values."""

from __future__ import annotations

from collections.abc import Mapping

from surecount._util.wording import plural
from surecount.errors import SurecountError
from surecount.feed.generator.domain import Domain
from surecount.feed.generator.field_types import spot
from surecount.feed.generator.shapes import ROUTE
from surecount.model import spec


def first_key(data: spec.Spec) -> str | None:
    """Return the place of the first aggregate's first key field, unless that is the topic or the partition."""
    key = data.aggregates[0].key
    return spot(key[0]) if key and key[0].place.kind not in ROUTE else None


def steady(data: spec.Spec, passing: Mapping[str, Domain]) -> list[str]:
    """Return the places that every kind of event needs in the same way: the event time and free ids."""
    time = data.event_time.field
    return [*([spot(time)] if time else []), *free_ids(data, passing)]


def _in_roles(data: spec.Spec) -> list[str]:
    """Return the places of event time, keys and sums; a place that has two of these roles is there twice."""
    time = [spot(data.event_time.field)] if data.event_time.field else []
    keys = {spot(f) for aggregate in data.aggregates for f in aggregate.key}
    keys |= {spot(f) for f in data.named if f.place.kind in ROUTE}
    sums = {spot(f) for aggregate in data.aggregates for f in aggregate.sums}
    return [*time, *keys, *sums]


def check(data: spec.Spec) -> None:
    """Raise SurecountError if a field has two roles, such as key and sum: the roles need different values."""
    paths = _in_roles(data)
    if twice := next((field.name for field in data.named if paths.count(spot(field)) > 1), None):
        raise SurecountError(
            f"field {twice!r} has two roles (event time, key or sum), and their generated values differ",
            "generate events for a pipeline whose fields have one role each",
        )


def free_ids(data: spec.Spec, passing: Mapping[str, Domain]) -> tuple[str, ...]:
    """Return the fields of the event id that have no other role and no list of allowed values."""
    in_roles = _in_roles(data)
    return tuple(name for name in map(spot, data.event_id) if name not in in_roles and passing[name].allowed is None)


def check_ids(data: spec.Spec, passing: Mapping[str, Domain], events: int) -> None:
    """Raise SurecountError if event ids would repeat: deduplication would drop events then."""
    free = free_ids(data, passing)
    if data.event_id and not free:
        named = ", ".join(field.path for field in data.event_id)
        raise SurecountError(
            f"source.event_id = {named}: generated ids would repeat, since each of these fields is the event time, "
            "a key or a sum, or has a one_of",
            "generate events for a pipeline whose event_id has another field",
        )
    if few := next((passing[path] for path in free if passing[path].size < events), None):
        raise SurecountError(
            f"--events {events:,}: only {plural(int(few.size), 'values')} of the event id {few.field.path!r} pass its "
            "checks",
            f"give at most --events {few.size}",
        )
