"""`send` knows a file by its records, for as long as the topic keeps them."""

import gzip
import json
import sys
from itertools import count

import pytest

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.positioned_producer import OffsetAndMetadata, PositionedProducer
from surecount.cluster.kafka.transactional_producer import Record
from surecount.errors import SurecountError
from surecount.feed.send import lines as send_lines
from surecount.feed.send.recognition import path_id
from surecount.feed.send.send import Options, send
from tests.simulation.losses import mirror

DAY = 86_400_000
RAW = "shop.in"
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts" }

[topics]
retention = "40 d"

[[aggregate]]
name = "monthly"
key = []
window = "1 month"
"""
WITH_IDS = PIPELINE.replace("[topics]", 'event_id = "id"\n[topics]')
LINES = [b'{"id": "e%d", "ts": %d}\n' % (number, number) for number in range(30)]
TEN = b"".join(LINES[:10])


def written(run, name, content):
    (run.world.folder / name).write_bytes(content)
    return name


def in_topic(run):
    return [message.value() + b"\n" for message in run.world.kafka.records(RAW)]


def wait(run, days):
    run.world.advance(days * DAY)
    run.world.kafka.apply_retention()


@pytest.fixture
def run(simulate):
    """A pipeline without event ids, to which ten records were sent."""
    made = simulate(PIPELINE)
    made.command("send", written(made, "usage.jsonl", TEN))
    return made


@pytest.fixture
def piped(run, monkeypatch):
    def pipe(content, **options):
        with (run.world.folder / written(run, "pipe", content)).open("rb") as stream:
            monkeypatch.setattr(sys, "stdin", stream)
            return send(run.pipeline, Options(None, **options))

    return pipe


SAME = {
    "renamed": TEN,
    "gzip": gzip.compress(TEN),
    "crlf": TEN.replace(b"\n", b"\r\n\r\n"),
    "utf-16": TEN.decode().encode("utf-16"),
    "unended": TEN.rstrip(),
}


@pytest.mark.parametrize("days", [0, 30])
def test_a_file_is_refused_in_any_form_also_without_its_consumer_group(run, days):
    wait(run, days)
    for name, content in SAME.items():
        assert "all 10 records were already sent" in run.command("send", written(run, name, content), expect=1)
        run.command("send", name, "--resume")
    run.command("send", "renamed", "--id", "other", expect=1)
    assert in_topic(run) == LINES[:10]
    run.command("send", "gzip", "--again")
    assert in_topic(run) == LINES[:10] * 2


def test_a_grown_file_continues_in_another_form_a_month_later(run):
    wait(run, 30)
    grown = written(run, "grown.gz", gzip.compress(b"".join(LINES).replace(b"\n", b"\r\n")))
    assert "the first 10 records were already sent" in run.command("send", grown, expect=1)
    run.command("send", grown, "--resume")
    run.command("send", grown, expect=1)
    assert in_topic(run) == LINES


def test_a_file_with_a_changed_record_is_not_resumed(run):
    changed = written(run, "usage.jsonl", b"".join([*LINES[:6], *LINES[7:]]).replace(LINES[8], LINES[7] + LINES[8]))
    sent_id = json.loads(run.attempt("send", written(run, "same", TEN), "--resume", "--json").out)["id"]
    assert "is a different input" in run.command("send", changed, "--id", sent_id, "--resume", expect=2)
    run.command("send", changed, "--resume", expect=2)
    assert in_topic(run) == LINES[:10]


def test_other_records_under_the_same_name_are_sent(run):
    run.command("send", written(run, "usage.jsonl", b"".join(LINES[10:])))
    assert in_topic(run) == LINES


OVERLAPS = {
    "newest first": b"".join(reversed(LINES)),
    "first row corrected": b"".join([LINES[20], *LINES[1:10]]),
    "an earlier state": b"".join(LINES[:3]),
}


@pytest.mark.parametrize("content", OVERLAPS.values(), ids=OVERLAPS)
def test_a_file_that_repeats_another_is_refused(run, content):
    assert "would count twice" in run.command("send", written(run, "next", content), expect=1)
    assert in_topic(run) == LINES[:10]


def test_with_event_ids_files_may_overlap(simulate):
    run = simulate(WITH_IDS)
    run.command("send", written(run, "first", TEN))
    run.command("send", written(run, "second", OVERLAPS["newest first"]))
    run.command("send", "first", expect=1)


def test_standard_input_is_known_by_its_first_records(run, piped):
    wait(run, 30)
    for content in (TEN, b"".join(LINES), gzip.compress(TEN)):
        with pytest.raises(SurecountError, match="10 records were already sent") as refused:
            piped(content)
    assert piped(b"".join(LINES[:20]), id=refused.value.hint.split()[1], resume=True).records == 10
    assert piped(b"".join(LINES[20:])).records == 10
    run.command("send", written(run, "was piped", b"".join(LINES[20:])), expect=1)
    assert in_topic(run) == LINES


def test_a_file_is_forgotten_when_the_topic_has_deleted_it(run):
    wait(run, 30)
    run.command("send", written(run, "later", b"".join(LINES[10:])))
    wait(run, 11)
    run.command("send", "later", expect=1)
    run.command("send", "usage.jsonl")
    assert in_topic(run) == LINES[10:] + LINES[:10]


def test_a_file_is_forgotten_with_its_topic(run):
    run.world.kafka.delete_topic(RAW)
    run.world.advance(1_000)
    run.command("send", written(run, "other", LINES[20]), "--partitions", 1)
    run.command("send", "usage.jsonl")
    assert in_topic(run) == [LINES[20], *LINES[:10]]


def test_a_mirror_knows_the_file(run):
    mirror(run.world, run.cluster, run.pipeline.kafka, [RAW, run.pipeline.sent_files_topic])
    run.command("send", "usage.jsonl", expect=1)


def test_a_killed_send_is_resumed_under_another_name_a_month_later(simulate, monkeypatch):
    monkeypatch.setattr(send_lines, "_CHUNK_LINES", 2)
    run = simulate(PIPELINE)
    for kill_at in count(1):
        before = len(in_topic(run))
        lines = [b'{"ts": %d, "round": %d}\n' % (number, kill_at) for number in range(5)]
        if not run.attempt("send", written(run, "first", b"".join(lines)), kill_at=kill_at).killed:
            break
        run.world.advance(30 * DAY * (kill_at % 2))
        if run.attempt("send", written(run, "second", gzip.compress(b"".join(lines)))).code:
            run.command("send", "second", "--resume")
        assert in_topic(run)[before:] == lines
    assert kill_at > 10


def producer_of(run, run_id):
    topic = topics.describe_raw(run.pipeline, run.pipeline.pathways[0])[RAW]
    group = run.pipeline.group_id(f"send.{run_id}")
    producer = PositionedProducer(run.pipeline.kafka, [topic], group, who="", give_up_ms=60_000, stopped=lambda: False)
    producer.start()
    return producer


def test_the_open_transaction_of_another_send_hides_no_file(run):
    later = written(run, "later", b"".join(LINES[10:20]))
    notes = run.world.kafka.log(run.pipeline.sent_files_topic, 0)
    end = notes.end
    for kill_at in count(1):
        run.attempt("send", written(run, "killed", b"".join(LINES[20:])), kill_at=kill_at)
        if notes.end > end:
            break
    run.command("send", later, "--id", "a", "--again")
    assert "waiting until Kafka ends" in run.command("send", later, "--id", "b", expect=1)


def test_a_position_of_version_2_still_counts(simulate):
    run = simulate(PIPELINE)
    file = run.world.folder / written(run, "old.jsonl", TEN)
    head = send_lines.Head.of(LINES[0])
    released = {"version": 2, "line": 1, "head": head.size, "blake2b": head.digest, "converted_from": None}
    position = OffsetAndMetadata(head.size, json.dumps(released))
    producer_of(run, path_id(file)).send([Record(RAW, LINES[0].strip())], position)
    assert "already sent" in run.command("send", file.name, expect=1)
    run.command("send", file.name, "--resume")
    run.command("send", file.name, expect=1)
    assert in_topic(run) == LINES[:10]
