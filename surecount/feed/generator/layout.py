"""Write events as Kafka records: JSON objects, keys and headers with the fields that the pipeline names."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

import numpy as np

from surecount.feed.generator.domain import Domain
from surecount.feed.generator.field_types import NULL, reading, spot
from surecount.feed.generator.plan import Ints, Plan
from surecount.feed.generator.shapes import Shape, is_inside
from surecount.feed.generator.time_texts import time_texts
from surecount.feed.generator.values import of_keys, of_rounds
from surecount.model import spec

Path = tuple[str | int, ...]
Column = Callable[[Ints], Sequence[str | None]]
"""Makes a field's JSON texts for events; None leaves the field out."""
Envelope = dict[spec.Place, bytes | None]
"""The fields of a record outside of its value, as Kafka has them."""
T = TypeVar("T")

_TABLE = 100_000
_BYTE_ORDER_MARK = "\ufeff".encode()


class Layout:
    """Make the records of events from their numbers; event ids depend on the ``seed``.

    An optional field is left out or null in some events. With ``source.lenient``, values are spelled in several ways.
    """

    def __init__(self, plan: Plan, seed: int) -> None:
        self.plan = plan
        self.time = plan.spec.event_time
        self._seed = seed
        self.places = {spot(field): field.place for field in plan.spec.named}
        self.has_envelopes = any(place.kind != "value" for place in self.places.values())
        self._columns = [self._columns_of(shape) for shape in plan.shapes]
        self._templates = [
            _Template(
                {
                    self.places[name].parts: self._respelled(shape, name, column)
                    for name, column in columns.items()
                    if self.places[name].kind == "value"
                },
                has_gaps=bool(shape.nullable),
            )
            for shape, columns in zip(plan.shapes, self._columns, strict=True)
        ]
        self._message_keys = _by_table(self._message_key, plan.keys)

    def values(self, index: Ints) -> list[bytes]:
        """Return the JSON of each event."""
        values = self._by_shape(index, lambda shape, some: self._templates[shape].values(some))
        if self.plan.spec.lenient:
            for row in np.flatnonzero(_turns(index) % 101 == 1).tolist():
                values[row] = _BYTE_ORDER_MARK + values[row]
        return values

    def keys(self, index: Ints) -> list[bytes]:
        """Return a Kafka key for each event: the key fields of the first aggregate, joined by ``|``."""
        return self._message_keys(index % self.plan.keys)

    def envelopes(self, index: Ints) -> list[Envelope]:
        """Return the fields that the pipeline reads from Kafka's key, headers, topic and partition."""
        return self._by_shape(index, self._envelopes)

    def texts(self, event: int) -> dict[str, str]:
        """Return the JSON text of each field of one event by place, as it would be in the first shape."""
        index = np.array([event])
        texts = {name: column(index)[0] for name, column in self._columns[0].items()}
        return {name: text for name, text in texts.items() if text is not None}

    def envelope(self, event: int) -> Envelope:
        """Return the envelope that goes with :meth:`texts`."""
        return self._envelopes(0, np.array([event]))[0]

    def has_one_reading(self, name: str) -> bool:
        """Whether all fields at a place have the same type."""
        return len({reading(field) for field in self.plan.spec.named if spot(field) == name}) == 1

    def _by_shape(self, index: Ints, make: Callable[[int, Ints], list[T]]) -> list[T]:
        if len(self._columns) == 1:
            return make(0, index)
        shapes = self.plan.rounds(index) % len(self._columns)
        made = [iter(make(shape, index[shapes == shape])) for shape in range(len(self._columns))]
        return [next(made[shape]) for shape in shapes.tolist()]

    def _envelopes(self, shape: int, index: Ints) -> list[Envelope]:
        envelopes: list[Envelope] = [{} for _ in index]
        for name, column in self._columns[shape].items():
            if (place := self.places[name]).kind == "value":
                continue
            for envelope, text, turn in zip(envelopes, column(index), _turns(index).tolist(), strict=True):
                if text is not None and text != NULL:
                    envelope[place] = (json.loads(text) if text.startswith('"') else text).encode()
                elif turn % 2:
                    envelope[place] = None
        return envelopes

    def _columns_of(self, shape: Shape) -> dict[str, Column]:
        names = dict.fromkeys([*(name for name in self.plan.ids if name in shape.domains), *shape.domains])
        ordered = _written({self.places[name].parts: name for name in names if self.places[name].kind == "value"})[1]
        return {name: self._column(shape, name) for name in dict.fromkeys([*ordered, *names])}

    def _column(self, shape: Shape, name: str) -> Column:
        plan, domain = self.plan, shape.domains[name]
        if name in plan.ids:
            return self._id_column(domain)
        if name in plan.steady:
            return lambda index: time_texts(self.time, plan.times(index), _turns(index))
        if plan.follows_key(name):
            nullable = name in shape.nullable
            texts = _by_table(lambda numbers: of_keys(plan, domain, name, numbers, nullable=nullable), plan.keys)
            return lambda index: texts(index % plan.keys)
        if name in plan.factors or not plan.is_even:
            shapes, number = len(plan.shapes), plan.shapes.index(shape)
            by_turn = _by_table(
                lambda turns: of_rounds(plan, shape, name, turns * shapes + number), plan.period // shapes + 1
            )
            return lambda index: by_turn(plan.rounds(index) // shapes)
        samples = domain.samples()
        if name in shape.nullable:
            return lambda index: [None if event % 2 else samples[event // 2 % len(samples)] for event in index.tolist()]
        return lambda index: [samples[number] for number in (index % len(samples)).tolist()]

    def _id_column(self, domain: Domain) -> Column:
        """Make event ids from start time, seed and event number; the same run makes the same ids.

        Strings are START-SEED-EVENT. Integers are consecutive, from a random number that start and seed determine. Two
        runs of a billion events share an id with a probability below one in a billion.
        """
        plan = self.plan
        if not domain.limit:
            run = f"{plan.start_ms // 1_000:x}-{self._seed}-"
            if domain.excluded:
                return lambda index: [domain.text(domain.string(f"{run}{event}")) for event in index.tolist()]
            head = domain.text(domain.string(run))[:-1]
            return lambda index: [f'{head}{event}"' for event in index.tolist()]
        lowest, highest = domain.first(plan.events), int(domain.high) - plan.events - len(domain.excluded) + 1
        first = int(np.random.default_rng((plan.start_ms, self._seed)).integers(lowest, highest, endpoint=True))
        return lambda index: [*map(str, domain.integers(first, index.tolist()))]

    def _respelled(self, shape: Shape, name: str, column: Column) -> Column:
        """Vary how a field's values are written, without changing what they mean."""
        data, kind = self.plan.spec, shape.domains[name].type
        is_text_time = self.time.is_text and name in self.plan.steady and name not in self.plan.ids
        lenient = data.lenient and self.has_one_reading(name) and not is_text_time
        if not lenient and (self.plan.is_even or name not in shape.nullable):
            return column
        nulls: list[str | None] = [*kind.nulls] if lenient else [NULL]
        # To leave a field out may take the object with it, whose existence a condition asks for.
        if not any(is_inside(self.places[name], place) for place in self.places.values()):
            nulls.append(None)

        def respelled(index: Ints) -> list[str | None]:
            texts = []
            for text, turn in zip(column(index), _turns(index).tolist(), strict=True):
                ways = nulls if text is None or text == NULL else kind.spellings(text) if lenient else (text,)
                texts.append(ways[turn % len(ways)])
            return texts

        return respelled

    def _message_key(self, numbers: Ints) -> list[bytes]:
        plan = self.plan
        names = [name for name in map(spot, plan.spec.aggregates[0].key) if plan.domains[name].size]
        columns = [of_keys(plan, plan.domains[name], name, numbers) for name in names] or [[*map(str, numbers)]]
        return ["|".join(text.strip('"') for text in row).encode() for row in zip(*columns, strict=True)]


def _turns(index: Ints) -> Ints:
    """Return numbers to choose spellings by, which do not repeat with keys or rounds."""
    turns: Ints = index + index // 7 + index // 1_009
    return turns


class _Template:
    """A JSON object with a placeholder for each column. With ``has_gaps``, events may leave columns out."""

    def __init__(self, columns: Mapping[Path, Column], *, has_gaps: bool) -> None:
        self._text, self._paths = _written({path: path for path in columns})
        self._columns = [columns[path] for path in self._paths]
        self._has_gaps = has_gaps
        self._shorter: dict[tuple[bool, ...], str] = {}

    def values(self, index: Ints) -> list[bytes]:
        """Return the JSON objects of some events."""
        rows = zip(*(column(index) for column in self._columns), strict=True) if self._columns else [()] * len(index)
        if not self._has_gaps:
            return [(self._text % row).encode() for row in rows]
        return [self._with_gaps(row).encode() for row in rows]

    def _with_gaps(self, row: tuple[str | None, ...]) -> str:
        there = tuple(text is not None for text in row)
        if there not in self._shorter:
            paths = [path for path, is_there in zip(self._paths, there, strict=True) if is_there]
            self._shorter[there] = _written(dict.fromkeys(paths))[0]
        return self._shorter[there] % tuple(text for text in row if text is not None)


def _by_table[T](make: Callable[[Ints], list[T]], size: int) -> Callable[[Ints], list[T]]:
    """Cache ``make`` for all numbers below ``size``, unless there are too many; this is 5 times as fast."""
    if size > _TABLE:
        return make
    table = make(np.arange(size, dtype=np.int64))
    return lambda numbers: list(map(table.__getitem__, numbers.tolist()))


def _written[T](fields: Mapping[Path, T]) -> tuple[str, list[T]]:
    """Return a JSON object with ``%s`` for each field, and the mapping's values in the order of these."""
    # JSON escapes a NUL in a name, so it can mark the fields.
    text = render([(path, f"\0{number}\0") for number, path in enumerate(fields)]).replace("%", "%%")
    values = [*fields.values()]
    return re.sub("\0[0-9]+\0", "%s", text), [values[int(number)] for number in text.split("\0")[1::2]]


def render(fields: Sequence[tuple[Path, str]]) -> str:
    """Write a JSON object of (path, JSON text) pairs; duplicate paths are kept. Arrays are filled up with null."""
    members: list[tuple[str | int, str]] = []
    for name in dict.fromkeys(parts[0] for parts, _ in fields):
        members += [(name, text) for parts, text in fields if parts == (name,)]
        if inner := [(parts[1:], text) for parts, text in fields if parts[0] == name and len(parts) > 1]:
            members.append((name, render(inner)))
    if items := {name: text for name, text in members if isinstance(name, int)}:
        return "[" + ",".join(items.get(number, NULL) for number in range(max(items) + 1)) + "]"
    return "{" + ",".join(f"{json.dumps(name, ensure_ascii=False)}:{text}" for name, text in members) + "}"
