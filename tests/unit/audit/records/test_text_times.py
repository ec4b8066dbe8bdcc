"""A column of times gives what its texts give one by one."""

from __future__ import annotations

import random

import pytest

from surecount.audit.records.text_times import TextTimes
from surecount.model.spec import EventTime
from tests.support.examples import few_cases


@few_cases(2)
@pytest.mark.parametrize(
    ("unit", "usual"),
    [
        ("rfc3339", "2024-02-29T23:59:59.125Z"),
        ("rfc3339", "2026-12-31T20:50:50-23:50"),
        ("iso8601", "2026-11-30 23:00:00+2050"),
        ("iso8601", "2026-10-30T23:00:00+20"),
        ("iso8601", "2026-03-29 02:30:00"),
        ("iso8601", "2026-02-28"),
    ],
)
def test_one_changed_letter_in_a_column_of_one_layout(unit, usual) -> None:
    zone = "Europe/Berlin" if unit == "iso8601" else None
    times, chance = TextTimes(EventTime("time", unit, zone)), random.Random(37)
    for at in range(len(usual)):
        for letter in ("/", ":", "é", "", *chance.sample("012", 1), *"369"):
            texts = [usual, usual[:at] + letter + usual[at + 1 :], usual]
            assert times.read_all(texts).tolist() == list(map(times.read, texts)), texts
