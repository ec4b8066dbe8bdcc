"""`source.topic_pattern`: topics that are created later are read from their beginning, exactly once."""

from __future__ import annotations

import json
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from pydantic import TypeAdapter, ValidationError

from surecount._util.waiting import wait_until
from surecount.audit.count.state import Store
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.run import audit
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka import clients, consumer_groups, topic_plan, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.local.prerequisites import find_java
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.replay import replay
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.history.ledger import history
from surecount.model.config.topic_patterns import TopicPattern, fixed_beginning, matches
from surecount.operate.doctor import diagnose
from surecount.operate.lifecycle import backup
from tests.support.commands import run_command, run_for
from tests.support.headers import origin_of
from tests.support.pipelines import PIPELINE, Running, life_of, results

pytestmark = pytest.mark.release

BY_PATTERN = PIPELINE.replace(
    'topics = ["NAME.in"]', "topic_pattern = 'NAME\\.in\\..+'\ndiscover_partitions_every = '1 s'"
)
GOOD = 10


def fill(run: Running, suffix: str) -> str:
    """Create a topic with ``GOOD`` events and a broken record. Returns its name."""
    topic, now_ms = f"{run.pipeline.name}.{suffix}", int(time.time() * 1000)
    Admin(run.pipeline.kafka).create([Topic(topic, 1, 1, {})])
    producer = Producer(clients.properties(run.pipeline.kafka))
    for _ in range(GOOD):
        event = {"ts": now_ms, "customer": suffix, "amount": 1}
        producer.produce(topic, json.dumps(event), headers={"surecount.topic": "forged"})
    producer.produce(topic, topic)
    assert producer.flush(120) == 0
    return topic


def wait_until_read(run: Running, *names: str) -> None:
    def offsets() -> list[int]:
        return [*consumer_groups.committed(run.pipeline.kafka, run.job.group_id, [(n, 0) for n in names]).values()]

    wait_until(lambda: offsets() == [GOOD + 1] * len(names), 240, f"a checkpoint after {names}", seen=offsets)


def test_new_topics_count_once_across_a_kill_and_a_stop(make: Callable[..., Running], tmp_path: Path) -> None:
    run = make(BY_PATTERN.replace('["customer"]', '["customer", { kafka = "topic" }]'), sources=[])
    pipeline, life = run.pipeline, life_of(run)
    assert "matches source.topic_pattern" in run_for(run, "submit", expect=2)
    first, _ = fill(run, "in.first"), fill(run, "into")
    topics.ensure_outputs(pipeline)
    run.submit(parallelism=2)
    wait_until_read(run, first)
    seen: list[Progress] = []
    with closing(Store(tmp_path / "audit", pipeline.name)) as store:
        follower = Follower(pipeline, store, on_progress=seen.append)
        follower.step(find_cut(aggregate_stage(pipeline), bounded=False, timeout_s=120))

        running = fill(run, "in.running")
        wait_until_read(run, running)
        killed = fill(run, "in.killed")
        os.kill(run.stack.processes()["taskmanager-1"], signal.SIGKILL)
        last = fill(run, "in.last")
        wait_until_read(run, killed, last)
        rows = {row.check.id: row for row in diagnose(pipeline, run.flink, run.stack.flink_env())}
        assert [name for name, row in rows.items() if row.state == "broken"] == []
        assert rows["raw_topics"].state != "fail"
        assert any(f"{last} accepts timestamps" in finding.seen for row in rows.values() for finding in row.findings)

        life.stop([run.job])
        stopped, trimmed = fill(run, "in.stopped"), fill(run, "in.trimmed")
        run_for(run, "backup", str(tmp_path / "backup"))
        saved = backup.load(Folder(str(tmp_path / "backup")))
        assert {one.topic for one in saved.jobs["aggregate"].reads} == {first, running, killed, last}
        assert {first, last, stopped} <= {topic.name for topic in saved.topics}
        admin = AdminClient(clients.properties(pipeline.kafka))
        for deleted in admin.delete_records([TopicPartition(trimmed, 0, 4)]).values():
            deleted.result(120)
        with pytest.raises(SurecountError, match=f"{trimmed} partition 0: offsets 0 to 3 are deleted"):
            life.start([run.job])
        life.start([run.job], accepted=["records_gone"])
        wait_until_read(run, stopped, trimmed)

        expected = dict.fromkeys((first, running, killed, last, stopped), GOOD) | {trimmed: GOOD - 4}

        def counted() -> dict[str, int]:
            totals = dict.fromkeys(expected, 0)
            for one in (*results(run), *(json.loads(m.value()) for m in run.read(pipeline.topics.corrections))):
                assert one["key"]["topic"] == f"{pipeline.name}.{one['key']['customer']}"
                totals[one["key"]["topic"]] += one["count"]
            return totals

        wait_until(lambda: counted() == expected, 240, "all windows to close", seen=counted)
        follower.step(find_cut(aggregate_stage(pipeline), bounded=False, timeout_s=120))
    assert (seen[-1].status.windows > 0, seen[-1].status.differences) == (True, 0)
    rejects = [Reject.of(message) for message in run.read(pipeline.topics.rejects)]
    assert sorted((one.origin, one.value) for one in rejects) == sorted(
        (f"{name}-0@{GOOD}", name.encode()) for name in expected
    )
    report = audit(pipeline, history=history(pipeline, run.flink))
    assert report.balanced, report.summary()
    assert report.books[0].records_in == sum(expected.values()) + len(expected)

    assert {one.topic.name for one in topic_plan.plan(pipeline, 1, print) if one.role == "source"} == {*expected}
    replayed = replay(pipeline, ["not_json"], dry_run=True).replayed
    assert {topic for _, topic in replayed} == {*expected}
    (tmp_path / "more.jsonl").write_text('{"ts": 1, "customer": "sent", "amount": 1}\n')
    command = ("send", run.file.name, str(tmp_path / "more.jsonl"))
    assert "name a matching topic with --topic" in run_command(run.file.parent, *command, expect=2)
    run_command(run.file.parent, *command, "--topic", last)
    assert len(run.read(last)) == GOOD + 2


