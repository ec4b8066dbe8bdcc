"""The program of the guide to PyFlink prints what the page shows."""

from pathlib import Path

import pytest

from surecount.cluster.local.stack import Stack
from tests.support.pages import BLOCK, DOCS, check, commands_of, run_typed

pytestmark = pytest.mark.release


@pytest.mark.timeout(600)
def test_the_guide_to_pyflink_prints_what_it_shows(tmp_path: Path) -> None:
    blocks = BLOCK.findall((DOCS / "guides" / "pyflink.md").read_text(encoding="utf-8"))
    for _, title, text in blocks:
        if title:
            (tmp_path / title).write_text(text, encoding="utf-8")
    [console] = [text for language, _, text in blocks if language == "console"]
    for command, expected in commands_of(console):
        check(run_typed(command, tmp_path, Stack(tmp_path / ".surecount")), expected)
