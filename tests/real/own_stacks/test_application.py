"""An application of 0.4.0 is upgraded, lives through all that an operator does, and its month closes as proven."""

from __future__ import annotations

import json
from itertools import count

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.flink.storage import uri_of
from surecount.cluster.kafka import clients, topics
from surecount.model import config
from tests.released.checkout import PRESENT, RELEASES, extracted, has_commit
from tests.support.applications import WAIT_S, Operator
from tests.support.commands import run_command
from tests.support.pipelines import keep_forever, read_committed

pytestmark = pytest.mark.release

PIPELINE = """
name = "meter"

[kafka]
bootstrap_servers = "BROKER"

[source]
topics = ["meter.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "inline"
horizon = "90 d"
idle_after = "1 h"

[[aggregate]]
name = "usage"
key = ["customer"]
sum = ["amount"]
window = "1 d"

[checkpoint]
interval = "2 s"
"""
JANUARY_MS, DAY_MS = 1_767_225_600_000, 86_400_000
JANUARY = "--from", "2026-01-01", "--to", "2026-02-01"
CUSTOMERS = 20
(WITHOUT_LEDGER,) = (release for release in RELEASES if release.version == "0.4.0")


def test_an_application_stays_exact_and_proves_its_month(broker, tmp_path):
    if not has_commit(WITHOUT_LEDGER.commit):
        pytest.skip(f"the clone lacks {WITHOUT_LEDGER.commit}: run `git fetch --unshallow`")
    release = extracted(WITHOUT_LEDGER.commit, tmp_path)
    release.build_jars()
    file, text = tmp_path / "meter.toml", PIPELINE.replace("BROKER", broker.bootstrap_servers)
    file.write_text(text)
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 1)
    keep_forever(pipeline)
    release.run(tmp_path, "topics", file.name, "--apply")
    producer, days = clients.producer(clients.properties(pipeline.kafka)), count()

    def send(day):
        """An event of each customer, and a copy of one from the first day."""
        for at, number in [*((day, number) for number in range(CUSTOMERS)), (0, 0)]:
            event = {"id": f"{at}-{number}", "ts": JANUARY_MS + at * DAY_MS + DAY_MS // 2, "amount": 1}
            producer.produce("meter.in", json.dumps(event | {"customer": f"c{number}", "country": "DE"}).encode())
        assert producer.flush(WAIT_S) == 0

    def counted():
        return sum(json.loads(result.value())["count"] for result in read_committed(pipeline, pipeline.topics.results))

    with Operator(tmp_path / "cluster", file) as operator:
        cluster = "--flink", operator.flink.url

        def command(name, *arguments):
            output = run_command(tmp_path, name, file.name, *arguments, *cluster, "--json")
            print(output)
            return json.JSONDecoder().raw_decode(output)[0]  # stderr follows the JSON

        def runs():
            return Ledger(Folders.of(operator.flink).savepoints, "meter.aggregate").runs()

        # The release leaves a result, an open window and its ids, but no ledger.
        send(next(days))
        send(next(days))
        operator.use_image(release)
        operator.deploy(parallelism=2)
        operator.await_checkpoint(2)
        wait_until(lambda: counted() == CUSTOMERS, WAIT_S, "the results of the first day")
        assert runs() == []
        of_release = operator.suspend()
        operator.use_image(PRESENT)
        operator.deploy(of_release)
        operator.await_checkpoint(1)
        assert [(run.adopted, run.snapshot) for run in runs()] == [(of_release, None), (None, of_release)]

        # A JobManager that takes over continues the job as it was built, so the changed file is not recorded.
        send(next(days))
        file.write_text(text.replace('["customer"]', '["country"]'))
        operator.kill_jobmanager()
        operator.await_checkpoint(1)
        assert len(runs()) == 2
        file.write_text(text)

        # This upgrade keeps the job id, and restores a checkpoint with another parallelism.
        send(next(days))
        operator.flink.savepoint(operator.job_id, WAIT_S, stop=False)
        operator.upgrade_last_state(parallelism=2)
        operator.await_checkpoint(2)
        _, first, second = runs()
        assert (second.job_id, second.parallelism) == (first.job_id, 2)
        restored = operator.flink.checkpoints(second.job_id)["latest"]["restored"]
        assert second.snapshot == uri_of(restored["external_path"])

        send(next(days))
        operator.rescale_in_place(1)
        operator.await_checkpoint(1)
        savepoint = operator.suspend()

        operator.deploy()
        refusal = operator.await_refusal()
        assert "meter.aggregate is started without state" in refusal
        assert f"start it from {savepoint}" in refusal

        operator.deploy(savepoint)
        send(40)
        operator.await_checkpoint(1)
        assert [run.snapshot for run in runs()[3:]] == [savepoint]
        sent = next(days) * CUSTOMERS
        wait_until(lambda: counted() >= sent, WAIT_S, "the results of January")
        assert counted() == sent

        refusal = run_command(tmp_path, "close", file.name, *JANUARY, "--name", "january", *cluster, expect=1)
        assert "`surecount recount" in refusal
        command("void", "--id", "1-7", "--reason", "sent by mistake", "--yes")
        recounted = command("recount", *JANUARY, "--reason", "to be sure", "--yes")
        assert (recounted["differences"], [*recounted["offsets"]][:1]) == ([], ["meter.in"])
        closed = command("close", *JANUARY, "--name", "january")
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        assert closed["totals"]["usage"]["count"] == sent - 1
        assert operator.flink.state(operator.job_id) == "RUNNING"