def test_ingest_reads_listed_and_matching_topics_and_trusts_none_of_their_headers(make: Callable[..., Running]) -> None:
    source = '[source]\ntopics = ["NAME.listed"]\nevent_id = "customer"\ndeduplicate = "ingest"'
    run = make(BY_PATTERN.replace("[source]", source), sources=[])
    names = [fill(run, suffix) for suffix in ("listed", "in.a", "in.b")]
    topics.ensure_outputs(run.pipeline)
    run.submit(bounded=True)
    clean = run.read(run.pipeline.topics.clean)
    assert sorted(map(origin_of, clean)) == [("main", name, 0, 0) for name in sorted(names)]
    assert all(("producer.surecount.topic", b"forged") in message.headers() for message in clean)
    report = audit(run.pipeline, bounded=True)
    assert report.balanced, report.summary()
    assert report.ingest is not None
    assert report.ingest.total.duplicates == 3 * (GOOD - 1)


_MATCH = """
public class Match {
    public static void main(String[] names) {
        new java.io.BufferedReader(new java.io.InputStreamReader(System.in)).lines().forEach(line -> {
            var matches = java.util.regex.Pattern.compile(line).asMatchPredicate();
            System.out.println(String.join(" ", java.util.Arrays.stream(names).filter(matches).toList()));
        });
    }
}
"""


def test_an_accepted_pattern_means_the_same_in_java(tmp_path: Path) -> None:
    chance, adapter = random.Random(1), TypeAdapter(TopicPattern)
    sequences = [r"\.", r"\d", r"\w", r"\-", "(?:", "{2}", "{0,2}", "{1,}", "{,2}", "[a-b]", "[^a]", r"[\w.-]", "[.1]"]
    parts = [*"ab1_-..()()||*+?[]^$&\\{},", *sequences]
    patterns: set[str] = set()
    while len(patterns) < 5_000:
        try:
            patterns.add(adapter.validate_python("".join(chance.choices(parts, k=chance.randint(1, 8)))))
        except ValidationError:
            continue
    names = sorted({"".join(chance.choices("ab1_-.", k=chance.randint(1, 4))) for _ in range(400)})
    (tmp_path / "Match.java").write_text(_MATCH)
    command = [find_java(), tmp_path / "Match.java", *names]
    done = subprocess.run(command, input="\n".join(sorted(patterns)), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    for pattern, line in zip(sorted(patterns), done.stdout.splitlines(), strict=True):
        assert line.split() == [name for name in names if matches(pattern, name)], pattern
        assert all(name.startswith(fixed_beginning(pattern)) for name in line.split()), pattern
