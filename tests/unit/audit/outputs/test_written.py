"""Which records of the output topics count as outputs of ingest."""

from __future__ import annotations

from tests.support.two_clusters import Sent, run_jobs, write_copy


def test_clean_records_returned_to_the_aggregate_job_are_not_counted_for_ingest() -> None:
    clusters = run_jobs([Sent()])
    [message] = [*clusters.main.messages["shop.clean", 0], *clusters.main.messages["shop.clean", 1]]
    headers = [*(message.headers() or []), ("surecount.returned", b"0@0")]
    write_copy(clusters.main, message, "shop.clean", headers=headers)
    assert clusters.ingest().balanced
