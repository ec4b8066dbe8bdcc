"""The values that each field has in sample records, and what they look like."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from decimal import Decimal
from functools import cached_property
from itertools import batched, compress, count, groupby
from typing import Any, cast

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from surecount.engine.fields.arrow_columns import to_list, to_mask
from surecount.feed.encoders.types import Declared
from surecount.feed.send.json_columns import numbers_of
from surecount.model.spec import SCHEMA_MEMBER

Value = str | bytes | bool | type[list[Any]] | type[dict[str, Any]]
"""A string, the text of a JSON number as bytes, a boolean, or the type of an array or object."""

NULL_WORDS = frozenset({"NULL", "null", "Null", "NA", "N/A", "n/a", "#N/A", "\\N", "None", "NaN", "nan", "-"})
"""Texts that stand for null if they are among numbers."""

_DECODER = json.JSONDecoder(parse_int=str.encode, parse_float=str.encode, parse_constant=str)
_NUMBER = re.compile(r"[-+]?(\d{1,400}\.?\d{0,400}|\.\d{1,400})([eE][-+]?\d{1,3})?", re.ASCII)
_INTEGER = re.compile(r"(0|[1-9]\d{0,14})(\.0+)?", re.ASCII)
_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+")
UNNAMEABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]|^$|.{1001}")
_KINDS = {"enum": "string", "bytes": "string", "uuid": "string", "map": "object", "record": "object"}
_NUMERIC = {"int", "decimal", "float"}
_SCALARS = frozenset({str, bytes, bool})
MANY_TEXTS = 200
_BATCH = 500
_DEEPEST = 8
# Objects that map ids to values would make a field of each id.
MOST_FIELDS = 2_000


def text_of(value: Value) -> str:
    """Return a string, or the text of a number; an empty text for other values."""
    return value.decode() if isinstance(value, bytes) else value if isinstance(value, str) else ""


def words_of(name: str) -> list[str]:
    """The words of a name, in lower case: ``BilledCost`` and ``billed_cost`` have the same."""
    return [word.lower() for word in _WORD.findall(name)]


@dataclass(eq=False)
class Column:
    """A field with its ``values`` that are not null, and the numbers of their ``rows``, among ``total`` records.

    ``declared`` is what each of the records' schemas says about the field; None for one that lacks it.
    ``default`` is its value in the records of those. ``is_base64`` says that Kafka Connect has written decimals.
    ``had_points`` says that :meth:`without_points` has changed the values. ``encoded`` has the values once more, if
    Arrow has found the equal ones already.
    """

    parts: tuple[str, ...]
    rows: list[int] = field(default_factory=list)
    values: list[Value] = field(default_factory=list)
    total: int = 0
    declared: list[Declared | None] = field(default_factory=list)
    default: str | int | float | bool | None = None
    is_base64: bool = False
    had_points: bool = False
    encoded: pa.DictionaryArray | None = None

    @classmethod
    def of_cells(cls, name: str, cells: pa.StringArray) -> Column:
        """A column of a table. Each text becomes one Python object, however many cells have it."""
        encoded = cells.drop_null().dictionary_encode()
        rows = np.flatnonzero(to_mask(cells.is_valid())).tolist()
        values = np.array(to_list(encoded.dictionary), object)[numbers_of(encoded.indices, np.int32)]
        return cls((name,), rows, values.tolist(), len(cells), encoded=encoded)

    def without_points(self) -> Column:
        """Take all values for integers, if they are, and some are written as pandas writes them: ``1001.0``."""
        if self.declared_kind or not all(map(_INTEGER.fullmatch, self.texts)) or all(map(str.isdigit, self.texts)):
            return self
        values: list[Value] = [text_of(value).partition(".")[0].encode() for value in self.values]
        return replace(self, values=values, had_points=True, encoded=None)

    @property
    def is_type_name(self) -> bool:
        """Whether it has the names of the records' Avro or Protobuf types."""
        return self.parts == (SCHEMA_MEMBER,)

    @property
    def name(self) -> str:
        """The dotted path."""
        return ".".join(self.parts)

    @cached_property
    def words(self) -> list[str]:
        """The words of the last name."""
        return words_of(self.parts[-1])

    @cached_property
    def counts(self) -> Counter[Value]:
        """How often each value occurs."""
        if self.encoded is None:
            return Counter(self.values)
        return Counter(dict(zip(to_list(self.encoded.dictionary), np.bincount(self.codes).tolist(), strict=True)))

    @cached_property
    def codes(self) -> NDArray[np.int64]:
        """A number below ``len(values)`` for each value. Equal values get equal numbers."""
        if self.encoded is not None:
            return numbers_of(self.encoded.indices, np.int32).astype(np.int64)
        first: dict[Value, int] = {}
        return np.fromiter(map(first.setdefault, self.values, count()), np.int64, len(self.values))

    @cached_property
    def types(self) -> set[type]:
        """The Python types of the values."""
        return {*map(type, self.counts)}

    @cached_property
    def texts(self) -> list[str]:
        """The text of each value in ``counts``."""
        return cast("list[str]", [*self.counts]) if self.types == {str} else [*map(text_of, self.counts)]

    @cached_property
    def arrow_texts(self) -> pa.Array | None:
        """``texts`` as an array, if they are so many that this pays, and are all valid Unicode."""
        if len(self.counts) < MANY_TEXTS:
            return None
        if self.encoded is not None:
            return self.encoded.dictionary
        try:
            return pa.array(self.texts, pa.string())
        except UnicodeEncodeError:  # JSON may have half of a surrogate pair
            return None

    @cached_property
    def by_row(self) -> dict[int, Value]:
        """The value of each row that has one."""
        return dict(zip(self.rows, self.values, strict=True))

    @property
    def nulls(self) -> int:
        """The number of records in which the field is missing or null."""
        return self.total - len(self.values)

    @property
    def is_optional(self) -> bool:
        """Whether the field is missing or null in a record, or may be so by a schema."""
        return self.nulls > 0 or any(place is None or place.is_optional for place in self.declared)

    @cached_property
    def declared_kind(self) -> str:
        """The type in the schemas, or the widest of their numeric types; empty if they do not agree on one."""
        kinds = {_KINDS.get(place.type.kind, place.type.kind) for place in self.declared if place is not None}
        if len(kinds) > 1:
            return next((kind for kind in ("float", "decimal") if kind in kinds and kinds <= _NUMERIC), "")
        return "".join(kinds - {"any", "union", "null"})

    @property
    def is_instant(self) -> bool:
        """Whether the schemas declare a timestamp that needs no zone."""
        types = [place.type for place in self.declared if place is not None]
        return self.declared_kind == "time" and not any(one.is_local or one.unit == "day" for one in types)

    @property
    def is_local_time(self) -> bool:
        """Whether the schemas declare a date, or a time without a zone."""
        return self.declared_kind == "time" and not self.is_instant

    @property
    def declared_scale(self) -> int | None:
        """The most decimals that the schemas allow, if each has a limit."""
        scales = [0 if one.type.kind == "int" else one.type.scale for one in self.declared if one is not None]
        return None if None in scales or not scales else max(scale or 0 for scale in scales)

    @cached_property
    def numbers(self) -> dict[Value, Decimal]:
        """The values that are numbers or number texts."""
        are_numbers = self._are_numbers()
        if not are_numbers:
            return {}
        decimals = map(Decimal, compress(self.texts, are_numbers))
        return dict(zip(compress(self.counts, are_numbers), decimals, strict=True))

    def _are_numbers(self) -> Sequence[object]:
        """Whether each of the texts is a number. It may be empty if none is."""
        texts = self.arrow_texts
        if texts is None:
            return [*map(_NUMBER.fullmatch, self.texts)]
        matches = pc.match_substring_regex(texts, f"^(?:{_NUMBER.pattern})$")
        if not matches.true_count:
            return []
        return cast("list[bool]", matches.to_numpy(zero_copy_only=False).tolist())

    @cached_property
    def has_zero_first(self) -> bool:
        """Whether an integer is written with a leading zero."""
        return any(len(text) > 1 and text[0] == "0" for text in filter(str.isdigit, self.texts))

    @cached_property
    def other_than_numbers(self) -> Counter[Value]:
        """The values that are no numbers, except for the empty text."""
        if len(self.numbers) == len(self.counts):
            return Counter()
        return Counter({value: n for value, n in self.counts.items() if value not in self.numbers and value != ""})

    @cached_property
    def is_numeric(self) -> bool:
        """Whether most values are numbers, not counting words for null."""
        if self.declared_kind in _NUMERIC:
            return True
        numbers = sum(map(self.counts.__getitem__, self.numbers))
        nulls = sum(self.counts[word] for word in ("", *NULL_WORDS))
        return numbers > len(self.values) - numbers - nulls

    @cached_property
    def scale(self) -> int:
        """The most decimals that a number is written with."""
        return max([0, *(-int(number.as_tuple().exponent) for number in self.numbers.values())])

    @cached_property
    def kind(self) -> str:
        """The type in the schemas, or else the one that most values have, for people."""
        if self.declared_kind:
            return self.declared_kind
        if self.is_numeric:
            return "decimal" if self.scale else "int"
        if self.types == {str}:
            return "string"
        types: Counter[Any] = Counter()
        for value, times in self.counts.items():
            types[value if isinstance(value, type) else type(value)] += times
        names = {str: "string", bytes: "float", bool: "bool", list: "array", dict: "object"}
        return names[types.most_common(1)[0][0]] if types else "null"


