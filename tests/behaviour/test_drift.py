"""Producers drift and the owner follows them, and each invoice is still the true usage."""

from __future__ import annotations

import subprocess
import sys
from datetime import UTC, datetime

import pytest

from surecount._util.places import PROJECT
from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.drift import plans
from tests.simulation.invoices.drift.actions import ACTIONS
from tests.simulation.invoices.drift.files import Setup
from tests.simulation.invoices.drift.life import DriftLife
from tests.simulation.invoices.running import History, run_here
from tests.simulation.invoices.team.model import Use
from tests.simulation.world import World
from tests.support.examples import cases_in_ci

COMMAND = ("-m", "tests.simulation.invoices")


def counts_of(history):
    """Run a history, which must be right."""
    outcome = run_here(history)
    repeat = f"python {' '.join(COMMAND)} run {history} --tell"
    assert not outcome.fault, "\n".join([*outcome.story, f"{outcome.fault}: {outcome.detail}", repeat])
    return outcome.counts


@pytest.mark.parametrize("name", plans.SILENT_LOSSES)
def test_an_ordinary_change_leads_to_the_true_bill(name):
    assert counts_of(plans.named(name))["invoices"] >= 1


@cases_in_ci(2)
@pytest.mark.parametrize("seed", range(1, 21))
def test_mixed_changes_lead_to_the_true_bills(seed):
    assert counts_of(plans.seeded(seed))["invoices"] >= 2


def test_without_ids_a_replayed_reject_is_judged_by_the_code_of_each_recount():
    moments = ("01-08", "field.added", "01-14", "customer.joins", "02-02", "measure.added:forced", "02-03")
    assert counts_of(History("drift.no_ids.priced", moments))["invoices"] == 1


@pytest.mark.release
@pytest.mark.parametrize("name", plans.HONEST_YEARS)
def test_a_year_with_heartbeats_needs_no_refusal_no_consent_and_no_dismissal(name):
    assert counts_of(plans.named(name)) == {"invoices": 12}


@pytest.mark.soak
@pytest.mark.timeout(0)
def test_hundreds_of_histories_have_no_wrong_invoice():
    command = [sys.executable, *COMMAND, "drift", "1-300", "--processes", "0"]
    done = subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_seeds_have_each_action_and_each_setup():
    histories = [plans.seeded(seed) for seed in range(1, 301)]
    assert {moment for history in histories for moment in history.moments} >= ACTIONS.keys()
    drawn = {member for history in histories for member in history.mode.split(".")[1:]}
    assert drawn == {*Setup._fields} - {"honest"}


def test_a_use_that_no_record_tells_of_makes_the_invoice_wrong(tmp_path):
    with World(1, tmp_path) as world, Cluster(world) as cluster:
        life = DriftLife(world, cluster, "drift")
        life.begin()
        life.team.usage.add(Use("lost", datetime(2025, 1, 9, tzinfo=UTC), "acme", "somebody", 5))
        with pytest.raises(Fault, match=r"wrong invoice by the statement: .* tokens of acme 109 for 114"):
            life.act("02-03")
