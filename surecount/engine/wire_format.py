"""Find the schema of each value: by the id in its first five bytes (Confluent's wire format), or in the schema file.

All that asks the registry raises :class:`surecount.errors.Retry` while it is down.
"""

from __future__ import annotations

from collections.abc import Collection

import numpy as np
import pyarrow as pa

from surecount.engine import reasons
from surecount.engine.encodings.paths import Node
from surecount.engine.encodings.readers import Reader, compile_reader
from surecount.engine.encodings.walk import Bools, Walk, groups
from surecount.engine.reasons import RejectedError
from surecount.engine.spec import Format
from surecount.registry.client import Client
from surecount.registry.schemas import PREFIX_BYTES, InvalidSchemaError, Schema

_FILE = 0
"""In place of an id, for the schema file."""


class Schemas:
    """The schemas of a format. Each is fetched and compiled once."""

    def __init__(self, of: Format) -> None:
        self._format = of
        self._client = None if of.registry is None else Client(of.registry)
        self._readers: dict[int, Reader | None] = {}
        self._invalid: dict[int, str] = {}
        self._incomplete: set[int] = set()
        self._asked: Collection[int] = ()

    def read_columns(self, values: pa.Array, is_wanted: Bools, root: Node) -> Bools:
        """Get the schemas of a batch, and note in ``root`` what the wanted values have. Returns which are read."""
        walk = Walk(values)
        cursor = walk.whole.part(np.flatnonzero(is_wanted))
        ids = np.full(len(cursor), _FILE, np.uint32)
        if self._client is not None:
            words = walk.words_at(cursor.at)
            framed = np.flatnonzero((words.astype(np.uint8) == 0) & (cursor.end - cursor.at >= PREFIX_BYTES))
            ids = (words >> np.uint64(8)).astype(np.uint32).byteswap()
            cursor, ids = cursor.part(framed), ids if len(framed) == len(ids) else ids[framed]
            cursor.at = cursor.at + PREFIX_BYTES
        by_id = dict(groups(ids))
        self._fetch(by_id.keys())
        is_read = np.zeros(len(values), bool)
        for schema_id in by_id.keys() & self._readers.keys():
            part = cursor.part(by_id[schema_id])
            is_read[part.rows] = True
            if (reader := self._readers[schema_id]) is not None and walk.continues(part):
                reader.columns(walk, part, root)
        is_read &= ~walk.is_given_up
        return is_read

    def reader(self, value: bytes) -> tuple[Reader | None, bytes]:
        """Return the reader of a value, None for JSON, and the value without the id; raises RejectedError.

        An id that was unknown for the last batch of :meth:`read_columns` is not asked for again.
        """
        schema_id = _FILE
        if self._client is not None:
            schema_id, value = _schema_id(value), value[PREFIX_BYTES:]
        if schema_id not in self._asked:
            self._add({schema_id})
        if schema_id in self._readers:
            return self._readers[schema_id], value
        if schema_id in self._invalid:
            name = "source.schema_file" if self._client is None else f"the schema with the id {schema_id}"
            raise RejectedError(reasons.INVALID_SCHEMA, f"{name} cannot be used: {self._invalid[schema_id]}")
        raise RejectedError(reasons.UNKNOWN_SCHEMA, f"the registry has no schema with the id {schema_id}")

    def _fetch(self, ids: Collection[int]) -> None:
        self._asked = ()
        while self._incomplete:  # the registry may have their references by now
            del self._invalid[self._incomplete.pop()]
        self._add(ids)
        self._asked = {*ids}

    def _add(self, ids: Collection[int]) -> None:
        new = [schema_id for schema_id in ids if schema_id not in self._readers and schema_id not in self._invalid]
        if not new:
            return
        schemas = {_FILE: self._format.schema} if self._client is None else self._client.by_ids(new)
        for schema_id, schema in schemas.items():
            try:
                if isinstance(schema, InvalidSchemaError):
                    raise schema
                assert isinstance(schema, Schema)
                self._readers[schema_id] = compile_reader(schema, self._format)
            except InvalidSchemaError as error:
                self._invalid[schema_id] = error.message
                if error is schema:
                    self._incomplete.add(schema_id)


def _schema_id(value: bytes) -> int:
    if not value:
        raise RejectedError(reasons.EMPTY, "the value is empty")
    if len(value) < PREFIX_BYTES or value[0] != 0:
        is_json = value.lstrip()[:1] == b"{"
        hint = 'source.format = "json" reads JSON' if is_json else "source.schema_file reads values without them"
        raise RejectedError(reasons.NOT_WIRE_FORMAT, f"it does not begin with a zero byte and a schema's id; {hint}")
    return int.from_bytes(value[1:PREFIX_BYTES], "big")
