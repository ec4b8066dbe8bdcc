"""The books of a view are held against the topics, or against its windows where Kafka has deleted records."""

import pytest

from surecount.audit.proofs.view.books import against_topics, against_windows
from surecount.audit.proofs.view.tables import Contents, Missing

RESULTS, CORRECTIONS = ("shop.results", 0), ("shop.corrections", 0)


@pytest.mark.parametrize(
    ("found", "cut", "differences"),
    [({"a": 5}, [], 0), ({"a": 6}, [], 1), ({}, [], 1), ({"b": 5}, [], 2), ({"a": 6}, [RESULTS], 0),
     ({"a": 4}, [RESULTS], 1), ({"a": 6}, [CORRECTIONS], 1)],
)  # fmt: skip
def test_books_are_higher_only_if_kafka_has_deleted_records(found, cut, differences):
    books = {(RESULTS, name): records for name, records in found.items()}
    assert len(list(against_topics("primary", books, {(RESULTS, "a"): 5}, cut))) == differences


def test_results_and_corrections_add_up_to_the_windows():
    books = {(RESULTS, "a"): 5, (CORRECTIONS, "a"): 2}
    assert not list(against_windows("primary", books, {"a": 7}))
    assert [one.aggregate for one in against_windows("primary", books, {"a": 6, "b": 1})] == ["a", "b"]


def test_offsets_that_the_view_never_had_do_not_excuse_its_books():
    contents = Contents("primary", "", {RESULTS: 50}, [Missing(RESULTS, 0, 9, "deleted", True)], {}, [])
    assert [contents.has_read_before(RESULTS, offset) for offset in (0, 10, 11)] == [False, False, True]
