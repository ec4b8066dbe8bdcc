"""Count the open and the dismissed rejects of a period."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import compress

from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields import reasons
from surecount.fates.rejects.open_items import OPEN, OpenItems
from surecount.fates.rejects.reading import Reject, no_progress
from surecount.fates.rejects.states import State
from surecount.fates.rejects.table import RejectTable, Selection
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate

_COUNTS = """
SELECT reason, state, dismissal, is_undated, count(*) FROM items ANTI JOIN left_out USING (place)
GROUP BY ALL ORDER BY min(place)
"""
_TOO_OLD = f"""
SELECT aggregate, min(start_ms), max(end_ms)
FROM lacking SEMI JOIN ({OPEN} AND reason = '{reasons.BEYOND_HORIZON}' AND NOT is_undated) USING (place)
ANTI JOIN left_out USING (place)
GROUP BY aggregate ORDER BY aggregate
"""


@dataclass
class Dismissed:
    """An entry of the journal, and the number of a period's rejects that it has written off, by reason.

    ``by`` is the login name of who dismissed them, and ``at`` is when, in ms since 1970.
    """

    id: str
    note: str
    by: str
    at: int
    reasons: Counter[str] = field(default_factory=Counter)


@dataclass
class Outstanding:
    """The rejects of some windows that are in no number.

    - ``reasons``: the number of the open ones, by reason.
    - ``too_old``: by aggregate, the windows of the open ones with the reason ``beyond_horizon``.
    - ``undated``: the number of further open ones, by reason. Their times cannot be believed, so they may belong here.
    - ``dismissed``: the entries that have written the others off, the oldest first.
    """

    reasons: Counter[str] = field(default_factory=Counter)
    too_old: dict[str, Span] = field(default_factory=dict)
    dismissed: list[Dismissed] = field(default_factory=list)
    undated: Counter[str] = field(default_factory=Counter)

    @property
    def uncounted(self) -> int:
        """The number of the open and the dismissed rejects."""
        return self.reasons.total() + sum(entry.reasons.total() for entry in self.dismissed)


def outstanding(
    pipeline: Pipeline,
    journal: Journal,
    aggregates: Sequence[Aggregate],
    begin: int,
    end: int,
    *,
    only_too_old: bool = False,
    on_progress: OnProgress = no_progress,
    history: History | None = None,
    searches: bool = True,
    ranges: Ranges | None = None,
    is_left_out: Callable[[Sequence[Reject]], Iterable[bool]] | None = None,
) -> Outstanding:
    """Count the rejects of the windows that start from ``begin`` to before ``end``. Raises SurecountError.

    For ``history``, ``searches`` and ``ranges``, see :class:`OpenItems`.
    """
    selection = Selection(begin, end, (reasons.BEYOND_HORIZON,) if only_too_old else (), aggregates)
    with OpenItems(pipeline, journal, history, on_progress, searches=searches, ranges=ranges).decided(
        selection
    ) as table:
        if table is None:
            return Outstanding()
        table.database.run("CREATE TABLE left_out (place BIGINT)")
        if is_left_out is not None:
            for rejects, rows in table.read("SELECT place FROM items"):
                table.database.append("left_out", compress(rows, is_left_out(rejects)))
        return _counted(table)


def _counted(table: RejectTable) -> Outstanding:
    found, entries = Outstanding(), {entry.number: entry for entry in table.journal.of_rejects}
    dismissed: dict[int, Dismissed] = {}
    for reason, state, dismissal, is_undated, number in table.database.rows(_COUNTS):
        if is_undated:  # a statement lists only the dismissals that are known to be of its period
            found.undated[reason] += number * (state == State.OPEN)
        elif state == State.DISMISSED:
            entry = entries[dismissal]
            dismissed.setdefault(dismissal, Dismissed(entry.id, entry.note, entry.by, entry.at))
            dismissed[dismissal].reasons[reason] += number
        elif state == State.OPEN:
            found.reasons[reason] += number
    found.dismissed = [dismissed[number] for number in sorted(dismissed)]
    if reasons.BEYOND_HORIZON in found.reasons:
        windows = {name: Span(name, begin, end) for name, begin, end in table.database.rows(_TOO_OLD)}
        found.too_old = {one.name: windows.pop(one.name) for one in table.pipeline.aggregate if one.name in windows}
        found.too_old |= windows
    return found
