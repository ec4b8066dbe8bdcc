"""A plain model of calendar windows, by ``zoneinfo`` and ``datetime`` alone, and rules of invented zones."""

from __future__ import annotations

import struct
from bisect import bisect_left
from calendar import monthrange
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import count, pairwise
from zoneinfo import ZoneInfo

DAY_S = 86_400


def ms(text: str) -> int:
    """An ISO 8601 time with offset, in ms since 1970."""
    return round(datetime.fromisoformat(text).timestamp() * 1000)


def clock(zone: ZoneInfo, second: int) -> datetime:
    """What the clock shows."""
    return datetime.fromtimestamp(second, zone).replace(tzinfo=None, fold=0)


def instants(zone: ZoneInfo, local: datetime) -> list[int]:
    """When the clock shows a local time, or else skips it, in s since 1970."""
    early, late = sorted(int(local.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1))
    if early == late:
        return [early]
    if clock(zone, early) == local:
        return [early, late]
    return [early + bisect_left(range(early, late + 1), True, key=lambda second: clock(zone, second) >= local)]


def months_from(anchor: datetime, months: int) -> Iterator[datetime]:
    """The anchor, and its day in every so many later months; the last day where there is none."""
    for number in count(anchor.year * 12 + anchor.month - 1, months):
        year, month = number // 12, number % 12 + 1
        yield anchor.replace(year=year, month=month, day=min(anchor.day, monthrange(year, month)[1]))


def steps_from(anchor: datetime, step: timedelta) -> Iterator[datetime]:
    """The anchor, and local times at equal steps after it."""
    return (anchor + number * step for number in count())


def boundaries(zone: ZoneInfo, due: Iterator[datetime], until: datetime, *, repeated: bool = False) -> list[int]:
    """The starts of the windows that are due up to a local time, in ms. With ``repeated``, each time they are due."""
    seconds: set[int] = set()
    while (local := next(due)) <= until:
        seconds.update(instants(zone, local)[: 2 if repeated else 1])
    return [1000 * second for second in sorted(seconds)]


def clock_changes(zone: ZoneInfo, first_year: int, last_year: int) -> list[datetime]:
    """The starts of the UTC days on which the offset changes."""
    first, last = (int(datetime(year, 1, 1, tzinfo=UTC).timestamp()) for year in (first_year, last_year + 1))
    days = [datetime.fromtimestamp(second, zone) for second in range(first, last + 1, DAY_S)]
    changed = (day for day, after in pairwise(days) if day.utcoffset() != after.utcoffset())
    return [day.astimezone(UTC).replace(tzinfo=None) for day in changed]


def tzif(rule: str, offset_s: int = 0) -> bytes:
    """A TZif file that has only a yearly rule, such as ``CET-1CEST,M3.5.0,M10.5.0/3``, or only an offset."""
    part = b"TZif2" + bytes(15) + struct.pack(">6I", 0, 0, 0, 0, 1, 4) + struct.pack(">iBB", offset_s, 0, 0) + b"AAA\0"
    return part + part + f"\n{rule}\n".encode()
