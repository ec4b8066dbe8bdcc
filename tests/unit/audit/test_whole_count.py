"""The audit of an aggregate job: correct outputs balance, and each changed, lost or doubled one is found."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.audit.count import reading, residual_table
from surecount.audit.count.whole import WholeCount
from surecount.cluster.kafka.alignment import Run
from surecount.history.versions import ConfigVersion
from tests.support.examples import examples, few_cases
from tests.support.shop_topics import (
    AFTER,
    BEFORE,
    EVENTS,
    MUTATIONS,
    PIPELINE,
    PLAIN_EVENTS,
    SOME_EVENTS,
    Event,
    edit,
    empty_shop,
    put_event,
    put_output,
    run_job,
    run_upgraded_job,
)
from tests.support.topics_in_memory import MemoryReader


@settings(max_examples=examples(200))
@given(EVENTS, st.sampled_from([2, 4, 6]), st.integers(0, 99))
def test_correct_outputs_balance(events: list[Event], through: int, seed: int) -> None:
    report = run_job(events, through=through).audit(seed=seed)
    assert report.balanced, report.summary()
    closed = any(not e.bad and e.minute < through for e in events)
    for books in report.books:
        size = 1 if books.aggregate == "by_who" else 2
        # Only results and corrections show which windows are closed.
        assert books.open <= sum(not e.bad for e in events)
        if closed and size == 1:
            last = max((e.minute for e in events if not e.bad and e.minute < through), default=-1)
            assert books.open == sum(not e.bad and e.minute > last for e in events)
        assert books.records_in == len(events)


@settings(max_examples=examples(50))
@given(EVENTS, st.integers(0, 99))
def test_a_bounded_audit_expects_the_results_of_all_windows(events: list[Event], seed: int) -> None:
    assert run_job(events, through=6).audit(bounded=True, seed=seed).balanced
    short = run_job(events, through=2).audit(bounded=True, seed=seed)
    assert short.balanced == all(e.bad or e.minute < 2 for e in events)


@few_cases(5)
@pytest.mark.parametrize("name", MUTATIONS)
@pytest.mark.parametrize("seed", range(5))
def test_every_mutation_is_caught(name: str, seed: int) -> None:
    kind, mutate = MUTATIONS[name]
    topics = run_job(SOME_EVENTS, through=4)
    assert topics.audit(seed=seed).balanced
    mutate(topics)
    report = topics.audit(seed=seed)
    assert not report.balanced
    assert kind in {difference.kind for difference in report.differences}, report.summary()
    assert report.difference_count >= len(report.differences) >= 1
    assert "books do not balance" in report.summary()


def test_progress_ends_at_its_total() -> None:
    topics = run_job(SOME_EVENTS, through=4)
    seen: list[tuple[int, int]] = []
    WholeCount(
        PIPELINE,
        timeout_s=1,
        on_progress=lambda done, total: seen.append((done, total)),
        open_reader=lambda ranges: MemoryReader(topics, ranges, 0),
    ).report(topics.cut(), bounded=False)
    assert seen[-1][0] == seen[-1][1] > 0
    assert sorted(seen) == seen


@settings(max_examples=examples(100))
@given(PLAIN_EVENTS, st.integers(0, 8), st.integers(0, 8), st.integers(0, 99))
def test_records_are_counted_with_the_configuration_that_read_them(
    events: list[Event], first: int, second: int, seed: int
) -> None:
    topics = run_upgraded_job({0: first, 1: second}, events)
    versions = [ConfigVersion(BEFORE), ConfigVersion(AFTER, {("in", 0): first, ("in", 1): second})]
    count = WholeCount(AFTER, versions, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, seed))
    report = count.report(topics.cut(), bounded=True)
    assert report.balanced, report.summary()
    books = {books.aggregate: books for books in report.books}
    assert list(books) == ["by_who by 1 min", "by_all", "by_who by 3 min", "by_shard"]
    offsets = {0: 0, 1: 0}
    before = 0
    for event in events:
        before += offsets[event.partition] < (first, second)[event.partition]
        offsets[event.partition] += 1
    assert books["by_who by 1 min"].records_in == books["by_all"].open == before
    assert books["by_shard"].records_in == books["by_who by 3 min"].results == len(events) - before
    if before:
        assert any("'by_all' has ended" in note for note in report.notes)


def test_an_upgrade_that_lost_a_record_is_caught() -> None:
    events = [Event(0, partition=0), Event(0, partition=0), Event(1, partition=0)]
    topics = run_upgraded_job({0: 2, 1: 0}, events)
    for begin, balanced in ((2, True), (1, False), (3, False)):
        versions = [ConfigVersion(BEFORE), ConfigVersion(AFTER, {("in", 0): begin})]
        count = WholeCount(AFTER, versions, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, 0))
        assert count.report(topics.cut(), bounded=True).balanced == balanced


@pytest.fixture
def merges_at_once(monkeypatch):
    """Each few records are merged, so that windows are forgotten as early as in a large audit."""
    monkeypatch.setattr(reading, "_BATCH", 1)
    monkeypatch.setattr(residual_table, "DIVIDED_ROWS", 1)
    monkeypatch.setattr(residual_table, "MERGED_ROWS", 1)
    monkeypatch.setattr(residual_table, "_PARTS", 1)


@pytest.mark.usefixtures("merges_at_once")
@pytest.mark.parametrize("seed", range(3))
def test_a_difference_has_the_totals_of_its_whole_window(seed):
    topics = run_job([Event(0, n=5), Event(0, n=6, late=True)], through=2)
    edit(topics, "corrections", lambda value: value.update(count=3))
    [difference] = topics.audit(seed=seed).differences
    assert difference.detail == "expected 2 (n 11), found 4 (n 11)"


@pytest.mark.usefixtures("merges_at_once")
def test_a_float_sum_that_was_even_by_chance_is_no_difference():
    """1e16 + 0.1 and 1e16 + 0.3 round alike. So the result is matched with the late record, and the rest differs."""
    on_time, late = [Event(0, weight=1e16), Event(0, weight=0.3, partition=1)], [Event(0, weight=0.1)]
    topics, readings = empty_shop(), set()
    for event in (*on_time, *late):
        windows = put_event(topics, event)
    for window in windows:
        put_output(topics, window, on_time, late=False)
        put_output(topics, window, late, late=True)

    class InTheWorstOrder(MemoryReader):
        """Reads in-0, the results, in-1, then the corrections."""

        @property
        def clock(self):
            left = [one for one, log in self._left.items() if log]
            return min(ORDER.index(one) for one in left) * 10**9

        def poll(self):
            first = min((one for one, log in self._left.items() if log), key=ORDER.index)
            readings.add(self)
            return [Run(first, self._left.pop(first))]

    count = WholeCount(PIPELINE, timeout_s=1, open_reader=lambda ranges: InTheWorstOrder(topics, ranges, 0))
    assert count.report(topics.cut(), bounded=True).balanced
    assert len(readings) == 4  # input and outputs, twice


ORDER = [("in", 0), ("results", 0), ("results", 1), ("in", 1), ("corrections", 0)]


@pytest.mark.parametrize(
    ("versions", "kinds"),
    [([], []), ([ConfigVersion(PIPELINE)], ["malformed"]), ([ConfigVersion(AFTER), ConfigVersion(PIPELINE)], [])],
    ids=["no ledger", "no upgrade", "another window"],
)
def test_a_result_may_be_partial_only_if_an_upgrade_has_changed_its_aggregate(versions, kinds):
    topics = run_job([Event(0)], through=1)
    edit(topics, "results", lambda value: value.update(partial=True))
    count = WholeCount(PIPELINE, versions, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, 0))
    assert [difference.kind for difference in count.report(topics.cut(), bounded=False).differences] == kinds
