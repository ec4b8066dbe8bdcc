"""The clock of a time zone, as a table of its offsets from UTC up to the year 10000.

The table is read from the TZif data (RFC 8536) in a :class:`~surecount.model.spec.Zone`, never from this machine.
"""

from __future__ import annotations

import re
import struct
from dataclasses import dataclass
from functools import lru_cache

import numpy as np

from surecount.engine.fields.numbers import Int64s
from surecount.model.spec import DAY_MS, ZoneRules

_FAR_MS = 1 << 60
_HEADER = struct.Struct(">20x6I")
_YEARS = np.arange(-2, 10_002 - 1970).astype("datetime64[Y]")

_NAME, _TIME = r"(?:<[^>]*>|[A-Za-z]+)", r"[-+]?[\d:]+"
_FOOTER = re.compile(rf"{_NAME}(?P<standard>{_TIME})(?:{_NAME}(?P<summer>{_TIME})?,(?P<begins>[^,]+),(?P<ends>[^,]+))?")


@dataclass(frozen=True)
class Clock:
    """Stretches of time with one offset. All times are in ms; a *local* time is UTC plus the offset.

    Stretch ``k`` lasts from ``edges[k]`` to before ``edges[k + 1]``. ``reached[k]`` is the latest local time that the
    clock has shown before it, so that local time is monotonic although the clock is set back.
    """

    edges: Int64s
    offsets: Int64s
    reached: Int64s

    def stretch(self, times: Int64s) -> Int64s:
        """Return the number of the stretch of each time."""
        return np.searchsorted(self.edges, times, "right") - 1

    def first(self, local: Int64s) -> Int64s:
        """Return the first instant at which the clock shows each local time or a later one."""
        stretch = np.searchsorted(self.reached, local) - 1
        instants: Int64s = np.maximum(self.edges[stretch], local - self.offsets[stretch])
        return instants


@lru_cache(maxsize=64)
def clock_of(rules: tuple[ZoneRules, ...]) -> Clock:
    """Return the clock that follows each of the rules from its ``since_ms`` on. Without rules it shows UTC."""
    begins, offsets = np.array([-_FAR_MS]), np.array([0])
    for edition in rules:
        since = -_FAR_MS if edition.since_ms is None else edition.since_ms
        new_begins, new_offsets = _read(edition.tzif)
        kept, first = np.searchsorted(begins, since), np.searchsorted(new_begins, since, "right")
        begins = np.concatenate([begins[:kept], [since], new_begins[first:]])
        offsets = np.concatenate([offsets[:kept], new_offsets[first - 1 :]])
    lasts = np.append(np.diff(begins) > 0, True)
    begins, offsets = begins[lasts], offsets[lasts]
    changes = np.append(True, np.diff(offsets) != 0)
    edges, offsets = np.append(begins[changes], _FAR_MS), offsets[changes]
    return Clock(edges, offsets, np.maximum.accumulate(np.append(-_FAR_MS, edges[1:] - 1 + offsets)))


def _read(tzif: bytes) -> tuple[Int64s, Int64s]:
    """Return from when each offset holds, and the offsets: those that the file lists, then those of its yearly rule."""
    is_utc, is_standard, leaps, times, types, letters = _HEADER.unpack_from(tzif)
    at = _HEADER.size + 5 * times + 6 * types + letters + 8 * leaps + is_standard + is_utc  # past the 32-bit part
    *_, times, types, _ = _HEADER.unpack_from(tzif, at)
    at += _HEADER.size
    begins = np.append(-_FAR_MS, np.frombuffer(tzif, ">i8", times, at).clip(-(1 << 40), None) * 1000)
    kinds = np.append(0, np.frombuffer(tzif, np.uint8, times, at + 8 * times))
    offsets = np.frombuffer(tzif, ">i4,u1,u1", types, at + 9 * times)["f0"].astype(np.int64)[kinds] * 1000
    rule = tzif.rsplit(b"\n", 2)[1].decode()
    if (footer := _FOOTER.fullmatch(rule or "UTC0")) is None:
        raise ValueError(f"the yearly rule {rule!r} of a time zone is not one of RFC 8536")
    if footer["begins"] is None:
        return begins, offsets
    standard = -_ms(footer["standard"])
    summer = -_ms(footer["summer"]) if footer["summer"] else standard + 3_600_000
    yearly = np.stack([_local(footer["begins"]) - standard, _local(footer["ends"]) - summer], axis=1).ravel()
    order = np.argsort(yearly, kind="stable")
    order = order[yearly[order] > begins[-1]]
    return np.append(begins, yearly[order]), np.append(offsets, np.where(order % 2, standard, summer))


def _local(rule: str) -> Int64s:
    """Return the local time of a rule in each year: ``M3.5.0/3`` is 03:00 on the last Sunday in March."""
    date, _, time = rule.partition("/")
    if date.startswith("M"):
        month, week, weekday = map(int, date[1:].split("."))
        first = _first_days(month)
        days = first + (weekday - first - 4) % 7 + 7 * (week - 1)  # 1970 began on a Thursday
        days -= 7 * (days >= _first_days(month + 1))
    elif date.startswith("J"):  # 29 February is not counted
        day = int(date[1:])
        days = _first_days(1) + day - 1 if day < 60 else _first_days(3) + day - 60
    else:
        days = _first_days(1) + int(date)
    return np.asarray(days * DAY_MS + _ms(time or "2"))


def _first_days(month: int) -> Int64s:
    """Return the first day of a month in each year, in days since 1970."""
    return np.asarray(_YEARS + np.timedelta64(month - 1, "M")).astype("datetime64[D]").astype(np.int64)


def _ms(time: str) -> int:
    parts = zip(time.lstrip("+-").split(":"), (3_600_000, 60_000, 1_000), strict=False)
    return sum(int(part) * unit for part, unit in parts) * (-1 if time.startswith("-") else 1)
