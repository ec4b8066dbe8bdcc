"""What a walk has found at one path in some rows, by type. Each type becomes tokens, or numbers of a field at once."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.decoding.encodings import logical
from surecount.engine.decoding.encodings.walk import Int64s
from surecount.engine.fields.arrow_columns import WIDE, to_list
from surecount.engine.fields.time_columns import from_local
from surecount.engine.fields.tokens import INTEGER, NUMBER, STRING, UNREAD
from surecount.model.spec import DAY_MS, EventTime, Field

Kinds = npt.NDArray[Any] | int

_INT64_DIGITS = 18


@dataclass(frozen=True)
class Cells:
    """Values of the ascending ``rows`` of a batch."""

    rows: Int64s

    def tokens(self) -> tuple[Kinds, pa.Array | None]:
        """Return the kinds and the texts of the tokens that the values would have in JSON."""
        raise NotImplementedError

    def numbers(self, _field: Field) -> npt.NDArray[Any] | None:
        """Return the values as those of a numeric field, if they all are valid and need no tokens."""
        return None


@dataclass(frozen=True)
class Marks(Cells):
    """Tokens without text: booleans, objects, arrays, and what has to be read record by record."""

    kinds: Kinds

    def tokens(self) -> tuple[Kinds, None]:
        return self.kinds, None


@dataclass(frozen=True)
class Texts(Cells):
    """Strings; or bytes, if ``values`` is a binary array."""

    values: pa.Array

    def tokens(self) -> tuple[Kinds, pa.Array]:
        if self.values.type == pa.binary():
            return STRING, pa.array([*map(logical.binary, to_list(self.values))], pa.string())
        return STRING, self.values


@dataclass(frozen=True)
class Doubles(Cells):
    """Floating-point numbers."""

    values: npt.NDArray[np.float64]

    def tokens(self) -> tuple[Kinds, pa.Array]:
        return np.where(np.isfinite(self.values), NUMBER, UNREAD), pa.array(self.values).cast(pa.string())

    def numbers(self, field: Field) -> npt.NDArray[Any] | None:
        return self.values if field.type == "float" else None


@dataclass(frozen=True)
class Integers(Cells):
    """Integers, divided by ``10**scale``. ``values`` are int64, or ``(rows, 2)`` words with the low one first."""

    values: Int64s
    scale: int = 0

    def tokens(self) -> tuple[Kinds, pa.Array]:
        if self.values.ndim == 1:
            digits = pa.array(self.values).cast(pa.string())
        else:
            digits = pa.Array.from_buffers(WIDE, len(self.rows), [None, pa.py_buffer(self.values)]).cast(pa.string())
        if not self.scale:
            return INTEGER, digits
        return NUMBER, pc.binary_join_element_wise(digits, str(-self.scale), "e")

    def numbers(self, field: Field) -> npt.NDArray[Any] | None:
        values, shift = self.values, field.scale - self.scale
        if values.ndim > 1:
            return None
        if field.type == "decimal" and 0 <= shift <= _INT64_DIGITS:
            limit = 10 ** (_INT64_DIGITS - shift)
            return values * 10**shift if -limit < values.min() and values.max() < limit else None
        if field.type in ("int", "float") and not self.scale:
            return values if field.type == "int" else values.astype(np.float64)
        return None


def wide(rows: Int64s, words: Int64s, scale: int = 0) -> Integers:
    """Return integers of two words, as int64 if they all fit."""
    fits = (words[:, 1] == words[:, 0] >> 63).all()
    return Integers(rows, np.ascontiguousarray(words[:, 0] if fits else words), scale)


def times(rows: Int64s, values: Int64s, unit: str, style: logical.Style, wanted: str | None) -> list[Cells]:
    """Return times in a unit as integers in the ``wanted`` unit, or without one as texts."""
    have, want = logical.NS[unit], logical.NS[wanted or "ns"]
    unread: list[Cells] = []
    if have > want:
        limit = ((1 << 63) - 1) // (have // want)
        if not (fits := (values >= -limit) & (values <= limit)).all():
            unread, rows, values = [Marks(rows[~fits], UNREAD)], rows[fits], values[fits]
        values = values * (have // want)
    elif have < want:
        values = values // (want // have)
    return [Integers(rows, values) if wanted else Texts(rows, _time_texts(values, style)), *unread]


def local_dates(rows: Int64s, days: Int64s, setting: EventTime) -> list[Cells]:
    """Return days since 1970 as the instants at which they begin in the setting's zone, or without one as texts."""
    if setting.zone is None:
        return times(rows, days, "d", "date", None)
    return times(rows, from_local(days * DAY_MS, setting), "ms", "utc", setting.unit)


def _time_texts(ns: Int64s, style: logical.Style) -> pa.Array:
    if not len(ns):
        return pa.array([], pa.string())
    plain = pa.array(ns, pa.timestamp("ns")).cast(pa.string())  # 2026-01-31 23:59:59.120000000
    letters = np.zeros((len(ns), 30), np.uint8)
    letters[:, :29] = np.frombuffer(plain.buffers()[2], np.uint8, 29 * len(ns)).reshape(-1, 29)
    letters[:, 10] = ord("T")
    fraction = ns % logical.NS["s"]
    sizes = 19 + 4 * (fraction > 0) + 3 * (fraction % 1_000_000 > 0) + 3 * (fraction % 1_000 > 0)
    if style == "date":
        sizes[:] = 10
    elif style == "utc":
        letters[np.arange(len(ns)), sizes] = ord("Z")
        sizes += 1
    bounds = np.append(0, np.cumsum(sizes)).astype(np.int32)
    content = letters[np.arange(30, dtype=np.uint8) < sizes.astype(np.uint8)[:, None]]
    return pa.Array.from_buffers(pa.string(), len(ns), [None, pa.py_buffer(bounds), pa.py_buffer(content)])
