"""Write open rejects off, by an entry of the journal."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.fates.rejects.covered import EntryDraft
from surecount.fates.rejects.open_items import OPEN, OpenItems
from surecount.fates.rejects.reading import check_reasons, no_progress
from surecount.fates.rejects.settled import SettledRejects
from surecount.fates.rejects.since_close import RejectsSince
from surecount.fates.rejects.table import Selection
from surecount.history.evidence.input.lost_books import check_journal
from surecount.history.journal.entries import Dismiss
from surecount.history.journal.generations import check_current
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided, read_journal
from surecount.history.journal.writing import append
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline

_LONGEST_NOTE = 1_000


def dismiss(
    pipeline: Pipeline,
    selection: Selection,
    note: str,
    history: History | None = None,
    on_plan: Callable[[Dismiss], object] = lambda _: None,
    on_progress: OnProgress = no_progress,
) -> Dismiss | None:
    """Dismiss the selected rejects that are open now, and return the entry; None if there are none.

    ``on_plan`` gets the entry before it is written, and may raise. Raises SurecountError.
    """
    check_reasons(selection.reasons)
    if not 0 < len(note.strip()) <= _LONGEST_NOTE or not note.isprintable():
        hint = f"say why the rejects are not billed, in one line of up to {_LONGEST_NOTE:,} characters"
        raise SurecountError("a dismissal needs a note", hint)
    journal = read_decided(pipeline)
    if journal.is_hidden:
        journal = read_journal(pipeline)  # raises the error that names the right
    check_current(pipeline, journal)
    check_journal(pipeline, journal)

    items = OpenItems(pipeline, journal, history, on_progress)
    draft = EntryDraft(pipeline, items.ranges)
    with items.decided(selection, with_digests=True) as table:
        for row in table.database.rows(f"SELECT reason, digest, times {OPEN} ORDER BY place") if table else ():
            draft.add(*row)
    deleted_of = _periods_with_deleted(pipeline, journal, selection, items.ranges)
    if not (draft.counts or deleted_of):
        return None
    entry = replace(draft.entry(Dismiss, journal, note.strip()), deleted_of=deleted_of)
    on_plan(entry)
    afterwards = SettledRejects(pipeline, replace(journal, entries=(*journal.entries, entry)), items.ranges)
    entry = replace(entry, settled_rejects=afterwards.next_note(history, searches=True))
    append(pipeline, journal, entry)
    return entry


def _periods_with_deleted(pipeline: Pipeline, journal: Journal, selection: Selection, kept: Ranges) -> tuple[str, ...]:
    """The selected periods since whose close Kafka has deleted rejects. Nobody knows the reasons of these."""
    if selection.reasons:
        return ()
    since = RejectsSince(pipeline, journal, kept)
    selected = [
        close for close in journal.periods.values() if selection.begin <= close.begin < close.end <= selection.end
    ]
    return tuple(close.name for close in selected if since.has_deleted(close))


def outcome(entry: Dismiss | None) -> dict[str, Any]:
    """Describe a dismissal for programs."""
    counts = entry.counts if entry else {}
    deleted = {"deleted_of": [*entry.deleted_of]} if entry and entry.deleted_of else {}
    return {"id": entry.id if entry else None, "total": sum(counts.values()), "by_reason": counts, **deleted}
