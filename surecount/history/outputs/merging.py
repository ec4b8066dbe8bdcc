"""Merge the outputs of a key and window, in any order.

Its numbers are the total of the newest adjustment that has one, merged with the outputs since. Without such a total,
they are its results and corrections, plus the differences of its adjustments. See docs/contracts/adjustments.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from surecount.history.outputs.measures import (
    KINDS,
    LOWER_BOUND,
    MARKS,
    PARTIAL_MEASURES,
    Name,
    Parts,
    unsettled_of,
)
from surecount.history.outputs.parsing import Adjustment, Parsed, parse, read_output
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import double, rounding_of


class Output(NamedTuple):
    """A result, or a record of the corrections topic."""

    is_correction: bool
    partition: int
    offset: int
    value: bytes


class Correction(NamedTuple):
    """A record of the corrections topic, without the total of an adjustment. ``adjustment`` is the id, if it is one."""

    partition: int
    offset: int
    late_by_ms: int
    adjustment: str | None
    total: Total


@dataclass(slots=True)
class Merging:
    """What has to be kept of a key and window, besides its corrections.

    - ``ordinary``: its results and ordinary corrections, merged; None before the first one.
    - ``newest``: the newest adjustment that has a total.
    - ``results``: single results, by partition and offset.
    """

    ordinary: Total | None = None
    newest: Adjustment | None = None
    results: dict[tuple[int, int], Total] = field(default_factory=dict)

    def take(self, partition: int, offset: int, output: Parsed, *, is_merged: bool = False) -> None:
        """Take note of an output. ``is_merged`` if ``ordinary`` has it already."""
        total, late_by_ms, adjustment = output
        if adjustment is not None:
            if adjustment.total and (self.newest is None or adjustment.number > self.newest.number):
                self.newest = adjustment
            return
        if not is_merged:
            self.ordinary = total if self.ordinary is None else self.ordinary.plus(total)
        if late_by_ms is None:
            self.results[partition, offset] = total

    def total(self, corrections: Sequence[Correction], kept_ms: int) -> Total | None:
        """The total, given all corrections and adjustments. None if there are only adjustments without a total.

        ``kept_ms`` is how long the job keeps the sets of distinct values after the window's end.
        """
        later = [one for one in corrections if self.is_later(one)]
        if self.newest is None:
            row = self.ordinary
        else:
            row = self.newest.total
            assert row is not None
            ordinary = [(one, 0) for one in self.later_results().values()]
            ordinary += [(_not_partial(one.total), one.late_by_ms) for one in later if not one.adjustment]
            for total, late_by_ms in ordinary:
                more = _unsettled(total) if late_by_ms <= kept_ms else total
                # An empty total has no record that could lack a measure.
                row = row.plus(more) if row.count else more.changed_by(row)
        if row is None:
            return None
        for one in later:
            if one.adjustment:
                row = row.changed_by(one.total)
        return Total(row.count, sum(one.total.count for one in corrections), row.sums, row.is_partial, row.parts)

    def is_later(self, correction: Correction) -> bool:
        """Whether the newest total lacks a correction."""
        if self.newest is None:
            return True
        is_after = _is_from(self.newest.corrections, correction.partition, correction.offset)
        return is_after and correction.adjustment != self.newest.id

    def later_results(self) -> dict[tuple[int, int], Total]:
        """The results that the newest total lacks."""
        offsets = self.newest.results if self.newest else ()
        return {at: total for at, total in self.results.items() if _is_from(offsets, *at)}


@dataclass(slots=True)
class Merged:
    """All outputs of a key and window.

    - ``added``: the count, sums and averages that a consumer has who only adds up.
    - ``late``: the part of the count that came from the corrections topic.
    - ``is_open``: it has only adjustments without a total so far, and so is in no answer.
    - ``replaced_by``: the id of the newest adjustment that has a total.
    - ``lacking``: the values of the measures that only some outputs have. ``total`` leaves them out.
    """

    total: Total
    added: Total
    late: int
    is_open: bool
    replaced_by: str | None = None
    lacking: dict[Name, Any] = field(default_factory=dict)


def merge(outputs: Iterable[Output], kept_ms: int, decimals: Collection[str] = ()) -> Merged:
    """Merge the outputs of a key and window. ``decimals`` are the fields of that type. Raises as ``read_output``."""
    read = [(output.partition, output.offset, read_output(parse(output.value))) for output in outputs]
    return merge_parsed(read, kept_ms, decimals)


def merge_parsed(outputs: Sequence[tuple[int, int, Parsed]], kept_ms: int, decimals: Collection[str] = ()) -> Merged:
    """Merge outputs, each after its partition and offset."""
    if len(outputs) == 1 and outputs[0][2][2] is None:
        total = outputs[0][2][0]
        return Merged(total, total, total.late, False)
    merging, corrections = Merging(), []
    added = since = nothing = Total(0, 0, {})
    for partition, offset, output in outputs:
        merging.take(partition, offset, output)
        part, late_by_ms, adjustment = output
        if late_by_ms is not None:
            corrections.append(Correction(partition, offset, late_by_ms, adjustment.id if adjustment else None, part))
        added = added.joined(part)
    whole = merging.total(corrections, kept_ms)
    for part in (*merging.later_results().values(), *(one.total for one in corrections if merging.is_later(one))):
        since = since.joined(part)
    total = (whole or added).with_decimals(decimals)
    total.sums, total.parts = _as_rounded(total.sums, added.sums), _as_rounded(total.parts, added.parts)
    left_out = since.values.keys() - total.values.keys() - since.unsettled
    lacking = {name: since.values[name] for name in left_out}
    replaced_by = merging.newest.id if merging.newest else None
    return Merged(total, added.minus(nothing), added.late, whole is None, replaced_by, lacking)


def _as_rounded(values: Any, added: Any) -> Any:
    """A void computes its total from the outputs before it. So a sum may be off by the rounding of all outputs."""
    rounded = {at: rounding for at, value in added.items() if (rounding := rounding_of(value)) and at in values}
    return values | {at: double(values[at], max(rounded[at], rounding_of(values[at]) or 0.0)) for at in rounded}


def _not_partial(total: Total) -> Total:
    """The job marks each correction of a window that began before an upgrade. Only the total knows if that holds."""
    marks = MARKS[PARTIAL_MEASURES].values()
    parts = {at: value for at, value in total.parts.items() if at[0] not in marks}
    return replace(total, is_partial=False, parts=parts)


def _unsettled(total: Total) -> Total:
    """Mark the distinct counts of an output after a total. The job has counted by its own sets, not the total's."""
    counted = [(role, name) for role, name in total.parts if role in KINDS and not KINDS[role].is_mergeable]
    marks: Parts = {
        (unsettled_of(kind), name): True for kind, name in counted if not total.parts.get((LOWER_BOUND, name))
    }
    return replace(total, parts={**total.parts, **marks})


def _is_from(offsets: Sequence[int], partition: int, offset: int) -> bool:
    return partition >= len(offsets) or offset >= offsets[partition]
