"""Collecting differences."""

from __future__ import annotations

from surecount.audit.books.differences import NAMED, Difference, Differences


def test_only_the_first_differences_of_each_kind_are_listed() -> None:
    differences = Differences()
    differences.add_all(range(NAMED - 1), lambda at: Difference("clean_missing", "lost", str(at)))
    differences.add_all(range(5), lambda at: Difference("clean_missing", "lost", str(at)))
    differences.add(Difference("malformed", "odd"))
    assert differences.count == NAMED + 5
    assert [difference.kind for difference in differences.named] == ["clean_missing"] * NAMED + ["malformed"]
