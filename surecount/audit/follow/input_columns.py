"""Judge input records, and return the accepted ones as columns.

Records of a known layout are judged at once, all others one by one, by the complete rules.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.follow import wide_ints
from surecount.audit.follow.json_layout import Block, FieldFormat, Layout, Mask, Path, Texts
from surecount.audit.follow.layouts import Fields, Layouts, chosen
from surecount.audit.follow.wide_ints import Digits, Ints
from surecount.audit.records import rules
from surecount.audit.records.truth import Truth

if TYPE_CHECKING:
    from surecount.config import Pipeline
    from surecount.engine.spec import Field

# Times in seconds are multiplied by 1,000.
_MAX_TIME = 10**15


class Accepted(NamedTuple):
    """Accepted records: their event times in ms, and the fields that are in keys or are summed, by path."""

    times: Ints
    keys: Mapping[str, pa.Array]
    sums: Mapping[str, Digits]


@dataclass
class Judged:
    """The verdicts on some records.

    - ``accepted``: the accepted ones, in any order
    - ``rejected``: the reasons of the rejected ones, by their numbers
    - ``clocks``: for each record its event time, or its Kafka timestamp if it is rejected
    """

    clocks: Ints
    accepted: list[Accepted] = field(default_factory=list)
    rejected: dict[int, str] = field(default_factory=dict)


class InputReader:
    """Judges the records that a job read with one version of its configuration."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._truth = Truth(pipeline)
        self._spec = spec = pipeline.aggregate_spec()
        self._keys = {one.path: one for aggregate in spec.aggregates for one in aggregate.key}
        self._sums = {one.path: one for aggregate in spec.aggregates for one in aggregate.sums}
        fields = (*spec.fields, *spec.optional)
        self._first_field = rules.first_field(spec)
        self._at = {one.path: self._first_field + index for index, one in enumerate(spec.fields)}
        self._limits = [(fields[limit.column], limit) for limit in rules.limits(spec)]
        self._formats: dict[Path, FieldFormat] = {one.parts: _format(one) for one in fields}
        # Floats are left to the complete rules, and so is what a user's function decodes.
        self._has_layouts = spec.decode is None and all(one.type != "float" for one in fields)
        self._layouts: Layouts[None] = Layouts()

    def judge(self, values: Sequence[bytes | None], timestamps_ms: Sequence[int]) -> Judged:
        """Judge records by their values and Kafka timestamps."""
        stamps = np.fromiter(timestamps_ms, np.int64, len(values))
        judged = Judged(stamps.copy())
        rest: Sequence[int] = range(len(values))
        if self._has_layouts and values:
            block = Block([value or b"" for value in values] if None in values else values)  # type: ignore[arg-type]

            def learn(number: int) -> tuple[Layout, None] | None:
                value = values[number]
                if value is None or isinstance(self._truth.judge(value, timestamps_ms[number]), str):
                    return None
                layout = Layout.of(value, self._formats)
                return None if layout is None else (layout, None)

            def take(_: None, rows: Ints, fields: Fields) -> Ints:
                return self._take(block, rows, fields, stamps, judged)

            rest = self._layouts.read(block, learn, take).tolist()
        if rest:
            self._judge_others(rest, values, timestamps_ms, judged)
        return judged

    def _take(self, block: Block, rows: Ints, fields: Fields, stamps: Ints, judged: Judged) -> Ints:
        """Accept the records that are certainly valid, and return their numbers."""
        times, valid = self._times(block, fields, stamps[rows])
        valid &= block.lengths[rows] <= self._spec.max_value_bytes
        for checked, limit in self._limits:
            if (column := fields.get(checked.parts)) is not None:
                valid &= _passes(block, column, limit)
        if not valid.all():
            rows, times, fields = rows[valid], times[valid], chosen(fields, valid)
        judged.clocks[rows] = times
        keys = {path: _key(block, fields[one.parts]) for path, one in self._keys.items()}
        sums = {path: wide_ints.of_int64(fields[one.parts]) for path, one in self._sums.items()}
        judged.accepted.append(Accepted(times, keys, sums))
        return rows

    def _times(self, block: Block, fields: Fields, stamps: Ints) -> tuple[Ints, Mask]:
        """Event times in ms, and whether each is certainly valid."""
        event_time = self._spec.event_time
        is_stamped = (stamps >= rules.MIN_KAFKA_MS) & (stamps <= rules.MAX_EVENT_TIME_MS)
        if event_time.field is None:
            return stamps, is_stamped
        column = fields[event_time.field.parts]
        if isinstance(column, Texts):
            times, valid = block.rfc3339(column)
        else:
            valid = (column >= 0) & (column < _MAX_TIME if event_time.unit == "s" else True)
            times = np.asarray(rules.to_ms(column, event_time.unit))
        valid &= (times >= 0) & (times <= rules.MAX_EVENT_TIME_MS)
        ahead = times - stamps
        agrees = (ahead >= -rules.FAR_MS) & (ahead <= self._spec.max_ahead_ms)
        return times, valid & np.where(is_stamped, agrees, times >= rules.MIN_KAFKA_MS)

    def _judge_others(
        self, rows: Sequence[int], values: Sequence[bytes | None], timestamps_ms: Sequence[int], judged: Judged
    ) -> None:
        """Judge records by the complete rules."""
        verdicts = self._truth.judge_all([values[row] for row in rows], [timestamps_ms[row] for row in rows])
        judged.rejected.update(
            (row, verdict) for row, verdict in zip(rows, verdicts, strict=True) if isinstance(verdict, str)
        )
        numbers = [row for row in rows if row not in judged.rejected]
        if accepted := [verdict for verdict in verdicts if not isinstance(verdict, str)]:
            found = self.columns(accepted)
            judged.clocks[numbers] = found.times
            judged.accepted.append(found)

    def columns(self, rows: Sequence[rules.Row]) -> Accepted:
        """Return accepted records as columns."""
        return Accepted(
            np.fromiter((row[0] for row in rows), np.int64, len(rows)),
            {path: key_column(one, [row[self._at[path]] for row in rows]) for path, one in self._keys.items()},
            {path: wide_ints.of_ints([row[self._at[path]] for row in rows]) for path in self._sums},
        )


def key_column(key: Field, values: Sequence[Any]) -> pa.Array:
    """Return the values of a key field as an Arrow array."""
    if key.type == "string":
        return pa.array([value.encode() for value in values], pa.binary())
    return pa.array(values, pa.int64())


def _format(one: Field) -> FieldFormat:
    match one.type:
        case "string":
            return FieldFormat("text")
        case "decimal":
            return FieldFormat("decimal", one.scale)
    return FieldFormat("int")


def _key(block: Block, column: Any) -> pa.Array:
    return block.texts(column) if isinstance(column, Texts) else pa.array(column)


def _passes(block: Block, column: Any, limit: rules.Limits) -> Mask:
    """Whether values are within a check's bounds."""
    if isinstance(column, Texts):
        allowed = [str(value).encode() for value in limit.allowed or ()]
        return pc.is_in(block.texts(column), pa.array(allowed, pa.binary())).to_numpy(zero_copy_only=False)  # type: ignore[no-any-return]
    passes = np.ones(len(column), bool)
    if limit.low is not None:
        passes &= column >= limit.low
    if limit.high is not None:
        passes &= column <= limit.high
    if limit.allowed is not None:
        passes &= np.isin(column, [value for value in limit.allowed if isinstance(value, int) and abs(value) < 1 << 62])
    return passes
