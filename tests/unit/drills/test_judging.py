"""Drills find alerts that come late, do not end, or have no cause."""

from __future__ import annotations

from tests.drills.judging import Expected, Notice, Span, ended, false_alarms, first, wrong_text

DOWN = Expected("SurecountJobDown", "shop", {"job": "aggregate"})
LABELS = {"alertname": "SurecountJobDown", "pipeline": "shop", "job": "aggregate", "severity": "page"}


def notice(at_s: float, *, is_firing: bool = True, summary: str = "a job is down", **labels: str) -> Notice:
    return Notice({**LABELS, **labels}, summary, is_firing, at_s)


def test_the_first_notice_since_the_cause_counts() -> None:
    notices = [notice(1), notice(2, is_firing=False), notice(5, job="ingest"), notice(6), notice(7)]
    assert first(DOWN, notices, since_s=1.5) == notices[3]
    assert first(DOWN, notices[:3], since_s=1.5) is None


def test_an_alert_has_ended_when_it_fires_with_no_labels() -> None:
    both = [notice(1, topic="a"), notice(1, topic="b"), notice(2, topic="a", is_firing=False)]
    assert ended(DOWN, []) is None
    assert ended(DOWN, both) is None
    last = notice(3, topic="b", is_firing=False)
    assert ended(DOWN, [*both, last]) == last
    assert ended(DOWN, [*both, last, notice(4, topic="a")]) is None


def test_a_change_may_just_miss_a_collection() -> None:
    def within(seen_by: str) -> float:
        return Expected("A", "shop", seen_by=seen_by).seen_within_s(15, 2)  # type: ignore[arg-type]

    assert within("scrape") == 20
    assert within("collection") == 15 + 2 * 2 + 20
    assert within("costly") == 20 * (15 + 2) + 2 + 20


def test_alerts_without_a_cause_are_found() -> None:
    span = Span(frozenset({"SurecountJobDown"}), frozenset({"shop"}), 10, 20)
    inside = notice(15)
    others = [notice(9), notice(21), notice(15, pipeline="till"), notice(15, alertname="SurecountClusterDown")]
    assert false_alarms([inside, *others, notice(30, is_firing=False)], [span]) == others


def test_summaries_are_read() -> None:
    assert not wrong_text(notice(1))
    for summary in ("", "{{ $value }} commits", "commits of <no value>"):
        assert wrong_text(notice(1, summary=summary))
