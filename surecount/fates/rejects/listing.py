"""List and count rejects, for ``surecount rejects`` and ``Client``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from surecount.fates.rejects.field_texts import field_texts
from surecount.fates.rejects.open_items import OPEN, Item, OpenItems, items_in
from surecount.fates.rejects.reading import check_reasons, no_progress
from surecount.fates.rejects.states import State
from surecount.fates.rejects.table import RejectTable, Selection
from surecount.history.journal.reading import read_journal
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

_COUNTS = "SELECT reason, job, pathway, state, count(*) FROM items GROUP BY ALL"


@contextmanager
def selected(
    pipeline: Pipeline,
    selection: Selection,
    history: History,
    on_note: Callable[[str], object],
    on_progress: OnProgress = no_progress,
) -> Iterator[RejectTable | None]:
    """Decide on the selected rejects, and then say if some of the open ones may be settled. Raises SurecountError."""
    check_reasons(selection.reasons)
    items = OpenItems(pipeline, read_journal(pipeline, if_allowed=True), history, on_progress)
    with items.decided(selection) as table:
        yield table
    for doubt in items.doubts[:1]:
        on_note(f"some of the open rejects may be settled: {doubt}")


def newest(table: RejectTable | None, limit: int | None, *, with_settled: bool = False) -> list[Item]:
    """Return the newest rejects, or all, the newest last."""
    if table is None:
        return []
    shown = f"SELECT place {'FROM items' if with_settled else OPEN}"
    if limit is not None:
        shown += f" ORDER BY written_ms DESC, place DESC LIMIT {min(limit, FOREVER)}"
    return sorted(items_in(table, f"place IN ({shown})"), key=lambda item: item.reject.written_ms)


def to_dict(item: Item) -> dict[str, Any]:
    """Convert to the JSON object of ``rejects list --json``."""
    return item.reject.to_dict() | {"state": item.state.value}


@dataclass
class Counts:
    """The rejects that are ``shown``, by the columns of a table; and the numbers of all that are open and settled."""

    shown: Counter[tuple[str | None, ...]] = field(default_factory=Counter)
    by_reason: Counter[str] = field(default_factory=Counter)
    by_state: Counter[str] = field(default_factory=Counter)

    @property
    def settled(self) -> int:
        """The number of those that are not open."""
        return self.by_state.total() - self.by_state[State.OPEN]


def count(table: RejectTable | None, *, with_settled: bool = False, by: str | None = None) -> Counts:
    """Count by reason, job and pathway; or by reason and the text of the field ``by``, which is None if it is missing.

    ``with_settled`` adds the state as the last column. Raises SurecountError.
    """
    counts = Counts()
    if table is None:
        return counts

    def add(reason: str, columns: Sequence[str | None], state: str, number: int) -> None:
        counts.shown[(reason, *columns, *([state] if with_settled else []))] += number
        counts.by_reason[reason] += number

    for reason, *columns, state, number in table.database.rows(_COUNTS):
        counts.by_state[state] += number
        if by is None and (with_settled or state == State.OPEN):
            add(reason, columns, state, number)
    if by is not None:
        for rejects, rows in table.read(f"SELECT place, state {'FROM items' if with_settled else OPEN}"):
            for reject, text, (_, state) in zip(rejects, field_texts(table.pipeline, by, rejects), rows, strict=True):
                add(reject.reason, [text], state, 1)
    return counts
