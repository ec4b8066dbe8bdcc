"""Which rejects a replay leaves out because their events already count, and what it cannot know."""

from __future__ import annotations

import json
import sqlite3
import tracemalloc
from collections import Counter
from dataclasses import replace

import pytest
from confluent_kafka import Message

from surecount.errors import SurecountError
from surecount.fates.rejects import duplicates
from surecount.fates.rejects.duplicates import IN_CLEAN, IN_REPLAY, REPEATED, open_duplicates
from surecount.fates.rejects.event_ids import EventIds
from surecount.fates.rejects.reading import Reject, no_progress
from surecount.history.log import KafkaLog
from surecount.model.config import parse
from surecount.model.spec import NEVER
from tests.support.examples import full_suite_only
from tests.support.rejects import reject
from tests.support.topics_in_memory import T0, MemoryReader, Topics


def pipeline(**source):
    source = {"pathway": [{"name": "web", "topics": ["raw"]}], "event_id": "id", "deduplicate": "ingest", **source}
    aggregate = {"name": "a", "key": ["k"], "window": "1 min"}
    return parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")


def event(event_id, **more):
    return json.dumps({"id": event_id, "k": "x", **more}).encode()


def rejects(*values, **headers):
    made = reject(**{"reason": "beyond_horizon", **headers})
    return [replace(made, offset=offset, value=value, written_ms=T0) for offset, value in enumerate(values)]


@pytest.fixture
def kafka(monkeypatch):
    """Topics in memory. ``begin`` is their first offset, and ``uncommitted`` the number of offsets after their end."""
    held = Topics()
    held.begin = held.uncommitted = 0

    def ranges(topic, more=0):
        return {(topic, 0): (held.begin if topic == "shop.clean" else 0, len(held.messages[topic, 0]) + more)}

    monkeypatch.setattr("surecount.history.log.KafkaLog._current", lambda log: log._kafka)
    monkeypatch.setattr("surecount.history.log.TopicReader", lambda _, of, **__: MemoryReader(held, of, 1))
    monkeypatch.setattr("surecount.history.log.KafkaLog.at_time", lambda _, of, __: dict.fromkeys(of, 0))
    monkeypatch.setattr(duplicates, "committed_ranges", lambda _, topic: ranges(topic))
    monkeypatch.setattr(KafkaLog, "needed_partitions", lambda _: Counter(topic for topic, _ in ranges("shop.clean")))
    monkeypatch.setattr(KafkaLog, "stable", lambda _, of: {at: end for at, (_, end) in ranges(of[0][0]).items()})
    monkeypatch.setattr(
        KafkaLog, "ends", lambda log, of: {at: end + held.uncommitted for at, end in log.stable(of).items()}
    )
    monkeypatch.setattr(duplicates, "deleted_until_ms", lambda *_: T0 if held.begin else NEVER)
    monkeypatch.setattr(duplicates, "_LONGEST_WAIT_S", 0)
    return held


def search(of, found):
    with open_duplicates(of) as searched:
        searched.search(found, lambda _: True, no_progress)
        return [*map(searched.explain, found)], searched.gaps


def test_events_of_the_clean_topic_and_repeats_are_duplicates(kafka):
    kafka.put("shop.clean", event("a", other="value"))
    found = rejects(event("a"), event("b"), event("b"), event("c"), event("a"), b"junk", b"junk", None, reason="empty")
    assert search(pipeline(), found) == ([IN_CLEAN, None, REPEATED, None, IN_CLEAN, None, None, None], [])


@pytest.mark.parametrize("unusable", [{"k": None}, {"env": "test"}])
def test_a_reject_that_will_not_count_does_not_displace_its_copy(kafka, unusable):
    filtering = pipeline(where=[{"field": "env", "not_one_of": ["test"]}])
    kafka.put("shop.replay", event("a", **unusable), headers=[*reject(replayed="0@9").headers])
    assert search(filtering, rejects(event("a", **unusable), event("a"))) == ([REPEATED, None], [])


