"""Compare the statement of a closed period with its digest, and with the outputs before its positions."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice

from surecount._util.wording import plural
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.findings import Wrong, compared
from surecount.audit.proofs.adjustments.merging import Merged, Output
from surecount.audit.proofs.adjustments.outputs import Shape, Window, parse
from surecount.audit.proofs.adjustments.sheets import Sheet
from surecount.audit.proofs.adjustments.tally import ADDITIVE
from surecount.history.evidence.continuous import restated_by
from surecount.history.journal.entries import Close, Rebuild
from surecount.history.journal.reading import DamagedError
from surecount.model.refusals import RECORDS_GONE


def read_period(context: Context, entry: Close) -> bool:
    """Add the rows of a statement to the sheets. Returns whether they can be compared with the outputs."""
    is_comparable = context.is_due(entry)
    try:
        for line in islice(context.log.statement(entry), 1, None):
            if not is_comparable:
                continue
            try:
                _, window = context.shapes.window(parse(line.rstrip(b"\n")))
            except MalformedError as error:
                is_comparable = False
                context.found.doubt(
                    entry.id, f"a row is not of a known configuration: {error}", context.bounds_of(entry)
                )
                continue
            if context.has(window[2]):
                context.sheets.of(window).rows.append((entry.number, line.rstrip(b"\n")))
    except DamagedError as error:
        if _is_given_up(context, entry):
            context.found.doubt(entry.id, error.message, context.bounds_of(entry))
        else:
            context.found.differs("period_differs", entry.id, error.message)
        return False
    return is_comparable


def _is_given_up(context: Context, entry: Close) -> bool:
    """Whether a rebuild has accepted that a statement is lost. One that is under way has asked for that in its plan."""
    journal = context.journal
    if journal.generation > journal.current:
        return True
    switches = (later for later in journal.entries[entry.number :] if isinstance(later, Rebuild))
    return any(RECORDS_GONE in switch.accepted and restated_by(switch, entry).totals == {} for switch in switches)


def judge_period(context: Context, entry: Close, window: Window, sheet: Sheet, outputs: Sequence[Output]) -> None:
    """Compare the row of a key and window with its outputs."""
    rows = [line for number, line in sheet.rows if number == entry.number]
    keys = entry.aggregates.get(window[0], {}).get("key")
    is_frozen = keys is not None and tuple(key["name"] for key in keys) == window[1]
    is_frozen &= entry.begin <= window[2] < entry.end
    if not (rows or is_frozen):
        return
    as_of = context.as_of(entry.positions)
    whole = context.merged(window[0], [one for one in outputs if one.is_before(as_of)])
    expected = int(is_frozen and whole.is_shown)
    wrong: Wrong | None = None
    if len(rows) != expected:
        wrong = f"the statement of {entry.name} has {plural(len(rows), 'rows')} for it instead of {expected}", ()
    elif rows:
        wrong = _wrong_row(entry, context.shapes.of(window), rows[0], whole)
    # With its result and all its records, a row can lack only an adjustment that settles it, and changes no sum.
    has_result = any(one.topic == "results" for one in outputs) and context.recount_of(window[0], window[2]) is None
    is_whole = has_result and len(rows) == 1 and _counts(rows[0]) == (whole.answer.tally.count, whole.late)
    may_be_deleted = context.may_lack_outputs(window) and not (
        is_whole and wrong and any(one.measure in ADDITIVE for one in wrong[1])
    )
    context.found.judge("period_differs", entry.id, window, wrong, may_be_deleted=may_be_deleted)


def _counts(line: bytes) -> tuple[object, object]:
    return (members := parse(line)).get("count"), members.get("late")


def _wrong_row(entry: Close, shape: Shape, line: bytes, whole: Merged) -> Wrong | None:
    what, members = f"the statement of {entry.name} differs from the outputs", parse(line)
    try:
        row = shape.stated(members)
    except MalformedError as error:
        return f"{what}: {error}", ()
    if members.get("late") != whole.late:
        return f"{what}: late: expected {whole.late:,}, found {members.get('late')}", ()
    frozen = {(one["kind"], one["name"]) for one in entry.aggregates[shape.plan.name]["measures"]}
    names = [name for name in shape.fields if name in whole.answer.has and name in frozen]
    return compared(what, whole.answer.tally, row.tally, shape.fields, names)
