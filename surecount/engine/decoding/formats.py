"""The job's formats. Each reads the values of a batch as the same columns, and single values as documents.

A new format is one more class in ``_KINDS``. The rules for fields, conditions and times do not depend on the format.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial
from typing import Any, NamedTuple, Protocol

import numpy as np
import pyarrow as pa

from surecount.engine.decoding import cloudevents, verdicts
from surecount.engine.decoding.column_rules import ColumnSource
from surecount.engine.decoding.encodings import logical
from surecount.engine.decoding.encodings.paths import Node
from surecount.engine.decoding.own_decode import UserFunction
from surecount.engine.decoding.verdicts import Record, Verdict
from surecount.engine.fields import connect_scales, document_columns, strict_json, tokens
from surecount.engine.fields.arrow_columns import to_mask
from surecount.engine.fields.envelopes import Envelopes
from surecount.engine.fields.numbers import Int64s
from surecount.engine.fields.tokens import Tokens
from surecount.engine.fields.typed_columns import Bools
from surecount.model.registry.schemas import HEADER, TYPES
from surecount.model.spec import Spec

ToRecord = Callable[[Mapping[str, Any]], Record]

_MAX_SINGLE = 256
_PARTS = 8


class Values(Protocol):
    """The values of a batch, and what the JVM has found in them."""

    @property
    def values(self) -> pa.Array: ...
    @property
    def tokens(self) -> Tokens | None: ...
    @property
    def envelopes(self) -> Envelopes | None: ...


class Part(NamedTuple):
    """Columns of a part of a batch. ``rows`` are the rows in the batch of their entries; some of them ``are_read``."""

    columns: ColumnSource
    rows: Int64s
    are_read: Bools


class Format(Protocol):
    """Reads values."""

    def parts(self, batch: Values, is_wanted: Bools) -> Iterator[Part]:
        """Read the wanted rows by columns, as far as that is possible."""

    def document(self, batch: Values, row: int, value: bytes) -> Mapping[str, Any]:
        """Read one value of a batch, after :meth:`parts`; raises RejectedError. Unused members may be left out."""

    def verdict(self, batch: Values, row: int, value: bytes, to_record: ToRecord) -> Verdict:
        """Read one value, and apply the rules to its record; raises RejectedError."""


class _Json:
    """JSON, in which the JVM has found the used fields. Without its tokens, values are read one by one."""

    def __init__(self, spec: Spec) -> None:
        self._spec, self._nodes = spec, tokens.nodes_of(spec)
        self._needs_whole, self._decimals = tokens.needs_whole(spec), connect_scales.payload_decimals(spec)

    def parts(self, batch: Values, is_wanted: Bools) -> Iterator[Part]:
        if (scanned := batch.tokens) is not None:
            every, are_read = np.arange(len(is_wanted)), is_wanted & scanned.are_read
            if self._decimals:
                has_no_schema = scanned.kinds[self._nodes["schema",]] != tokens.OBJECT
                are_read &= has_no_schema | connect_scales.are_as_stated(batch.values, self._decimals)
            yield Part(lambda field: scanned.column(self._nodes, field.place.parts), every, are_read)

    def document(self, batch: Values, row: int, value: bytes) -> Mapping[str, Any]:
        return connect_scales.add_scales(self._parsed(batch, row, value), self._decimals)

    def _parsed(self, batch: Values, row: int, value: bytes) -> dict[str, Any]:
        if batch.tokens is None or batch.tokens.kinds[0, row] != tokens.OBJECT:
            return self._whole(batch, row, value, is_scanned=False)
        if self._needs_whole:
            return self._whole(batch, row, value, is_scanned=True)
        return batch.tokens.document(self._nodes, row)

    def _whole(self, _batch: Values, _row: int, value: bytes, /, *, is_scanned: bool) -> dict[str, Any]:
        return (document_columns.parse_scanned if is_scanned else strict_json.parse)(value, self._spec)

    def verdict(self, batch: Values, row: int, value: bytes, to_record: ToRecord) -> Verdict:
        return verdicts.verdict(to_record(self.document(batch, row, value)), self._spec)


class _CloudEvents(_Json):
    """CloudEvents. The JVM gives each the tokens of its structured form."""

    def __init__(self, spec: Spec) -> None:
        super().__init__(spec)
        self._events = cloudevents.EventReader(spec)

    def _whole(self, batch: Values, row: int, value: bytes, /, *, is_scanned: bool) -> dict[str, Any]:
        headers = {} if batch.envelopes is None else batch.envelopes.headers_of(row)
        parse = document_columns.parse_valid if is_scanned else strict_json.parse_any
        return self._events.document(value, headers, parse)


class _Function:
    """The user's decode function."""

    def __init__(self, spec: Spec) -> None:
        self._function = UserFunction(spec.format.function, spec)

    def parts(self, batch: Values, is_wanted: Bools) -> Iterator[Part]:
        if not self._function.takes_batches:
            self._function.expect(batch.values, is_wanted)
        elif is_wanted.any():
            yield from self._parts(batch.values, np.flatnonzero(is_wanted))

    def _parts(self, values: pa.Array, rows: Int64s) -> Iterator[Part]:
        """If the function fails, try smaller parts."""
        columns = self._function.columns(values if len(rows) == len(values) else values.take(pa.array(rows)))
        if columns is not None:
            yield Part(columns, rows, np.ones(len(rows), bool))
        elif len(rows) > _MAX_SINGLE:
            for part in np.array_split(rows, _PARTS):
                yield from self._parts(values, part)

    def document(self, _batch: Values, _row: int, value: bytes) -> Mapping[str, Any]:
        return self._function.document(value)

    def verdict(self, _batch: Values, _row: int, value: bytes, to_record: ToRecord) -> Verdict:
        return self._function.verdict(value, to_record)


