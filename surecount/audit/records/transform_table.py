"""The columns that the user's transform gets, by docs/guides/transforms.md."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from itertools import chain, islice
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from surecount.audit.records import exact, reasons
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.rules import MISSING, Envelope, Parts, find, first_present
from surecount.audit.records.schema_formats import DocumentPaths
from surecount.audit.records.values import MISTYPED, type_of
from surecount.audit.records.wide_ints import Mask

if TYPE_CHECKING:
    from surecount.model.spec import Input

_ARROW = {"string": pa.string(), "bool": pa.bool_(), "int": pa.int64(), "float": pa.float64()}


class InputColumn:
    """Reads one of ``source.fields``, or one of ``each``. ``parts`` is its path; None if it is in the envelope."""

    def __init__(self, described: Input, *, lenient: bool, dotted: bool = False) -> None:
        self.field, self._is_array = described.field, described.is_array
        in_value = [place for place in self.field.places if place.kind == "value"]
        self._paths = [tuple(place.name.split(".")) if dotted else place.parts for place in in_value]
        self.parts = self._paths[0] if self._paths else None
        self._type = type_of(self.field, lenient=lenient or self.parts is None, narrow=True)
        self._written = type_of(described.found) if self._is_array else self._type
        self._members = [InputColumn(member, lenient=lenient) for member in described.each]
        item = _ARROW.get(self.field.type) or pa.decimal128(exact.MAX_DIGITS, self.field.scale)
        item = pa.struct([(one.field.name, one.arrow) for one in self._members]) if self._members else item
        self.arrow: pa.DataType = pa.list_(item) if self._is_array else item
        self.has_decimals: bool = self.field.type == "decimal" or any(one.has_decimals for one in self._members)

    def with_digits(self, digits: int) -> pa.DataType:
        """Its type if decimals are ``decimal256`` with this many digits, or as many as their scale needs."""
        if not self.has_decimals:
            return self.arrow
        if self._members:
            item = pa.struct([(one.field.name, one.with_digits(digits)) for one in self._members])
        else:
            item = pa.decimal256(max(digits, self.field.scale), self.field.scale)
        return pa.list_(item) if self._is_array else item

    def names(self) -> Iterator[str]:
        """The names of all members that it reads."""
        yield from (part for parts in self._paths for part in parts if isinstance(part, str))
        for member in self._members:
            yield from member.names()

    def of_all(self, at_path: Mapping[Parts, list[Any]]) -> tuple[list[Any], Mask]:
        """Convert what the fast parser has found. Returns a value for each record, and which may break a rule."""
        values = self._written.first_of([at_path[parts] for parts in self._paths])
        if not self._is_array:
            return self._singles(values)
        lists = [value if type(value) is list else [] for value in values]
        items, are_doubtful = self._singles(DocumentPaths([()]).read([*chain.from_iterable(lists)])[0][()])
        doubtful = self._others(values, list)
        doubtful[np.repeat(np.arange(len(lists)), [*map(len, lists)])[are_doubtful]] = True
        left = iter(items)
        return [[*islice(left, len(value))] if type(value) is list else None for value in values], doubtful

    def _singles(self, values: list[Any]) -> tuple[list[Any], Mask]:
        if not self._members:
            column = self._type.read_all(values)
            return [*map(self._for_arrow, column.values)], column.failed if self.field.optional else column.empty
        at_path, are_null = DocumentPaths([parts for member in self._members for parts in member._paths]).read(values)
        columns, doubts = zip(*(member.of_all(at_path) for member in self._members), strict=True)
        rows = [None if null else row for null, row in zip(are_null.tolist(), zip(*columns, strict=True), strict=True)]
        return rows, self._others(values, dict) | (np.logical_or.reduce(doubts) & ~are_null)

    def _others(self, values: list[Any], usual: type) -> Mask:
        allowed = (usual, type(None)) if self.field.optional else (usual,)
        return np.array([type(value) not in allowed for value in values], bool)

    def of(self, document: Mapping[str, object], envelope: Envelope) -> Any:
        """The value of one record. Raises RejectedError."""
        in_value = [find(document, parts) for parts in self._paths]
        written = iter(in_value or map(envelope.at, self.field.places))
        value = first_present(next(written), written, self._written)
        if value is MISSING:
            return self._absent(reasons.MISSING_FIELD)
        if value is None or not self._is_array:
            return self._single(value, envelope)
        if not isinstance(value, list | tuple):
            raise RejectedError(reasons.MISTYPED_FIELD)
        return [self._single(item, envelope) for item in value]

    def _single(self, value: object, envelope: Envelope) -> Any:
        if value is None:
            return self._absent(reasons.NULL_FIELD)
        if self._members and isinstance(value, Mapping):
            return tuple(member.of(value, envelope) for member in self._members)
        if self._members or value is MISTYPED:
            raise RejectedError(reasons.MISTYPED_FIELD)
        read = self._type.read(value)
        return self._absent(reasons.NULL_FIELD) if read is None else self._for_arrow(read)

    def _for_arrow(self, value: Any) -> Any:
        is_decimal = self.field.type == "decimal" and value is not None
        return Decimal(exact.decimal_text(value, self.field.scale)) if is_decimal else value

    def _absent(self, reason: str) -> Any:
        if not self.field.optional:
            raise RejectedError(reason)


def in_envelopes(column: InputColumn, envelopes: Sequence[Envelope]) -> tuple[list[Any], Mask]:
    """As :meth:`InputColumn.of_all`, for a field of the envelope."""
    values, doubtful = [None] * len(envelopes), np.zeros(len(envelopes), bool)
    for row, envelope in enumerate(envelopes):
        try:
            values[row] = column.of({}, envelope)
        except RejectedError:
            doubtful[row] = True
    return values, doubtful
