"""Outcomes get into the table of docs/internals/alert-drills.md, which has a row for each alert."""

from __future__ import annotations

import re

from tests.drills.catalog import LINES, names
from tests.drills.judging import Expected, Outcome
from tests.drills.page import PAGE, updated

TEXT = PAGE.read_text(encoding="utf-8")
DOWN = Outcome(Expected("SurecountJobDown", "sinks"), "a cause", "", 300_000, 115.4, 81.6, 12.2)


def rows(page: str) -> dict[str, str]:
    return {match[1]: match[0] for match in re.finditer(r"^\| \[(\w+)\].*$", page, re.MULTILINE)}


def test_the_page_has_each_alert() -> None:
    assert [*rows(TEXT)] == sorted(names(LINES))


def test_each_drill_has_figures() -> None:
    assert [name for name, row in rows(TEXT).items() if not re.search(r"(\| \d+ ){3}", row)] == []


def test_new_outcomes_replace_old_ones() -> None:
    found = updated(TEXT, [DOWN], 0)
    link = "[SurecountJobDown](../guides/alerts.md#surecountjobdown)"
    assert rows(found)["SurecountJobDown"] == f"| {link} | a cause | 5m | 82 | 115 | 12 |  |"
    assert {name: row for name, row in rows(found).items() if row != rows(TEXT)[name]}.keys() == {"SurecountJobDown"}
    assert updated(found, [], 0) == found


def test_a_failed_drill_changes_nothing() -> None:
    late = Outcome(DOWN.expected, "a cause", "", 300_000, 80, 200, 12, "came too late")
    assert updated(TEXT, [late], 0) == TEXT


def test_the_quiet_time_is_noted() -> None:
    assert "no alert fired: not in 12 minutes" in updated(TEXT, [], 721)
