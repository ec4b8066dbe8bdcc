"""Count the open and the dismissed rejects of a period."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields import reasons
from surecount.fates.rejects.open_items import OpenItems, Selection
from surecount.fates.rejects.reading import Reject, no_progress
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate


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

    def note(self, window: Span) -> None:
        """Add a window that lacks an event for its age."""
        known = self.too_old.get(window.aggregate, window)
        self.too_old[window.aggregate] = window._replace(
            begin=min(known.begin, window.begin), end=max(known.end, window.end)
        )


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
    is_left_out: Callable[[Reject], bool] | None = None,
) -> Outstanding:
    """Count the rejects of the windows that start from ``begin`` to before ``end``. Raises SurecountError.

    For ``history``, ``searches`` and ``ranges``, see :class:`OpenItems`.
    """
    selection = Selection(begin, end, (reasons.BEYOND_HORIZON,) if only_too_old else (), aggregates)
    found = Outstanding()
    dismissed: dict[int, Dismissed] = {}
    for item in OpenItems(pipeline, journal, history, on_progress, searches=searches, ranges=ranges).of(selection):
        if is_left_out is not None and is_left_out(item.reject):
            continue
        reason = item.reject.reason
        if item.is_undated:  # a statement lists only the dismissals that are known to be of its period
            found.undated[reason] += item.is_open
        elif (entry := item.dismissal) is not None:
            dismissed.setdefault(entry.number, Dismissed(entry.id, entry.note, entry.by, entry.at))
            dismissed[entry.number].reasons[reason] += 1
        elif item.is_open:
            found.reasons[reason] += 1
            if reason == reasons.BEYOND_HORIZON:
                for window in item.lacking:
                    found.note(window)
    found.dismissed = [dismissed[number] for number in sorted(dismissed)]
    return found
