"""Compare what readers have acknowledged with the statement of a period and its adjustments."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from itertools import groupby
from typing import Any, NamedTuple

from surecount._util.sorting import Sorted
from surecount.answers.outbox import items
from surecount.answers.outbox.items import at_of, sums_of
from surecount.answers.outbox.state import ReaderState
from surecount.answers.outbox.topic import ITEMS, OutboxTopic
from surecount.answers.view.answers import Answers
from surecount.answers.view.period_store import lines_of
from surecount.answers.view.periods import Periods
from surecount.answers.view.stored_totals import EMPTIED, digest_of
from surecount.history.journal.entries import Close
from surecount.history.journal.parts import read_statement
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import format_ms, moment
from surecount.history.periods.shapes import aggregate_of
from surecount.model.config import Pipeline
from surecount.model.spec import DAY_MS

EXAMPLES = 20
_BILLED, _TOLD = 0, 1

_Line = tuple[str, str, int, int, str]
"""Start, digest of key and window, ``_BILLED`` or ``_TOLD``, the offset of an item, and the row or item as JSON."""


class PeriodComparison(NamedTuple):
    """The number of keys and windows that were compared, and that differ. ``examples`` has the first that differ.

    ``doubt`` says why the statement and its adjustments are not all there is.
    """

    rows: int
    differing: int
    examples: list[dict[str, Any]]
    doubt: str | None

    @property
    def is_equal(self) -> bool:
        """Whether the reader is known to have all of the period."""
        return not (self.differing or self.doubt)


def concerns(close: Close, state: ReaderState) -> bool:
    """Whether a period has a reader's aggregate, and had not ended when the reader began."""
    return state.aggregate in close.aggregates and state.since < format_ms(close.end)


def compare(pipeline: Pipeline, close: Close, state: ReaderState) -> PeriodComparison:
    """Compare the count and the sums of each key and window. It reads the topic, and not its index."""
    sums = [field.name for field in aggregate_of(state.aggregate, close.aggregates[state.aggregate]).sums]
    with (
        closing(Periods(Answers(pipeline))) as periods,
        closing(OutboxTopic(pipeline)) as topic,
        Sorted[_Line]() as lines,
    ):
        query = periods.parse(close.name, state.aggregate)
        statement = lines_of(query.aggregate, read_statement(pipeline, close))
        lines.extend(_billed(map(json.loads, statement)))
        with periods.adjustments(close.name, replace(query, limit=1 << 62)) as listed:
            lines.extend(_billed(listed.rows()))
            # Open rejects and inexact measures are missing on both sides alike.
            doubt = "; ".join(listed.answer.notes) if "rows_gone" in listed.answer.doubts else None
        lines.extend(_told(pipeline, topic, close, state.name))
        # After the items, since the reader may be running. Then the state knows the batch of each.
        state = topic.state(state.name) or state

        rows, differing, examples = 0, 0, list[dict[str, Any]]()
        for _, same in groupby(lines, lambda line: line[:2]):
            rows += 1
            if difference := _difference(same, state, sums):
                differing += 1
                examples += [difference] if differing <= EXAMPLES else []
    return PeriodComparison(rows, differing, examples, doubt)


def _billed(rows: Iterable[dict[str, Any]]) -> Iterator[_Line]:
    for row in rows:
        at = at_of(row["key"], moment(row["start"]), moment(row["end"]))
        yield at[1], digest_of(at), _BILLED, 0, json.dumps(row, default=float)


def _told(pipeline: Pipeline, topic: OutboxTopic, close: Close, name: str) -> Iterator[_Line]:
    _, end = topic.decided(ITEMS)
    # No item is older than the events that the job takes for its window.
    begin = topic.offset_at(close.begin - pipeline.source.max_ahead - DAY_MS)
    first, last = (f"{name}/{format_ms(ms)}".encode() for ms in (close.begin, close.end))
    for record in topic.records(ITEMS, end if begin is None else begin, end):
        if first <= (key := record.key() or b"") < last:
            _, start, digest = key.decode().split("/")
            yield start, digest, _TOLD, record.offset() or 0, (record.value() or b"").decode()


def _difference(lines: Iterable[_Line], state: ReaderState, sums: Sequence[str]) -> dict[str, Any] | None:
    """Describe a key and window, unless both sides agree."""
    billed = told = EMPTIED
    for _, _, side, _, content in lines:
        row = json.loads(content)
        if side == _BILLED:
            billed = billed.joined(sums_of(row))
        else:
            is_acknowledged = items.place_of(items.read(content)) < (state.batch_ms, state.acked)
            told = sums_of(row["after" if is_acknowledged else "before"])
    billed, told = (Total(one.count, 0, {name: one.sums.get(name, 0) for name in sums}) for one in (billed, told))
    if billed.count == told.count and all(billed.agrees(told, measure) for measure in billed.values):
        return None
    window = {"key": row["key"], "start": moment(row["start"]), "end": moment(row["end"])}
    return window | {"told": told.differences(), "period": billed.differences()}
