"""Read a result or a correction, with its key as databases hold it. Pure."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import repeat
from types import NoneType
from typing import Any, NamedTuple

from surecount.answers.view.key_types import BY_CLASS, KeyValue
from surecount.cluster.kafka.partition import TopicPartition
from surecount.engine.windowing import window_bounds
from surecount.history.outputs.measures import Part, Parts
from surecount.history.outputs.parsing import MALFORMED, Adjustment, parse, read_output
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import EXACT, Amount, UnreadableError, add, amount, format_ms, moment
from surecount.model.spec import Window as Windows

__all__ = [
    "BEFORE_START", "DELETED", "EXACT", "MAX_KEY_FIELDS", "Adjustment", "Amount", "Key", "Missing", "RunningTotal",
    "Shape", "Total", "UnreadableError", "Wanted", "Window", "add", "amount", "check_measures", "format_ms", "int64",
    "is_cut", "key_text", "moment", "not_a_result", "read", "read_running", "read_shape", "read_times", "shown_key",
    "stored_key", "stored_keys",
]  # fmt: skip

MAX_KEY_FIELDS = 30
"""PostgreSQL's indexes have up to 32 columns; start and end of the window are two of them."""

BEFORE_START = "deleted by Kafka before the view began"
DELETED = "deleted by Kafka before the view read them"

_MAX_INT64 = (1 << 63) - 1
_INDEX_BYTES = 2_400

Key = tuple[KeyValue, ...]
Wanted = str | Part
"""What needs a column: a sum by its field's name, or a part of another measure."""


class Shape(NamedTuple):
    """The aggregate of a record, and the names and types of its key fields. Null has ``NoneType``, and fits any."""

    aggregate: str
    key: tuple[tuple[str, type], ...]

    @property
    def has_nulls(self) -> bool:
        """Whether a key field is null."""
        return any(kind is NoneType for _, kind in self.key)

    def joined(self, other: Shape) -> Shape | None:
        """The shape of a table for both, with the types that either knows. None if they need two tables."""
        if self.aggregate != other.aggregate or [name for name, _ in self.key] != [name for name, _ in other.key]:
            return None
        key = []
        for (name, mine), (_, theirs) in zip(self.key, other.key, strict=True):
            if mine is not theirs and NoneType not in (mine, theirs):
                return None
            key.append((name, theirs if mine is NoneType else mine))
        return Shape(self.aggregate, tuple(key))


@dataclass(slots=True)  # twice as fast as a frozen one, and there is one for each record
class Window:
    """A result or a correction. ``start`` and ``end`` are times in :func:`moment`'s format.

    ``parts`` has the measures besides sums. ``is_partial`` is false if only some measures are partial.
    """

    shape: Shape
    key: Key
    start: str
    end: str
    count: int
    sums: dict[str, Amount]
    late_by_ms: int | None = None
    is_partial: bool = False
    parts: Parts = field(default_factory=dict)
    adjustment: Adjustment | None = None


class RunningTotal(NamedTuple):
    """What the result of an open window would have been at the time ``as_of``."""

    window: Window
    total: Total
    as_of: str


@dataclass(frozen=True)
class Missing:
    """Offsets of a partition that are not in the tables, and why.

    If Kafka has deleted them, they were of windows that ``ended_by`` a time, or that ``started_by`` the event time of a
    void. Both are in ms since 1970, and None if an earlier release has noted the offsets.
    """

    topic: str
    partition: int
    first_offset: int
    last_offset: int
    reason: str
    ended_by: int | None = None
    started_by: int | None = None

    def lacking_before(self, window: Windows) -> int:
        """The start of the first window that has lost nothing here; 0 if that is not known."""
        ended = 0 if self.ended_by is None else window_bounds.start(window, self.ended_by)
        return max(ended, 0 if self.started_by is None else window_bounds.end(window, self.started_by))

    @property
    def is_before_start(self) -> bool:
        """Whether Kafka had deleted them when the view began. An old pipeline always has such records."""
        return self.reason == BEFORE_START

    @property
    def lost(self) -> int:
        """The number of these offsets, or 0 if Kafka had deleted them when the view began."""
        return 0 if self.is_before_start else self.last_offset - self.first_offset + 1

    def is_of(self, topic_partition: TopicPartition) -> bool:
        """Whether these offsets are of a partition."""
        return (self.topic, self.partition) == topic_partition


def read(value: bytes | None) -> Window:
    """Read the value of a result, a correction or an adjustment. Raises UnreadableError."""
    return _read(value)[0]


def read_running(value: bytes) -> RunningTotal:
    """Read the value of a running total. Raises UnreadableError."""
    try:
        record = parse(value)
        del record["open"]
        as_of = moment(record.pop("as_of"))
    except MALFORMED as error:
        raise UnreadableError(f"it is not a running total: {type(error).__name__}") from error
    return RunningTotal(*_read(record), as_of)


