"""Exact: no row of a period is an estimate. Pure.

Any mark on a row is a doubt. One that this module does not know is a doubt, too, and its name is its code.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from surecount.history.evidence.doubts import Doubt
from surecount.history.journal.advice import SETTLE
from surecount.history.journal.entries import Span
from surecount.model.refusals import LOWER_BOUND, PARTIAL, UNSETTLED

Marked = Mapping[str, Mapping[str, int]]
"""By aggregate, the number of rows with each mark."""
RecountFix = Callable[[Sequence[Span]], str]
"""Names the recount of some windows, or says why there is none."""

_CODE_OF_MARK = {"partial_measures": PARTIAL, "without_sum": PARTIAL}
_PROBLEMS = {
    UNSETTLED: "a min, max, latest or distinct of {names} is unsettled, and may be wrong",
    PARTIAL: "rows of {names} are marked as partial",
    LOWER_BOUND: "a distinct count of {names} is only a lower bound, as records came very late",
}


def code_of(mark: str) -> str:
    """The code that accepts rows with a mark."""
    return _CODE_OF_MARK.get(mark, mark)


def doubts(
    spans: Sequence[Span], marked: Marked, unsettled: Sequence[Span], recount_fix: RecountFix
) -> Iterator[Doubt]:
    """One doubt for each kind of mark in the windows of a period.

    ``unsettled`` are those of its windows that the journal knows to be so, whatever their rows say. A recount replaces
    each row that has a mark, so it is the cure for all kinds.
    """
    windows_by_code: dict[str, list[Span]] = {UNSETTLED: [*unsettled]}
    for span in spans:
        for mark, rows in sorted(marked.get(span.aggregate, {}).items()):
            if rows:
                windows_by_code.setdefault(code_of(mark), []).append(span)
    for code, windows in windows_by_code.items():
        if not windows:
            continue
        names = ", ".join(sorted({span.aggregate for span in windows}))
        problem = _PROBLEMS.get(code, "rows of {names} are marked as {code}").format(names=names, code=code)
        fix = recount_fix(windows)
        if code == UNSETTLED:
            fix = f"`{SETTLE}` says why, and queries mark the rows; {fix}"
        yield Doubt(code, problem, fix)
