"""Each record of a pathway has to be in its relay topic once, unchanged."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.two_clusters import (
    RELAY,
    SOME_SENT,
    Clusters,
    Sent,
    change,
    run_jobs,
    with_surecount_headers,
    without_header,
)


@pytest.mark.parametrize(
    ("kind", "mutate"),
    [
        ("relay_changed", change(RELAY, value=b"{}")),
        ("relay_changed", change(RELAY, **without_header("x"))),
        ("relay_unexpected", change(RELAY, **with_surecount_headers(relayed="0 99 1 a"))),
        ("relay_unexpected", change(RELAY, **with_surecount_headers(relayed="0 0 1 b"))),
        ("malformed", change(RELAY, **without_header("surecount.relayed"))),
    ],
)
def test_a_relay_that_changes_records_is_caught(kind: str, mutate: Callable[[Clusters], None]) -> None:
    clusters = run_jobs(SOME_SENT)
    mutate(clusters)
    assert kind in {difference.kind for difference in clusters.relay().differences}


def test_a_source_record_with_a_forged_replay_header_still_needs_its_copy() -> None:
    clusters = run_jobs([Sent(far=True, headers=(("surecount.replayed", b"0@0"),))])
    assert clusters.relay().balanced
    for log in (clusters.main.messages[RELAY, 0], clusters.main.messages[RELAY, 1]):
        log.clear()
    assert [difference.kind for difference in clusters.relay().differences] == ["relay_missing"]
