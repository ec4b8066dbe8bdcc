"""CloudEvents of a usage meter, as JSON: in one layout, or as many producers would write them."""

from __future__ import annotations

import random
from collections.abc import Sequence
from datetime import UTC, datetime

_OPTIONAL_ENVELOPE = ('"datacontenttype":"application/json"', '"level":"Info"', '"traceid":"4bf92f35"', '"tenant":null')
_OPTIONAL_DATA = ('"city":"Zürich"', '"note":"東京 \\"β\\" \\u00e9"', '"cached":true', '"tags":["a",{"b":1.5}]')
_GARBAGE = (
    '{"specversion":"1.0","id":"1","source":"api-gat',
    "upstream connect error",
    '{"specversion":"1.0","id":"1","subject":"k1","data":{"tokens":1}}',
    '{"specversion":"1.0","id":"1","subject":"k1","time":"2026-09-21T14:13:20.000Z","data":{"tokens":"n/a"}}',
    '["1",1]',
)
"""Cut off, not JSON, without a time, mistyped, and not an object."""
_GARBAGE_EVERY = 200


def usage_event(number: int, at_ms: int) -> bytes:
    """Return an event with an id of its own, for one of 1,000 subjects."""
    return _object([*_envelope(number, at_ms), f'"data":{_object(_data(number))}']).encode()


def varied_events(count: int, start_ms: int) -> list[bytes]:
    """Return events that differ in optional members, their order, and blanks. One value in 200 is garbage."""
    chance = random.Random(1)

    def varied(members: Sequence[str], optional: Sequence[str], comma: str) -> str:
        present = [*members, *(member for member in optional if chance.random() < 0.25)]
        chance.shuffle(present)
        return _object(present, comma)

    values = []
    for number in range(count):
        if number % _GARBAGE_EVERY == _GARBAGE_EVERY - 1:
            values.append(_GARBAGE[number // _GARBAGE_EVERY % len(_GARBAGE)])
            continue
        comma, ending = chance.choice((",", ",", ",", ", ")), chance.choice(("", "", "", "\n"))
        data = varied(_data(number), _OPTIONAL_DATA, comma)
        members = [*_envelope(number, start_ms + number), f'"data":{data}']
        values.append(varied(members, _OPTIONAL_ENVELOPE, comma) + ending)
    return [value.encode() for value in values]


def event_id(number: int) -> str:
    """Return an event's id. An odd factor keeps the ids distinct, and puts them in no order."""
    return f"{number * 0x9E3779B97F4A7C15 % (1 << 64):016x}"


def _envelope(number: int, at_ms: int) -> list[str]:
    time = datetime.fromtimestamp(at_ms / 1000, UTC).isoformat("T", "milliseconds").replace("+00:00", "Z")
    return [
        '"specversion":"1.0"',
        f'"id":"{event_id(number)}"',
        '"source":"api-gateway"',
        '"type":"prompt"',
        f'"subject":"k{number % 1_000:07}"',
        f'"time":"{time}"',
    ]


def _data(number: int) -> list[str]:
    return ['"model":"large-2"', f'"tokens":{number % 997}']


def _object(members: Sequence[str], comma: str = ",") -> str:
    return "{" + comma.join(members) + "}"
