"""Audit the aggregate job together with the journal, and add what its entries have changed to the books."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from surecount.audit.books.differences import Sums
from surecount.audit.books.report import Books, Report
from surecount.audit.count.whole import WholeCount
from surecount.audit.measures import measures_of
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.adjustments.proof import Proof, prove
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.audit.records import exact
from surecount.audit.records.plans import AggregatePlan
from surecount.cluster.kafka.reader import DeletedError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.versions import ConfigVersion

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


def with_journal(
    pipeline: Pipeline,
    count: WholeCount,
    log: Log,
    versions: Mapping[str, Sequence[ConfigVersion]],
    at_a_cut: Callable[[Callable[[Cut], Report]], Report],
    *,
    bounded: bool = False,
) -> Report:
    """Report on the job and on the journal. ``at_a_cut`` takes cuts, and calls a function that makes a report."""
    # The job comes first: its audit tells which windows retention concerns.
    report = at_a_cut(lambda cut: count.report(cut, bounded=bounded))
    proving = partial(
        prove,
        pipeline,
        log,
        versions,
        has_adjustments=count.has_adjustments,
        scope=count.scope,
        subtotals=count.subtotals,
    )
    try:
        proof = proving(count.reach)
    except DeletedError:  # during the proof, so the reach is out of date
        proof = proving()

    def with_entries(of_job: Report) -> Report:
        whole = amended(of_job, proof, count.plans)
        return replace(whole, books=tuple(map(_with_arrivals, whole.books))) if count.books_of_scope else whole

    whole = with_entries(report)
    if not proof.put_right or whole.balanced:
        return whole

    def again(cut: Cut) -> Report:
        return with_entries(count.report(cut, bounded=bounded, put_right=proof.put_right))

    return at_a_cut(again)


def amended(report: Report, proof: Proof, plans: Sequence[AggregatePlan]) -> Report:
    """The report with adjustments, moves and findings. ``plans`` are the aggregates of its books.

    Adjustments come from Kafka, and moves from the audit's own count. So the books balance only if both agree.
    """
    found, books = proof.found, [*report.books]
    if proof.books is not None:
        newest = {plan.name: index for index, plan in enumerate(plans)}
        for index, plan in enumerate(plans):
            is_newest = newest[plan.name] == index
            moves, adjusted = (found.moves[plan.name], found.adjusted[plan.name]) if is_newest else (Counter(), Tally())
            books[index] = replace(_moved(books[index], plan, moves, adjusted), voids=bool(proof.journal.voids))
            books[index] = _without_negative_rejects(books[index], has_differences=bool(report.difference_count))
            if not found.is_exact:
                books[index] = _with_deleted(books[index])
    return replace(
        report,
        books=tuple(books),
        differences=(*report.differences, *found.differences.named),
        difference_count=report.difference_count + found.differences.count,
        notes=(*report.notes, *found.notes),
        journal=proof.books,
    )


def _moved(books: Books, plan: AggregatePlan, moves: Counter[str], adjusted: Tally) -> Books:
    moved = {account: getattr(books, account) + number for account, number in moves.items()}
    sums = {"corrections": _plus(plan, books.sums["corrections"], adjusted), "adjusted": _plus(plan, {}, adjusted)}
    corrections = books.corrections + adjusted.count
    return replace(books, **moved, corrections=corrections, adjusted=adjusted.count, sums={**books.sums, **sums})


def _without_negative_rejects(books: Books, *, has_differences: bool) -> Books:
    """A recount may take in records whose rejects the books lack: Kafka has deleted them, or they are a difference."""
    lacking = max(0, -books.rejected)
    deleted = min(lacking, books.outputs_deleted)
    rejected = books.rejected + (lacking if has_differences else deleted)
    return replace(books, rejected=rejected, outputs_deleted=books.outputs_deleted - deleted)


def _with_arrivals(books: Books) -> Books:
    """Add the records that a recount has taken from the accounts of another time, as it has read their event time."""
    lacking = {account: max(0, -getattr(books, account)) for account in ("rejected", "filtered", "duplicates")}
    filled: dict[str, Any] = {account: getattr(books, account) + number for account, number in lacking.items()}
    return replace(books, records_in=books.records_in + sum(lacking.values()), **filled)


def _plus(plan: AggregatePlan, sums: Sums, adjusted: Tally) -> Sums:
    added = {}
    for measure in (one for one in measures_of(plan) if one.is_in_books):
        name = measure.field.name
        number = measure.read(sums.get(name)) or 0
        number = exact.float_units(number) if measure.field.type == "float" else int(number)
        added[name] = measure.shown(number + adjusted.value(("sum", name))[0])
    return added


def _with_deleted(books: Books) -> Books:
    """Book the adjustments whose records are deleted, and the records whose adjustments are."""
    rest = books.accounted - books.records_in - books.more_events - books.before_cut
    before_cut, outputs_deleted = books.before_cut + max(rest, 0), books.outputs_deleted + max(-rest, 0)
    return replace(books, before_cut=before_cut, outputs_deleted=outputs_deleted)
