"""Judge the switch to a generation. Its counts need no proof of their own: they are the job's."""

from __future__ import annotations

from collections import deque

from surecount.audit.proofs.adjustments.context import Context
from surecount.history.journal.entries import Rebuild
from surecount.history.journal.reading import DamagedError
from surecount.model.spec import NEVER


def judge_rebuild(context: Context, entry: Rebuild) -> None:
    """Doubt the windows that lack raw records, and check the differences from closed periods by their digests."""
    if entry.lacks_until is not None and (context.scope is None or context.scope.begin <= entry.lacks_until):
        context.found.doubt(entry.id, "raw records were missing when it counted", [NEVER, entry.lacks_until])
    for restated in entry.restated:
        if restated.digest and context.concerns(context.journal.periods[restated.name]):
            try:
                deque(context.log.statement(restated), maxlen=0)
            except DamagedError as error:
                context.found.differs("period_differs", entry.id, error.message)
