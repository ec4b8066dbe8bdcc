"""Back up a pipeline under load, and recover it on an empty stack, where its records have other offsets."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink.steps import Step
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.generator.generate import Options, generate
from surecount.history.ledger import history
from surecount.model import config
from surecount.operate.lifecycle import backup as backups
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.recover import Recovery, bring_files
from tests.support.commands import kill_command, run_for
from tests.support.pipelines import PIPELINE, Load, Running, read_committed, running_stack


@pytest.fixture(scope="module")
def second_stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """Another stack, without the topics and jobs of a test."""
    stack = Stack(tmp_path_factory.mktemp("second"), is_owned=True)
    with running_stack(stack, request, slots=4):
        yield stack


def mirror(source: Running, target: Running, names: list[str], ends: dict[tuple[str, int], int] | None = None) -> None:
    """Copy committed records as a mirroring tool does: everything but the offsets stays the same.

    ``ends`` limits the copy: it has an end offset for each partition.
    """
    producer = Producer(clients.properties(target.pipeline.kafka))
    for name in names:
        for message in read_committed(source.pipeline, name):
            if ends is None or message.offset() < ends[name, message.partition()]:
                producer.produce(
                    name, message.value(), message.key(), message.partition(),
                    timestamp=message.timestamp()[1], headers=message.headers(),
                )  # fmt: skip
    assert producer.flush(60) == 0


def shift_offsets(run: Running, topic: str, partitions: int) -> None:
    """Write aborted records and a transaction marker, so that all mirrored records get other offsets."""
    shift = Producer({**clients.properties(run.pipeline.kafka), "transactional.id": "shift"})
    shift.init_transactions(120)
    shift.begin_transaction()
    for partition in range(partitions):
        shift.produce(topic, b"{}", partition=partition)
    shift.flush(30)
    shift.abort_transaction(30)


def own_settings(run: Running, name: str) -> dict[str, str]:
    """Return the settings of a topic, without the broker's defaults."""
    return dict(topics.describe(Admin(run.pipeline.kafka), [name], only_own=True).topics[name].config)


def test_a_pipeline_recovers_on_an_empty_stack_and_its_books_balance(
    make: Callable[..., Running], load: Callable[..., Load], second_stack: Stack, tmp_path: Path
) -> None:
    run = make(PIPELINE)
    name, outputs = run.pipeline.name, list(run.pipeline.topics.all)
    source, results = f"{name}.in", run.pipeline.topics.results
    life = Life(run.pipeline, run.file, run.flink, run.stack.flink_env())
    life.start(run.pipeline.jobs, parallelism=2)
    # No bad records: a reject names the offset of its raw record, and mirrored records have other offsets.
    feeding = load(run.pipeline, rate=200, keys=50, disorder_ms=500, late=0.01, seed=13)
    wait_until(lambda: run.read(results), 180, "results")
    group = "reports"
    topic_partition = results, run.read(results)[0].partition()
    read_to = min(message.offset() for message in run.read(results) if message.partition() == topic_partition[1]) + 1
    consumer_groups.commit(run.pipeline.kafka, group, {topic_partition: read_to})

    folder = Folder(tmp_path.joinpath("backup").as_uri())
    backup_run = backups.BackupRun(run.pipeline, run.file, run.flink, run.stack.flink_env(), folder)
    backup = backup_run.run()
    assert list(life.running(run.pipeline.jobs)) == [run.job]  # the job keeps running
    assert backups.load(folder) == backup
    with pytest.raises(SurecountError, match="holds a backup"):
        backup_run.run()

    # Of what the first stack writes after the backup, only input records are mirrored.
    feeding.end()
    ends = {one.topic_partition: one.offset for job in backup.jobs.values() for one in job.writes}
    file = tmp_path / "there" / "shop.toml"
    assert bring_files(folder, backup, file) == [file]
    assert file.read_text() == run.file.read_text()
    file.write_text(file.read_text().replace(run.stack.bootstrap_servers, second_stack.bootstrap_servers))
    second = Running(config.load(file), file, second_stack)

    def recovery(running: Running) -> Recovery:
        return Recovery(folder, backup, running.pipeline, running.flink)

    empty, made = recovery(second).prepare()
    assert set(made) == {source, *outputs}
    assert {refusal.code for refusal in empty.refusals} == {"records_gone"}
    assert own_settings(second, results) == own_settings(run, results) != {}
    with pytest.raises(SurecountError, match="the partition is empty"):
        recovery(second).bring(empty)

    shift_offsets(second, source, partitions=2)
    mirror(run, second, [source, results])
    beyond, _ = recovery(second).prepare()
    assert "written_again" in {refusal.code for refusal in beyond.refusals}
    admin = AdminClient(clients.properties(second.pipeline.kafka))
    admin.delete_topics([results])[results].result(30)
    wait_until(lambda: results not in Admin(second.pipeline.kafka).metadata().topics, 30, "the deletion")
    assert recovery(second).prepare()[1] == [results]
    mirror(run, second, outputs, ends)

    plan, _ = recovery(second).prepare()
    assert not plan.refusals
    assert not plan.notes
    assert all(plan.moved["aggregate"][one.topic_partition] != one.offset for one in backup.jobs["aggregate"].reads)
    kill_command(second, Step.LEDGER, "recover", folder.uri, second.file.name)
    assert f"a recovery from {folder.uri} is not complete" in run_for(second, "start", expect=1)
    recovery(second).bring(plan)
    recovery(second).bring(recovery(second).prepare()[0])  # an interrupted recovery can be repeated
    offsets = consumer_groups.committed(second.pipeline.kafka, group, [topic_partition])
    assert offsets[topic_partition] == plan.groups[group][topic_partition]

    second_life = Life(second.pipeline, second.file, second.flink, second_stack.flink_env())
    ids = second_life.start(second.pipeline.jobs)
    wait_until(lambda: second.flink.checkpoints(ids[second.job])["counts"]["completed"] >= 2, 180, "checkpoints")
    second_life.rescale([second.job], 1)
    assert [run.recovery_number for run in second_life.ledger(second.job).runs()] == [0, 1, 1]
    with pytest.raises(SurecountError, match="has runs that the backup does not know"):
        recovery(second).prepare()
    sent = generate(second.pipeline, Options(events=2_000, keys=50, rate=500, disorder_ms=500, seed=14))
    report = audit(second.pipeline, history=history(second.pipeline, second.flink))
    print(report.summary())
    assert report.balanced, report.summary()
    assert sent.records == 2_000
    assert report.books[0].results > 0
