"""What `surecount watch` shows of jobs and closed windows."""

from __future__ import annotations

import json
import re
from unittest.mock import Mock

import pytest
from confluent_kafka import Message
from hypothesis import given
from hypothesis import strategies as st

from surecount._util.waiting import wait_until
from surecount.cli import watch
from surecount.cli.closed_windows import ClosedWindows
from surecount.cli.watch import JobProgress
from surecount.model import config
from tests.support.healthy_pipeline import SHOP
from tests.support.terminal import printed


def test_a_wide_table_of_jobs_shows_whole_numbers() -> None:
    jobs = [JobProgress("relay.frankfurt", "INITIALIZING", 123_456_789_012, 1_234_567, 4_000, 999_900_000_000, 1_000)]
    output = " ".join(printed(watch.view(jobs, {"corrections": 0, "rejects": 0}, ClosedWindows())))
    for number in ("123,456,789,012", "1,234,567", "4000 s ago", "999.9 GB", "1000"):
        assert number in output


WINDOW = st.tuples(st.sampled_from("ab"), st.integers(0, 3))


@given(st.lists(st.lists(WINDOW, max_size=4), max_size=8))
def test_a_window_is_shown_once_it_gets_no_more_results(polls: list[list[tuple[str, int]]]) -> None:
    """A window that gets more results later is shown again, with its new total."""
    closed, before = ClosedWindows(), set[tuple[str, str]]()
    counts: dict[tuple[str, str], int] = {}
    for poll in [*polls, [], []]:
        windows = {(name, f"{start}") for name, start in poll}
        for name, start in poll:
            counts[name, f"{start}"] = counts.get((name, f"{start}"), 0) + 2
            closed.add(json.dumps({"aggregate": name, "start": f"{start}", "count": 2}).encode())
        named = closed.settled()
        assert {row[:2] for row in named} == before - windows
        assert all(counts[row[:2]] == row[3] == 2 * row[2] for row in named)
        before = windows


@pytest.mark.parametrize(
    "value",
    [
        None,
        b"",
        b"{",
        b"[]",
        b"1",
        b'{"aggregate":"a"}',
        b"[" * 100_000,
        b"\xff",
        b'{"aggregate":"a","start":"s","count":1e999}',
    ],
)
def test_a_watch_counts_invalid_results_and_goes_on(value: bytes | None) -> None:
    closed = ClosedWindows()
    closed.add(value)
    closed.add(b'{"aggregate":"a","start":"s","count":2}')
    assert (closed.unreadable, closed.newest(1)) == (1, [("a", "s", 1, 2)])


def test_measures_are_shown_over_all_keys_on_the_local_clock_and_distinct_counts_are_not_added() -> None:
    month = {"name": "month", "key": ["k"], "window": "1 month", "zone": "Europe/Berlin"}
    month |= {"max": ["n"], "avg": ["n"], "latest": [{"field": "plan", "type": "string"}], "distinct": ["user"]}
    source = {"topics": ["in"], "event_time": "kafka"}
    pipeline = config.parse({"name": "p", "source": source, "aggregate": [month]}, "p.toml")
    closed = ClosedWindows(aggregates=pipeline.spec().by_name)
    for day in range(10, 20):  # short windows that begin later than the month, and end earlier
        closed.add(
            json.dumps({"aggregate": "day", "start": f"2025-03-{day}", "end": "2025-03-21", "count": 1}).encode()
        )
    for key, n, day in (("a", 7, 9), ("b", 2, 3)):
        result = {
            "aggregate": "month", "key": {"k": key}, "start": "2025-02-28T23:00:00Z", "end": "2025-03-31T22:00:00Z",
            "count": 9, "sum": {}, "max": {"n": n}, "avg": {"n": {"sum": n, "count": 9}}, "latest": {"plan": key},
            "latest_time": {"plan": f"2025-03-0{day}T00:00:00Z"}, "distinct": {"user": n},
        }  # fmt: skip
        closed.add(json.dumps(result).encode())
    output = " ".join(" ".join(printed(watch.view([], {"corrections": 0, "rejects": 0}, closed))).split())
    assert "2025-03-01T00:00:00+01:00 month 2 18" in output
    assert "month, last window: max n 7, avg n 0.5, latest plan a, distinct user 7 at most in a key" in output
    assert re.search(r"month: the present window of 1 month in Europe/Berlin ends \d+-\d+-01T00:00:00\+0", output)


def test_adjustments_are_not_counted_as_corrections(monkeypatch: pytest.MonkeyPatch) -> None:
    values = [b'{"count":1,"late_by_ms":4}', *[b'{"count":-1,"late_by_ms":0,"adjustment":{"id":"void-1"}}'] * 2]
    batches = iter([[Message(partition=0, offset=0, topic="shop.corrections", value=value) for value in values]])
    monkeypatch.setattr(watch.clients, "consumer", lambda _: Mock(consume=lambda *_: next(batches, [])))
    watched = watch.Watch(SHOP, Mock(running=lambda _: None))
    wait_until(lambda: watched.poll(0.01) or "2 adjustments" in printed(watched.view())[-1], 120, "the records")
    assert printed(watched.view())[-1].endswith("1 correction, 0 rejects, 2 adjustments")


def test_a_start_from_a_savepoint_is_no_restart(monkeypatch):
    monkeypatch.setattr(watch.clients, "consumer", Mock())
    flink = Mock(running=lambda _: Mock(state="RUNNING"), records_read=lambda _: 5, job_metric=lambda *_: 0)
    flink.checkpoints.return_value = {"latest": {"completed": None}, "counts": {"restored": 1}}
    rows = [line for line in printed(watch.Watch(SHOP, flink).view()) if "RUNNING" in line]
    assert {re.findall(r"\d+", row)[-1] for row in rows} == {"0"}
