"""Choose bytes that each record with some value contains, so that others are left out unparsed. Pure.

JSON spells a string as its UTF-8 bytes, unless it uses escapes. So a record passes if it has these bytes, or an escape
that could stand for one of the characters. A CloudEvent also passes if it has the value in a header, or may have it in
``data_base64``.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

import orjson

from surecount.audit.records.rules import Envelope
from surecount.cluster.kafka.needles import Needle, Needles
from surecount.engine.decoding import cloudevents
from surecount.fates.records.events import Question
from surecount.history.journal.entries import EventId
from surecount.model.spec import CloudEvents, Field, Spec

_MOST = 64
"""To look for more needles takes longer than to parse."""
_SAMPLE = 50
_JSON_TYPES = {"string": str, "int": int}
_SHORT_ESCAPE = re.compile(r'["\\/\x00-\x1f]')


def needles(spec: Spec, fields: Iterable[Field], allowed: Mapping[str, Collection[Any]]) -> Needles:
    """The needles of records in which each field has one of its ``allowed`` values."""
    return _best(_of_field(spec, field, allowed[field.name]) for field in _usable(spec, fields, allowed))


def _of_field(spec: Spec, field: Field, values: Collection[Any]) -> Needles:
    in_json = _of_values(values, lenient=spec.lenient)
    if in_json is None or spec.cloudevents is None:
        return in_json
    if field.place.parts[0] == cloudevents.DATA:
        return in_json | {cloudevents.BASE64.encode(), b"\\u"}
    header = f"{cloudevents.PREFIX}{field.place.name}"
    return in_json | {(header, value.encode(errors="surrogatepass")) for value in values}


def needles_of_ids(spec: Spec, ids: Collection[EventId]) -> Needles:
    """The needles of records with some event ids."""
    return needles(spec, spec.event_id, values_of_ids(spec, ids))


def values_of_ids(spec: Spec, ids: Collection[EventId]) -> dict[str, set[Any]]:
    """The values that the fields of some event ids have."""
    allowed: dict[str, set[Any]] = {}
    for at, field in enumerate(spec.event_id):
        texts = {one[at] for one in ids if at < len(one)}
        if field.type == "string":
            allowed[field.name] = texts
        elif field.type == "int":
            allowed[field.name] = {int(text) for text in texts if re.fullmatch("-?[0-9]{1,20}", text)}
    return allowed


def needles_of_outputs(question: Question) -> Needles:
    """The needles of the results and corrections of a question."""
    return _best(_of_values(values, lenient=False) for values in question.allowed.values())


def candidates(
    spec: Spec,
    fields: Iterable[Field],
    allowed: Mapping[str, Collection[Any]],
    values: Sequence[bytes | None],
    envelopes: Sequence[Envelope] = (),
) -> list[int]:
    """The numbers of the values in which each field may have an ``allowed`` value, however many these are."""
    tests = [
        (field.place.parts, _JSON_TYPES.get(field.type), allowed[field.name])
        for field in _usable(spec, fields, allowed)
        if None not in allowed[field.name]
    ]

    def is_ruled_out(row: int, value: bytes | None) -> bool:
        try:
            document = orjson.loads(value or b"")
            if spec.cloudevents is not None and envelopes:
                document = _as_structured(document, envelopes[row], spec.cloudevents)
            for parts, kind, wanted in tests:
                found = document
                for part in parts:
                    found = found[part]
                if type(found) is kind and found not in wanted:
                    return True
        except (ValueError, LookupError, TypeError):
            return False
        return False

    # Where a sample rules out none, as for a large customer, parsing all would save nothing.
    sample = range(0, len(values), len(values) // _SAMPLE + 1)
    if not (tests and any(is_ruled_out(row, values[row]) for row in sample)):
        return [*range(len(values))]
    return [row for row, value in enumerate(values) if not is_ruled_out(row, value)]


def _as_structured(parsed: object, envelope: Envelope, how: CloudEvents) -> object:
    """The event of a record with this JSON value. Raises ValueError for a header that is not UTF-8."""
    headers = {name: text.encode() if isinstance(text, str) else text for name, text in envelope.headers.items()}
    if not cloudevents.is_binary(headers, parsed, how):
        return parsed
    attributes = {name: text.decode() for name, text in cloudevents.attributes(headers).items() if text is not None}
    return attributes | {cloudevents.DATA: parsed}


def _usable(spec: Spec, fields: Iterable[Field], allowed: Mapping[str, Collection[Any]]) -> list[Field]:
    """The fields with ``allowed`` values that stand in a record's JSON as they are."""
    if spec.transform is not None or spec.format.kind not in ("json", "cloudevents", "json-schema"):
        return []
    fields = (field for field in fields if field.default is None and field.name in allowed)
    in_value = [field for field in fields if field.place.kind == "value"]
    return in_value if spec.cloudevents is None else [*filter(_is_spelled_alike, in_value)]


def _is_spelled_alike(field: Field) -> bool:
    """Whether a field of a CloudEvent is in its JSON data, or is a text that a header of its name has as it is."""
    member, *inner = field.place.parts
    if field.aliases:
        return False
    if member == cloudevents.DATA:
        return bool(inner)
    return field.type == "string" and not inner and member not in (cloudevents.BASE64, cloudevents.CONTENT_TYPE)


def either(several: Iterable[Needles]) -> Needles:
    """The needles of records that any of several sets lets pass."""
    joined: set[Needle] = set()
    for some in several:
        if some is None:
            return None
        joined |= some
    return frozenset(joined)


def _best(choices: Iterable[Needles]) -> Needles:
    usable = [some for some in choices if some is not None]
    return max(usable, key=_mean_length, default=None)


def _mean_length(some: frozenset[Needle]) -> float:
    lengths = [len(needle) for needle in some if isinstance(needle, bytes)]
    return sum(lengths) / (len(lengths) or 1)


def _of_values(values: Collection[Any], *, lenient: bool) -> Needles:
    found: set[Needle] = set()
    for value in values:
        if isinstance(value, str):
            # A lenient string may be written as an integer or a boolean.
            is_bare = lenient and re.fullmatch("true|false|-?[0-9]+", value)
            found.add((value if is_bare else f'"{value}"').encode(errors="surrogatepass"))
            found.add(b"\\" if _SHORT_ESCAPE.search(value) else b"\\u")
        elif value is None or lenient:
            return None
        else:
            found.add(str(value).lower().encode())
    return frozenset(found) if len(found) <= _MOST else None
