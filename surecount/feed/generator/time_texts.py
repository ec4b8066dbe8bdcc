"""Write event times in the unit or format of a pipeline."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo

import numpy as np
from numpy.typing import NDArray

from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.model import spec
from surecount.model.config import format_duration
from surecount.model.config.describe import window_text
from surecount.model.config.zones import zone_info

Ints = NDArray[np.int64]

DAY_MS = 86_400_000

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_CODE = re.compile(r"%(\.f|.)", re.DOTALL)
_MONTHS = "January February March April May June July August September October November December".split()  # noqa: SIM905
_WEEKDAYS = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday".split()  # noqa: SIM905
_EAST, _WEST = timezone(timedelta(hours=5, minutes=30)), timezone(timedelta(hours=-8))
_ISO_FORMS = (
    ("%Y-%m-%dT%H:%M:%S.%fZ", UTC),
    ("%Y-%m-%d %H:%M:%S.%f%z", _EAST),
    ("%Y-%m-%dt%H:%M:%S,%f UTC", UTC),
    ("%Y-%m-%dT%H:%M:%S.%f-08", _WEST),
)
_ISO_LOCAL = "%Y-%m-%d %H:%M:%S.%f"
# The precision of a format that lacks these codes.
_PRECISIONS = (("HI", DAY_MS), ("M", 3_600_000), ("S", 60_000), ("f", 1_000))


def in_unit[Times: (int, Ints)](ms: Times, unit: spec.TimeUnit) -> Times:
    """Convert ms to a unit; for texts they stay ms."""
    match unit:
        case "s":
            return ms // 1_000
        case "us":
            return ms * 1_000
        case "ns":
            return ms * 1_000_000
    return ms


def time_texts(time: spec.EventTime, times: Ints, turns: Ints) -> list[str]:
    """Return times in ms since 1970 as JSON. ``turns`` chooses among the offsets and forms that are allowed."""
    if not time.is_text:
        if time.zone is not None:
            zone = _own_zone(time)
            times = times + np.array([_offset_ms(ms, zone) for ms in times.tolist()], np.int64)
        return [str(number) for number in in_unit(times, time.unit).tolist()]
    if time.unit == "rfc3339":
        return [f'"{text}Z"' for text in np.datetime_as_string(times.astype("datetime64[ms]"))]
    forms = _forms(time)
    texts = []
    for ms, turn in zip(times.tolist(), turns.tolist(), strict=True):
        form, zone = forms[turn % len(forms)]
        local = _local(ms, zone)
        if local.fold and time.format is None:  # this local time would be read as the earlier of the two
            form, local = forms[0][0], _local(ms, UTC)
        texts.append(json.dumps(_formatted(form, local), ensure_ascii=False))
    return texts


def codes(time: spec.EventTime) -> set[str]:
    """Return the codes of the format, without their percent signs."""
    return {code[-1] for code in _CODE.findall(time.format or "")}


def precision_ms(time: spec.EventTime) -> int:
    """Return the step in which written times advance."""
    if time.format is None:
        return 1_000 if time.unit == "s" and time.path else 1
    return next((ms for some, ms in _PRECISIONS if not codes(time) & set(some)), 1)


def check_windows(
    time: spec.EventTime, start_ms: int, end_ms: int, aggregate: spec.Aggregate, bounds: Ints | None
) -> None:
    """Raise SurecountError if a written time of this span could be read as one in another window.

    ``bounds`` are those of the aggregate's windows, unless they are the multiples of their length.
    """
    step = precision_ms(time)
    zone = _forms(time)[0][1] if time.format else UTC if time.is_text else _own_zone(time)
    days = [*range(start_ms - DAY_MS, end_ms + 2 * DAY_MS, DAY_MS)] if zone is not UTC else []
    is_cut = aggregate.window_ms % step if bounds is None else (bounds % step).any()
    if is_cut or any(_offset_ms(ms, zone) % step for ms in days):
        unit = "whole seconds" if step == 1_000 else f"steps of {format_duration(step)}"
        raise SurecountError(
            f"event times in {unit} do not fit windows of {window_text(aggregate.window)}",
            f"use windows of {unit}, or a more precise event time",
        )
    for at, back in _set_back(zone, days):
        if start_ms < at + back and at < end_ms and window_bounds.start(aggregate.window, at + back - 1) > at - back:
            raise SurecountError(
                f"clocks in {time.zone} are set back at {_local(at, UTC):%Y-%m-%dT%H:%MZ}, and the event time has no "
                "offset: some generated times would be read as earlier ones",
                "give another --start",
            )


def _set_back(zone: tzinfo, days: list[int]) -> Iterator[tuple[int, int]]:
    """Yield when the clocks of a zone are set back on these days, and by how many ms."""
    for day in days:
        back = _offset_ms(day, zone) - _offset_ms(day + DAY_MS, zone)
        if back > 0:
            minutes = range(day // 60_000 * 60_000, day + DAY_MS + 1, 60_000)
            yield next(ms for ms in minutes if _offset_ms(ms, zone) != _offset_ms(day, zone)), back


def _own_zone(time: spec.EventTime) -> tzinfo:
    # Like the jobs: the zone of windows has the rules of the tzdata package, any other those of the machine.
    return (zone_info if time.rules else ZoneInfo)(time.zone) if time.zone else UTC


def _forms(time: spec.EventTime) -> tuple[tuple[str, tzinfo], ...]:
    own = _own_zone(time)
    if time.format is None:
        return (*_ISO_FORMS, (_ISO_LOCAL, own)) if time.zone else _ISO_FORMS
    if "z" in codes(time) and precision_ms(time) <= 60_000:
        return tuple((time.format, zone) for zone in (UTC, _EAST, _WEST))
    return ((time.format, UTC if codes(time) & {"z", "Z"} else own),)


def _local(ms: int, zone: tzinfo) -> datetime:
    return (_EPOCH + timedelta(milliseconds=ms)).astimezone(zone)


def _offset_ms(ms: int, zone: tzinfo) -> int:
    return (_local(ms, zone).utcoffset() or timedelta()) // timedelta(milliseconds=1)


def _formatted(form: str, local: datetime) -> str:
    """Format a time as ``strftime`` does, in English whatever the locale is."""
    month, weekday = _MONTHS[local.month - 1], _WEEKDAYS[local.weekday()]
    words = {"b": month[:3], "B": month, "a": weekday[:3], "A": weekday, "p": "AM" if local.hour < 12 else "PM"}
    words |= {"Z": "UTC", "f": f"{local.microsecond // 1_000:03d}"}
    words[".f"] = f".{words['f']}"
    return local.strftime(_CODE.sub(lambda code: words.get(code[1], code[0]), form))
