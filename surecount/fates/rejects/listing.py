"""List and count rejects, for ``surecount rejects`` and ``Client``."""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from surecount.fates.rejects.field_texts import field_texts
from surecount.fates.rejects.open_items import Item, OpenItems, Selection, State
from surecount.fates.rejects.reading import check_reasons, no_progress
from surecount.history.journal.reading import read_journal
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline

_BATCH = 200


def items_of(
    pipeline: Pipeline,
    selection: Selection,
    history: History,
    on_note: Callable[[str], object],
    on_progress: OnProgress = no_progress,
) -> Iterator[Item]:
    """Yield the selected rejects, and then say if some of the open ones may be settled. Raises SurecountError."""
    check_reasons(selection.reasons)
    journal = read_journal(pipeline, if_allowed=True)
    items = OpenItems(pipeline, journal, history, on_progress)
    yield from items.of(selection)
    for doubt in items.doubts[:1]:
        on_note(f"some of the open rejects may be settled: {doubt}")


def newest(items: Iterable[Item], limit: int | None) -> list[Item]:
    """Return the newest rejects, or all, the newest last."""

    def age(item: Item) -> tuple[int, int, int]:
        return item.reject.written_ms, item.reject.partition, item.reject.offset

    if limit is None:
        return sorted(items, key=age)
    return heapq.nlargest(limit, items, key=age)[::-1]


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


def count(pipeline: Pipeline, items: Iterable[Item], *, with_settled: bool = False, by: str | None = None) -> Counts:
    """Count by reason, job and pathway; or by reason and the text of the field ``by``, which is None if it is missing.

    ``with_settled`` adds the state as the last column. Raises SurecountError.
    """
    counts, remaining = Counts(), iter(items)
    while batch := [*islice(remaining, _BATCH)]:
        counts.by_state.update(item.state.value for item in batch)
        shown = [item for item in batch if with_settled or item.is_open]
        rejects = [item.reject for item in shown]
        columns: list[tuple[str | None, ...]]
        if by is None:
            columns = [(reject.header("job"), reject.header("pathway")) for reject in rejects]
        else:
            columns = [(text,) for text in field_texts(pipeline, by, rejects)]
        for item, row in zip(shown, columns, strict=True):
            state = (item.state.value,) if with_settled else ()
            counts.shown[(item.reject.reason, *row, *state)] += 1
            counts.by_reason[item.reject.reason] += 1
    return counts
