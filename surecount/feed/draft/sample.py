"""Read sample records from a file or a topic."""

from __future__ import annotations

import codecs
import difflib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import filterfalse, islice
from pathlib import Path

from surecount._util.wording import plural
from surecount.audit.outputs.contents import envelope_of
from surecount.audit.records.rules import Envelope
from surecount.cluster.kafka.reader import partition_of
from surecount.errors import SurecountError
from surecount.feed.draft import cloudevents, connect, schemas, table_options
from surecount.feed.draft.columns import Column, columns_of
from surecount.feed.draft.table_sample import columns_of_rows
from surecount.feed.send import unpack
from surecount.feed.send.forms import Expected, Form
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import Reading
from surecount.feed.send.sources import form_of
from surecount.history.log import first_records
from surecount.model.config import Kafka
from surecount.model.config.schemas import Registry
from surecount.model.registry.schemas import HEADER

_MOST_RECORDS = 100_000
_MOST_BYTES = 32 << 20
_HEAD_BLOCKS = 4
_PATIENCE_S = 10.0


@dataclass(frozen=True)
class Sample:
    """The first records of a file or a topic; all of them if ``is_whole``.

    - ``reading``: the options with which a file has to be sent; ``notes`` explain those that the user did not give
    - ``objects``: how many records are JSON objects; only these are in ``columns``
    - ``partitions``, ``timestamps_ms``, ``envelopes``: of each record of a topic
    - ``format``, ``registry``: the settings for CloudEvents, and for records in Confluent's wire format
    - ``has_binary_events``: whether some CloudEvents are in binary mode
    - ``utc_column``: a field whose times have no offset, and are in UTC by the format of the file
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
    envelopes: Sequence[Envelope] = ()
    has_binary_events: bool = False
    utc_column: str | None = None

    @property
    def has_marks(self) -> bool:
        """Whether a record begins with a byte order mark."""
        return any(record.startswith(codecs.BOM_UTF8) for record in self.records)

    def column(self, option: str, name: str) -> Column:
        """Return the field that an option names. Raises SurecountError if there is none."""
        by_name = {column.name: column for column in self.columns}
        if name not in by_name:
            names = {known.lower(): known for known in by_name}
            close = [names[lower] for lower in difflib.get_close_matches(name.lower(), names)]
            hint = f"did you mean {close[0]}?" if close else f"its fields: {', '.join([*by_name][:40])}"
            raise SurecountError(f"{option} {name}: {self.name} has no such field", hint)
        return by_name[name]

    def __str__(self) -> str:
        count = f"{'all' if self.is_whole else 'the first'} {plural(len(self.records), 'records')}"
        if len(self.records) == 1:
            count = "the only record" if self.is_whole else "the first record"
        return f"{count} of {self.name} ({self.description})"


def of_file(file: Path | None, reading: Reading) -> Sample:
    """Read a file, or standard input for None. Raises SurecountError if it cannot be read or has no records."""
    with opened(file) as raw, form_of(raw, reading, Expected()) as (form, content):
        sample = _of_form(form, reading)
        if form.format == "avro":
            connect.declare_times_of_avro(sample.columns, _head(content.fd))
        if not sample.is_table:
            form.refuse_doubts()
            return sample
        for complete in (table_options.with_dates, partial(table_options.completed, delimiter=form.delimiter)):
            better, notes = complete(sample.columns, sample.reading)
            if notes:
                with form_of(content, better, Expected()) as (again, _):
                    sample = replace(_of_form(again, better), notes=(*sample.notes, *notes))
                    form = again
        form.refuse_doubts()
        return sample


def of_topic(kafka: Kafka, topic: str, registry: Registry | None = None) -> Sample:
    """Read a topic from its start. Raises SurecountError if it cannot be read or has no objects."""
    messages = first_records(kafka, [topic], most_bytes=_MOST_BYTES, patience_s=_PATIENCE_S)
    first = [*islice(messages, _MOST_RECORDS)]
    read = [(one.value() or b"", partition_of(one), one.timestamp()[1]) for one in first]
    sample = of_values(f"the topic {topic}", [value for value, _, _ in read], registry, [*map(envelope_of, first)])
    return replace(sample, partitions=[number for _, number, _ in read], timestamps_ms=[ms for _, _, ms in read])


def of_values(name: str, values: list[bytes], registry: Registry | None, envelopes: Sequence[Envelope] = ()) -> Sample:
    """Read the values of a topic: as JSON, or with a registry if most are in Confluent's wire format."""
    has_headers = any(HEADER in one.headers for one in envelopes)
    if not (schemas.are_in_wire_format(values) or (has_headers and registry)):
        notes = ("the records have no schema's id in front, so the registry is not used",) if registry else ()
        return replace(_of_records(name, values, envelopes, is_whole=False), notes=notes)
    read = schemas.read(name, values, registry, envelopes)
    return Sample(
        name,
        values,
        read.columns,
        read.objects,
        False,
        read.description,
        format=read.format,
        registry=registry,
        envelopes=envelopes,
    )


def _head(descriptor: int) -> bytes:
    """The first bytes of a file, which may be compressed."""
    with open(descriptor, "rb", closefd=False) as file:
        compression = unpack.compression_of(next(unpack.blocks(file, None), b""))
        return b"".join(islice(unpack.blocks(file, compression), _HEAD_BLOCKS))


def _of_form(form: Form, reading: Reading) -> Sample:
    lines = filterfalse(bytes.isspace, form.lines())
    records = _first(lines)
    sample = _of_records(form.name, records, is_whole=next(lines, None) is None, is_table=form.format == "csv")
    description = "JSON Lines" + form.description.removeprefix("lines") if form.format == "lines" else form.description
    notes = tuple(f"warning: {warning}" for warning in form.warnings)
    return replace(
        sample,
        description=description,
        reading=reading,
        notes=notes,
        utc_column=form.utc_column,
    )


def _first(lines: Iterable[bytes]) -> list[bytes]:
    records, size = [], 0
    for line in lines:
        records.append(line)
        size += len(line)
        if len(records) >= _MOST_RECORDS or size >= _MOST_BYTES:
            break
    return records


def _of_records(
    name: str, records: list[bytes], envelopes: Sequence[Envelope] = (), *, is_whole: bool, is_table: bool = False
) -> Sample:
    if not records:
        raise SurecountError(f"{name} has no records", "without a sample, `surecount new NAME` writes an example")
    events = cloudevents.recognized(records, envelopes)
    if is_table and not events:
        columns, objects = columns_of_rows(records)
    else:
        columns, objects = columns_of(events.documents if events else records)
    if not objects:
        raise SurecountError(
            f"no record of {name} is a JSON object; the first is {records[0][:60]!r}",
            "other records need a decode function; `surecount new NAME` writes one to start from",
        )
    sample = Sample(
        name,
        records,
        connect.with_declared(columns, records),
        objects,
        is_whole,
        is_table=is_table,
        envelopes=envelopes,
    )
    if events is None:
        return sample
    return replace(
        sample,
        columns=[column for column in sample.columns if column.parts != ("data_base64",)],
        description="CloudEvents",
        format="cloudevents",
        has_binary_events=events.binary > 0,
    )
