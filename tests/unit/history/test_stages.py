"""The topics and clusters of each job, as the audit sees them."""

from __future__ import annotations

from surecount.history.cuts.stages import aggregate_stage, ingest_stage, relay_stage
from tests.support.two_clusters import BY_ID, BY_ORIGIN, EU, RELAY, REPLAY


def test_each_stage_reads_what_the_one_before_writes() -> None:
    relay, ingest, aggregate = relay_stage(BY_ID, EU), ingest_stage(BY_ID), aggregate_stage(BY_ID)
    assert (relay.source_kafka.bootstrap_servers, relay.output_kafka) == ("eu:9092", BY_ID.kafka)
    assert ([*relay.sources], [*relay.outputs]) == (["a"], [RELAY])
    assert sorted(ingest.sources) == ["a", "b", RELAY, REPLAY]
    assert [*aggregate.sources] == [ingest.outputs[0]] == ["shop.clean"]
    assert len({relay.group, ingest.group, aggregate.group}) == 3


def test_duplicates_are_an_output_only_if_they_have_a_topic() -> None:
    assert [*ingest_stage(BY_ID).outputs] == [*ingest_stage(BY_ORIGIN).outputs, "twice"]
