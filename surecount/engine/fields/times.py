"""Convert event times to milliseconds since 1970, and check them against Kafka's timestamp."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import Final

import numpy as np
import numpy.typing as npt

from surecount.engine.fields import reasons
from surecount.engine.fields.reasons import RejectedError
from surecount.model.spec import MAX_EVENT_TIME_MS, MIN_KAFKA_MS, TimeUnit

Int64s = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]

UNITS_PER_MS: Final[dict[TimeUnit, tuple[int, int]]] = {
    "ms": (1, 1),
    "s": (1000, 1),
    "us": (1, 1000),
    "ns": (1, 1_000_000),
}
"""For each unit ``(numerator, denominator)``: a value is ``value * numerator // denominator`` ms."""
_WITH_DAYS: Final[dict[TimeUnit, tuple[int, int]]] = {**UNITS_PER_MS, "d": (86_400_000, 1)}
"""No time is suspected of being in days: tests have such small numbers."""

_YEAR_MS = 365 * 86_400_000
FAR_MS = 10 * _YEAR_MS
NEAR_MS = _YEAR_MS
"""An event time that is more than ``FAR_MS`` from Kafka's timestamp is in the wrong unit if another unit brings it
within ``NEAR_MS``."""

_RFC3339 = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)[Tt](\d\d):(\d\d):(\d\d)(?:\.(\d+))?(?:[Zz]|([+-])(\d\d):(\d\d))", re.ASCII
)


def from_rfc3339(text: str) -> int:
    """Convert an RFC 3339 time to ms, rounded down; raises RejectedError if the text is not one."""
    match = _RFC3339.fullmatch(text)
    if match is None:
        raise RejectedError(reasons.EVENT_TIME_OUT_OF_RANGE, f"{text[:60]!r} is not an RFC 3339 time")
    year, month, day, hour, minute, second, fraction, sign, off_hour, off_minute = match.groups()
    try:
        if int(off_hour or 0) > 23 or int(off_minute or 0) > 59:
            raise ValueError("its UTC offset is out of range")
        offset = timedelta(hours=int(off_hour or 0), minutes=int(off_minute or 0))
        # RFC 3339 has a year 0, Python does not. Year 4 is a leap year, too, and begins 1461 days later.
        before_python = timedelta(days=1461) if year == "0000" else timedelta()
        moment = datetime(
            int(year) or 4, int(month), int(day), int(hour), int(minute), int(second),
            tzinfo=timezone(-offset if sign == "-" else offset),
        )  # fmt: skip
    except ValueError as error:
        raise RejectedError(reasons.EVENT_TIME_OUT_OF_RANGE, f"{text[:60]!r}: {error}") from error
    seconds = (moment - datetime(1970, 1, 1, tzinfo=UTC) - before_python) // timedelta(seconds=1)
    return seconds * 1000 + int((fraction or "0")[:3].ljust(3, "0"))


def to_ms(value: int, unit: TimeUnit) -> int:
    """Convert an integer event time in ``unit`` to ms, rounded down."""
    numerator, denominator = _WITH_DAYS[unit]
    return value * numerator // denominator


def is_time(ms: int) -> bool:
    """Whether a Kafka timestamp can be a time in ms: it is set, and not in seconds, microseconds or nanoseconds."""
    return MIN_KAFKA_MS <= ms <= MAX_EVENT_TIME_MS


def are_times(ms: npt.NDArray[np.int64]) -> npt.NDArray[np.bool_]:
    """Apply :func:`is_time` to an array."""
    found: npt.NDArray[np.bool_] = (ms >= MIN_KAFKA_MS) & (ms <= MAX_EVENT_TIME_MS)
    return found


