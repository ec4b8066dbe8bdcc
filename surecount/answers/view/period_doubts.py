"""Why the adjustments of a period are not all that billing needs. Each doubt has a code, and a note with its cure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import count, groupby
from operator import itemgetter
from typing import Any, NamedTuple

from surecount._util.sorting import Sorted
from surecount._util.wording import agreeing, plural
from surecount.answers.view.period_store import key_of
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Close, Span
from surecount.history.outputs.measures import KINDS
from surecount.history.periods import rows
from surecount.history.periods.bounds import shown
from surecount.model.spec import Aggregate

CUT = "cut"
ROWS_GONE = "rows_gone"
INEXACT = "inexact"
OPEN_REJECTS = "open_rejects"
REJECTS_GONE = "rejects_gone"
CODES = (CUT, ROWS_GONE, INEXACT, OPEN_REJECTS, REJECTS_GONE)
_NO_ENTRY = -1


class ListDoubt(NamedTuple):
    """One of :data:`CODES`, and what it means here."""

    code: str
    note: str


type MarkedRow = tuple[bytes, int, int, bool, list[int], list[str]]
"""A row's key and window, the number of its entry, and its own number. Then whether it has new measures, its offsets,
and its marks. A late correction has no entry, and its partition and offset. An adjustment's measures replace the
corrections before its offsets."""


class Inexact(NamedTuple):
    """What is left after all rows.

    - ``marks``: by mark, the number of rows that no later adjustment has replaced.
    - ``without_measures``: the keys and windows whose last adjustment lacks the new measures, like each from the view.
    """

    marks: Counter[str]
    without_measures: int


class Marks:
    """Finds the keys and windows whose measures are not exact after all rows of one generation, in any order."""

    def __init__(self, aggregate: Aggregate, changes: Sorted[MarkedRow]) -> None:
        self._has_replaced = any(not KINDS[measure.kind].is_additive for measure in aggregate.measures)
        self._changes = changes
        self._numbers = count()

    def add(self, row: Mapping[str, Any]) -> None:
        """Add a late correction or an adjustment."""
        if (adjustment := row.get("adjustment")) is not None:
            entry = int(adjustment["id"].rpartition("-")[2])
            offsets = [*adjustment.get("as_of", {}).get("corrections", ())]
            marks = _marks_of(adjustment.get("total", {}))
            self._changes.extend([(_window_of(row), entry, next(self._numbers), "total" in adjustment, offsets, marks)])
        elif marks := _marks_of(row):
            offsets = [row["partition"], row["offset"]]
            self._changes.extend([(_window_of(row), _NO_ENTRY, next(self._numbers), False, offsets, marks)])

    def inexact(self) -> Inexact:
        """Judge each key and window by its last adjustment, and the corrections after that."""
        numbers: Counter[str] = Counter()
        without_measures = 0
        for _, of_window in groupby(self._changes, itemgetter(0)):
            changes = [*of_window]
            _, entry, _, has_measures, as_of, marks = max(changes, key=itemgetter(1))
            if entry == _NO_ENTRY:
                as_of = []
            else:
                numbers.update(marks)
                without_measures += self._has_replaced and not has_measures
            for *_, (partition, offset), marks in (change for change in changes if change[1] == _NO_ENTRY):
                if partition >= len(as_of) or offset >= as_of[partition]:
                    numbers.update(marks)
        return Inexact(numbers, without_measures)


def _marks_of(total: Mapping[str, Any]) -> list[str]:
    return [mark for mark in rows.MARKS if total.get(mark)]


def _window_of(row: Mapping[str, Any]) -> bytes:
    return rows.dumps([rows.ms_of(row["start"]), [*key_of(row["key"]).items()]])


def of_cut(listed: int, whole: int) -> Iterator[ListDoubt]:
    """A page of the list."""
    if listed < whole:
        yield ListDoubt(CUT, f"the list is cut: it has {listed:,} of {plural(whole, 'rows')}; the totals include all")


def of_lost_rows(close: Close, problem: str | None) -> Iterator[ListDoubt]:
    """A list that nobody can make whole."""
    if problem is not None:
        yield ListDoubt(ROWS_GONE, f"the list may be incomplete: {problem}; {_settle_by_totals(close)}")


def of_marks(close: Close, span: Span, marks: Marks) -> Iterator[ListDoubt]:
    """The measures that are only bounds, or unknown."""
    remaining, number = marks.inexact()
    if remaining:
        note = f"the list is not exact, as rows have marks: {_listed(remaining)}"
        yield ListDoubt(INEXACT, f"{note}; `{recount_command(span, close.zone)}` adds exact ones")
    if number:
        note = f"the new min, max, latest or distinct of {plural(number, 'rows')} is unknown"
        yield ListDoubt(INEXACT, f"{note}; {_settle_by_totals(close)}")


def of_open_rejects(close: Close, span: Span, reasons: Counter[str], *, has_key: bool) -> Iterator[ListDoubt]:
    """The records that came after the close, and that are in no number."""
    if not (number := reasons.total()):
        return
    replays = []
    if number > reasons[BEYOND_HORIZON]:
        replays.append("`surecount rejects replay PIPELINE`, once the rules accept them")
    if reasons[BEYOND_HORIZON]:
        replays.append(f"`surecount rejects replay PIPELINE --reason {BEYOND_HORIZON}`")
    whose = "this key or an unreadable one" if has_key else "any key"
    yield ListDoubt(
        OPEN_REJECTS,
        f"{plural(number, 'rejects')} of these windows, of {whose}, came after the close, and "
        f"{agreeing(number, 'are')} in no number: {_listed(reasons)}; to count them, run {' and '.join(replays)}, or "
        f"`{recount_command(span, close.zone)}`; to write them off, run `{_dismissal(close)}`",
    )


def of_unread_rejects(why: str) -> ListDoubt:
    """Rejects whose event times cannot be read here, as without the pipeline's functions."""
    return ListDoubt(OPEN_REJECTS, f"rejects came after the close, and may belong to the period: {why}")


def of_deleted_rejects(close: Close, span: Span) -> ListDoubt:
    """Nobody knows whether a deleted reject was an open one of the period."""
    return ListDoubt(
        REJECTS_GONE,
        "Kafka has deleted rejects that came after the close, and some may have been usage of the period; "
        f"`{recount_command(span, close.zone)}` counts those that are valid, if Kafka has the raw records; "
        f"then `{_dismissal(close)}` writes the others off",
    )


def _dismissal(close: Close) -> str:
    times = f"--from {shown(close.begin, close.zone)} --to {shown(close.end, close.zone)}"
    return f"surecount rejects dismiss PIPELINE --note TEXT {times}"


def _listed(numbers: Mapping[str, int]) -> str:
    return ", ".join(f"{number:,} {name}" for name, number in sorted(numbers.items()))


def _settle_by_totals(close: Close) -> str:
    command = f"surecount close PIPELINE --from {to_rfc3339(close.begin)} --to {to_rfc3339(close.end)} --name NAME"
    return (
        "to see all that has changed, compare `surecount query` with `surecount query --period`; to settle by totals, "
        f"run `{command}`, bill that statement less all that you have billed for {close.name}, and from then on "
        "settle the adjustments of the new period only"
    )
