"""Make the rows that a batch adds to the tables of an aggregate, as columns. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

from surecount.answers.view.batch import Batch
from surecount.answers.view.entries import COUNT, END, LATE, LATE_BY, START, Entry
from surecount.answers.view.output_columns import OutputColumns
from surecount.answers.view.records import Total
from surecount.history.outputs.measures import Part, is_mergeable
from surecount.history.outputs.total_columns import Column, TotalColumns


class NamedColumns(NamedTuple):
    """Some columns of a table, and their values."""

    names: Sequence[str]
    values: Sequence[Column]


def windows_of(entry: Entry, batch: Batch) -> NamedColumns:
    """What is added to each key and window. A statement of PostgreSQL may change a row only once, so none repeats."""
    pieces, repeated = [], _repeated(batch)
    merged: list[tuple[tuple[object, ...], Total]] = []
    for outputs in batch.ordinary():
        single = outputs
        if repeated:
            rows = []
            for row, (key, start, end) in enumerate(outputs.identities()):
                if (key, start, end) in repeated:
                    merged.append(((*key, start, end), outputs.totals.total(row)))
                else:
                    rows.append(row)
            single = outputs.only(rows)
        pieces.append([*single.key, single.starts, single.ends, *single.totals.columns(entry.sums, entry.parts)])
    if merged:
        pieces.append(_merged(entry, merged, entry.parts))
    values = [[*chain.from_iterable(column)] for column in zip(*pieces, strict=True)]
    return NamedColumns([*entry.key, *_window_names(entry, entry.parts)], values)


def all_keys_of(entry: Entry, batch: Batch) -> NamedColumns:
    """What is added to each window, over all keys."""
    parts = [part for part in entry.parts if is_mergeable(part)]
    totals = chain.from_iterable(map(OutputColumns.over_all_keys, batch.ordinary()))
    return NamedColumns(_window_names(entry, parts), _merged(entry, totals, parts))


def corrections_of(entry: Entry, batch: Batch) -> NamedColumns:
    """The single corrections and adjustments."""
    names = ["partition", "kafka_offset", *entry.key, START, END, COUNT, LATE_BY]
    names += [*entry.sums.values(), *entry.parts.values(), entry.partial, *entry.adjustment]
    rows = [
        (
            *at, *one.key, one.start, one.end, one.count, one.late_by_ms, *map(one.sums.get, entry.sums),
            *map(one.parts.get, entry.parts), one.is_partial,
            *((one.adjustment.id, one.adjustment.reason) if one.adjustment else (None, None)),
        )
        for *at, one in batch.corrections
    ]  # fmt: skip
    return NamedColumns(names, [*zip(*rows, strict=True)])


def _window_names(entry: Entry, parts: Iterable[Part]) -> list[str]:
    return [START, END, COUNT, LATE, entry.partial, *entry.sums.values(), *(entry.parts[part] for part in parts)]


def _repeated(batch: Batch) -> set[object]:
    """The keys and windows that have several outputs."""

    def identities() -> Iterable[object]:
        return chain.from_iterable(map(OutputColumns.identities, batch.ordinary()))

    # Hashes take much less memory, and mostly all differ.
    if len({*map(hash, identities())}) == sum(map(len, batch.ordinary())):
        return set()
    return {identity for identity, outputs in Counter(identities()).items() if outputs > 1}


def _merged(entry: Entry, totals: Iterable[tuple[tuple[object, ...], Total]], parts: Iterable[Part]) -> list[Column]:
    """Merge the totals that follow the same values. Returns the columns of these values, then those of the totals."""
    merged: dict[tuple[object, ...], Total] = {}
    for values, total in totals:
        if (known := merged.setdefault(values, total)) is not total:
            known.add(total)
    return [*zip(*merged, strict=True), *TotalColumns.of([*merged.values()]).columns(entry.sums, parts)]