def test_a_clean_record_keeps_its_id_under_stricter_rules(kafka):
    kafka.put("shop.clean", b'{"n": 5}', b"a")
    stricter = pipeline(
        event_id={"kafka": "key"}, check=[{"field": "n", "type": "int", "max": 1}], event_time={"field": "ts"}
    )
    found = [replace(one, key=key) for one, key in zip(rejects(b"{}", b"{}"), (b"a", b"b"), strict=True)]
    assert search(stricter, found) == ([IN_CLEAN, None], [])


def test_an_earlier_replay_counts_unless_it_was_rejected_again(kafka):
    for name, position, written_ms in (("waits", "0@1", T0), ("failed", "0@2", T0), ("unknown", "0@3", T0 - 1)):
        kafka.put("shop.replay", event(name), headers=[*reject(replayed=position).headers], timestamp=(2, written_ms))
    found = rejects(event("waits"), event("failed"), event("unknown"))
    found[1] = replace(found[1], headers=reject(replayed="0@2").headers)
    assert search(pipeline(), found) == ([IN_REPLAY, None, None], [])


def test_without_id_fields_the_origin_is_the_event(kafka):
    kafka.put("shop.clean", b"", headers=[*reject(offset="1").headers])
    found = [replace(reject(offset=origin), offset=at) for at, origin in enumerate("122")]
    assert search(pipeline(event_id=None, decode="no_such:function"), found) == ([IN_CLEAN, None, REPEATED], [])


def test_what_cannot_be_checked_is_named(kafka):
    for value in (event("a"), event("b"), b"{}"):
        kafka.put("shop.clean", value)
    kafka.begin = kafka.uncommitted = 1
    assert search(pipeline(), rejects(event("a"), event("b"), b"{}")) == (
        [None, IN_CLEAN, None],
        [
            "this pipeline file finds no event id in 1 of the rejects",
            "an open transaction hides the newest records of shop.clean",
            "this pipeline file finds no event id in 1 of the records of shop.clean",
        ],
    )
    explained, (gap,) = search(pipeline(decode="no_such:function"), rejects(event("b")))
    assert explained == [None]
    assert "source.decode cannot be imported here" in gap and "no_such" in gap


def test_a_failing_temporary_file_is_a_clear_error():
    with pytest.raises(SurecountError, match="temporary file: disk is full"), open_duplicates(pipeline()):
        raise sqlite3.OperationalError("disk is full")


@full_suite_only
@pytest.mark.usefixtures("kafka")
def test_rejects_are_not_kept_in_memory(monkeypatch):
    monkeypatch.setattr(duplicates, "_PART_BYTES", 200_000)
    large = (replace(reject(), offset=n, value=event(str(n), text="x" * 20_000)) for n in range(150))
    search(pipeline(), rejects(event("a")))  # imports what Arrow needs
    with open_duplicates(pipeline()) as searched:
        tracemalloc.start()
        try:
            searched.search(large, lambda _: True, no_progress)
            assert tracemalloc.get_traced_memory()[1] < 1_500_000
        finally:
            tracemalloc.stop()


@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize("kind", ["string", "int"])
@pytest.mark.parametrize(
    "text", ['"a"', '"\\u00e4\\n"', '""', '"7"', "7", "-0", "7.0", "true", "null", "[]", str(1 << 63), str(1 << 70)]
)
def test_the_short_way_for_clean_records_gives_the_ids_of_the_job(text, kind, lenient):
    fields = ["source", {"path": ["ids", 0], "name": "n", "type": kind}]
    ids = EventIds(pipeline(event_id=fields, lenient=lenient).spec())
    message = Message(partition=0, offset=0, value=f'{{"source": "s", "ids": [{text}]}}'.encode(), timestamp=(1, T0))
    [expected] = ids.of([Reject.of(message)])
    found, unread = ids.of_clean([message])
    assert (found.tobytes(), unread) == (expected or b"", int(expected is None))
