"""The audit of an aggregate job: correct outputs balance, and each changed, lost or doubled one is found."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.audit.offsets.config_versions import ConfigVersion
from surecount.audit.recount import Recount
from tests.support.examples import examples
from tests.support.shop_topics import (
    AFTER,
    BEFORE,
    EVENTS,
    MUTATIONS,
    PIPELINE,
    PLAIN_EVENTS,
    SOME_EVENTS,
    Event,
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
    Recount(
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
    recount = Recount(AFTER, versions, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, seed))
    report = recount.report(topics.cut(), bounded=True)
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
        recount = Recount(AFTER, versions, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, 0))
        assert recount.report(topics.cut(), bounded=True).balanced == balanced