def _read(value: bytes | dict[str, Any] | None) -> tuple[Window, Total]:
    try:
        record = value if isinstance(value, dict) else parse(value or b"")
        total, late_by_ms, adjustment = read_output(record)
        key, sums, parts = record["key"], total.sums, total.parts
        shape = read_shape(record)
        start, end = read_times(record["start"], record["end"])
        values = tuple(map(stored_key, key.values(), repeat(len(key))))
        check_measures(parts, adjustment)
    except MALFORMED as error:
        raise not_a_result(error) from error
    return Window(shape, values, start, end, total.count, sums, late_by_ms, total.is_partial, parts, adjustment), total


def not_a_result(error: Exception) -> UnreadableError:
    """Return the error for a record whose reading has raised one of :data:`MALFORMED`."""
    return UnreadableError(f"it is not a result of surecount: {type(error).__name__}")


def read_shape(record: Mapping[str, Any]) -> Shape:
    """Read the shape of an output, and check the names of its sums. Raises UnreadableError, or Python's errors."""
    key = record["key"]
    return _shape(record["aggregate"], tuple(key), tuple(map(type, key.values())), tuple(record["sum"]))


@lru_cache(maxsize=4096)
def read_times(start: str, end: str) -> tuple[str, str]:
    """Read start and end of a window. Raises UnreadableError, or one of :data:`MALFORMED`."""
    start, end = moment(start), moment(end)
    if start >= end:
        raise UnreadableError("its window is out of range")
    return start, end


def check_measures(parts: Collection[Part], adjustment: Adjustment | None) -> None:
    """Raise UnreadableError if a measure besides an output's own sums cannot have a column."""
    if parts:
        _check_names(*{name for _, name in parts})
    if adjustment and adjustment.total:
        _check_names(*adjustment.total.sums, *{name for _, name in adjustment.total.parts})


def stored_keys(values: Sequence[Any], fields: int) -> Sequence[KeyValue]:
    """Apply :func:`stored_key` to the values of a field, which have one type."""
    if type(values[0]) is int:
        int64(min(values))
        int64(max(values))
    elif type(values[0]) is str and not _is_plain("".join(values), max(map(len, values)), fields):
        return [key_text(value, fields) for value in values]
    return values


def stored_key(value: KeyValue, fields: int) -> KeyValue:
    """Return the value of a key field as databases hold it. Raises UnreadableError."""
    if type(value) is str:
        return key_text(value, fields)
    return int64(value) if type(value) is int else value


def key_text(text: str, fields: int) -> str:
    """Return the text of a key field as databases hold it; ``fields`` is the number of the key's fields.

    PostgreSQL has no NUL in texts, and its indexes take 2,704 bytes a row. So a long text is cut, and its SHA-256 is
    added. The escape character is U+2400, ␀. Different texts stay different.
    """
    if _is_plain(text, len(text), fields):
        return text
    escaped = text.replace("␀", "␀␀").replace("\0", "␀0")
    try:
        data = escaped.encode()
    except UnicodeEncodeError:
        raise UnreadableError("its key has a lone surrogate") from None
    if len(data) <= _INDEX_BYTES // fields:
        return escaped
    kept = max(0, _INDEX_BYTES // fields - 80)
    return f"{data[:kept].decode(errors='ignore').rstrip('␀')}␀#{hashlib.sha256(text.encode()).hexdigest()}"


def _is_plain(characters: str, longest: int, fields: int) -> bool:
    """Whether databases hold texts of these characters as they are."""
    return characters.isascii() and "\0" not in characters and longest <= _INDEX_BYTES // fields


def is_cut(text: str) -> bool:
    """Whether this is :func:`key_text`'s output for a long text."""
    return re.search("(?<!␀)␀#[0-9a-f]{64}$", text) is not None


def shown_key(value: KeyValue) -> KeyValue:
    """Return the value of a key field for :func:`key_text`'s output. A long text stays cut."""
    if type(value) is not str or "␀" not in value or is_cut(value):
        return value
    return re.sub("␀([␀0])", lambda found: "␀" if found[1] == "␀" else "\0", value)


@lru_cache(maxsize=4096)
def _shape(aggregate: Any, names: tuple[str, ...], types: tuple[type, ...], sums: tuple[str, ...]) -> Shape:
    is_name = type(aggregate) is str and re.fullmatch(r"[a-z][a-z0-9_]*", aggregate) is not None
    if not is_name or len(names) > MAX_KEY_FIELDS or not {*types} <= BY_CLASS.keys():
        raise UnreadableError("its aggregate or its key is not one of surecount")
    _check_names(*names, *sums)
    return Shape(aggregate, tuple(zip(names, types, strict=True)))


@lru_cache(maxsize=4096)
def _check_names(*names: str) -> None:
    if not all(re.fullmatch(r"[^\x00\ud800-\udfff]+", name) for name in names):
        raise UnreadableError("one of its fields has a name that no column can have")


def int64(value: int) -> int:
    """Return an integer if it has up to 64 bits."""
    if not -_MAX_INT64 - 1 <= value <= _MAX_INT64:
        raise UnreadableError("its key has an integer of more than 64 bits")
    return value
