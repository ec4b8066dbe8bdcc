"""The zone of an event time that is a date. Unless the file names it, it is that of the windows. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from surecount.model.spec import UNDECIDED, Spec

if TYPE_CHECKING:
    from surecount.model.config.aggregate import Aggregate
    from surecount.model.config.fields import EventTimeField


def with_default_zone(time: EventTimeField, source_format: str, aggregates: Sequence[Aggregate]) -> EventTimeField:
    """Let the dates of an event time follow the windows. Raises ValueError for dates in windows of several zones."""
    if time.zone is not None:
        return time
    zones = _zones(aggregates)
    if not time.is_date:
        is_iso_text = time.unit == "iso8601"
        is_typed_number = source_format in ("avro", "protobuf") and not time.spec().is_text
        return time.following_windows() if is_iso_text or (is_typed_number and zones != ["UTC"]) else time
    if len(zones) > 1:
        raise ValueError(
            f"source.event_time is a date, and the windows are in several zones: {', '.join(zones)}; say in which "
            f'zone its day begins, such as zone = "{zones[0]}" in source.event_time'
        )
    return time if zones == ["UTC"] and time.format is None else time.with_defaults(zone=zones[0])


def zone_of_dates(spec: Spec) -> str:
    """The zone that all windows share, or else UNDECIDED.

    It is also UNDECIDED if the event time's number is used otherwise, such as in a key: a zone would change it there.
    """
    time, zones = spec.event_time, {aggregate.window.zone_name for aggregate in spec.aggregates}
    others = [*spec.event_id, *(condition.field for condition in (*spec.checks, *spec.filters))]
    others += [field for aggregate in spec.aggregates for field in (*aggregate.key, *aggregate.measured)]
    others += [one.field for one in spec.transform.inputs] if spec.transform else []
    assert time.field is not None
    is_shared = any({*field.places} & {*time.field.places} for field in others if field.type != "any")
    return UNDECIDED if len(zones) > 1 or (is_shared and not time.is_text) else zones.pop()


def _zones(aggregates: Sequence[Aggregate]) -> list[str]:
    return [*dict.fromkeys(aggregate.zone or "UTC" for aggregate in aggregates)]


def read_as_utc(spec: Spec, what: str) -> str | None:
    """Return the warning for an event time that may be a local time, if it is read as UTC and windows have a zone.

    ``what`` says what the event time is, such as "a local time".
    """
    time = spec.event_time
    zones = {aggregate.name: aggregate.window.zone.name for aggregate in spec.aggregates if aggregate.window.zone}
    if time.field is None or time.zone is not None or not zones:
        return None
    name, zone = next(iter(zones.items()))
    unit = 'unit = "iso8601" and ' if time.unit == "rfc3339" else ""
    return (
        f"{time.field.place.name} is {what}, and is read as UTC, but the windows of {name} are in {zone}: "
        f'records may count in another day; set {unit}zone = "{zone}" in source.event_time'
    )
