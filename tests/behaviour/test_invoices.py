"""The oracle of invoices: what it draws, how it reads refusals, and that it finds wrong bills and no others."""

from __future__ import annotations

import json
import subprocess
import sys
import tomllib
from fnmatch import fnmatchcase
from importlib.util import find_spec
from itertools import product
from pathlib import Path

import pytest
from pydantic import BaseModel

from surecount._util.places import PROJECT
from surecount.model import config
from surecount.model.config import reference
from surecount.model.config.generations import REBUILD
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.rules import ms_of
from tests.simulation.invoices import plans, planted
from tests.simulation.invoices.actions import ACTIONS, KINDS, kind_of
from tests.simulation.invoices.advice import FILE, Cure, codes_in, cures_in
from tests.simulation.invoices.billing import Billing
from tests.simulation.invoices.changes import CHANGES, HARMLESS, NOT_SIMULATED
from tests.simulation.invoices.model import Record
from tests.simulation.invoices.rules import MODES, RAW, first_rules

EDITS = [edits for changes in CHANGES.values() for edits in changes.values()]


def name_of(model, setting):
    """A setting is named by the class that defines it."""
    owner = next(base for base in reversed(model.__mro__) if setting in getattr(base, "model_fields", ()))
    return f"{owner.__name__}.{setting}"


SETTINGS = {name_of(model, setting) for model in reference.models() for setting in model.model_fields}


def loaded(rules, folder):
    for name, text in rules.files("kafka:9092", 1).items():
        (folder / name).write_text(text)
    return config.load(folder / FILE), tomllib.loads((folder / FILE).read_text())


def differing(parsed, written, before):
    """The settings in which a table of the file differs from an earlier one."""
    for setting, value in written.items():
        earlier = before.get(setting) if isinstance(before, dict) else None
        if value == earlier:
            continue
        yield name_of(type(parsed), setting)
        inner = getattr(parsed, setting)
        for model, table, was in zip(as_list(inner), as_list(value), [*as_list(earlier), None, None], strict=False):
            if isinstance(model, BaseModel) and isinstance(table, dict):
                yield from differing(model, table, was)


def as_list(value):
    return [*value] if isinstance(value, list | tuple) else [value]


def test_each_setting_is_drawn_or_listed_with_a_reason(tmp_path):
    drawn = set()
    for mode in ("inline", "no_ids"):
        first, first_text = loaded(first_rules(mode), tmp_path)
        for edits in EDITS:
            changed, text = loaded(first_rules(mode).edited(edits), tmp_path)
            drawn |= {*differing(changed, text, first_text), *differing(first, first_text, text)}
    listed = set()
    for pattern in " ".join([*HARMLESS, *NOT_SIMULATED]).split():
        matching = {setting for setting in SETTINGS if fnmatchcase(setting, pattern)}
        assert matching, f"{pattern} names no setting"
        listed |= matching
    assert sorted(SETTINGS - drawn - listed) == []
    assert sorted(drawn & listed) == []


def test_the_pairs_have_each_ordered_pair_of_kinds_once():
    histories = [history for group in plans.pairs("inline", 5) for history in group]
    assert sorted(tuple(map(kind_of, history.moments)) for history in histories) == sorted(product(KINDS, repeat=2))
    assert plans.pairs("inline", 5) == plans.pairs("inline", 5) != plans.pairs("inline", 6)


def test_the_release_suite_runs_the_histories_that_find_planted_faults():
    assert {*map(str, plans.of_a_release())} >= {*planted.FINDERS.values()}


def test_the_singles_have_each_action_and_seeds_have_each_mode():
    assert {name for history in plans.singles("inline") for name in history.moments} >= ACTIONS.keys()
    assert {plans.seeded(seed).mode for seed in range(len(MODES))} == MODES.keys()


A_REBUILD = ("rebuild", FILE, "--reason", "as advised", "--yes")


@pytest.mark.parametrize(
    ("message", "cures"),
    [
        (f"see `surecount audit`; if it is lost, {REBUILD}", [Cure(A_REBUILD, True), Cure(("audit", FILE))]),
        ("set `generation = 3`, and run the command again", [Cure(generation=3)]),
        ("run `surecount start` first", [Cure(("start", FILE))]),
        ("run `surecount void PIPELINE --id ID`, or `surecount recount`", []),
        ("`surecount start PIPELINE --accept not_newest` starts it", [Cure(("start", FILE))]),
    ],
)
def test_the_owner_does_only_what_a_message_spells_out(message, cures):
    assert cures_in(message) == cures


def test_codes_are_read_once_each():
    assert codes_in("with --accept partial --accept view_gaps; or --accept partial") == ["partial", "view_gaps"]


RULES = first_rules("no_ids")
MIDNIGHT = "2025-02-01T00:00:00Z"


