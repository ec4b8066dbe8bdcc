"""What `surecount submit` and `jobs` refuse."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.local.spec import StackSpec, save_stack
from tests.support.examples import full_suite_only
from tests.support.terminal import refusal


@full_suite_only
@pytest.mark.parametrize(
    ("options", "message"), [("--job ingest", "its jobs: aggregate"), ("--dir elsewhere", "there is no stack in")]
)
def test_a_wrong_option_is_named_before_a_cluster_is_asked(options: str, message: str, shop: Path) -> None:
    assert message in refusal("submit", shop, *options.split())


def test_jobs_of_a_stack_without_flink_cannot_be_listed(tmp_path: Path) -> None:
    save_stack(tmp_path / "stack.json", StackSpec("id", 1, (1,), ()))
    assert "it was started with --no-flink" in refusal("jobs", "--dir", tmp_path)
