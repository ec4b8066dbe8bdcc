"""Read sample records from a file or a topic."""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from itertools import islice
from pathlib import Path

from surecount.config import Kafka
from surecount.config.schemas import Registry
from surecount.draft import schemas
from surecount.draft.columns import NULL_WORDS, Column, columns_of
from surecount.errors import SurecountError
from surecount.history.log import first_records
from surecount.kafka.reader import partition_of
from surecount.send.forms import Expected, Form
from surecount.send.lines import opened
from surecount.send.reading import Reading
from surecount.send.sources import form_of
from surecount.send.tables import COMMA_NUMBER

_MOST_RECORDS = 100_000
_MOST_BYTES = 32 << 20
_PATIENCE_S = 10.0
_THOUSANDS_COMMA = re.compile(r"[-+]?[1-9]\d{0,2},\d{3}")


@dataclass(frozen=True)
class Sample:
    """The first records of a file or a topic; all of them if ``is_whole``.

    - ``reading``: the options with which a file has to be sent; ``notes`` explain those that the user did not give
    - ``objects``: how many records are JSON objects; only these are in ``columns``
    - ``partitions``, ``timestamps_ms``: of each record of a topic
    - ``format``, ``registry``: the settings for records in Confluent's wire format
    """

    name: str
    records: list[bytes]
    columns: list[Column]
    objects: int
    is_whole: bool
    description: str = "JSON"
    reading: Reading = field(default_factory=Reading)
    notes: tuple[str, ...] = ()
    is_table: bool = False
    partitions: list[int] | None = None
    timestamps_ms: list[int] | None = None
    format: str = ""
    registry: Registry | None = None

    @property
    def has_marks(self) -> bool:
        """Whether a record begins with a byte order mark."""
        return any(record.startswith(codecs.BOM_UTF8) for record in self.records)

    def __str__(self) -> str:
        count = f"{'all' if self.is_whole else 'the first'} {len(self.records):,} records"
        return f"{count} of {self.name} ({self.description})"


def of_file(file: Path | None, reading: Reading) -> Sample:
    """Read a file, or standard input for None. Raises SurecountError if it cannot be read or has no records."""
    with opened(file) as raw, form_of(raw, reading, Expected()) as (form, content):
        sample = _of_form(form, reading)
        if not sample.is_table:
            return sample
        better, notes = _table_options(sample.columns, reading)
        if not notes:
            return sample
        with form_of(content, better, Expected()) as (again, _):
            return replace(_of_form(again, better), notes=notes)


def of_topic(kafka: Kafka, topic: str, registry: Registry | None = None) -> Sample:
    """Read a topic from its start. Raises SurecountError if it cannot be read or has no objects."""
    messages = first_records(kafka, [topic], most_bytes=_MOST_BYTES, patience_s=_PATIENCE_S)
    read = [(one.value() or b"", partition_of(one), one.timestamp()[1]) for one in islice(messages, _MOST_RECORDS)]
    sample = of_values(f"the topic {topic}", [value for value, _, _ in read], registry)
    return replace(sample, partitions=[number for _, number, _ in read], timestamps_ms=[ms for _, _, ms in read])


def of_values(name: str, values: list[bytes], registry: Registry | None) -> Sample:
    """Read the values of a topic: as JSON, or with a registry if most are in Confluent's wire format."""
    if not schemas.are_in_wire_format(values):
        notes = ("the records have no schema's id in front, so the registry is not used",) if registry else ()
        return replace(_of_records(name, values, is_whole=False), notes=notes)
    read = schemas.read(name, values, registry)
    return Sample(
        name, values, read.columns, read.objects, False, read.description, format=read.format, registry=registry
    )


def _of_form(form: Form, reading: Reading) -> Sample:
    lines = (line for line in form.lines() if line.strip())
    records = _first(lines)
    sample = _of_records(form.name, records, is_whole=next(lines, None) is None)
    description = "JSON Lines" + form.description.removeprefix("lines") if form.format == "lines" else form.description
    return replace(sample, description=description, reading=reading, is_table=form.format == "csv")


def _first(lines: Iterable[bytes]) -> list[bytes]:
    records, size = [], 0
    for line in lines:
        records.append(line)
        size += len(line)
        if len(records) >= _MOST_RECORDS or size >= _MOST_BYTES:
            break
    return records


def _of_records(name: str, records: list[bytes], *, is_whole: bool) -> Sample:
    if not records:
        raise SurecountError(f"{name} has no records", "without a sample, `surecount new NAME` writes an example")
    columns, objects = columns_of(records)
    if not objects:
        raise SurecountError(
            f"no record of {name} is a JSON object; the first is {records[0][:60]!r}",
            "other records need a decode function; `surecount new NAME` writes one to start from",
        )
    return Sample(name, records, columns, objects, is_whole)


def _table_options(columns: list[Column], reading: Reading) -> tuple[Reading, tuple[str, ...]]:
    """Add the options without which numbers of a table would be rejected, each with its reason."""
    notes, nulls, decimal_comma = [], list(reading.nulls), reading.decimal_comma
    for column in columns:
        others = [value for value in column.other_than_numbers if isinstance(value, str)]
        words = [text for text in others if text in NULL_WORDS]
        commas = [text for text in others if COMMA_NUMBER.fullmatch(text)]
        if len(words) + len(commas) < len(others) and not column.is_numeric:
            continue
        # 1,500 may be fifteen hundred.
        if not decimal_comma and (clear := [text for text in commas if not _THOUSANDS_COMMA.fullmatch(text)]):
            decimal_comma = True
            notes.append(f"{column.name} has numbers such as {clear[0]}: read with --decimal-comma")
        for word in words if column.numbers or commas else ():
            if word not in nulls:
                nulls.append(word)
                notes.append(f"{column.name} has {word} among its numbers: read with --null {word}, in all columns")
    return replace(reading, nulls=tuple(nulls), decimal_comma=decimal_comma), tuple(notes)
