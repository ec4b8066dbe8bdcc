"""A Python caller gets the checks before a start that a command gets."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import pytest

from surecount.errors import SurecountError
from surecount.operate.lifecycle import control
from surecount.operate.lifecycle.control import Control
from tests.support.healthy_pipeline import RELAYED

JOBS = RELAYED.jobs
CHANGES = [SimpleNamespace(job=job, changes=["code"], refusals=[]) for job in JOBS]
OPERATIONS = {
    "submit": (lambda jobs: jobs.submit(JOBS, parallelism=2), JOBS),
    "bounded": (lambda jobs: jobs.submit(JOBS, parallelism=2, bounded=True), JOBS[:1]),
    "start": (lambda jobs: jobs.start(JOBS, parallelism=2), JOBS),
    "rescale": (lambda jobs: jobs.rescale(JOBS, 2), JOBS),
    "upgrade": (lambda jobs: jobs.upgrade(CHANGES, within_s=1, parallelism=2), JOBS),
}


@pytest.mark.parametrize("name", OPERATIONS)
def test_a_failed_check_refuses_before_any_job_is_touched(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    operation, expected = OPERATIONS[name]
    checked, notes = [], []

    def refuse(_pipeline, _flink, _environment, jobs, parallelism, _accepted):
        checked.append((tuple(jobs), parallelism))
        raise SurecountError("in_sync: no leader")

    monkeypatch.setattr(control.topics, "check_sources", lambda _: ["west has no topic"])
    monkeypatch.setattr(control, "refuse_outdated", lambda _: None)
    monkeypatch.setattr(control, "refuse_on_application", lambda _: None)
    monkeypatch.setattr(control, "refuse_lost_input", lambda *_: None)
    monkeypatch.setattr(control, "refuse_namesakes", lambda *_: None)
    monkeypatch.setattr(control, "refuse_to_start", refuse)
    with pytest.raises(SurecountError, match="no leader"):
        operation(Control(RELAYED, Path("shop.toml"), None, {}, on_note=notes.append))  # no client of Flink to use
    assert checked == [(expected, 2)]
    assert notes == ["west has no topic\n  → the relay starts to read when it exists"]


FORMER_PLACES = {
    "flink.submit": "submit build_successor check_outputs_empty confirm offset_resets resets versions "
    "client_environment check_client_tls",
    "flink.restore": "LATEST check_accepted find first_offsets ids_of_topics",
    "flink.restore_rules": "ACCEPTABLE EARLIEST NAMESAKE Refusal check_restore refused_successor",
    "flink.namesakes": "refuse_namesakes unknown_to_ledger",
    "flink.unfinished": "Outcome outcome_of check_same check_not_finished",
    "cli.life": "prepare",
}


@pytest.mark.parametrize("module", FORMER_PLACES)
def test_names_that_moved_are_importable_at_their_former_place(module: str) -> None:
    former = import_module(f"surecount.{module}")
    assert [name for name in FORMER_PLACES[module].split() if not hasattr(former, name)] == []
