"""The checks and metrics of the journal."""

from __future__ import annotations

from dataclasses import replace

from surecount.cluster.kafka.settings import Topic
from surecount.history.journal import advice
from surecount.history.journal.entries import Cut, Digest, Origin, Span, Taken
from surecount.history.journal.log import Journal
from surecount.operate.doctor.facts import JournalFacts, Unknown
from surecount.operate.monitor.journal import samples
from tests.support.healthy_pipeline import FACTS, NOT_RUNNING, NOW, RUN, examined, expect_problem, pipeline
from tests.support.journal_entries import close, recount, void

MINUTE = 60_000
TAKEN = Taken(Origin("main", "in", 0, 1), ("in", 0, 1), 5)


def minutes(begin, end):
    """Windows from minutes before now. The watermark is a few seconds behind the clock."""
    return Span("a", NOW + begin * MINUTE, NOW + end * MINUTE)


def having(*entries, **more):
    return {"journal": JournalFacts(Journal(entries), **more)}


def test_a_damaged_journal_or_a_lost_statement_fails():
    expect_problem("journal", "fail", having(damage="entry 3, but 1 is due"), "but 1 is due")
    expect_problem("journal", "fail", having(close(1), lost_periods=("november",)), "the statement of november")
    assert examined("adjusted_windows", having(damage="no entry")).state == "unknown"
    assert examined("journal", having(void(1))).state == "ok"
    assert examined("journal", {"journal": Unknown("no right")}).state == "unknown"


def test_a_retention_fails_once_there_is_something_to_lose():
    topics = {"shop.periods": Topic("shop.periods", 1, 1, {"retention.ms": "5"})}
    expect_problem("journal_topics", "warn", having(topics=topics), "retention.ms=5")
    expect_problem("journal_topics", "fail", having(topics=topics, held={"shop.journal": (0, 2)}), "retention.ms=5")


def test_windows_are_due_once_they_have_closed():
    assert examined("adjusted_windows", having(void(1, unsettled=(minutes(-1, 0),)))).state == "ok"
    waiting = (void(1, unsettled=(minutes(-3, -2),)), recount(2, left_open=(minutes(-2, 100),)))
    assert examined("adjusted_windows", having(*waiting)).mends == [
        "`surecount void PIPELINE --settle`",
        "`surecount recount PIPELINE --from 2027-01-15T07:58:00Z --to 2027-01-15T07:59:00Z --aggregate a "
        "--reason TEXT`",
    ]
    assert examined("adjusted_windows", having(*waiting, recount(3, spans=(minutes(-3, -1),)))).state == "ok"
    # Without a job, the entries know what has closed.
    assert examined("adjusted_windows", having(*waiting) | NOT_RUNNING).state == "ok"
    assert examined("adjusted_windows", having(*waiting, close(3, cut=Cut({}, {}, NOW))) | NOT_RUNNING).state == "warn"


def test_adjustments_from_before_moved_offsets_are_named_until_they_are_recounted():
    old, new = (Cut({}, {}, 0, topic_ids={"shop.corrections": name}) for name in ("old", "new"))
    earlier, ids = void(1, cut=old, taken=(TAKEN,), counts={"a": -1}), {"shop.corrections": "new"}
    accepted = {"runs": {"aggregate": (replace(RUN, accepted=("journal_moved",)),)}}
    assert examined("journal", having(earlier, ids=ids)).state == "ok"
    expect_problem(
        "journal", "warn", having(earlier, ids=ids) | accepted, "a from 1970-01-01T00:00:00Z to 1970-01-01T00:01"
    )
    again = recount(2, cut=new, spans=(Span("a", 0, MINUTE),))
    assert examined("journal", having(earlier, again, ids=ids) | accepted).state == "ok"


def test_the_metrics_of_a_journal():
    entries = (
        void(1, taken=(TAKEN,), adjustments=Digest(1), counts={"a": -1}, unsettled=(minutes(-9, -7),)),
        void(2, taken=(TAKEN, TAKEN), adjustments=Digest(2), counts={"a": -2}, unsettled=(minutes(-8, -6),)),
        recount(3, adjustments=Digest(4), counts={"a": 1, "removed": 7}, left_open=(minutes(-5, 100),)),
        close(4),
    )
    found = samples(replace(FACTS, **having(*entries)))
    assert {(metric.name.removeprefix("surecount_"), *labels): value for metric, labels, value in found} == {
        ("journal_entries", "recount"): 1, ("journal_entries", "void"): 2, ("journal_entries", "close"): 1,
        ("journal_entries", "rebuild"): 0, ("journal_entries", "dismiss"): 0, ("journal_entries", "withhold"): 0,
        ("journal_timestamp_seconds",): 1_790_000_004.5, ("adjustments", "recount"): 4, ("adjustments", "void"): 3,
        ("adjusted_records", "a"): -2, ("voided_records",): 3, ("closed_periods",): 1,
        ("unsettled_windows", "a"): 3, ("left_open_windows", "a"): 4,
    }  # fmt: skip
    assert [*samples(replace(FACTS, **having(damage="no entry")))] == []


def test_calendar_windows_are_counted():
    monthly = pipeline(aggregate=[{"name": "a", "key": ["k"], "window": "1 month"}])
    assert advice.windows_in(Span("a", 0, 59 * 86_400_000), monthly) == 2