def record(time, amount):
    fields = {"ts": ms_of(time), "env": "live", "customer": "ada", "amount": amount, "cost": 0, "size": 1, "user": "u"}
    return Record(RAW, fields, ms_of(time), was_read=True)


def row(count, amount, **more):
    numbers = {"count": count, "sum": {"amount": amount, "cost": 0}, "max": {"size": 1}, "distinct": {"user": 1}}
    return {"aggregate": "monthly", "key": {"customer": "ada"}, **numbers, **more}


def take(billing, begin, end, stated, accepted=()):
    head = {"name": "a month", "from": begin, "to": end, "accepted": accepted, "audit": {"unproven": []}}
    lines = map(json.dumps, (head, stated | {"start": begin, "end": end}))
    billing.take_statement("\n".join(lines).encode(), "monthly", RULES)
    billing.check()


def january(stated, accepted=()):
    records = [
        record("2025-01-31T23:30:00Z", 5),
        record("2025-02-01T00:30:00Z", 70),
        record("2025-02-09T00:00:00Z", 900),
    ]
    billing = Billing(records)
    take(billing, "2025-01-01T00:00:00Z", MIDNIGHT, stated, accepted)
    return billing, records


@pytest.mark.parametrize(
    "wrong", [row(1, 6), row(2, 5), row(1, 5, distinct={"user": 2}), row(1, 5, key={"customer": "b"})]
)
def test_a_wrong_statement_is_found_unless_it_is_unproven(wrong):
    january(wrong, accepted=["partial"])
    with pytest.raises(Fault, match="wrong invoice"):
        january(wrong)


@pytest.mark.parametrize(
    ("begin", "stated", "excess"),
    [("2025-01-31T23:00:00Z", row(3, 975), r"\+5"), ("2025-02-01T01:00:00Z", row(1, 900), "-70")],
    ids=["overlap", "gap"],
)
def test_right_statements_that_do_not_meet_are_found(begin, stated, excess):
    take(january(row(1, 5))[0], MIDNIGHT, "2025-03-01T00:00:00Z", row(2, 970))
    with pytest.raises(Fault, match=f"amount of ada {excess}"):
        take(january(row(1, 5))[0], begin, "2025-03-01T00:00:00Z", stated)


def test_a_credit_is_billed_once_by_its_id():
    billing, records = january(row(1, 5))
    records[0].is_void = True
    with pytest.raises(Fault, match=r"amount of ada \+5"):
        billing.check()
    for _ in range(2):
        billing.periods[0].settle([row(-1, -5, id="void-2")])
        billing.check()
    billing.periods[0].settle([row(-1, -5, id="rebuild-3")])
    with pytest.raises(Fault, match="amount of ada -5"):
        billing.check()


def test_an_upgrade_may_leave_a_closed_month_as_it_is_but_a_rebuild_may_not():
    billing, _ = january(row(1, 5))
    stricter = RULES.edited(CHANGES["filter"]["one_of"])
    billing.note_change(stricter)
    billing.check()
    billing.note_rebuild(stricter)
    with pytest.raises(Fault, match=r"amount of ada \+5"):
        billing.check()


@pytest.mark.parametrize("fault", planted.FAULTS.values(), ids=planted.FAULTS)
def test_each_fault_can_be_planted(fault):
    assert Path(find_spec(fault.module).origin).read_text(encoding="utf-8").count(fault.right) == 1


def invoices(*arguments):
    command = [sys.executable, "-m", "tests.simulation.invoices", *arguments]
    return subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=False)


@pytest.mark.release
@pytest.mark.parametrize("evidence", planted.FAULTS)
def test_without_one_kind_of_evidence_an_invoice_is_wrong(evidence):
    """The next test shows that the history is right with it."""
    history = planted.FINDERS[evidence]
    done = invoices("run", *history.split(), "--plant", evidence)
    assert done.returncode == 1
    assert f"{history}  # wrong invoice" in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize(
    "histories",
    [
        *(f"run {planted.FINDERS[evidence]}" for evidence in ("input", "exact", "whole")),
        "run inline:1 void+filter.one_of results_start.cut+view.deleted+rehearsal",
        pytest.param("outbox 1-24 --processes 0", marks=[pytest.mark.release, pytest.mark.timeout(3_600)]),
        pytest.param("release --processes 0", marks=[pytest.mark.release, pytest.mark.timeout(3_600)]),
        pytest.param("pairs --processes 0", marks=[pytest.mark.soak, pytest.mark.timeout(0)]),
        pytest.param("team 1-300 --processes 0", marks=[pytest.mark.soak, pytest.mark.timeout(0)]),
    ],
)
def test_the_invoices_are_right(histories):
    done = invoices(*histories.split())
    assert done.returncode == 0, done.stdout + done.stderr
