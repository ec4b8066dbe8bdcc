"""Which rejects a replay leaves out because their events already count, and what it cannot know."""

from __future__ import annotations

import json
import tracemalloc
from dataclasses import replace

import pytest
from confluent_kafka import Message

from surecount.errors import SurecountError
from surecount.fates.rejects.event_ids import EventIds
from surecount.fates.rejects.event_search import IN_CLEAN, IN_REPLAY
from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.replay_plan import REPEATED
from surecount.model.config import parse
from tests.support.examples import full_suite_only
from tests.support.rejects import reject
from tests.support.topics_in_memory import T0


def pipeline(**source):
    source = {"pathway": [{"name": "web", "topics": ["raw"]}], "event_id": "id", "deduplicate": "ingest", **source}
    aggregate = {"name": "a", "key": ["k"], "window": "1 min"}
    return parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")


def event(event_id, **more):
    return json.dumps({"id": event_id, "k": "x", **more}).encode()


def rejects(*values, **headers):
    made = reject(**{"reason": "beyond_horizon", **headers})
    return [replace(made, offset=offset, value=value, written_ms=T0) for offset, value in enumerate(values)]


def search(kafka, of, found):
    whys, _, gaps = kafka.plan(of, found)
    return whys, gaps


def test_events_of_the_clean_topic_and_repeats_are_duplicates(kafka):
    kafka.put("shop.clean", event("a", other="value"))
    found = rejects(event("a"), event("b"), event("b"), event("c"), event("a"), b"junk", b"junk", None, reason="empty")
    assert search(kafka, pipeline(), found) == ([IN_CLEAN, None, REPEATED, None, IN_CLEAN, None, None, None], [])


@pytest.mark.parametrize("unusable", [{"k": None}, {"env": "test"}])
def test_a_reject_that_will_not_count_does_not_displace_its_copy(kafka, unusable):
    filtering = pipeline(where=[{"field": "env", "not_one_of": ["test"]}])
    kafka.put("shop.replay", event("a", **unusable), headers=[*reject(replayed="0@9").headers])
    assert search(kafka, filtering, rejects(event("a", **unusable), event("a"))) == ([REPEATED, None], [])


def test_a_clean_record_keeps_its_id_under_stricter_rules(kafka):
    kafka.put("shop.clean", b'{"n": 5}', b"a")
    stricter = pipeline(
        event_id={"kafka": "key"}, check=[{"field": "n", "type": "int", "max": 1}], event_time={"field": "ts"}
    )
    found = [replace(one, key=key) for one, key in zip(rejects(b"{}", b"{}"), (b"a", b"b"), strict=True)]
    assert search(kafka, stricter, found) == ([IN_CLEAN, None], [])


def test_an_earlier_replay_counts_unless_it_was_rejected_again(kafka):
    for name, position, written_ms in (("waits", "0@1", T0), ("failed", "0@2", T0), ("unknown", "0@3", T0 - 1)):
        kafka.put("shop.replay", event(name), headers=[*reject(replayed=position).headers], timestamp=(2, written_ms))
    found = rejects(event("waits"), event("failed"), event("unknown"))
    found[1] = replace(found[1], headers=reject(replayed="0@2").headers)
    assert search(kafka, pipeline(), found) == ([IN_REPLAY, None, None], [])


def test_without_id_fields_the_origin_is_the_event(kafka):
    kafka.put("shop.clean", b"", headers=[*reject(offset="1").headers])
    found = [replace(reject(offset=origin), offset=at) for at, origin in enumerate("122")]
    assert search(kafka, pipeline(event_id=None), found) == ([IN_CLEAN, None, REPEATED], [])


def test_what_cannot_be_checked_is_named(kafka):
    for value in (event("a"), event("b"), b"{}"):
        kafka.put("shop.clean", value)
    kafka.begins, kafka.uncommitted = {"shop.clean": 1}, 1
    assert search(kafka, pipeline(), rejects(event("a"), event("b"), b"{}")) == (
        ["Kafka has deleted records of shop.clean that may have counted its event", IN_CLEAN, None],
        [
            "this pipeline file finds no event id in 1 of the rejects",
            "an open transaction hides the newest records of shop.clean",
            "this pipeline file finds no event id in 1 of the records of shop.clean",
        ],
    )
    with pytest.raises(SurecountError, match=r"cannot be imported.*no_such"):
        search(kafka, pipeline(decode="no_such:function"), rejects(event("b")))


@full_suite_only
def test_rejects_are_not_kept_in_memory(kafka, monkeypatch):
    large = [replace(reject(), value=event(str(n), text="x" * 20_000)) for n in range(150)]
    search(kafka, pipeline(), rejects(event("a")))  # imports what Arrow needs
    monkeypatch.setattr("surecount.fates.rejects.event_search._MARKS", 1_024)
    tracemalloc.start()
    try:
        search(kafka, pipeline(), large)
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