def names_of(columns: Sequence[Column]) -> str:
    """List the first few fields, for people."""
    return ", ".join(column.name for column in columns[:5]) + (", …" if len(columns) > 5 else "")


def columns_of(records: Iterable[bytes]) -> tuple[list[Column], int]:
    """Return the fields in the order of their first occurrence, and the number of records that are JSON objects.

    Rows are numbered among all records. Objects are opened, and arrays are not.
    """
    fields = _Fields()
    total = 0
    for batch in batched(enumerate(records), _BATCH, strict=False):
        objects = []
        for row, record in batch:
            try:
                members = _parsed(record)
            except (ValueError, RecursionError):
                continue
            if type(members) is dict:
                objects.append((row, members))
        total += len(objects)
        fields.add(objects, ())
    for column in fields.columns.values():
        column.total = total
    # An object that is sometimes null is no field.
    return [column for column in fields.columns.values() if column.values or column.parts not in fields.objects], total


def _parsed(record: bytes) -> Any:
    return _DECODER.decode(record.decode("utf-8-sig"))


class _Fields:
    """The columns of the records so far, and the paths at which they had objects."""

    def __init__(self) -> None:
        self.columns: dict[tuple[str, ...], Column] = {}
        self.objects: set[tuple[str, ...]] = set()

    def add(self, objects: Iterable[tuple[int, dict[str, Any]]], outer: tuple[str, ...]) -> None:
        """Add objects with their rows. Neighbours that have the same members are turned into columns at once."""
        for names, neighbours in groupby(objects, key=lambda pair: tuple(pair[1])):
            rows, members = zip(*neighbours, strict=True)
            for name, values in zip(names, zip(*map(dict.values, members), strict=True), strict=True):
                self._add_values((*outer, name), rows, values)

    def _add_values(self, parts: tuple[str, ...], rows: Sequence[int], values: Sequence[Any]) -> None:
        if _SCALARS.issuperset(map(type, values)):
            self._extend(parts, rows, values)
            return
        inner = []
        for row, value in zip(rows, values, strict=True):
            if type(value) is dict and len(parts) < _DEEPEST:
                inner.append((row, value))
            elif value is None:
                self._extend(parts, (), ())
            else:
                self._extend(parts, (row,), (type(value) if isinstance(value, list | dict) else value,))
        if inner and len(self.objects) < MOST_FIELDS:
            self.objects.add(parts)
        self.add(inner, parts)

    def _extend(self, parts: tuple[str, ...], rows: Sequence[int], values: Sequence[Value]) -> None:
        if (column := self.columns.get(parts)) is None:
            if len(self.columns) >= MOST_FIELDS or any(map(UNNAMEABLE.search, parts)):
                return
            column = self.columns[parts] = Column(parts)
        column.rows += rows
        column.values += values
