"""Which records of the output topics count as outputs of ingest."""

from __future__ import annotations

from tests.support.two_clusters import Sent, change, run_jobs, with_surecount_headers, write_copy


def test_clean_records_returned_to_the_aggregate_job_are_not_counted_for_ingest() -> None:
    clusters = run_jobs([Sent()])
    [message] = [*clusters.main.messages["shop.clean", 0], *clusters.main.messages["shop.clean", 1]]
    headers = [*(message.headers() or []), ("surecount.returned", b"0@0")]
    write_copy(clusters.main, message, "shop.clean", headers=headers)
    assert clusters.ingest().balanced


def test_a_reject_of_the_aggregate_job_is_no_output_of_ingest() -> None:
    clusters = run_jobs([Sent(bad=True)])
    [reject] = clusters.main.messages["shop.rejects", 0]
    headers = {**dict(reject.headers() or []), "surecount.job": b"shop.aggregate", "surecount.offset": b"none"}
    write_copy(clusters.main, reject, "shop.rejects", headers=[*headers.items()])
    assert clusters.ingest().balanced


def test_an_output_with_a_malformed_header_is_named_and_does_not_stand_for_its_record() -> None:
    clusters = run_jobs([Sent(bad=True)])
    change("shop.rejects", **with_surecount_headers(timestamp="soon"))(clusters)
    found = {difference.kind: difference.where for difference in clusters.ingest().differences}
    assert found == {"malformed": "shop.rejects-0@0", "reject_missing": "web/a-0@0"}
