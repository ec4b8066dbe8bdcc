"""Hold the rows of an answer against the model."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from tests.simulation.histories.model import FIGURES, Model
from tests.simulation.histories.rules import ADDED, Event, iso, ms_of

Row = dict[str, Any]


def figure_of(row: Row, figure: str) -> Any:
    kind, _, field = figure.partition(".")
    return (row.get(kind) or {}).get(field) if field else row[kind]


def has_marks(row: Row) -> bool:
    return bool({"partial", "lower_bound", "unsettled"} & row.keys())


def wrong_rows(model: Model, aggregate: str, rows: Iterable[Row], begin: int, end: int) -> Iterator[tuple[int, str]]:
    """Yield the start of each window whose row is missing, surplus or wrong, and a text."""
    cells = model.cells(aggregate, begin, end)
    for row in rows:
        start, key = cell = ms_of(row["start"]), (*row["key"].values(),)
        if (events := cells.pop(cell, None)) is None:
            yield start, f"{aggregate} has a surplus row: {row}"
            continue
        for problem in _problems(model, aggregate, start, row, events):
            yield start, f"{aggregate} {iso(start)} {key}: {problem}; the row is {row}"
    for (start, key), events in cells.items():
        yield start, f"{aggregate} {iso(start)} {key} has no row for {' '.join(event['id'] for event in events)}"


def unmarked_rows(model: Model, rows: Iterable[Row], begin: int, end: int) -> Iterator[Row]:
    """Yield the rows of the added aggregate that lack events from before it, and are not partial."""
    due, counted = model.cells("large", begin, end, due=True), model.counted["large"]
    for row in rows:
        start, _ = cell = ms_of(row["start"]), (*row["key"].values(),)
        lacks = any(
            one["ts"] < model.added_ms.get("large", -1) and one["id"] not in counted for one in due.get(cell, ())
        )
        if lacks and model.may_be_partial("large", start) and not row.get("partial"):
            yield row


def _problems(model: Model, aggregate: str, start: int, row: Row, events: list[Event]) -> Iterator[str]:
    window, may_be_partial = (aggregate, start), model.may_be_partial(aggregate, start)
    causes = {
        "partial": may_be_partial,
        "unsettled": window in model.amended,
        "lower_bound": window in model.beyond_sets,
    }
    yield from (f"nothing explains the mark {mark}" for mark, cause in causes.items() if row.get(mark) and not cause)
    is_all_partial = row.get("partial") and "partial_measures" not in row
    for figure in model.rules.figures(aggregate):
        kind, _, field = figure.replace("_of", "").partition(".")
        marks = {
            mark
            for mark in ("unsettled", "lower_bound", "partial_measures")
            if field in row.get(mark, {}).get(kind, ())
        }
        if figure in ADDED and is_all_partial and start <= model.added_ms.get(aggregate, -1):
            marks.add("partial")
        found, expected = figure_of(row, figure), FIGURES[figure](events)
        if marks == {"lower_bound"}:
            is_right = found <= expected
        elif figure == "latest.user" and not marks:
            is_right = model.may_be_latest(found, events)
        else:
            is_right = found == expected or marks or (found is None and figure in ADDED and may_be_partial)
        if not is_right:
            yield f"{figure} is {found} for {expected}, of {' '.join(event['id'] for event in events)}"