class _WithSchemas:
    """Avro, Protobuf, or JSON behind a schema's id. Raises Retry while the registry is down."""

    def __init__(self, spec: Spec) -> None:
        # Pipelines of other formats need not load these modules.
        from surecount.engine.decoding.wire_format import Schemas

        self._spec, self._schemas_of = spec, cache(partial(Schemas, spec.format, spec=spec))
        # Of the last batch: the names of topics, and each record's number of one, and its header with a schema's id.
        self._topics: Sequence[str] = ()
        self._numbers = np.zeros(0, np.int64)
        self._headers: pa.Array | None = None
        self._json = _Json(spec) if spec.format.kind == "json-schema" else None
        self._wanted = Node.root(spec)

    def parts(self, batch: Values, is_wanted: Bools) -> Iterator[Part]:
        root, count = Node.root(self._spec), len(is_wanted)
        self._topics, self._numbers, self._headers = [""], np.zeros(count, np.int64), None
        if self._spec.format.registry is not None and batch.envelopes is not None:
            self._topics, self._numbers = batch.envelopes.topics_at(self._spec.format.topic_at)
            self._headers = batch.envelopes.rare_header(HEADER)
        are_read = np.zeros(count, bool)
        for number, topic in enumerate(self._topics):
            if (chosen := is_wanted & (self._numbers == number)).any():
                are_read |= self._schemas_of(topic).read_columns(batch.values, chosen, root, self._headers)
        if self._json is not None:
            # The JVM has skipped five bytes of each value.
            are_read &= True if self._headers is None else to_mask(self._headers.is_null())
            return self._json.parts(batch, are_read)
        return iter([Part(lambda field: root.at(field.place.parts).column(field, count), np.arange(count), are_read)])

    def document(self, batch: Values, row: int, value: bytes) -> Mapping[str, Any]:
        header = None if self._headers is None else self._headers[row].as_py()
        reader, data = self._schemas_of(self._topics[self._numbers[row]]).reader(value, header)
        if reader is None:
            assert self._json is not None
            return self._json.document(batch, row, data) if header is None else strict_json.parse(data, self._spec)
        document = reader.document(data, self._wanted)
        logical.convert_times(document, self._spec.timestamp_units, self._spec.event_time)
        return document

    def verdict(self, batch: Values, row: int, value: bytes, to_record: ToRecord) -> Verdict:
        return verdicts.verdict(to_record(self.document(batch, row, value)), self._spec)


_KINDS: dict[str, Callable[[Spec], Format]] = {"json": _Json, "cloudevents": _CloudEvents, "function": _Function}
_KINDS |= dict.fromkeys(TYPES, _WithSchemas)


def of(spec: Spec) -> Format:
    """Return the format of a spec. A user's function is imported; raises ImportError or AttributeError."""
    return _KINDS[spec.format.kind](spec)
