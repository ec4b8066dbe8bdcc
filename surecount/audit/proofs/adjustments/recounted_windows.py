"""Judge one key and window of a recount."""

from __future__ import annotations

from collections.abc import Sequence

from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.findings import compared, listed
from surecount.audit.proofs.adjustments.merging import Output
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.sheets import Sheet
from surecount.audit.proofs.adjustments.tally import Tally, additive
from surecount.history.journal.entries import Recount


def judge_recount(context: Context, entry: Recount, window: Window, sheet: Sheet, outputs: Sequence[Output]) -> None:
    """Judge a window by the audit's own count, and by the outputs before the cut with the recount's adjustment."""
    if (fields := context.fields.get((entry.id, *window[:2]))) is None:
        return  # an earlier aggregate with this name had other key fields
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
