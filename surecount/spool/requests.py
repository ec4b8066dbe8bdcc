"""Read the events of a request: one, lines, a JSON array, or CloudEvents.

A value is kept byte for byte. Whether it is a valid event, the pipeline decides.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from itertools import count
from typing import Any, NoReturn
from urllib.parse import parse_qsl

from surecount.engine.reasons import RejectedError
from surecount.engine.times import from_rfc3339, is_time
from surecount.errors import SurecountError
from surecount.kafka.line_records import BLANK, key_of
from surecount.kafka.spool_positions import HEADER
from surecount.spool.events import Event, Headers
from surecount.spool.limits import RequestError

MOST_EVENTS = 100_000
"""Number of events in a request."""
_LINES = ("application/x-ndjson", "application/ndjson", "application/jsonl", "application/x-jsonlines")
_CLOUDEVENT = "application/cloudevents+json"
_CLOUDEVENTS = "application/cloudevents-batch+json"
_CONTENT_TYPE = ("content-type", f"{_CLOUDEVENT}; charset=UTF-8")
"""The header that marks a CloudEvent in a Kafka record."""
_SPACES = frozenset(" \t\r\n")


@dataclass(frozen=True)
class Given:
    """What a request says about all of its events."""

    topic: str | None = None
    key: str | None = None
    time_ms: int | None = None
    headers: Headers | None = None


def parse_query(query: bytes) -> Given:
    """Read the parameters ``topic``, ``key``, ``time`` and ``header=NAME:VALUE``. Raises RequestError."""
    if not query:
        return Given()
    found: dict[str, Any] = {}
    headers: list[tuple[str, str]] = []
    try:
        pairs = parse_qsl(query.decode("ascii"), keep_blank_values=True, errors="strict", max_num_fields=100)
    except ValueError as error:
        raise RequestError(f"the query is not valid: {error}") from error
    for name, value in pairs:
        if name == "header":
            header, colon, content = value.partition(":")
            if not colon or not header:
                raise RequestError(f"header={value!r} is not valid", "write header=NAME:VALUE")
            if header == HEADER:
                raise RequestError(f"the spool sets the header {HEADER} itself", "choose another name")
            headers.append((header, content))
        elif name in ("topic", "key", "time") and name not in found:
            found[name] = value
        else:
            raise RequestError(f"{name!r}: no such parameter, or given twice", "use topic, key, time and header")
    time_ms = _time(found["time"]) if "time" in found else None
    return Given(found.get("topic"), found.get("key"), time_ms, tuple(headers) or None)


def events(body: bytes, content_type: str, given: Given, key: tuple[str, ...] | None = None) -> list[Event]:
    """Read a body. ``key`` is the path of the JSON field with the key, for events without one.

    Raises RequestError. Then none of the events is to be accepted.
    """
    kind = content_type.partition(";")[0].strip().lower()
    if kind in (_CLOUDEVENT, _CLOUDEVENTS):
        found = [_cloudevent(text, content, given) for text, content in _elements(body, in_array=kind == _CLOUDEVENTS)]
    else:
        if kind in _LINES:
            if body.count(b"\n") >= MOST_EVENTS:
                _too_many()
            values = [line.removesuffix(b"\r") for line in body.split(b"\n") if line.strip(BLANK)]
        elif kind == "application/json" and body.lstrip(BLANK).startswith(b"["):
            values = [text.encode() for text, _ in _elements(body, in_array=True)]
        else:
            values = [body] if body.strip(BLANK) else []
        found = [Event(value, given.key, given.topic, given.time_ms, given.headers) for value in values]
    if key is not None:
        found = [one if one.key is not None else one._replace(key=_key(one.value, key)) for one in found]
    return found


def _key(value: bytes, path: tuple[str, ...]) -> str | None:
    found = key_of(value, path)
    return None if found is None else found.decode()


def _elements(body: bytes, *, in_array: bool) -> Iterator[tuple[str, Any]]:
    """Yield the text and the content of the body, or of each element of the array in it."""
    try:
        text = body.decode()
        at = _skip(text, 0)
        ending = "]" if in_array else ""
        if in_array:
            at = _after(text, at, "[")
        for number in count():
            if text[at : at + 1] == ending and not number:
                break
            content, end = _DECODER.scan_once(text, at)
            yield text[at:end], content
            at = _skip(text, end)
            if text[at : at + 1] == ending:
                break
            if number + 1 >= MOST_EVENTS:
                _too_many()
            at = _after(text, at, ",")
        if at + len(ending) < len(text.rstrip(" \t\r\n")):
            raise ValueError("there is more after its end")
    except (ValueError, StopIteration, RecursionError) as error:
        why = "it ends too early, or is not JSON" if isinstance(error, StopIteration) else str(error)
        raise RequestError(f"the body is not valid JSON: {why}") from error


def _skip(text: str, at: int) -> int:
    """The position after white space."""
    while text[at : at + 1] in _SPACES:
        at += 1
    return at


def _after(text: str, at: int, character: str) -> int:
    """The position after a character that has to come here, and after white space."""
    if text[at : at + 1] != character:
        raise ValueError(f"there is no {character} at character {at}")
    return _skip(text, at + 1)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


_DECODER: Any = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=_refuse_constant)


def _cloudevent(text: str, content: Any, given: Given) -> Event:
    """An event in structured mode, as Kafka's binding for CloudEvents has it."""
    if not isinstance(content, Mapping) or "specversion" not in content:
        raise RequestError("the body is not a CloudEvent", "each event needs specversion, id, source and type")
    key, time = content.get("partitionkey"), content.get("time")
    return Event(
        text.encode(),
        given.key if given.key is not None or not _is_text(key) else key,
        given.topic,
        given.time_ms if given.time_ms is not None else _or_none(_time, time),
        (*(given.headers or ()), _CONTENT_TYPE),
    )


def _is_text(value: object) -> bool:
    """Whether a value is a string that has a UTF-8 form."""
    return isinstance(value, str) and _or_none(str.encode, value) is not None


def _or_none(convert: Callable[[Any], Any], value: object) -> Any:
    try:
        return convert(value) if isinstance(value, str) else None
    except (ValueError, SurecountError):
        return None


def _time(text: str) -> int:
    """Read a time: ms since 1970, or RFC 3339. Raises RequestError."""
    try:
        time_ms = int(text) if text.isdecimal() and len(text) < 16 else from_rfc3339(text)
    except RejectedError:
        time_ms = -1
    if not is_time(time_ms):
        raise RequestError(f"time {text[:60]!r} is not valid", "write RFC 3339, or milliseconds since 1970")
    return time_ms


def _too_many() -> NoReturn:
    raise RequestError(f"a request may have {MOST_EVENTS:,} events", "send smaller batches", 413)
