"""The files that say what a stack should run, and what its supervisor observed."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.local.spec import (
    Observed,
    ObservedProcess,
    ProcessSpec,
    StackSpec,
    load_observed,
    load_stack,
    role_of,
    save_observed,
    save_stack,
)
from surecount.errors import SurecountError


def test_the_processes_of_a_stack_are_read_back_as_written(tmp_path: Path) -> None:
    process = ProcessSpec("kafka-1", ("java", "-x"), {"A": "b"}, "out", "scratch")
    stack = StackSpec("id", 2, (9092,), (8081, 8082), 2181, (process,))
    save_stack(tmp_path / "stack.json", stack)
    assert load_stack(tmp_path / "stack.json") == stack


def test_one_jobmanager_needs_no_number() -> None:
    assert StackSpec("id", 2, (), (8081,)).jobmanagers == {"jobmanager": 8081}
    assert StackSpec("id", 2, (), (8081, 8082)).jobmanagers == {"jobmanager-1": 8081, "jobmanager-2": 8082}


def test_the_observed_state_is_read_back_as_written(tmp_path: Path) -> None:
    observed = Observed(7, {"jobmanager": ObservedProcess(None, 2, 1.5, -9)})
    save_observed(tmp_path / "state.json", observed)
    assert load_observed(tmp_path / "state.json") == observed
    assert [file.name for file in tmp_path.iterdir()] == ["state.json"]


def test_missing_files_are_read_as_none(tmp_path: Path) -> None:
    assert load_stack(tmp_path / "stack.json") is None
    assert load_observed(tmp_path / "state.json") is None


@pytest.mark.parametrize("text", ["", "[]", '{"version": 1}', '{"version": 2}', '{"version": 99}'])
def test_a_stack_file_of_another_format_is_an_error(tmp_path: Path, text: str) -> None:
    file = tmp_path / "stack.json"
    file.write_text(text, encoding="utf-8")
    with pytest.raises(SurecountError, match=r"stack\.json"):
        load_stack(file)


@pytest.mark.parametrize(
    ("name", "role"),
    [
        ("kafka-3", "broker"),
        ("zookeeper", "zookeeper"),
        ("jobmanager", "jobmanager"),
        ("jobmanager-2", "jobmanager"),
        ("taskmanager-12", "taskmanager"),
        ("prometheus", "monitoring"),
        ("alertmanager", "monitoring"),
    ],
)
def test_the_role_of_a_process_follows_from_its_name(name: str, role: str) -> None:
    assert role_of(name) == role
