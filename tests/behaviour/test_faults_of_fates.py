"""A void takes its amounts from the SQL of the accounts. The audit shares none of it, and so finds a fault there."""

import pytest

from surecount.fates.table import accounts
from surecount.history.dropped import KEPT
from tests.simulation.meter import JANUARY
from tests.simulation.owner import INLINE, Owner

FAULTS = {
    "a dropped copy has passed": ("TABLES", f"fate = {KEPT}", "fate IS NOT NULL"),
    "a recount counts each copy": ("BY_RECOUNTS", "chosen.origin <> rereads.origin", "false"),
    "a recount takes the last copy": ("REREADS", "AS rank", "* -1 AS rank"),
}


@pytest.mark.parametrize("fault", [None, *FAULTS])
def test_the_audit_finds_a_fault_in_the_accounts(simulate, monkeypatch, fault):
    owner = Owner(simulate, f'{INLINE}\ncheck = [{{ field = "amount", max = 100 }}]', has_past=False)
    for amount, event_id in ((500, "large"), (1, "a"), (2, "b"), (3, "c"), (7, "twice"), (9, "twice")):
        owner.send(amount, id=event_id)
    owner.upgrade("max = 100", "max = 1000")
    for date in ("2025-02-03", "2025-02-04"):
        owner.skip_to(date)
    if fault != "a dropped copy has passed":
        owner.command("recount", *JANUARY, "--reason", "a test", "--yes")
    if fault is not None:
        name, right, wrong = FAULTS[fault]
        assert getattr(accounts, name).count(right) == 1
        monkeypatch.setattr(accounts, name, getattr(accounts, name).replace(right, wrong))

    owner.command("void", "--id", "twice", "--reason", "a test", "--yes")

    report = owner.ask("audit", expect=int(fault is not None))
    assert bool(report["differences"]) == (fault is not None)
