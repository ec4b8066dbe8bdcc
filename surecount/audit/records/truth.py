"""Judge input records: the values of each accepted record, or that it is filtered, or why it must be rejected.

Values go through ``fast_json`` first. What that leaves, and all that a user's function decodes, is judged by ``rules``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import repeat
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from surecount.audit.records import cloudevents, fast_json, reasons, sizes, stated_scales
from surecount.audit.records.exclusions import Exclusions
from surecount.audit.records.json_paths import JsonPaths
from surecount.audit.records.judged import Judged, Verdict
from surecount.audit.records.plans import plan
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.rules import FILTERED, NO_ENVELOPE, Envelope, Reader
from surecount.audit.records.schema_formats import DocumentPaths, SchemaFormat, with_decoded_key
from surecount.audit.records.transform import Records, Transformer
from surecount.audit.records.user_code import call_user_code, load, retried
from surecount.audit.records.wanted import Wanted
from surecount.audit.records.wide_ints import int64

if TYPE_CHECKING:
    from confluent_kafka import Message

    from surecount.model.config import Pipeline
    from surecount.model.spec import Spec

Document = Mapping[str, object] | str
"""What a value stands for, or the reason code of its reject."""


class Truth:
    """Judges the records of one pipeline, independently of its jobs. Kafka timestamps are in ms.

    While a schema registry is down, or a user's function raises Retry, its methods wait, and then raise NoAnswerError.
    """

    def __init__(self, pipeline: Pipeline, *, spec: Spec | None = None) -> None:
        """``spec`` is the spec of the job that read the records; by default that of the aggregate job."""
        self.spec = spec = spec or pipeline.aggregate_spec()
        self.plans = plan(spec)
        self._decode = None if spec.decode is None else load(spec.decode)
        self._by_batch = getattr(self._decode, "surecount_batch", False) is True
        self._reader = Reader(spec, dotted=self._by_batch)
        self.exclusions = Exclusions(self._reader)
        transform = spec.transform
        wanted = Wanted.of(spec, spec.used, whole=transform is not None and transform.reads_arrays)
        in_base64 = [field for field in spec.used if field.is_base64 and field.place.kind == "value"]
        is_json = spec.format.kind in ("json", "cloudevents")
        self._in_payload = [one for one in in_base64 if one.place.parts[0] == "payload" and is_json]
        self._schemas = None if spec.schemas is None else SchemaFormat(spec.schemas, wanted, in_base64)
        self._transformer = Transformer(transform, self._reader, dotted=self._by_batch) if transform else None
        self._parser: fast_json.Parser = DocumentPaths(self._reader.paths)
        self._events: cloudevents.Events | None = None
        if self._schemas is None or self._schemas.is_json:
            members = self._transformer.members if self._transformer else ()
            paths = {*self._reader.paths, stated_scales.SCHEMA} if self._in_payload else self._reader.paths
            if spec.cloudevents is None:
                self._parser = JsonPaths(paths, spec.max_value_bytes, lenient=spec.lenient, members=members)
            else:
                self._events = cloudevents.Events(spec.cloudevents, self._reader, paths, members)
        self.fields = self._reader.kept
        """The fields whose values a verdict has."""
        self.reads_envelopes = spec.reads_envelopes
        """Whether verdicts depend on the key, the headers, the topic or the partition."""

    def needs_envelopes(self, messages: Sequence[Message]) -> bool:
        """Whether the verdicts on these records depend on their envelopes. Those of structured CloudEvents do not."""
        if self._events is None or self._reader.envelope_places:
            return self.reads_envelopes
        return cloudevents.need_envelopes(messages)

    def _parser_for(self, values: Sequence[Any], envelopes: Sequence[Envelope]) -> fast_json.Parser:
        parser = self._parser if self._events is None else fast_json.Parsed(*self._events.read(values, envelopes))
        return stated_scales.WithScales(parser, self._in_payload) if self._in_payload else parser

    def judge_columns(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope] = ()
    ) -> Judged:
        """Judge records. Returns the verdicts by columns."""
        if self.spec.format.reads_keys and any(place.kind == "key" for place in self._reader.envelope_places):
            envelopes = [*map(with_decoded_key, envelopes)]
        judged = self._judge_contents(values, timestamps_ms, envelopes or [NO_ENVELOPE] * len(values))
        if (limit := self.spec.max_result_bytes) is not None:
            for number, aggregate in enumerate(self.spec.aggregates):
                judged.reject(sizes.with_large_keys(judged.counted, number, aggregate, limit), reasons.RECORD_TOO_LARGE)
        return judged

    def _judge_contents(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope]
    ) -> Judged:
        if self._transformer is not None:
            return self._judge_events(self._transformer, values, timestamps_ms, envelopes)
        if self._decode is None and self._schemas is None:
            parser = self._parser_for(values, envelopes)
            judged, rest = fast_json.judge(self._reader, parser, values, int64(timestamps_ms), envelopes)
            for row in rest:
                judged.put(row, self.judge_strictly(values[row], timestamps_ms[row], envelopes[row]))
            return judged
        by_size = list(map(self._judge_size, values, envelopes))
        contents = self._contents_of(values, envelopes, by_size)
        if self._schemas is None:
            judged, rest = Judged(len(values), len(self.spec.aggregates), self.fields), [*range(len(values))]
        else:
            readable = [None if isinstance(content, str) else content for content in contents]
            judged, rest = fast_json.judge(self._reader, self._parser, readable, int64(timestamps_ms), envelopes)
        for row in rest:
            verdict = by_size[row] or self._judge(self._document(contents[row]), timestamps_ms[row], envelopes[row])
            judged.put(row, verdict)
        return judged

    def _judge_events(
        self,
        transformer: Transformer,
        values: Sequence[bytes | None],
        timestamps_ms: Sequence[int],
        envelopes: Sequence[Envelope],
    ) -> Judged:
        by_size = list(map(self._judge_size, values, envelopes))
        contents = self._contents_of(values, envelopes, by_size)
        if self._decode is None:
            readable = [None if isinstance(one, str) else one for one in contents]
            at_path, doubtful = self._parser_for(readable, envelopes).read(readable)
        else:
            at_path, doubtful = {path: [None] * len(values) for path in self._reader.paths}, np.ones(len(values), bool)

        def document(row: int) -> Mapping[str, object]:
            if isinstance(found := self._document(contents[row], envelopes[row]), str):
                raise RejectedError(found)
            return found

        rejected = {row: verdict for row, verdict in enumerate(by_size) if isinstance(verdict, str)}
        are_read = np.array([verdict is None for verdict in by_size], bool)
        return transformer.judge(
            Records(at_path, doubtful, document, int64(timestamps_ms), envelopes, rejected, are_read)
        )

    def _contents_of(
        self, values: Sequence[bytes | None], envelopes: Sequence[Envelope], by_size: Sequence[Verdict | None]
    ) -> list[Any]:
        """As :meth:`_contents`, with None for a record that has a verdict by its size."""
        rows = [row for row, verdict in enumerate(by_size) if not verdict]
        read = iter(self._contents([values[row] or b"" for row in rows], [envelopes[row] for row in rows]))
        return [None if verdict else next(read) for verdict in by_size]

    def judge_strictly(self, value: bytes | None, timestamp_ms: int, envelope: Envelope = NO_ENVELOPE) -> Verdict:
        """Judge one record by the reference reader alone."""
        return self._judge_size(value, envelope) or self._judge(
            self.documents([value or b""], [envelope])[0], timestamp_ms, envelope
        )

    def documents(self, values: Sequence[bytes], envelopes: Sequence[Envelope] = ()) -> list[Document]:
        """Read values that pass the rules about size. Avro and Protobuf documents lack parts that no field needs."""
        return list(map(self._document, self._contents(values, envelopes), envelopes or repeat(NO_ENVELOPE)))

    def _contents(self, values: Sequence[bytes], envelopes: Sequence[Envelope] = ()) -> Sequence[Document | bytes]:
        """The document of each value, or its JSON text."""
        if (schemas := self._schemas) is not None:
            return retried(lambda: schemas.contents(values, envelopes))
        if self._decode is None:
            return values
        if self._by_batch:
            return self._decode_batch([*values])
        if expect := getattr(self._decode, "surecount_expect", None):  # it runs in another process
            expect(values)
        return list(map(self._decode_one, values))

    def _document(self, content: Any, envelope: Envelope = NO_ENVELOPE) -> Document:
        if not isinstance(content, bytes):
            document: Document = content
            return document
        try:
            record = self._reader.parse(content) if self._events is None else self._events.document(content, envelope)
            return stated_scales.with_scales(record, self._in_payload)
        except RejectedError as rejected:
            return rejected.reason

    def _judge_size(self, value: bytes | None, envelope: Envelope) -> Verdict | None:
        """The verdict on a record whose value is not read, because of its envelope or its size."""
        if self.exclusions.are_possible and self.exclusions.excludes(envelope):
            return FILTERED
        if value is None and not (self._events and cloudevents.is_event_without_value(envelope)):
            return FILTERED if self.spec.where else reasons.TOMBSTONE
        if len(value or b"") > self.spec.max_value_bytes:
            return reasons.VALUE_TOO_LARGE
        return reasons.RECORD_TOO_LARGE if self._reader.is_unreadable(envelope) else None

    def _decode_one(self, value: bytes) -> Document:
        decode = self._decode
        assert decode is not None
        try:
            return call_user_code(
                lambda: record if isinstance(record := decode(value), Mapping) else reasons.NOT_AN_OBJECT
            )
        except RejectedError as rejected:
            return rejected.reason

    def _decode_batch(self, values: list[bytes]) -> list[Document]:
        """Decode values with the user's batch function. A batch that fails is halved until failing values are alone."""
        if not values:
            return []
        decode = self._decode
        assert decode is not None

        def records() -> list[Document] | None:
            table = decode(pa.array(values, pa.binary()))
            if not isinstance(table, pa.Table | pa.RecordBatch) or table.num_rows != len(values):
                return None
            return [_nest(record) for record in table.to_pylist()]

        with suppress(RejectedError):
            if (decoded := call_user_code(records)) is not None:
                return decoded
        if len(values) == 1:
            return [reasons.DECODE_FAILED]
        half = len(values) // 2
        return self._decode_batch(values[:half]) + self._decode_batch(values[half:])

    def _judge(self, document: Document, timestamp_ms: int, envelope: Envelope) -> Verdict:
        if isinstance(document, str):
            return document
        try:
            if self._decode is None:
                return self._reader.read(document, timestamp_ms, envelope)
            # A user's decode function may return its own mapping type, whose methods may raise, too.
            return call_user_code(lambda: self._reader.read(document, timestamp_ms, envelope), RejectedError)
        except RejectedError as rejected:
            return rejected.reason


def _nest(flat: Mapping[str, object]) -> Mapping[str, object]:
    """Nest the fields of a table row: the column ``shop.id`` becomes the field ``id`` of the object ``shop``."""
    record: dict[str, Any] = {}
    # Parents come first, as their names are shorter. A dotted column replaces a parent that is not an object.
    for path in sorted(flat, key=len):
        *outer, name = path.split(".")
        level = record
        for part in outer:
            if not isinstance(level.get(part), dict):
                level[part] = {}
            level = level[part]
        level[name] = flat[path]
    return record
