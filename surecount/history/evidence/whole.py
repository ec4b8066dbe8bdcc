"""Whole: no reject of a period is open. The books also balance if most of the usage is rejected. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple

from surecount._util.wording import agreeing, plural
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.history.evidence.cures import Obstacle, recount_fix
from surecount.history.evidence.doubts import Doubt
from surecount.history.journal.entries import Span
from surecount.history.periods.bounds import Period, shown
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import OPEN_REJECTS, REJECTS_GONE

TOO_OLD = BEYOND_HORIZON


class PeriodRejects(NamedTuple):
    """The rejects that belong to a period, and that are in none of its numbers.

    - ``open``: their numbers by reason. ``too_old`` has the windows of those that were rejected for their age.
    - ``dismissed``: for each entry that has written some off, its JSON object in the statement.
    - ``deleted_until``: Kafka may have deleted open rejects that were written until then, in ms since 1970. 0 if none.
    - ``age_limit_ms``: the least age at which deduplication has rejected an event. None without deduplication.
    - ``undated``: further open ones, by reason. They came after the period began, and have no believable time.
    """

    open: Counter[str]
    too_old: Sequence[Span]
    dismissed: Sequence[Mapping[str, Any]]
    deleted_until: int
    age_limit_ms: int | None
    undated: Mapping[str, int] = MappingProxyType({})

    @property
    def dismissed_reasons(self) -> Counter[str]:
        """The numbers of the dismissed ones, by reason."""
        return sum((Counter(entry["rejects"]) for entry in self.dismissed), Counter[str]())


def of_open(period: Period, rejects: PeriodRejects, obstacle: Obstacle) -> Iterator[Doubt]:
    """The rejects that nobody has counted or dismissed."""
    times = f"--from {shown(period.begin, period.zone)} --to {shown(period.end, period.zone)}"
    dismiss = f"surecount rejects dismiss PIPELINE --note TEXT {times}"
    if spans := rejects.too_old:
        number = rejects.open[TOO_OLD]
        problem = (
            f"{plural(number, 'events')} of the period {agreeing(number, 'were')} rejected as {TOO_OLD}, "
            f"and {agreeing(number, 'are')} in no number"
        )
        replay = f"run `surecount rejects replay PIPELINE --reason {TOO_OLD}`, which leaves out copies"
        fix = replay if obstacle(spans) else f"{recount_fix(spans, obstacle, period.zone)}, or {replay}"
        yield Doubt(TOO_OLD, problem, f"{fix}; write off what is left with `{dismiss} --reason {TOO_OLD}`")
    if invalid := {reason: number for reason, number in rejects.open.items() if reason != TOO_OLD}:
        number = sum(invalid.values())
        problem = f"{plural(number, 'rejects')} of the period {agreeing(number, 'are')} open: {_listed(invalid)}"
        count = "run `surecount rejects replay PIPELINE`"
        if not obstacle(period.spans):
            count += f", or {recount_fix(period.spans, lambda _: None, period.zone)}"
        fix = (
            f"`surecount rejects list PIPELINE {times}` shows them; if they are usage, let the rules accept them, "
            f"and {count}; if they are not to be billed, run `{dismiss}`"
        )
        yield Doubt(OPEN_REJECTS, problem, fix)
    if number := sum(rejects.undated.values()):
        problem = (
            f"{plural(number, 'open rejects')} may be usage of the period, for lack of a believable event time: "
            f"{_listed(rejects.undated)}"
        )
        fix = (
            f"`surecount rejects list PIPELINE {times}` shows them; if they are usage, send them again with the right "
            f"time, or let the rules read it and deploy; write off what is left with `{dismiss}`"
        )
        yield Doubt(OPEN_REJECTS, problem, fix)


def of_deleted(period: Period, rejects: PeriodRejects, *, are_all_found: bool) -> Iterator[Doubt]:
    """Nobody knows whether a deleted reject was open.

    ``are_all_found`` says that the audit has read all raw records of the period, and has found the reject of each
    invalid one. It cannot tell so of an event that was only too old.
    """
    if rejects.age_limit_ms is not None and rejects.deleted_until > period.begin + rejects.age_limit_ms:
        what = "events of the period that were too old"
    elif rejects.deleted_until > period.begin and not are_all_found:
        what = "usage of the period"
    else:
        return
    until = shown(rejects.deleted_until // 1000 * 1000, period.zone)
    problem = f"Kafka has deleted the rejects until about {until}: some may have been {what}"
    fix = f"let topics.retention keep the rejects longer; if Kafka has all raw records, {REBUILD}"
    yield Doubt(REJECTS_GONE, problem, fix)


def evidence(rejects: PeriodRejects) -> str:
    """What the statement says if no reject is open."""
    if not rejects.dismissed:
        return "no reject is open"
    entries = ", ".join(entry["entry"] for entry in rejects.dismissed)
    number = rejects.dismissed_reasons.total()
    return f"no reject is open; {number:,} {agreeing(number, 'were')} dismissed in {entries}"


def _listed(reasons: Mapping[str, int]) -> str:
    return ", ".join(f"{number:,} {reason}" for reason, number in sorted(reasons.items()))
