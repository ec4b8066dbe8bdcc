"""The options of ``surecount generate``."""

from __future__ import annotations

import math
from dataclasses import dataclass, field

from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Writing
from surecount.history.periods.bounds import parse_time
from surecount.model.config import format_duration, parse_duration

MAX_EVENTS = 10**12
_MAX_DISORDER_MS = parse_duration("1 d")


@dataclass(frozen=True)
class Options:
    """The options of a run. Raise SurecountError for a value out of range.

    - ``events``: the number of events, without duplicates and bad records.
    - ``keys``: the number of keys of the first aggregate; by default a number that suits the events.
    - ``rate``: events a second; by default they are sent at full speed.
    - ``pace_ms``: with a ``rate``, the time between two groups of records. At low rates, the CPU time of generator,
      broker and job depends on the number of groups, hardly on that of records.
    - ``per_window``: events of a key in a window, if there is no ``rate``.
    - ``late``, ``bad``, ``duplicates``: fractions of the events.
    - ``disorder_ms``: how far events are out of order.
    - ``start_ms``: the first event time, in ms since 1970.
    - ``partitions``: of source topics that are created.
    - ``huge``: add values of 5 MB to the bad records.
    - ``pathway``: send on this pathway only; by default every record is sent on each pathway.
    - ``skew_ms``: clock error of two producers in three, one ahead and one behind. It changes Kafka timestamps, not
      event times.
    - ``spool``: send to the spool at this address, instead of to Kafka.
    - ``writing``: which schema of a registry to write with.
    - ``marks``: give each record a header by which a later run knows it as generated.
    - ``refuses_real``: refuse topics that have a record without that header.
    """

    events: int
    keys: int | None = None
    rate: float | None = None
    seed: int = 0
    late: float = 0.0
    bad: float = 0.0
    duplicates: float = 0.0
    disorder_ms: int = 0
    partitions: int = 4
    start_ms: int | None = None
    per_window: int = 10
    huge: bool = False
    pathway: str | None = None
    skew_ms: int = 0
    spool: str | None = None
    pace_ms: int = 10
    writing: Writing = field(default_factory=Writing)
    marks: bool = False
    refuses_real: bool = False

    def __post_init__(self) -> None:
        _within("--events", self.events, 1, MAX_EVENTS)
        if self.keys is not None:
            _within("--keys", self.keys, 1, self.events)
        if self.rate is not None and not (math.isfinite(self.rate) and 0.001 <= self.rate <= 10_000_000):
            raise SurecountError(f"--rate {self.rate:g} is outside of 0.001 to 10,000,000 events a second")
        _within("--seed", self.seed, 0, 2**63 - 1)
        for option in ("late", "bad", "duplicates"):
            fraction = getattr(self, option)
            if not 0 <= fraction <= 1:  # true for NaN, too
                raise SurecountError(f"--{option} {fraction:g} is not from 0 to 1", "write 0.01 for one in a hundred")
        if not 0 <= self.disorder_ms <= _MAX_DISORDER_MS:
            raise SurecountError(f"--disorder {format_duration(self.disorder_ms)} is outside of 0 s to 1 d")
        if not 0 <= self.skew_ms <= _MAX_DISORDER_MS:
            raise SurecountError(f"--skew {format_duration(self.skew_ms)} is outside of 0 s to 1 d")
        if self.late > 0.5:
            raise SurecountError(
                f"--late {self.late:g} is over 0.5: the watermark needs enough events that are on time",
                "write 0.5 or less",
            )
        _within("--partitions", self.partitions, 1, 10_000)
        _within("--per-window", self.per_window, 1, 1_000_000)
        if self.start_ms is not None and self.start_ms < 0:
            raise SurecountError("--start is before 1970, and such event times are rejected", "give a later --start")
        if self.huge and not self.bad:
            raise SurecountError("--huge needs --bad: huge values are bad records", "add --bad 0.001, for example")


def _within(option: str, value: int, low: int, high: int) -> None:
    if not low <= value <= high:
        raise SurecountError(f"{option} {value} is outside of {low:,} to {high:,}")


def parse_start(text: str) -> int:
    """Parse an ISO 8601 time to ms since 1970; without an offset it is in UTC."""
    return parse_time("--start", text)
