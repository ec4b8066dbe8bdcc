"""What `surecount up` refuses, and `surecount down` without a stack."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.terminal import invoke, refusal


@pytest.mark.parametrize(
    ("options", "message"), [("--brokers 2", "give 1 or 3"), ("--slots 65", "give 1 to 64"), ("--set slots", "'slots'")]
)
def test_a_wrong_option_is_named_before_the_folder_is_created(options: str, message: str, tmp_path: Path) -> None:
    assert message in refusal("up", "--dir", tmp_path / "stack", *options.split())
    assert not (tmp_path / "stack").exists()


def test_to_stop_no_stack_is_no_error(tmp_path: Path) -> None:
    assert invoke("down", "--dir", tmp_path / "stack", "--purge") == "nothing was running\n"
