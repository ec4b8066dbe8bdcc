"""Judge one key and window of a recount."""

from __future__ import annotations

from collections.abc import Sequence

from surecount.audit.measures import CLASSES
from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.findings import Wrong, compared, listed
from surecount.audit.proofs.adjustments.merging import Merged, Output
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.sheets import Sheet
from surecount.audit.proofs.adjustments.tally import ADDITIVE, Fields, Tally, additive
from surecount.history.journal.entries import Recount


def judge_recount(context: Context, entry: Recount, window: Window, sheet: Sheet, outputs: Sequence[Output]) -> None:
    """Judge a window by the audit's own count, and by the outputs before the cut with the recount's adjustment."""
    if (fields := context.fields.get((entry.id, *window[:2]))) is None:
        return  # an earlier aggregate with this name had other key fields
    if entry.was_open(window[0], window[2]):
        _judge_open(context, entry, window, sheet, outputs, fields)
        return
    own, names = sheet.tallies.get(("counted", entry.number), Tally()), [*fields]
    whole, total = context.merged_at(entry, window[0], outputs)
    lacks_input, lacks_outputs = context.may_lack_input(entry, window[2]), context.may_lack_outputs(window)
    if total:
        wrong = compared(
            "its total is not what the outputs add up to", whole.added, total.tally, fields, additive(names)
        )
        context.found.judge("adjustment_differs", entry.id, window, wrong, may_be_deleted=lacks_outputs)
    if entry.id in context.counted_before:
        return
    if total:
        wrong = compared("its total differs from the records", own, total.tally, fields, names)
        context.found.judge("recount_differs", entry.id, window, wrong, may_be_deleted=lacks_input)
        return
    answer, what = whole.answer, "it has no adjustment, but the outputs"
    wrong = compared(f"{what} differ from the records", own, whole.added, fields, additive(names))
    if not wrong and own.count:
        if lacking := {*names} - answer.has:
            wrong = f"{what} lack the {listed(lacking)}", ()
        elif answer.is_partial or answer.lower_bound:
            wrong = f"{what} are marked as partial, or as a lower bound", ()
        else:
            wrong = compared(f"{what} differ from the records", own, answer.tally, fields, names)
    context.found.judge("recount_differs", entry.id, window, wrong, may_be_deleted=lacks_input or lacks_outputs)


def _judge_open(
    context: Context, entry: Recount, window: Window, sheet: Sheet, outputs: Sequence[Output], fields: Fields
) -> None:
    """Judge a window that was open at the cut. The records that the job had counted stand for its outputs.

    The audit of the job holds the later result against these same records.
    """
    if entry.id in context.counted_before:
        return
    own = sheet.tallies.get(("counted", entry.number), Tally())
    held = sheet.tallies.get(("held", entry.number), Tally())
    whole, total = context.merged_at(entry, window[0], [output for output in outputs if output.adjustment])
    added = Tally()
    for tally in (held, whole.added):
        added.add(Tally(tally.count, {name: tally.values[name] for name in additive(tally.values)}, tally.errors))
    what = "the job's count and the adjustments differ from the records"
    wrong = compared(what, own, added, fields, additive(fields))
    if not wrong and total and held.count:
        wrong = "it has a total, but the job's result will have records from before it", ()
    elif not wrong and not held.count:
        wrong = _wrong_row(own, whole, fields)
    elif not wrong:
        wrong = _lacks_mark(own, held, whole, fields)
    may_be_deleted = context.may_lack_input(entry, window[2]) or context.may_lack_outputs(window)
    context.found.judge("recount_differs", entry.id, window, wrong, may_be_deleted=may_be_deleted)


def _wrong_row(own: Tally, whole: Merged, fields: Fields) -> Wrong | None:
    """A key that the job does not have may never get a result. So its adjustments alone must make its row."""
    if not own.count:
        return None
    if not whole.is_shown:
        return "it has no total, and the job has no record of it", ()
    names = [name for name in fields if name not in whole.answer.unsettled]
    return compared("its total differs from the records", own, whole.answer.tally, fields, names)


def _lacks_mark(own: Tally, held: Tally, whole: Merged, fields: Fields) -> Wrong | None:
    """A min, max, latest or distinct is the job's own, unless it is marked."""
    shown = Tally()
    for tally in (whole.answer.tally, held):
        # After an earlier total, only the job's set is known. The result then marks the distinct count by itself.
        shown.add(Tally(0, {name: value for name, value in tally.values.items() if not CLASSES[name[0]].needs_sets}))
    changed = set()
    for name in fields.keys() - whole.answer.unsettled:
        if CLASSES[name[0]].needs_sets:
            is_right = bool(whole.answer.has) or own.values.get(name) == held.values.get(name)
        else:
            is_right = name[0] in ADDITIVE or own.agrees(shown, name)
        if not is_right:
            changed.add(name)
    return (f"it changes the {listed(changed)}, but has no mark `unsettled`", ()) if changed else None
