"""The audit accepts rejects of records that a job failed on, and names them."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.examples import few_cases
from tests.support.shop_topics import SOME_EVENTS, Event, Shop, edit, give_up, header, run_job
from tests.support.topics_in_memory import T0, dump

COUNTABLE = dump({"ts": T0, "who": "ada", "shard": 1, "n": 7, "weight": 1.5, "price": "1.25"})


@few_cases(1)
@pytest.mark.parametrize("reason", [b"internal_error", b"decode_failed", b"out_of_memory"])
@pytest.mark.parametrize(
    ("value", "verdict"), [(COUNTABLE, "audit: valid"), (b"{", "audit: not_json"), (b"", "audit: empty")], ids=repr
)
def test_records_that_the_job_could_not_process_are_rejected_and_named(
    reason: bytes, value: bytes, verdict: str
) -> None:
    topics = run_job(SOME_EVENTS, through=4)
    before = topics.audit()
    origin = give_up(topics, reason, value)
    report = topics.audit()
    assert report.balanced, report.summary()
    [note] = report.notes
    assert note.startswith(f"1 record was rejected as {reason.decode()}") and f"{origin} ({verdict})" in note
    assert [(b.records_in, b.rejected) for b in report.books] == [(b.records_in, b.rejected) for b in before.books]
    assert report.rejected_by_reason[reason.decode()] == 1


@pytest.mark.parametrize(
    ("kind", "mutate"),
    [
        ("reject_missing", lambda t: t.remove(("rejects", 0), 0)),
        ("reject_unexpected", lambda t: header(t, "offset", b"99")),
        ("reject_unexpected", lambda t: t.put("rejects", COUNTABLE, headers=t.messages["rejects", 0][0].headers())),
        ("reject_unexpected", lambda t: t.change(("rejects", 0), 0, value=b"another")),
        ("reject_unexpected", lambda t: header(t, "reason", b"missing_field")),
    ],
)
def test_other_faults_of_records_that_the_job_could_not_process_are_found(
    kind: str, mutate: Callable[[Shop], object]
) -> None:
    topics = run_job(SOME_EVENTS, through=4)
    give_up(topics, b"internal_error", COUNTABLE)
    mutate(topics)
    report = topics.audit()
    assert not report.balanced
    # A valid record whose reject is not accepted is missing from the results: uneven.
    kinds = {difference.kind for difference in report.differences}
    assert kinds & {kind, "uneven"}


def test_a_record_that_the_job_failed_on_is_in_neither_total_of_a_difference():
    topics = run_job([Event(0, n=2), Event(0, bad=True)], through=2)
    give_up(topics, b"internal_error", COUNTABLE)
    edit(topics, "results", lambda value: value.update(count=3))
    assert [one.detail for one in topics.audit().differences] == ["expected 1 (n 2), found 3 (n 2)"]
