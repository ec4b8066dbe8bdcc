"""Each missing fact is a doubt of one part of the verdict, with a code that `--accept` takes."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from surecount.history.evidence.closing import AuditFacts, Copies, PeriodFacts, doubts_before_audit, verdict_of
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input.of_period import PeriodInput
from surecount.history.evidence.period_rules import PeriodRules
from surecount.history.evidence.proven import doubts_of, is_proven
from surecount.history.evidence.verdict import Part, Verdict
from surecount.history.evidence.whole import PeriodRejects
from surecount.history.journal import entries
from surecount.history.journal.entries import Close, Cut, Recount, Span, Void
from surecount.history.journal.log import Journal
from surecount.history.periods import bounds
from surecount.history.versions import ConfigVersion, Past
from surecount.model.refusals import codes_of
from tests.unit.history.periods.test_bounds import pipeline

HOUR = 3_600_000
SHOP = pipeline(hourly={"window": "1 h"})
PERIOD = bounds.parse(SHOP, "p", "2026-01-01", "2026-02-01")
LAST_HOUR = Span("hourly", PERIOD.end - HOUR, PERIOD.end)
NEXT_HOUR = Span("hourly", PERIOD.end, PERIOD.end + HOUR)
HEAD = {"number": 1, "at": 0, "by": "", "cut": Cut({}, {}, 0)}
NO_REJECTS = PeriodRejects(Counter(), [], [], deleted_until=0, age_limit_ms=None)
DELETED_REJECTS = NO_REJECTS._replace(deleted_until=PERIOD.begin + HOUR)
LOST = Doubt("records_gone", "corrections are lost", "rebuild")
CLEAN = AuditFacts(
    elsewhere=None,
    has_all_records=True,
    unchecked=[],
    lacking=[],
    misses_rejects=False,
    copies=None,
    moved=lambda _: [],
    differs=lambda _: False,
)


def facts(entries=(), is_recorded=True, **changes):
    journal = Journal(tuple(entries))
    history = {"aggregate": Past([ConfigVersion(SHOP, is_recorded=is_recorded)])}
    known = PeriodFacts(
        period=PERIOD,
        journal=journal,
        aggregates=["hourly"],
        of_input=PeriodInput([], [], is_stuck=False),
        view_gap=None,
        has_rows=True,
        of_gaps=[],
        rules=PeriodRules(SHOP, history, journal, PERIOD, lambda _: None),
        marked={},
        rejects=NO_REJECTS,
        obstacle=lambda _: None,
    )
    return replace(known, **changes)


def void_in(span):
    return Void(reason="", unsettled=(span,), **HEAD)


def recount_without(span):
    return Recount(reason="", spans=(), left_open=(span,), begins={}, config={}, **HEAD)


def codes_by_part(verdict):
    return {name: [doubt.code for doubt in part.doubts] for name, part in verdict.parts.items() if part.doubts}


def closed(**members):
    return Close(name="p", begin=0, end=1, digest="", parts={}, **HEAD, **{"totals": {}, "audit": {}} | members)


@pytest.mark.parametrize(
    ("known", "part", "code"),
    [
        ({"view_gap": "the offsets 0 to 4"}, "input", "view_gaps"),
        ({"is_recorded": False}, "rules", "no_ledger"),
        ({"entries": [recount_without(LAST_HOUR)]}, "rules", "left_open"),
        ({"entries": [void_in(LAST_HOUR)]}, "exact", "unsettled"),
        ({"marked": {"hourly": {"lower_bound": 1}}}, "exact", "lower_bound"),
        ({"of_input": PeriodInput([], [LOST], is_stuck=False)}, "continuous", "records_gone"),
        ({"rejects": NO_REJECTS._replace(open=Counter(not_json=1))}, "whole", "open_rejects"),
        (
            {"rejects": NO_REJECTS._replace(open=Counter(beyond_horizon=1), too_old=[LAST_HOUR])},
            "whole",
            "beyond_horizon",
        ),
    ],
)
def test_a_doubt_that_needs_no_audit(known, part, code):
    verdict = verdict_of(facts(**known), CLEAN)
    assert codes_by_part(verdict) == {part: [code]}
    assert doubts_before_audit(facts(**known)) == verdict.doubts
    assert code in codes_of("close")


@pytest.mark.parametrize(
    ("found", "rejects", "part", "code"),
    [
        ({"elsewhere": "1 differs"}, NO_REJECTS, "input", "other_windows"),
        ({"unchecked": ["Kafka has deleted input"]}, NO_REJECTS, "input", "unaudited"),
        ({"lacking": ["hourly"]}, NO_REJECTS, "input", "records_gone"),
        ({"copies": Copies("1 id counts twice", [], 0)}, NO_REJECTS, "once", "copies"),
        ({"misses_rejects": True}, DELETED_REJECTS, "whole", "rejects_gone"),
        ({"has_all_records": False}, DELETED_REJECTS, "whole", "rejects_gone"),
        ({}, DELETED_REJECTS._replace(age_limit_ms=HOUR - 1), "whole", "rejects_gone"),
    ],
)
def test_a_doubt_of_the_audit(found, rejects, part, code):
    assert doubts_before_audit(facts(rejects=rejects)) == []
    assert codes_by_part(verdict_of(facts(rejects=rejects), replace(CLEAN, **found))) == {part: [code]}
    assert code in codes_of("close")


@pytest.mark.parametrize(
    "known",
    [{}, {"entries": [void_in(NEXT_HOUR)]}, {"entries": [recount_without(NEXT_HOUR)]}, {"rejects": DELETED_REJECTS}],
    ids=["nothing", "unsettled later", "left open later", "the audit misses no reject"],
)
def test_each_part_of_a_proven_period_has_evidence(known):
    parts = verdict_of(facts(**known), CLEAN).parts
    assert [name for name, part in parts.items() if part.evidence] == [
        *("input", "rules", "once", "exact", "continuous", "whole")
    ]


def test_a_part_is_never_silent():
    with pytest.raises(ValueError, match="either evidence or doubts"):
        Part.of([], "")


def test_an_entry_keeps_its_verdict():
    verdict = verdict_of(facts(is_recorded=False), CLEAN)
    value = entries.encode(closed(verdict=verdict.to_dict()))
    assert value.startswith(b'{"version":4,')
    stored = entries.decode(value, "the entry")
    assert Verdict.of_dict(stored.verdict) == verdict
    assert not is_proven(stored)
    assert b"verdict" not in entries.encode(closed())


@pytest.mark.parametrize(
    ("members", "codes"),
    [
        ({"audit": {"balanced": True, "unproven": [], "rejects": {"not_json": 9}}}, []),
        ({"audit": {"balanced": True, "unproven": ["no run ledger tells whether"]}}, ["no_ledger"]),
        ({"audit": {"balanced": True, "unproven": ["unproven: hourly: Kafka has deleted input"]}}, ["unaudited"]),
        ({"audit": {"balanced": False}, "accepted": ("other_windows",)}, ["other_windows"]),
        ({"audit": {"balanced": True}, "totals": {"hourly": {"marked": {"without_sum": 1}}}}, ["partial"]),
    ],
)
def test_a_period_of_an_earlier_release_keeps_its_verdict_and_gets_codes(members, codes):
    assert [doubt.code for doubt in doubts_of(closed(**members))] == codes
