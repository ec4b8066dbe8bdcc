"""A snapshot of 0.5.0 does not say where the records of its transactions are. They are written again all the same."""

from types import SimpleNamespace

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from surecount.audit.run import audit
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.snapshots import CHECKPOINT_DIR, SAVEPOINT_DIR
from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka import clients, topics
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.life import Life
from tests.released.checkout import RELEASES, extracted, has_commit
from tests.support import aborted_output
from tests.support.aborted_output import CUSTOMERS, PIPELINE, WAIT_S
from tests.support.commands import run_command
from tests.support.pipelines import take_checkpoint
from tests.support.stock_flink import stock_flink

pytestmark = pytest.mark.release

(WITHOUT_EXTENTS,) = (release for release in RELEASES if release.version == "0.5.0")


@pytest.mark.timeout(1_800)
def test_aborted_output_of_the_release_is_written_again(make, tmp_path):
    if not has_commit(WITHOUT_EXTENTS.commit):
        pytest.skip(f"the clone lacks {WITHOUT_EXTENTS.commit}: run `git fetch --unshallow`")
    release = extracted(WITHOUT_EXTENTS.commit, tmp_path)
    release.build_jars()
    # The release refuses an interval that leaves no time for an outage.
    run = make(PIPELINE.replace("MODE", "inline").replace('interval = "1 h"', 'interval = "8 min"'))
    with stock_flink(tmp_path / "old", version=release) as cluster:
        flink = Flink(cluster.url)
        release.run(tmp_path, "submit", run.file.name, "--flink", cluster.url, "--parallelism", 2)
        life = Life(run.pipeline, run.file, *find_cluster(tmp_path, cluster.url))
        job_id, on_stock = life.running([run.job])[run.job].id, SimpleNamespace(flink=flink)
        take_checkpoint(on_stock, job_id)
        aborted_output.send_day(run, 0)
        aborted_output.send_day(run, 1)
        aborted_output.wait_for_records(run, run.pipeline.topics.results, CUSTOMERS)
        life.savepoint([run.job])
        refusal = run_command(tmp_path, "upgrade", run.file.name, "--flink", cluster.url, expect=1)
        assert "2.3.0" in refusal
        assert life.running([run.job])[run.job].id == job_id
        aborted_output.cancel(flink, job_id)
        committables = life.snapshots(run.job).newest.committables
        aborted_output.abort(run, committables)

    folders = {CHECKPOINT_DIR: cluster.checkpoints, SAVEPOINT_DIR: cluster.savepoints}
    with stock_flink(tmp_path / "new", settings=folders) as cluster:
        life = Life(run.pipeline, run.file, *find_cluster(tmp_path, cluster.url))
        on_stock = SimpleNamespace(flink=Flink(cluster.url))
        take_checkpoint(on_stock, life.start([run.job], parallelism=1)[run.job])
        aborted_output.check_once(run, 1, days_sent=2)
        assert audit(run.pipeline).balanced

    # Without its first record, a transaction cannot be copied whole.
    topic, admin = run.pipeline.topics.results, AdminClient(clients.properties(run.pipeline.kafka))
    beginnings = [TopicPartition(*partition, 1) for partition in topics.offsets(run.pipeline.kafka, [topic])]
    for deleted in admin.delete_records(beginnings).values():
        deleted.result(WAIT_S)
    of_results = {committable: topic for committable in committables if ".results-" in committable[0]}
    assert "LOST" in ask(run.pipeline.kafka, run.stack.flink_env(), written=of_results).outcomes.values()
