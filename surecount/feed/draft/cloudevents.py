"""Recognize CloudEvents among sample records, and give each its structured form."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from surecount.audit.records.rules import NO_ENVELOPE, Envelope
from surecount.engine.decoding import cloudevents
from surecount.model.spec import CloudEvents

_VERSION = "1.0"
_DECODER = json.JSONDecoder(parse_int=len, parse_float=len)
"""It only checks a value, whose numbers may be of any length."""
_NOT_JSON = object()


class SampledEvents(NamedTuple):
    """The JSON text of each record as a structured event, and how many were in binary mode."""

    documents: list[bytes]
    binary: int


def recognized(values: Sequence[bytes], envelopes: Sequence[Envelope] = ()) -> SampledEvents | None:
    """Return the events if most records are CloudEvents."""
    headers = [*map(_headers, envelopes)]
    if not any(map(cloudevents.may_be_binary, headers)) and not any(b'"specversion"' in value for value in values):
        return None
    documents = []
    binary = 0
    events = 0
    for value, own_headers in zip(values, headers or [_headers(NO_ENVELOPE)] * len(values), strict=True):
        parsed = _parsed(value)
        if cloudevents.is_binary(own_headers, parsed, CloudEvents()):
            event = _attributes(own_headers)
            documents.append(_with_data(json.dumps(event).encode(), value, event))
            binary += 1
        else:
            event = parsed if isinstance(parsed, dict) else {}
            documents.append(_with_decoded_data(value, event))
        events += event.get("specversion") == _VERSION and "id" in event and "source" in event
    return SampledEvents(documents, binary) if 2 * events > len(values) else None


def _headers(envelope: Envelope) -> cloudevents.Headers:
    return {name: text.encode() if isinstance(text, str) else text for name, text in envelope.headers.items()}


def _parsed(value: bytes) -> object:
    with suppress(ValueError, RecursionError):
        return _DECODER.decode(value.decode("utf-8-sig"))
    return _NOT_JSON


def _attributes(headers: cloudevents.Headers) -> dict[str, Any]:
    stated = cloudevents.attributes(headers)
    return {name: text.decode(errors="replace") for name, text in stated.items() if text is not None}


def _with_decoded_data(document: bytes, event: dict[str, Any]) -> bytes:
    data = cloudevents.from_base64(event.get(cloudevents.BASE64))
    if data is None or event.get(cloudevents.DATA) is not None:
        return document
    return _with_data(document, data, event)


def _with_data(document: bytes, data: bytes, event: dict[str, Any]) -> bytes:
    """Append data that is JSON to the text of an event. Of two members with one name, the last counts."""
    if not event or not cloudevents.may_be_json(cloudevents.content_type_of(event)) or _parsed(data) is _NOT_JSON:
        return document
    return b'%b,"data_base64":null,"data":%b}' % (document.rstrip()[:-1], data.decode("utf-8-sig").encode())