def check(value: int | str, unit: TimeUnit, time_ms: int, kafka_ms: int, max_ahead_ms: int) -> None:
    """Raise RejectedError if an event time breaks a rule of docs/contracts/records.md.

    ``value`` is the event time in ``unit``, or a text, and ``time_ms`` the same in ms. It is compared with
    ``kafka_ms`` only if that is a valid time.
    """
    if time_ms < 0:
        raise RejectedError(reasons.EVENT_TIME_NEGATIVE, f"{value} is before 1970")
    if isinstance(value, int) and (likely := _likely_unit(value, unit, time_ms, kafka_ms)):
        raise RejectedError(
            reasons.EVENT_TIME_UNIT, f'{value} looks like {likely}, not {unit}; unit = "{likely}" accepts it'
        )
    if time_ms > MAX_EVENT_TIME_MS:
        raise RejectedError(
            reasons.EVENT_TIME_OUT_OF_RANGE,
            f"{value}{'' if isinstance(value, str) else ' ' + unit} is after the year 9998",
        )
    if is_time(kafka_ms) and time_ms > kafka_ms + max_ahead_ms:
        raise RejectedError(
            reasons.EVENT_TIME_AHEAD,
            f"{time_ms - kafka_ms} ms ahead of the Kafka timestamp {kafka_ms}; source.max_ahead sets the limit",
        )


def are_valid(values: Int64s | None, unit: TimeUnit, time_ms: Int64s, kafka_ms: Int64s, max_ahead_ms: int) -> Bools:
    """Return for which event times :func:`check` would not raise. ``values`` is None for texts."""
    has_kafka_time = are_times(kafka_ms)
    ahead = np.where(has_kafka_time, time_ms - kafka_ms, 0)
    is_valid: Bools = (time_ms >= 0) & (time_ms <= MAX_EVENT_TIME_MS) & (ahead <= max_ahead_ms)
    if values is not None and (is_odd := is_valid & ((ahead < -FAR_MS) | ~(has_kafka_time | are_times(time_ms)))).any():
        for other in UNITS_PER_MS.keys() - {unit}:
            other_ms = all_to_ms(values, other)
            is_valid &= ~(
                is_odd & np.where(has_kafka_time, np.abs(other_ms - kafka_ms) <= NEAR_MS, are_times(other_ms))
            )
    return is_valid


def all_to_ms(values: Int64s, unit: TimeUnit) -> Int64s:
    """Apply :func:`to_ms` to an array. Times that would overflow become others that are out of range, too."""
    numerator, denominator = _WITH_DAYS[unit]
    if numerator > 1:
        return np.clip(values, -1, MAX_EVENT_TIME_MS * 1000 // numerator) * numerator
    return values if denominator == 1 else values // denominator


def _likely_unit(value: int, unit: TimeUnit, time_ms: int, kafka_ms: int) -> TimeUnit | None:
    """Return another unit in which an implausible event time would be plausible, or None."""
    is_implausible = abs(time_ms - kafka_ms) > FAR_MS if is_time(kafka_ms) else not is_time(time_ms)
    if is_implausible:
        for other in UNITS_PER_MS:
            other_ms = to_ms(value, other)
            if other != unit and (abs(other_ms - kafka_ms) <= NEAR_MS if is_time(kafka_ms) else is_time(other_ms)):
                return other
    return None


def check_kafka(kafka_ms: int) -> None:
    """Raise RejectedError if a Kafka timestamp that serves as event time is invalid."""
    if not is_time(kafka_ms):
        detail = f"the Kafka timestamp {kafka_ms} is not a time in ms between the years 1971 and 9998"
        raise RejectedError(reasons.KAFKA_TIMESTAMP, detail)


def to_rfc3339(ms: int, zone: tzinfo = UTC, *, always_ms: bool = False) -> str:
    """Format ms since 1970 as RFC 3339: with ``Z`` in UTC, and with its offset in any other zone.

    Milliseconds are omitted if they are 0, unless ``always_ms``.
    """
    at = datetime.fromtimestamp(ms // 1000, zone).replace(microsecond=ms % 1000 * 1000)
    text = at.isoformat(timespec="milliseconds" if always_ms or ms % 1000 else "seconds")
    return text.replace("+00:00", "Z") if zone is UTC else text
