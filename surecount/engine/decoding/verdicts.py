"""Apply the rules of docs/contracts/records.md to one record, in their order, and name the first that it breaks.

This is the reference. :mod:`surecount.engine.decoding.column_rules` accepts and filters whole columns, and leaves every
other record to this module.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Any

from surecount.engine.fields import checks, reasons, time_texts, times, values
from surecount.engine.fields.binary_numbers import binary_number_text
from surecount.engine.fields.reasons import RejectedError
from surecount.model.spec import Aggregate, Condition, Field, Place, Spec

_ABSENT = (reasons.MISSING_FIELD, reasons.NULL_FIELD)
_INT64 = range(-(1 << 63), 1 << 63)


@dataclass(frozen=True)
class Record:
    """A parsed value, with Kafka's timestamp.

    ``envelope`` has the key, headers, topic and partition that the pipeline uses, as bytes or None. An absent header is
    left out. ``columns`` are those of an event that a transform has made of the record; they hide its fields.
    """

    document: Mapping[str, Any]
    kafka_ms: int
    envelope: Mapping[Place, bytes | None]
    columns: Mapping[str, Any] | None = None


@dataclass(frozen=True)
class Verdict:
    """A record that is not rejected. It is filtered if no ``aggregates`` want it; its time may then be None.

    ``values`` has the fields that these aggregates need; None for one that is missing or null.
    """

    aggregates: tuple[Aggregate, ...]
    time_ms: int | None
    values: Mapping[Field, Any]


def verdict(record: Record, spec: Spec) -> Verdict:
    """Return what becomes of a record; raises RejectedError."""
    reader = FieldReader(record, spec)
    aggregates = tuple(one for one in spec.aggregates if reader.meets(one.where)) if reader.meets(spec.where) else ()
    if not aggregates:
        return filtered(record, spec)
    required, optional = (spec.fields, spec.optional) if aggregates == spec.aggregates else spec.needs(aggregates)
    time_field = spec.event_time.field
    time = None if time_field is None else reader.time_value(time_field)
    is_needed = {field for one in aggregates for field in (*one.key, *one.measured)}
    is_needed.update(spec.event_id, (check.field for check in spec.checks))
    read = {field: reader.required(field) for field in required if field in is_needed}
    read |= {field: reader.optional(field) for field in optional}
    if spec.id_texts and not any(read[field] for field in spec.id_texts):
        raise RejectedError(reasons.MISSING_FIELD, f"{values.label(spec.id_texts[0])} is empty, and so is no event id")
    for check in spec.checks:
        checks.refuse(check, read[check.field])
    return Verdict(aggregates, reader.time_ms(time), read)


def filtered(record: Record, spec: Spec) -> Verdict:
    """Return the verdict on a record that no aggregate wants."""
    reader, time_field = FieldReader(record, spec), spec.event_time.field
    try:
        return Verdict((), reader.time_ms(None if time_field is None else reader.time_value(time_field)), {})
    except RejectedError:
        return Verdict((), None, {})


class FieldReader:
    """Reads the fields of one record. Details of rejects name the setting that would accept it."""

    def __init__(self, record: Record, spec: Spec) -> None:
        self._record = record
        self._spec = spec

    def meets(self, conditions: Iterable[Condition]) -> bool:
        return all(checks.holds(condition, self.optional(condition.field)) for condition in conditions)

    def optional(self, field: Field) -> Any:
        try:
            return self._read(field)
        except RejectedError as error:
            if error.reason in _ABSENT:
                return field.default
            raise

    def required(self, field: Field) -> Any:
        try:
            return self._read(field)
        except RejectedError as error:
            if error.reason not in _ABSENT or field in self._spec.event_id:
                raise
            if field.default is not None:
                return field.default
            raise _with_hint(error, self._setting_for_absent(field)) from None

    def _setting_for_absent(self, field: Field) -> str | None:
        """Never advise to do without an amount: it would count as 0, and use up the id of its correct copy."""
        spec, settings = self._spec, []
        if field.place.kind in ("value", "header") and not self._is_column(field):
            settings.append("its new name in aliases, if it was renamed,")
        amounts = [measured for aggregate in spec.aggregates for measured in aggregate.measured]
        amounts += [column.field for column in spec.transform.inputs] if spec.transform else []
        if all(amount.place != field.place for amount in amounts):
            if any(check.field == field and check.required for check in spec.checks):
                settings.append("required = false")
            elif any(field in aggregate.key for aggregate in spec.aggregates):
                settings.append("optional = true")
        return " or ".join(settings) or None

    def _read(self, field: Field) -> Any:
        found, located = self.find(field)
        try:
            value = values.convert(found, located, lenient=self._is_lenient(field))
        except RejectedError as error:
            if field.place.kind != "value" and (problem := binary_number_text(found.encode())):
                raise RejectedError(error.reason, f"{values.label(located)}: {problem}") from None
            raise _with_hint(error, self._setting_for(found, field, error)) from None
        if field.column in self._spec.narrow and field.type == "int" and value not in _INT64:
            detail = f"{values.label(field)}, a key or an id, has more than 64 bits"
            raise RejectedError(reasons.INTEGER_TOO_LARGE, detail)
        return value

    def _is_lenient(self, field: Field) -> bool:
        return self._spec.lenient or field.place.kind != "value"

    def _is_column(self, field: Field) -> bool:
        """Whether a transform has returned the field."""
        return field.place.kind == "value" and field.place.name in (self._record.columns or ())

    def find(self, field: Field) -> tuple[Any, Field]:
        """Return a field's value as it is written, and the field or its alternative that has this value.

        Raises RejectedError. If all its names are absent, the reason is that of its own name.
        """
        if self._record.columns and self._is_column(field):
            if (value := self._record.columns[field.place.name]) is None:
                raise RejectedError(reasons.NULL_FIELD, f"{values.label(field)} is null after the transform")
            return value, field
        for located in (field, *field.alternatives) if field.aliases else ():
            try:
                value = self._at_place(located)
            except RejectedError as error:
                if error.reason in _ABSENT:
                    continue
                raise
            if not (self._is_lenient(field) and values.is_empty_number(value, field)):
                return value, located
        return self._at_place(field), field

    def _at_place(self, field: Field) -> Any:
        if field.place.kind == "value":
            return values.find(self._record.document, field)
        if field.place not in self._record.envelope:
            raise RejectedError(reasons.MISSING_FIELD, f"{values.label(field)} is missing")
        content = self._record.envelope[field.place]
        if content is None:
            raise RejectedError(reasons.NULL_FIELD, f"{values.label(field)} is null")
        try:
            return content.decode()
        except UnicodeDecodeError as error:
            problem = binary_number_text(content) or error
            raise RejectedError(reasons.INVALID_UTF8, f"{values.label(field)}: {problem}") from error

    def _setting_for(self, found: Any, field: Field, error: RejectedError) -> str | None:
        """Return the setting with which a mistyped value would be read."""
        if error.reason != reasons.MISTYPED_FIELD:
            return None
        if not self._is_lenient(field) and _converts(found, field):
            return "source.lenient = true"
        if (
            field.type == "int"
            and field.column not in self._spec.narrow
            and _converts(found, replace(field, type="float"))
        ):
            return 'type = "decimal" with a scale'
        if field.type == "decimal" and str(found).endswith("=") and _converts(found, replace(field, is_base64=True)):
            return "if Kafka Connect wrote it, base64 = true"
        return None

    def time_value(self, field: Field) -> str | int:
        """Return the text of the event time, or its number: in ms if the unit is s, else in its unit."""
        time = self._spec.event_time
        found, located = self.find(field)
        scale = 3 if time.unit == "s" else 0
        try:
            if time.is_text:
                text: str = values.convert(found, located, lenient=self._is_lenient(field))
                return text
            if self._is_lenient(field):
                return values.rounded_down(found, located, scale)
            values.convert(found, located)
        except RejectedError as error:
            raise _with_hint(error, _setting_for_time(found, field, error)) from None
        number: int = self._read(field) * 10**scale
        return number

    def time_ms(self, value: str | int | None) -> int:
        """Convert the result of :meth:`time_value`, or None for Kafka's timestamp, and apply the rules of time."""
        time, kafka_ms = self._spec.event_time, self._record.kafka_ms
        if value is None:
            times.check_kafka(kafka_ms)
            return kafka_ms
        if isinstance(value, str):
            time_ms = time_texts.to_ms(value, time)
            times.check(value, "rfc3339", time_ms, kafka_ms, self._spec.max_ahead_ms)
        else:
            time_ms, whole = (value, value // 1000) if time.unit == "s" else (times.to_ms(value, time.unit), value)
            time_ms = time_texts.from_local(time_ms, time)
            times.check(whole, time.unit, time_ms, kafka_ms, self._spec.max_ahead_ms)
        return time_ms


def _converts(found: Any, field: Field) -> bool:
    try:
        values.convert(found, field, lenient=True)
    except RejectedError:
        return False
    return True


def _setting_for_time(found: Any, field: Field, error: RejectedError) -> str | None:
    if error.reason != reasons.MISTYPED_FIELD or isinstance(found, bool):
        return None
    if field.type == "string":
        return 'a unit such as "s" or "ms"' if isinstance(found, int | float | Decimal) else None
    if _converts(found, replace(field, type="float")):
        return "source.lenient = true"
    return (time_texts.setting_for(found) or "a format") if isinstance(found, str) else None


def _with_hint(error: RejectedError, setting: str | None) -> RejectedError:
    return error if setting is None else RejectedError(error.reason, f"{error.detail}; {setting} accepts it")
