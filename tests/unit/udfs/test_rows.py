"""Python and Java mean the same by the numbers in rows."""

from __future__ import annotations

import re

import pytest

from surecount._util.places import PROJECT
from surecount.udfs import rows


@pytest.mark.parametrize(
    ("java", "expected"),
    [
        ("records/DecodedRows", {"REJECTS": rows.REJECTS, "END": rows.END}),
        ("outputs/Results", {"RESULT": rows.RESULT, "CORRECTION": rows.CORRECTION}),
        ("ids/Copies", {"CLEAN": rows.CLEAN, "DUPLICATE": rows.DUPLICATE, "REJECTS": rows.TOO_OLD}),
    ],
)
def test_the_java_class_that_reads_a_row_has_the_same_numbers(java: str, expected: dict[str, int]) -> None:
    source = (PROJECT / "java/src/main/java/surecount" / f"{java}.java").read_text(encoding="utf-8")
    found = {name: int(number) for name, number in re.findall(r"static final int (\w+) = (-?\d+);", source)}
    assert expected.items() <= found.items()
