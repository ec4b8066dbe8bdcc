"""Call a user's decode function and read its result. Its exceptions reject one record, except for Retry."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import pyarrow as pa

from surecount._util import user_modules
from surecount.engine.decoding import memory, user_tables, verdicts
from surecount.engine.decoding.columns import Bools
from surecount.engine.decoding.verdicts import Record, Verdict
from surecount.engine.fields import failures, reasons
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.tokens import TokenColumn
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.spec import Field, Spec

_MAX_TEXT_BYTES = 4 << 20
"""The maximum size of all strings of a record. A result contains its key twice, as JSON, which may need six bytes for
one. A sink writes up to 64 MiB."""


class UserFunction:
    """The decode function at an import path ``package.module:name``; raises ImportError or AttributeError."""

    def __init__(self, path: str, spec: Spec) -> None:
        self._function = resolve(path)
        self._spec = spec
        self.takes_batches = getattr(self._function, "surecount_batch", False) is True

    def columns(self, values: pa.Array) -> Callable[[Field], TypedColumn | TokenColumn] | None:
        """Decode values with a function for batches, and return its columns by field.

        Returns None if the values have to be split, or decoded one by one.
        """
        try:
            columns = user_tables.conform(self._function(values), len(values), self._spec)
        except BaseException as error:
            if failures.passes(error):
                raise
            return None
        if columns is None or user_tables.text_bytes(columns, len(values)).max(initial=0) > _MAX_TEXT_BYTES:
            return None
        return lambda field: columns[replace(field, optional=False)]

    def expect(self, values: pa.Array, is_wanted: Bools) -> None:
        """Name the values that will be decoded one by one. A function in another process then takes them at once."""
        if expect := getattr(self._function, "surecount_expect", None):
            expect(values.filter(pa.array(is_wanted)).drop_null().to_pylist())

    def verdict(self, value: bytes, to_record: Callable[[Mapping[str, Any]], Record]) -> Verdict:
        """Decode one value, and apply the rules to its record; raises RejectedError."""
        document = self.document(value)
        # The mapping may be a class of the user's, whose methods raise.
        with rejecting(reasons.DECODE_FAILED, RejectedError):
            verdict = verdicts.verdict(to_record(document), self._spec)
        size = sum(len(value.encode()) for value in verdict.values.values() if isinstance(value, str))
        if size > _MAX_TEXT_BYTES:
            raise RejectedError(
                reasons.DECODE_FAILED, f"decode returned {size} bytes of text; the limit is {_MAX_TEXT_BYTES}"
            )
        return verdict

    def document(self, value: bytes) -> Mapping[str, Any]:
        """Decode one value; raises RejectedError."""
        with rejecting(reasons.DECODE_FAILED):
            document = self._call(value)
            if isinstance(document, Mapping):
                return document
        raise RejectedError(reasons.NOT_AN_OBJECT, f"decode returned a {type(document).__name__}, not a mapping")

    def _call(self, value: bytes) -> Any:
        if not self.takes_batches:
            return self._function(value)
        table = self._function(pa.array([value], pa.binary()))
        if not isinstance(table, pa.Table | pa.RecordBatch):
            raise TypeError(f"decode returned a {type(table).__name__}, not an Arrow table")
        [row] = table.to_pylist()
        return user_tables.nest(row, self._spec)


@contextmanager
def rejecting(reason: str, *passing: type[BaseException]) -> Iterator[None]:
    """Turn any exception of the user's code into a RejectedError, except for Retry and the types ``passing``.

    A MemoryError passes if the worker is full: a smaller batch may leave more room.
    """
    try:
        yield
    except passing:
        raise
    except BaseException as error:
        if failures.passes(error) or memory.is_full(error):
            raise
        raise RejectedError(reason, failures.text_of(error)) from error


def resolve(path: str) -> Callable[[Any], Any]:
    """Import the function at ``package.module:name``; raises ImportError or AttributeError."""
    function: Callable[[Any], Any] = user_modules.function_at(path)
    return function
