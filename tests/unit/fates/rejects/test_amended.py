"""Which rejects a replay leaves out because of the journal's voids and recounts."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from surecount.errors import SurecountError
from surecount.fates.rejects.replay_plan import REPEATED, is_duplicate
from surecount.history.journal.entries import Cut, Origin, Recount, Span, Void
from surecount.history.journal.log import Journal
from surecount.model.config import parse
from surecount.model.config.stored import config_of
from tests.support.rejects import reject
from tests.support.topics_in_memory import MINUTE, T0

COUNTED = "recount-1 has counted its event"
FIRST_MINUTE = (Span("a", T0, T0 + MINUTE),)


def pipeline(*more, **source):
    source = {
        "topics": ["raw"],
        "event_id": "id",
        "deduplicate": "ingest",
        "event_time": {"field": "ts", "unit": "ms"},
        **source,
    }
    aggregates = [{"name": name, "key": ["k"], "window": "1 min"} for name in ("a", *more)]
    return parse({"name": "shop", "source": source, "aggregate": aggregates}, "test")


def event(name, ts=T0, **more):
    return json.dumps({"id": name, "k": "x", "ts": ts, **more}).encode()


def rejected(offset, value, **headers):
    stated = {"pathway": "main", "partition": "0", "offset": str(offset), "timestamp": str(T0), **headers}
    return replace(reject(**stated), offset=offset, value=value)


def recount(of, end, number=1, topic="raw", clean=0, **more):
    read = {topic: [end]}
    cut = Cut({"shop.clean": [clean]}, {}, T0, raw=read, topic_ids={topic: "1"}) if of.has_ingest else Cut(read, {}, T0)
    given = {"spans": FIRST_MINUTE, "begins": {}, **more}
    return Recount(number=number, at=T0, by="", cut=cut, reason="", config=config_of(of), **given)


def void(**what):
    return Void(number=1, at=T0, by="", cut=Cut({}, {}, T0), reason="", **what)


def sent(kafka, *values):
    """Put records into the raw topic, and return them as rejects."""
    return [rejected(kafka.put("raw", value), value) for value in values]


def search(kafka, of, entries, rejects):
    return kafka.plan(of, rejects, Journal(tuple(entries)))[:2]


def test_a_recounted_event_is_left_out_with_its_later_copies(kafka):
    found = sent(kafka, event("in"), event("outside", T0 - 1), b"junk", event("in"), event("new"), event("in", T0 - 1))
    assert search(kafka, pipeline(), [recount(pipeline(), 3)], found) == (
        [COUNTED, None, None, COUNTED, None, COUNTED],
        [],
    )
    assert is_duplicate(COUNTED)


def test_the_recounts_own_configuration_and_range_decide(kafka):
    strict = pipeline(check=[{"field": "n", "type": "int", "max": 1}])
    found = sent(kafka, event("early", n=1), event("small", n=1), event("large", n=2))
    first = recount(strict, 3, begins={"raw": [1]})
    assert search(kafka, pipeline(), [first], found)[0] == [None, COUNTED, None]
    # Only the newest recount of a window holds.
    assert search(kafka, pipeline(), [recount(pipeline(), 3), replace(first, number=2)], found)[0] == [
        None, "recount-2 has counted its event", None,
    ]  # fmt: skip


def test_of_copies_that_differ_the_first_counts(kafka):
    kafka.put("raw", event("e"), timestamp=(1, T0 + 1))
    kafka.put("raw", event("e", T0 - 1), timestamp=(1, T0))
    assert search(kafka, pipeline(), [recount(pipeline(), 2)], [rejected(0, event("e"))])[0] == [None]
    assert search(kafka, pipeline(), [recount(pipeline(), 1)], [rejected(0, event("e"))])[0] == [COUNTED]


def test_an_event_in_only_some_aggregates_names_the_missing_recount(kafka):
    both = pipeline("b")
    assert search(kafka, both, [recount(both, 1)], sent(kafka, event("e"))) == (
        [f"{COUNTED}, but not in all windows of b"],
        [
            "b needs a recount for 1 of the rejects that were left out; once the windows have closed, run `surecount "
            "recount PIPELINE --from 2026-09-21T14:14:00Z --to 2026-09-21T14:15:00Z --aggregate b --reason TEXT`"
        ],
    )
    second = recount(both, 1, 2, spans=(Span("b", T0, T0 + MINUTE),))
    assert search(kafka, both, [recount(both, 1), second], [rejected(0, event("e"))])[1] == []


def test_what_cannot_be_told_any_more_is_left_out(kafka):
    found = sent(kafka, event("read"), event("unknown"), event("outside", T0 - 1))
    kafka.begins, may = {"raw": 1}, "its event may have been recounted, but "
    deleted = f"{may}Kafka has deleted records of raw that recount-1 has read"
    assert search(kafka, pipeline(), [recount(pipeline(), 1)], found)[0] == [COUNTED, deleted, None]
    kafka.begins, kafka.id = {}, "2"
    other = f"{may}raw is another topic than the one that recount-1 has read"
    assert search(kafka, pipeline(), [recount(pipeline(), 1)], found)[0] == [other, other, None]
    assert not is_duplicate(other)


def test_deleted_records_matter_only_if_they_can_be_copies(kafka):
    _, near, far = sent(kafka, event("deleted"), event("near"), event("far", T0 + 1))
    source, far = pipeline().source, rejected(far.offset, far.value, timestamp=str(T0 + 1))
    kafka.begins, kafka.until = {"raw": 1}, {("raw", 0): (T0 - source.horizon - source.max_ahead,) * 2}
    deleted = "Kafka has deleted records of raw that recount-1 has read"
    assert search(kafka, pipeline(), [recount(pipeline(), 1)], [near, far]) == (
        [f"its event may have been recounted, but {deleted}", None],
        [],
    )


def test_a_reject_that_the_recount_may_have_found_too_large_needs_another_one(kafka):
    kafka.put("raw", event("e"))
    whys, (needed,) = search(
        kafka, pipeline(), [recount(pipeline(), 1)], [rejected(0, event("e"), reason="record_too_large")]
    )
    assert whys == ["its event may have been recounted, but the recount may have rejected it, too"]
    assert needed.startswith("a needs a recount for 1 of the rejects")


def test_void_ids_and_origins_are_left_out(kafka):
    found = sent(kafka, event("gone"), b"junk", event("kept"), event("gone", k=None))
    entry = void(ids=(("gone",),), origins=(Origin("main", "raw", 0, 1),))
    taken = "void-1 has taken out its event"
    assert search(kafka, pipeline(), [entry], found)[0] == [taken, taken, None, taken]
    two = pipeline(event_id=["id", {"field": "ts", "type": "int"}])
    assert search(kafka, two, [void(ids=(("kept", str(T0)),))], found)[0] == [None, None, taken, REPEATED]


def test_without_ingest_a_reject_is_its_origin_or_that_of_an_earlier_replay(kafka):
    plain = pipeline(event_id=None)

    def of(offset, value, replayed=None):
        own = [("producer.surecount.replayed", replayed)] if replayed else []
        return rejected(offset, value, job="shop.aggregate", pathway="", own=own)

    found = [of(0, event("a")), of(1, event("b")), of(2, event("a")), of(3, event("a"), b"1@0")]
    found += [of(4, event("b"), b"1@1"), of(5, event("other"), b"1@0")]
    entry = recount(plain, 2, replayed=(Origin("main", "raw", 0, 1),))
    assert search(kafka, plain, [entry], found)[0] == [COUNTED, None, None, COUNTED, None, None]


def test_a_relayed_record_is_found_by_its_origin(kafka):
    far = {"name": "far", "topics": ["raw"], "bootstrap_servers": "127.0.0.1:1"}
    relayed = pipeline(topics=[], event_id=None, pathway=[far])
    kafka.put("shop.pathway.far", event("a"), headers=[("surecount.relayed", b"0 70 0 raw")])
    found = [rejected(offset, event("a"), pathway="far") for offset in (70, 0)]
    assert search(kafka, relayed, [recount(relayed, 1, topic="shop.pathway.far")], found)[0] == [COUNTED, None]


def test_a_reject_of_the_aggregate_job_is_traced_through_the_clean_topic(kafka):
    web = pipeline(topics=[], event_id=None, pathway=[{"name": "main", "topics": ["raw"]}])
    for offset in (5, 9):
        kafka.put("shop.clean", event("a"), headers=[*rejected(offset, b"").headers])
    kafka.put("shop.clean", event("a"), headers=[*rejected(1, b"", topic="shop.clean").headers])
    found = [rejected(offset, event("a"), job="shop.aggregate", topic="shop.clean") for offset in range(3)]
    assert search(kafka, web, [recount(web, 6, clean=1)], found)[0] == [COUNTED, None, None]
    taken = "void-1 has taken out its event"
    assert search(kafka, web, [void(origins=(Origin("main", "raw", 0, 9),))], found)[0] == [None, taken, taken]


def test_a_function_that_cannot_be_imported_stops_the_replay(kafka):
    own = pipeline(decode="no_such:function")
    with pytest.raises(SurecountError, match="a function of the pipeline cannot be imported"):
        search(kafka, own, [recount(own, 1)], sent(kafka, event("a")))


def test_a_hidden_journal_is_a_gap(kafka):
    *_, gaps = kafka.plan(pipeline(), sent(kafka, event("a")), Journal(is_hidden=True))
    assert gaps == ["this user may not read shop.journal, which names what was recounted or is void"]
