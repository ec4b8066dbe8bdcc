"""The samples of the One Billion Row Challenge, and its authors' answers. They are not in this repository."""

from __future__ import annotations

import math
import os
import re
from collections.abc import Iterable, Iterator
from decimal import Decimal
from fractions import Fraction
from pathlib import Path
from typing import Any

FOLDER = Path(os.environ.get("SURECOUNT_REAL_DATA", "")).resolve() / "1brc"
PAIRS = 12
PIPELINE = """
name = "brc"

[source]
topics = ["brc.measurements"]
event_time = { field = "time", unit = "rfc3339" }
lenient = true

[[aggregate]]
name = "stations"
key = ["file", "station"]
min = [{ field = "degrees", type = "decimal", scale = 1 }]
max = ["degrees"]
avg = ["degrees"]
window = "1 day"
"""

Answers = dict[tuple[str, str], tuple[Decimal, ...]]
"""Minimum, mean and maximum, by file and station."""

_NUMBER = r"(-?\d+\.\d)"


def records() -> Iterator[dict[str, str]]:
    """Yield the measurements of all files. They have no time, so all get the same."""
    for file in sorted(FOLDER.glob("measurements-*.txt")):
        for line in file.read_text(encoding="utf-8").removesuffix("\n").split("\n"):
            station, degrees = line.split(";")
            yield {"time": "2024-01-01T12:00:00Z", "file": file.stem, "station": station, "degrees": degrees}


def theirs() -> Answers:
    """Return the authors' answers."""
    answers: Answers = {}
    for file in FOLDER.glob("measurements-*.out"):
        listed = file.read_text(encoding="utf-8").strip()[1:-1]
        for station, *numbers in re.findall(rf"(.+?)={_NUMBER}/{_NUMBER}/{_NUMBER}(?:, |$)", listed):
            answers[file.stem, station] = tuple(map(Decimal, numbers))
    assert len({file for file, _ in answers}) == PAIRS
    return answers


def ours(rows: Iterable[dict[str, Any]]) -> Answers:
    """Return the rows of an answer as the challenge wants them: the mean has one decimal, and a half is rounded up."""
    answers: Answers = {}
    for row in rows:
        parts = row["avg_of"]["degrees"]
        tenths = math.floor(10 * Fraction(parts["sum"]) / parts["count"] + Fraction(1, 2))
        key = row["key"]["file"], row["key"]["station"]
        assert key not in answers
        answers[key] = Decimal(row["min"]["degrees"]), Decimal(tenths) / 10, Decimal(row["max"]["degrees"])
    return answers
