"""Which windows a recount covers, what it refuses, and when it needs an entry."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.cluster.flink.run_ledger import Run
from surecount.errors import SurecountError
from surecount.history.deletions.outputs import DeletedOutputs
from surecount.history.evidence.input.trimmed import Trimmed
from surecount.history.journal import advice
from surecount.history.journal.entries import Cut, Recount, Span, Void
from surecount.history.journal.log import Journal
from surecount.history.runs import Earlier, Runs, differences
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.model.spec import MAX_EVENT_TIME_MS, Window
from surecount.operate.amend.recount import Options, check_options, tells_more
from surecount.operate.amend.recount_plan import refuse_gaps
from surecount.operate.amend.recount_range import divide, kept_from, ranges

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
HOURS = {"name": "hours", "key": [], "window": "1 h"}
DAYS = {"name": "days", "key": [], "window": "1 day", "zone": "Europe/Berlin"}


def pipeline(*aggregates: dict[str, Any], **source: Any) -> Pipeline:
    content = {"name": "p", "source": source or {"topics": ["in"]}, "aggregate": list(aggregates or [HOURS])}
    return config.parse(content, "p.toml")


def run(number: int, of: Pipeline, **more: Any) -> Run:
    return Run(number, "a" * 32, number * DAY, None, 1, False, config_of(of), "", "", {}, "p", **more)


def test_bounds_are_read_in_each_zone_and_cut_windows_are_taken_whole() -> None:
    found = ranges(pipeline(HOURS, DAYS), "2026-03-29T10:00", "2026-03-29T12:00", (), None)
    assert [(advice.named(one.span), one.is_widened) for one in found] == [
        ("hours from 2026-03-29T10:00:00Z to 2026-03-29T12:00:00Z", False),
        ("days from 2026-03-28T23:00:00Z to 2026-03-29T22:00:00Z", True),
    ]
    [hours] = ranges(pipeline(HOURS, DAYS), "2026-03-29", "9999-12-31", ["hours"], "Asia/Tokyo")
    assert advice.named(hours.span).startswith("hours from 2026-03-28T15:00:00Z")


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"since": "yesterday"}, "--from 'yesterday': not a time"),
        ({"until": "2026-01-01"}, "is not before --to"),
        ({"aggregates": ["x"]}, "has no aggregate 'x'"),
        ({"zone": "Mars/Base"}, "--zone"),
        ({"reason": " "}, "--reason needs"),
        ({"reason": "x" * 501}, "--reason needs"),
    ],
)
def test_wrong_usage(change: dict[str, Any], message: str) -> None:
    with pytest.raises(SurecountError, match=message) as error:
        check_options(pipeline(), replace(Options("2026-01-01", "2026-01-02", "why"), **change))
    assert error.value.exit_code == 2


def test_only_closed_windows_are_counted() -> None:
    def parts(closed_until: int, *earlier: Earlier) -> list[list[tuple[int, int]]]:
        found = divide(Span("a", 20 * HOUR, 40 * HOUR), Window(HOUR), closed_until, 35 * HOUR, earlier)
        return [[(span.begin // HOUR, span.end // HOUR) for span in spans] for spans in found]

    assert parts(30 * HOUR + 1) == parts(30 * HOUR) == [[(20, 30)], [(30, 36)]]
    assert parts(-(1 << 63)) == [[], [(20, 36)]]
    assert parts((1 << 63) - 1) == [[(20, 40)], []]
    # A day that began before the change to hours is still open.
    assert parts(30 * HOUR, Earlier("a", Window(DAY), 25 * HOUR)) == [[(20, 24)], [(24, 36)]]
    assert parts(30 * HOUR, Earlier("a", Window(DAY), 23 * HOUR)) == parts(30 * HOUR)


def test_limits_of_deleted_event_times() -> None:
    def limits(trimmed: Trimmed, ahead: int | None = HOUR) -> tuple[int, int]:
        return trimmed.limits(MINUTE, 5_000, ahead)

    now, skew = 100 * DAY, MINUTE
    assert limits(Trimmed(90 * DAY, now)) == (90 * DAY + MINUTE + 5_000, now + HOUR + skew)
    assert limits(Trimmed(90 * DAY, now), None)[1] == MAX_EVENT_TIME_MS
    assert limits(Trimmed(90 * DAY, now, is_append_time=True))[1] == 90 * DAY + MINUTE + skew
    assert limits(Trimmed(90 * DAY, now, expired=93 * DAY))[1] == 93 * DAY + MINUTE + skew
    assert limits(Trimmed(99 * DAY, now, expired=93 * DAY))[1] > now, "retention has not deleted these"
    assert limits(Trimmed(None, now))[0] > now
    assert limits(Trimmed(None, now, expired=93 * DAY))[0] == 93 * DAY + MINUTE + skew


def test_deleted_outputs_concern_windows_that_had_ended_or_had_a_void() -> None:
    span, deleted = Span("a", 0, 9 * HOUR), DeletedOutputs((("p.results", 0),), 2 * HOUR + 1)
    assert kept_from(DeletedOutputs(), span, Window(HOUR)) == 0
    assert kept_from(deleted, span, Window(HOUR)) == 2 * HOUR
    assert kept_from(replace(deleted, is_early=True), span, Window(HOUR)) == 3 * HOUR
    assert kept_from(replace(deleted, voided=frozenset({4 * HOUR, DAY})), span, Window(HOUR)) == 5 * HOUR


@pytest.mark.parametrize("is_early", [False, True])
@pytest.mark.parametrize("until", [2 * HOUR - 1, 2 * HOUR, 2 * HOUR + 1])
@pytest.mark.parametrize("voided", [4 * HOUR - 1, 4 * HOUR])
def test_a_span_of_one_window_is_kept_if_that_is_whole(is_early, until, voided):
    deleted = DeletedOutputs((("p.results", 0),), until, is_early, frozenset({voided}))
    for start in range(0, 6 * HOUR, HOUR):
        is_kept = kept_from(deleted, Span("a", start, start + HOUR), Window(HOUR)) == start
        assert deleted.is_whole(start, start + HOUR) == is_kept
        assert DeletedOutputs().is_whole(start, start + HOUR)


def test_a_dropped_or_recreated_topic_is_refused_for_the_windows_that_it_may_have_fed() -> None:
    def refusal(runs: list[Run], begin: int, ids: dict[str, str]) -> str:
        try:
            refuse_gaps(pipeline(), [Span("hours", begin, 9 * DAY)], Runs(runs, runs).gaps(pipeline(), ids))
        except SurecountError as error:
            return str(error)
        return ""

    dropped = [run(1, pipeline(topics=["in", "old"])), run(2, pipeline())]
    assert "has read old, which the pipeline file no longer lists" in refusal(dropped, 2 * DAY, {})
    assert "--from 1970-01-03T03:00:00Z" in refusal(dropped, DAY, {})
    assert not refusal(dropped, 2 * DAY + 3 * HOUR, {})
    runs = [run(1, pipeline(), topic_ids={"in": "x"}), run(2, pipeline(), topic_ids={"in": "y"})]
    assert "in was deleted and created again" in refusal(runs, DAY, {"in": "y"})
    assert not refusal(runs, 3 * DAY, {"in": "y"})
    assert refusal(runs, 3 * DAY, {"in": "z"})
    assert not refusal([runs[0], replace(runs[1], recovery_number=1)], DAY, {"in": "y"})


def test_a_file_has_to_count_as_the_newest_run_does() -> None:
    def changes(now: Pipeline) -> list[str]:
        return [*differences(now, now.aggregate_job, run(1, pipeline()))]

    assert changes(pipeline(topics=["in"], idle_after="1 min", horizon="2 h")) == []
    assert changes(pipeline(HOURS | {"max": ["x"]})) == ["p.aggregate: aggregate 'hours'"]
    assert changes(pipeline(topics=["in"], lenient=True)) == ["p.aggregate: the rules of [source]"]
    assert changes(pipeline(topics=["in", "more"])) == ["p.aggregate: its topics"]


def test_a_recount_without_differences_gets_an_entry_only_if_that_tells_more() -> None:
    span, cut = Span("a", 0, HOUR), Cut({"in": [5]}, {}, HOUR)
    first = Recount(number=1, at=0, by="", cut=cut, reason="", spans=(span,), begins={}, config={})
    second = replace(first, number=2)
    assert not tells_more(Journal(), first, lambda: False)
    assert tells_more(Journal(), first, lambda: True)
    assert not tells_more(Journal((first,)), second, lambda: True)
    assert tells_more(Journal((first,)), replace(second, cut=Cut({"in": [6]}, {}, HOUR)), lambda: True)
    assert tells_more(Journal(), replace(first, left_open=(Span("a", HOUR, DAY),)), lambda: False)
    before, after = (Cut({}, {"p.corrections": [1]}, HOUR, topic_ids={"p.corrections": one}) for one in "xy")
    assert tells_more(Journal((replace(first, cut=before),)), replace(second, cut=after), lambda: False)
    void = Void(number=1, at=0, by="", cut=cut, reason="", unsettled=(span,))
    assert tells_more(Journal((void,)), second, lambda: False)
