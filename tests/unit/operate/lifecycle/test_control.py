"""A Python caller gets the checks before a start that a command gets."""

from __future__ import annotations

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
    monkeypatch.setattr(control, "check_start", refuse)
    with pytest.raises(SurecountError, match="no leader"):
        operation(Control(RELAYED, Path("shop.toml"), None, {}, on_note=notes.append))  # no client of Flink to use
    assert checked == [(expected, 2)]
    assert notes == ["west has no topic\n  → the relay starts to read when it exists"]
