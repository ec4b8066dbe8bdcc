"""Starts that would lose or double records are refused. Whoever accepts the loss gets what the refusal has said."""

from __future__ import annotations

import pytest

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.errors import SurecountError
from surecount.operate.lifecycle import restore
from tests.support.interleavings import PIPELINE, WINDOW_MS
from tests.support.pipelines import changed, life_of, results, send, start_bounded, wait_for_checkpoint

INGEST = PIPELINE.replace("[source]", '[source]\nevent_id = "customer"\ndeduplicate = "ingest"')


def test_an_older_savepoint_and_deleted_records_are_refused(simulate):
    run = simulate(PIPELINE)
    life, at_ms = life_of(run), clock.now_ms() - 100 * WINDOW_MS
    life.start([run.job])
    send(run, 10, at_ms)
    wait_for_checkpoint(run, 10)
    with pytest.raises(SurecountError, match="99 more slots are needed, but 7 are free"):
        life.rescale([run.job], 100)
    with pytest.raises(SurecountError, match=r"200 is more than state\.max_parallelism, 128") as refused:
        life.rescale([run.job], 200)
    assert refused.value.exit_code == 2
    older = life.savepoint([run.job])[run.job]
    send(run, 10, at_ms)
    wait_for_checkpoint(run, 20)
    newest = life.stop([run.job])[run.job]
    send(run, 10, at_ms)

    text = run.file.read_text()
    with pytest.raises(SurecountError, match=r"not_newest(?s:.*)max parallelism 128") as refused:
        life_of(changed(run, text + "\n[state]\nmax_parallelism = 64\n")).start([run.job], snapshot=older)
    assert newest in str(refused.value)
    run.file.write_text(text)
    with pytest.raises(SurecountError, match="there is no snapshot at"):
        life.start([run.job], snapshot=f"{newest}x")
    run.delete_before("shop.in", 25)
    with pytest.raises(SurecountError, match="offsets 20 to 24 are deleted, 5 that"):
        life.start([run.job])

    # With the loss accepted, the job starts, and counts 5 records less.
    life.start([run.job], accepted=["records_gone"])
    assert life.ledger(run.job).runs()[-1].accepted == ("records_gone",)
    send(run, 1, at_ms + 10 * WINDOW_MS)
    assert [result["count"] for result in wait_until(lambda: results(run), 60, "the result")] == [25]
    life.stop([run.job])

    # The older savepoint was taken before the window's result was written, so the window gets a second result.
    life.start([run.job], snapshot=older, accepted=["not_newest", "records_gone"])
    wait_until(lambda: len(results(run)) > 1, 60, "a second result")
    first, second = results(run)
    assert second == {**first, "count": 15, "sum": {"amount": 15}}


def test_a_start_of_ingest_with_other_ids_or_bounds_is_refused(simulate, monkeypatch):
    run = simulate(INGEST)
    text, now, ingest = run.file.read_text(), clock.now_ms(), run.pipeline.ingest_job
    life_of(run).start([ingest])
    send(run, 10, now, keys=5)
    wait_for_checkpoint(run, 10, job="ingest")
    life_of(run).stop([ingest])

    by_country = text.replace('event_id = "customer"', 'event_id = "country"')
    with pytest.raises(SurecountError) as refused:
        start_bounded(changed(run, by_country + "[state]\nmax_parallelism = 64\n"), "ingest")
    for message in (
        "its event ids come from 'customer', but source.event_id is 'country'",
        "it is from an unbounded run, so the job would never end",
        "max parallelism 128",
    ):
        assert message in refused.value.message

    monkeypatch.setattr(restore, "refusals_of_restore", lambda *_, **__: [])
    start_bounded(changed(run, by_country), "ingest")
    # The job reads beyond the end of its input. The id is now the country, so 10 known events pass as one new event.
    send(run, 10, now, keys=5)
    wait_for_checkpoint(run, 20, job="ingest")
    assert len(run.read(run.pipeline.topics.clean)) == 5 + 1


def test_a_pipeline_that_runs_on_another_flink_cluster_is_refused(simulate):
    run = simulate(PIPELINE)
    ledger, now = run.stack.savepoints_dir / LEDGER, clock.now_ms()
    ledger.with_name("other").mkdir()

    def change_clusters():
        """The other cluster has its own ledger, and does not list the jobs of this one."""
        for job_id in run.cluster.listed:
            run.cluster.unlist(job_id)
        this = ledger.rename(ledger.with_name("this"))
        ledger.with_name("other").rename(ledger)
        this.rename(ledger.with_name("other"))

    assert "runs as" in run.command("start")
    assert "runs already" in run.command("start")  # the ids of this job itself are no reason
    send(run, 10, now)
    wait_for_checkpoint(run, 10)
    run.command("stop")
    run.command("start")
    run.command("stop")

    change_clusters()
    refused = run.command("submit", expect=1)
    assert "has committed offset 10 of" in refused
    assert "--accept namesake" in refused
    assert "runs as" in run.command("start", "--accept", "namesake")
    send(run, 10, now)
    wait_for_checkpoint(run, 20)
    run.command("stop")

    change_clusters()
    assert "shop.in partition 0: 20, but 10 in file:///" in run.command("start", expect=1)
    assert "runs as" in run.command("start", "--accept", "namesake")
    assert life_of(run).ledger(run.job).runs()[-1].accepted == ("namesake",)


def test_compacted_results_are_refused_until_the_topic_is_corrected(simulate):
    run = simulate(PIPELINE)
    settings, refusal = run.world.kafka.topics["shop.results"].own, "'shop.results' has cleanup.policy=compact"
    settings["cleanup.policy"] = "compact"
    assert refusal in run.command("submit", expect=2)
    assert refusal in run.command("doctor", expect=1)
    run.command("topics", "--apply")
    run.command("submit")
    run.command("stop")
    settings["cleanup.policy"] = "compact,delete"
    assert refusal in run.command("start", expect=2)
    assert not run.cluster.running


def test_a_compacted_source_is_accepted_only_once(simulate):
    run = simulate(PIPELINE)
    run.world.kafka.topics["shop.in"].own["cleanup.policy"] = "compact,delete"
    refused = run.command("submit", expect=1)
    assert "raw_topics: shop.in has cleanup.policy=compact,delete" in refused
    assert "--accept compacted_source" in refused
    assert not run.cluster.running
    assert "RUNNING" in run.command("submit", "--accept", "compacted_source")
    run.command("rescale", "--parallelism", 2)
    run.command("stop")
    assert "which was accepted" in run.command("start")
    assert [one.accepted for one in life_of(run).ledger(run.job).runs()] == [("compacted_source",), (), ()]
