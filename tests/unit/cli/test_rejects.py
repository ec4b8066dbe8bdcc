"""How `surecount rejects` shows a reject."""

from __future__ import annotations

import pytest

from surecount.cli import rejects
from surecount.fates.rejects.reading import Reject
from tests.support.terminal import WIDE, printed


def test_a_reject_takes_few_lines_and_shows_more_on_a_wide_terminal() -> None:
    headers = {"reason": "mistyped_field", "detail": WIDE, "topic": "t", "partition": "3", "offset": "7", "job": "p.a"}
    stored = tuple((f"surecount.{name}", text.encode()) for name, text in headers.items())
    reject = Reject(0, 9, 1, b"key\x1b[2J", WIDE.encode(), stored)
    lines = printed(rejects.view(reject))
    assert lines[0].startswith("mistyped_field  a text")
    assert "t-3@7  p.a" in lines[2]
    assert r"key key\x1b[2J" in lines[3]
    assert len(lines) == 4
    assert len(printed(rejects.view(reject), 120)[-1]) == 120


@pytest.mark.parametrize(
    ("data", "shown"),
    [(None, "(none)"), ("😀😀😀😀".encode(), "😀😀😀😀"), ("a😀😀😀😀😀😀".encode(), "a😀😀😀…"), (b"\xff", r"\xff")],
)
def test_a_value_is_cut_between_characters(data: bytes | None, shown: str) -> None:
    assert rejects.printable(data, 4) == shown
