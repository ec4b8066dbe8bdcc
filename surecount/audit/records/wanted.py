"""Which parts of an Avro or Protobuf record are needed, and how they are written (docs/contracts/formats.md)."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Literal

from surecount.audit.records.local_times import LocalZone, zone_of
from surecount.model.spec import MAX_EVENT_TIME_MS

if TYPE_CHECKING:
    from surecount.model.spec import Field, Spec

MAX_DEPTH = 100
MAX_DECIMAL_BYTES = 64
MAX_SCALE = 1_000
NS = {"day": 86_400 * 10**9, "s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
"""The nanoseconds of each unit."""

_EPOCH = datetime(1970, 1, 1)
_NUMBERS = ("int", "decimal", "float")


class MalformedError(ValueError):
    """A value breaks a rule of its encoding, or a limit."""


@dataclass(eq=False)
class Wanted:
    """A place in a document, and the needed places inside it; with ``is_whole``, all of them.

    A timestamp here is an integer in ``unit``, or without one a text. If the place ``has_local_dates``, a date begins
    in the ``zone``, and without one it is a text.
    """

    children: dict[str | int, Wanted] = field(default_factory=dict)
    is_whole: bool = False
    unit: str | None = None
    has_local_dates: bool = False
    zone: LocalZone | None = None

    @classmethod
    def of(cls, spec: Spec, fields: Iterable[Field], *, whole: bool = False) -> Wanted:
        """The places of some fields of a pipeline; with ``whole``, also all that is inside them."""
        root, time = cls(), spec.event_time
        for used in sorted(fields, key=lambda used: len(used.place.parts)):
            if used.place.kind != "value":
                continue
            node = root
            for part in used.place.parts:
                node = node.children.setdefault(part, cls(is_whole=node.is_whole))
            node.is_whole = whole
            if time.field is not None and used.place in time.field.places and not time.is_text:
                node.unit = time.unit
                node.has_local_dates, node.zone = time.date_zone is not None, zone_of(time.of_dates)
            elif used.type in _NUMBERS:
                node.unit = "ms"
        return root

    @property
    def others(self) -> Wanted:
        """What is needed of the members and items that have no entry in ``children``."""
        return EVERYTHING if self.is_whole else NOTHING

    def at(self, part: str | int) -> Wanted:
        """What is needed of a member or an item."""
        return self.children.get(part, self.others)

    @property
    def items(self) -> int | None:
        """How many items of an array are needed, from the first; None for all."""
        return None if self.is_whole else max([-1, *(part for part in self.children if isinstance(part, int))]) + 1

    def moment(self, style: Literal["utc", "local", "date"]) -> Callable[[int], int | str]:
        """The function that gives the value of a timestamp here, from its nanoseconds since 1970."""
        is_local_date, zone = style == "date" and self.has_local_dates, self.zone
        if (self.unit is None and self is not NOTHING) or (is_local_date and zone is None):
            return lambda ns: _text(ns, style)
        step = NS["day" if self.unit == "d" else self.unit or "ns"]
        if is_local_date and zone is not None:
            return lambda ns: _start_of_day(ns, zone) // step
        return lambda ns: ns // step


EVERYTHING, NOTHING = Wanted(is_whole=True), Wanted()


def _start_of_day(utc_midnight_ns: int, zone: LocalZone) -> int:
    """The instant at which a day begins in a zone, in ns. A day outside the range of event times stays outside."""
    if not 0 <= utc_midnight_ns // NS["ms"] <= MAX_EVENT_TIME_MS:
        return utc_midnight_ns
    return utc_midnight_ns - zone.ahead_s(utc_midnight_ns // NS["s"]) * NS["s"]


def _text(ns: int, style: str) -> int | str:
    seconds, fraction = divmod(ns, NS["s"])
    try:
        time = _EPOCH + timedelta(seconds=seconds)
    except OverflowError:
        return ns // NS["ms"]
    if style == "date":
        return time.date().isoformat()
    decimals = f".{fraction:09}".removesuffix("000").removesuffix("000") if fraction else ""
    return time.isoformat() + decimals + ("Z" if style == "utc" else "")


def decimal_of(unscaled: bytes, scale: int) -> int | Decimal:
    """The number that a big-endian two's complement integer means at a scale."""
    number = int.from_bytes(unscaled, signed=True)
    return Decimal(f"{number}e{-scale}") if scale else number


def base64_of(data: bytes) -> str:
    """The string that bytes stand for."""
    return b64encode(data).decode()
