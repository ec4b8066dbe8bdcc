"""The records of an answer as the rows of a CSV file."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

_PLAIN = ("pathway", "topic", "partition", "offset", "time", "event_id", "start", "account")


def sheet_of(answer: Mapping[str, Any], *, raw: bool = False) -> tuple[list[str], Iterator[list[Any]]]:
    """The heads and the rows of an answer whose records are a stream.

    The list is sent to customers. So unless it is ``raw``, it has no field that the aggregate does not use. If it is,
    the last cell of a row is the record's value as JSON.
    """
    keys, fields = answer["records"].names()
    heads = [*_PLAIN, "detail", *(f"key.{name}" for name in keys), *(f"fields.{name}" for name in fields)]

    def row(record: Mapping[str, Any]) -> list[Any]:
        detail = record["detail"]
        if record["account"] == "rejected" and not raw:  # the text after the reason may quote any field
            detail = detail.partition(": ")[0]
        cells = [*map(record.get, _PLAIN), detail, *map(record["key"].get, keys), *map(record["fields"].get, fields)]
        return [*cells, record["value"]] if raw else cells

    return [*heads, "value"] if raw else heads, map(row, answer["records"])
