"""While the Kafka cluster of one pathway is down, no job restarts or stalls, and no record is lost."""

from __future__ import annotations

import pytest

from surecount.audit.run import audit
from tests.support import pathway_outage
from tests.support.workspace import kafka_only

pytestmark = pytest.mark.release


def test_an_outage_of_one_pathway_stops_no_result_and_loses_no_record(make, tmp_path) -> None:
    with kafka_only(tmp_path / "west") as west:
        run = make(pathway_outage.PIPELINE.replace("WEST", west.bootstrap_servers))
        jobs = run.submit_all()
        continued = pathway_outage.send_through_outage(run, west)
        restarts = {name: run.flink.checkpoints(job)["counts"]["restored"] for name, job in jobs.items()}
        report = audit(run.pipeline, timeout_s=240)
    assert restarts == {"relay.west": 0, "ingest": 0, "aggregate": 0}
    assert continued
    assert report.balanced, report.summary()
    ingest, events = report.ingest, pathway_outage.EVENTS
    assert ingest is not None
    assert (ingest.total.raw_in, ingest.total.clean) == (2 * events, events)
    assert ingest.total.duplicates == events
