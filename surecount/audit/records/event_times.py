"""The rules about event times and Kafka timestamps (docs/contracts/records.md)."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import numpy as np

from surecount.audit.records import reasons
from surecount.audit.records.exact import Thousandths
from surecount.audit.records.local_times import zone_of
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.text_times import TextTimes
from surecount.audit.records.times import DAY_MS
from surecount.audit.records.wide_ints import Ints, Mask, int64
from surecount.model.spec import FOREVER, NEVER

if TYPE_CHECKING:
    from surecount.model.spec import Spec

MAX_EVENT_TIME_MS = 253_370_764_799_999
"""The end of the year 9998."""
MIN_KAFKA_MS = 365 * DAY_MS
"""The year 1971. An earlier Kafka timestamp is missing or in another unit, so event times are not compared with it."""
_FAR_MS = 10 * 365 * DAY_MS
"""An event time this far from the Kafka timestamp may be in the wrong unit."""
_NEAR_MS = 365 * DAY_MS
_PER_MS = {"s": (1_000, 1), "ms": (1, 1), "us": (1, 1_000), "ns": (1, 1_000_000)}
_WITH_DAYS = _PER_MS | {"d": (DAY_MS, 1)}
_ZONE_NAME = re.compile(
    r"(.*(?:Z|[+-]\d\d:?\d\d))(?:\[[\w/+-]+\]| \([^()]+\))|(.* [+-]\d{4}) [A-Z0-9+-]+(?: m=[0-9.+-]+)?", re.ASCII
)


def is_kafka_time(ms: int) -> bool:
    """Whether a Kafka timestamp is a valid time in ms. Producers may leave it out, or use another unit."""
    return MIN_KAFKA_MS <= ms <= MAX_EVENT_TIME_MS


class EventTimes:
    """Gives records their event times, in ms since 1970."""

    def __init__(self, spec: Spec) -> None:
        self._is_kafka = spec.event_time.field is None
        self._unit = spec.event_time.unit
        self._texts = TextTimes(spec.event_time) if spec.event_time.is_text else None
        self._zone_of_numbers = None if self._texts else zone_of(spec.event_time)
        self._has_zone_names = spec.event_time.zone_name and spec.event_time.is_text
        self._lenient = spec.lenient
        self._max_ahead_ms = spec.max_ahead_ms

    def read(self, written: Any, timestamp_ms: int) -> int:
        """The event time of a record, from the exact value of its field. Raises RejectedError."""
        is_stamped = is_kafka_time(timestamp_ms)
        if self._is_kafka:
            if not is_stamped:
                raise RejectedError(reasons.KAFKA_TIMESTAMP)
            return timestamp_ms
        written = _without_zone_name(written) if self._has_zone_names else written
        time = self._texts.read(written) if self._texts else self._instant(written)
        if self._texts and time == NEVER:
            raise RejectedError(reasons.EVENT_TIME_OUT_OF_RANGE)
        if time < 0:
            raise RejectedError(reasons.EVENT_TIME_NEGATIVE)
        if not self._texts and self._has_another_unit(written, timestamp_ms):
            raise RejectedError(reasons.EVENT_TIME_UNIT)
        if time > MAX_EVENT_TIME_MS:
            raise RejectedError(reasons.EVENT_TIME_OUT_OF_RANGE)
        if is_stamped and time - timestamp_ms > self._max_ahead_ms:
            raise RejectedError(reasons.EVENT_TIME_AHEAD)
        return time

    def _instant(self, written: int) -> int:
        """Convert a number to ms since 1970. One that is out of range as it is written stays so."""
        time = _to_ms(written, self._unit)
        if self._zone_of_numbers is not None and 0 <= time <= MAX_EVENT_TIME_MS:
            time -= self._zone_of_numbers.ahead_s(time // 1_000) * 1_000
        return time

    def _has_another_unit(self, written: int, timestamp_ms: int) -> bool:
        whole = written // 1_000 if isinstance(written, Thousandths) else written
        time, others = self._instant(whole), (_to_ms(whole, unit) for unit in _PER_MS if unit != self._unit)
        if is_kafka_time(timestamp_ms):
            return abs(time - timestamp_ms) > _FAR_MS and any(abs(other - timestamp_ms) <= _NEAR_MS for other in others)
        return not is_kafka_time(time) and any(map(is_kafka_time, others))

    def read_all(self, written: list[Any], timestamps_ms: Ints) -> tuple[Ints, Mask]:
        """The event times of a column of exact values, and whether each is valid."""
        is_stamped = (timestamps_ms >= MIN_KAFKA_MS) & (timestamps_ms <= MAX_EVENT_TIME_MS)
        if self._is_kafka:
            return timestamps_ms.copy(), is_stamped
        written = [*map(_without_zone_name, written)] if self._has_zone_names else written
        column = self._texts.read_all(written) if self._texts else self._epoch_times(written)
        if self._zone_of_numbers is not None:
            in_range = (column >= 0) & (column <= MAX_EVENT_TIME_MS)
            column[in_range] = self._zone_of_numbers.instants(column[in_range])
        ahead = column - np.where(is_stamped, timestamps_ms, column)
        valid = (column >= 0) & (column <= MAX_EVENT_TIME_MS) & (ahead <= self._max_ahead_ms)
        if not self._texts:
            # A second's margin covers the fraction that the rule about units leaves out.
            is_far = np.where(is_stamped, np.abs(ahead) > _FAR_MS - 1_000, column < MIN_KAFKA_MS)
            for row in np.flatnonzero(valid & is_far).tolist():
                valid[row] = not self._has_another_unit(written[row], int(timestamps_ms[row]))
        return column, valid

    def _epoch_times(self, written: list[Any]) -> Ints:
        factor, divisor = _WITH_DAYS[self._unit]
        # A lenient time may be in thousandths.
        if not self._lenient or Thousandths not in map(type, written):
            with suppress(OverflowError):
                column = int64(written, null=NEVER)
                return np.where((column >= 0) & (column < FOREVER // factor), column * factor // divisor, NEVER)
        times = (NEVER if value is None else _to_ms(value, self._unit) for value in written)
        return np.array([time if 0 <= time <= MAX_EVENT_TIME_MS else NEVER for time in times], np.int64)


def _without_zone_name(text: str | None) -> str | None:
    match = _ZONE_NAME.fullmatch(text or "")
    return match[1] or match[2] if match else text


def _to_ms(time: int, unit: str) -> int:
    """Convert a time since 1970 in ``unit`` to whole ms, rounded down."""
    if unit == "d" and isinstance(time, Thousandths):
        return time // 1_000 * DAY_MS
    factor, divisor = _WITH_DAYS[unit]
    return time * factor // (divisor * 1_000 if isinstance(time, Thousandths) else divisor)
