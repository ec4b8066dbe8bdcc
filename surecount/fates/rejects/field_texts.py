"""Read one field of rejected records, whatever rule they break."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from typing import Any

from surecount.audit.records.rules import Envelope
from surecount.audit.records.schema_formats import shown_documents
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.spec import Place


def documents_of(pipeline: Pipeline, rejects: Sequence[Reject]) -> list[object]:
    """Decode values that have a schema; None for the others. Raises SurecountError if the registry does not answer."""
    if (format_ := pipeline.source.schemas) is None:
        return [None] * len(rejects)
    envelopes = [Envelope(headers=dict(reject.headers), topic=reject.header("topic")) for reject in rejects]
    return [*shown_documents(format_, [reject.value or b"" for reject in rejects], envelopes)]


def field_texts(pipeline: Pipeline, name: str, rejects: Sequence[Reject]) -> list[str | None]:
    """Return a field of each reject as text, or None. ``name`` names a key field, or a dotted path in the value."""
    spec = pipeline.spec()
    known = {field.place.name: field.places for field in spec.used if field.aliases}
    known |= {field.path: field.places for aggregate in spec.aggregates for field in aggregate.key}
    places = known.get(name) or (Place.dotted(name),)
    if places[0].kind != "value":
        return [_first(_of_envelope(reject, place) for place in places) for reject in rejects]
    texts = []
    for reject, decoded in zip(rejects, documents_of(pipeline, rejects), strict=True):
        document = _parsed(reject) if decoded is None else decoded
        candidates = []
        for place in places:
            candidates.append(_of_document(document, place))
            if spec.cloudevents is not None:  # in binary mode, attributes are headers
                candidates.append(_of_envelope(reject, Place("header", (f"ce_{place.name}",))))
        texts.append(_first(candidates))
    return texts


def _first(texts: Iterable[str | None]) -> str | None:
    return next((text for text in texts if text is not None), None)


def _of_envelope(reject: Reject, place: Place) -> str | None:
    if place.kind in ("topic", "partition"):
        return reject.header(place.kind)
    data = reject.key if place.kind == "key" else dict(reject.own_headers).get(place.name)
    return None if data is None else data.decode(errors="backslashreplace")


def _parsed(reject: Reject) -> object:
    try:
        return json.loads(reject.value or b"")
    except (ValueError, RecursionError):
        return None


def _of_document(document: Any, place: Place) -> str | None:
    for part in place.parts:
        if not isinstance(document, dict | list):
            return None
        try:
            document = document[part]  # type: ignore[index]
        except (LookupError, TypeError):
            return None
    if document is None:
        return None
    text = document if isinstance(document, str) else json.dumps(document, ensure_ascii=False)
    return text.encode(errors="backslashreplace").decode()
