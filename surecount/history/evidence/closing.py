"""Reach the verdict on a period that is being closed. Each doubt of ``surecount close`` is made from here."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from surecount._util.wording import plural
from surecount.engine.windowing import window_bounds
from surecount.history.evidence import exact, once, unbilled, whole
from surecount.history.evidence.cures import Obstacle, recount_fix
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input.of_period import PeriodInput
from surecount.history.evidence.period_rules import PeriodRules
from surecount.history.evidence.verdict import Part, Verdict
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period, shown
from surecount.history.versions import History
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import MIXED_RULES, OTHER_WINDOWS, PARTIAL, RECORDS_GONE, UNAUDITED, VIEW_GAPS
from surecount.model.spec import Window

AUDIT_FIX = f"name the folder of a continuous audit with --audit; or, if Kafka has all raw records, {REBUILD}"
"""The cure of all that an audit could not check."""


@dataclass(frozen=True, kw_only=True)
class PeriodFacts:
    """What is known of a period before its audit.

    - ``aggregates``: the names of all that the pipeline has.
    - ``view_gap``: names offsets that the view lacks, if the rows are from there.
    - ``of_gaps``: the doubts about usage between two statements.
    - ``obstacle``: says why a recount cannot help.
    """

    period: Period
    journal: Journal
    aggregates: Collection[str]
    of_input: PeriodInput
    view_gap: str | None
    has_rows: bool
    of_gaps: Sequence[Doubt]
    rules: PeriodRules
    marked: exact.Marked
    rejects: whole.PeriodRejects
    obstacle: Obstacle

    @property
    def neighbours(self) -> once.Neighbours:
        """The period among those that are closed."""
        return neighbours_of(self.period, self.journal, self.aggregates)


class Copies(NamedTuple):
    """Describes the ids that count twice, and the dropped copies that differ. A recount has to begin by ``since``.

    It ``has_deleted`` if Kafka lacks a record of such an id. It ``can_void`` if Kafka or the audit has a record that
    repeats one. So many others are ``beyond_void``.
    """

    counted_twice: str
    differing: Sequence[str]
    since: int
    has_deleted: bool = False
    can_void: bool = True
    beyond_void: int = 0
    search: once.Search | None = None


@dataclass(frozen=True, kw_only=True)
class AuditFacts:
    """What an audit without a difference in the period has found.

    - ``elsewhere``: its summary, if there is a difference outside the period.
    - ``has_all_records``: whether Kafka has the period's input and outputs.
    - ``unchecked``: what neither it nor a continuous audit could check, for people.
    - ``lacking``: the aggregates whose rows lack records that it has counted.
    - ``misses_rejects``: whether Kafka has deleted the reject of a record that it has read.
    - ``copies``: None without event ids.
    - ``moved``: the aggregates in which the present code gives a closed period other events, by its name.
    - ``differs``: whether an audit by another history finds a difference in the period.
    """

    elsewhere: str | None
    has_all_records: bool
    unchecked: Sequence[str]
    lacking: Sequence[str]
    misses_rejects: bool
    copies: Copies | None
    moved: Callable[[str], Collection[str]]
    differs: Callable[[History], bool]


def verdict_of(facts: PeriodFacts, audit: AuditFacts) -> Verdict:
    """Ask for all six kinds of evidence."""
    return _verdict(facts, audit)


def doubts_before_audit(facts: PeriodFacts) -> list[Doubt]:
    """Those doubts of the verdict that no audit can clear. A refusal for them need not wait for one."""
    return _verdict(facts, None).doubts


def _verdict(facts: PeriodFacts, audit: AuditFacts | None) -> Verdict:
    rules = Part.of(_of_rules(facts, audit), facts.rules.evidence)
    has_ids = audit is not None and audit.copies is not None
    once_evidence = "no time is in two bills" + (", and no id counts twice" if has_ids else "")
    earlier = len(facts.journal.periods)
    continuous_evidence = f"no adjustment of {plural(earlier, 'closed periods')} is lost"
    return Verdict(
        input=Part.of(_of_input(facts, audit), "no witness misses a record, and the audit has checked each window"),
        rules=rules,
        once=Part.of(_of_once(facts, audit), once_evidence),
        exact=Part.of(_of_exact(facts, rules, audit), "no row is an estimate"),
        continuous=Part.of(facts.of_input.of_adjustments, continuous_evidence if earlier else "it is the first period"),
        whole=Part.of(_of_whole(facts, audit), whole.evidence(facts.rejects)),
    )


def _of_input(facts: PeriodFacts, audit: AuditFacts | None) -> Iterator[Doubt]:
    if facts.view_gap is not None:
        problem = f"Kafka may have deleted outputs of the period, and the view lacks {facts.view_gap}"
        yield Doubt(VIEW_GAPS, problem, "make sure that they are older than the period")
    yield from facts.of_input.doubts
    if audit is None:
        return
    if audit.elsewhere is not None:
        problem = f"the audit finds a difference outside the period: {audit.elsewhere}"
        yield Doubt(OTHER_WINDOWS, problem, "see `surecount audit`")
    for name in audit.lacking:
        problem = f"Kafka has deleted outputs, and the rows of {name} lack records of the raw topics"
        yield Doubt(RECORDS_GONE, problem, REBUILD)
    for problem in audit.unchecked:
        yield Doubt(_code_of_unchecked(facts, audit), problem, AUDIT_FIX)
    # Only after the audit: rows may also be missing since outputs are lost, and other bounds would not cure that.
    if not facts.has_rows:
        yield unbilled.of_empty(facts.neighbours)


def _code_of_unchecked(facts: PeriodFacts, audit: AuditFacts) -> str:
    """The audit cannot check what is known to be lost. The code of that loss accepts this, too."""
    return next((doubt.code for doubt in facts.of_input.doubts), RECORDS_GONE if audit.lacking else UNAUDITED)


def _of_rules(facts: PeriodFacts, audit: AuditFacts | None) -> Iterator[Doubt]:
    if not facts.of_input.is_stuck:  # a lost ledger is a doubt about the input
        yield from facts.rules.of_ledger()
    yield from facts.rules.of_recounts()
    yield from facts.rules.before_audit()
    if audit is not None:
        yield from facts.rules.after_audit(audit.differs, has_all_records=audit.has_all_records)
        yield from facts.rules.of_moved_events(audit.moved)


def _of_once(facts: PeriodFacts, audit: AuditFacts | None) -> Iterator[Doubt]:
    yield from facts.neighbours.doubts()
    yield from facts.of_gaps
    if audit is not None and (copies := audit.copies) is not None:
        spans = [span._replace(begin=min(span.begin, max(0, copies.since))) for span in facts.period.spans]
        cure = once.VOID_COPIES if copies.can_void else ""
        if copies.counted_twice and not copies.has_deleted and facts.obstacle(spans) is None:
            cure = recount_fix(spans, lambda _: None, facts.period.zone)
        yield from once.of_copies(copies.counted_twice, copies.differing, cure, copies.beyond_void)
        if copies.search is not None:
            code = _code_of_unchecked(facts, audit)
            yield from once.of_search(copies.search, facts.neighbours, code, has_all_records=audit.has_all_records)


def neighbours_of(period: Period, journal: Journal, present: Collection[str]) -> once.Neighbours:
    """A period among those that are closed. ``present`` are the names of all aggregates of the pipeline."""

    def window_at(window: Window, ms: int) -> once.Interval:
        return once.Interval(window_bounds.start(window, ms), window_bounds.end(window, ms))

    return once.Neighbours(
        period=once.Interval(period.begin, period.end),
        windows={aggregate.name: partial(window_at, aggregate.window) for aggregate in period.aggregates},
        statements=[*journal.periods.values()],
        present=present,
        shown=partial(shown, zone=period.zone),
    )


def _of_exact(facts: PeriodFacts, rules: Part, audit: AuditFacts | None) -> Iterator[Doubt]:
    period = facts.period
    unsettled: list[Span] = [period.clipped(span) for _, span in facts.journal.unsettled() if period.overlaps(span)]
    fix = partial(recount_fix, obstacle=facts.obstacle, zone=period.zone)
    cause = next((doubt for doubt in rules.doubts if doubt.code in (PARTIAL, MIXED_RULES)), None)
    marked = {
        name: {mark: rows for mark, rows in marks.items() if not facts.rules.explains_mark(name, mark)}
        for name, marks in facts.marked.items()
    }
    for doubt in exact.doubts(period.spans, marked, unsettled, fix):
        if doubt.code == PARTIAL and audit is None and cause is None and facts.rules.has_changed_code:
            continue  # only the audit tells what the other code has changed
        # Other rules are the cause of that mark, so their code accepts it, and their cure removes it.
        yield cause._replace(problem=doubt.problem) if cause and doubt.code == PARTIAL else doubt


def _of_whole(facts: PeriodFacts, audit: AuditFacts | None) -> Iterator[Doubt]:
    yield from whole.of_open(facts.period, facts.rejects, facts.obstacle)
    if audit is not None:
        are_all_found = audit.has_all_records and not audit.misses_rejects
        yield from whole.of_deleted(facts.period, facts.rejects, are_all_found=are_all_found)
