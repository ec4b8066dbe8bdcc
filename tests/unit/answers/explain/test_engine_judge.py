"""The engine's judge, which `void` uses, gives the verdicts of the audit's."""

from __future__ import annotations

import json
import random

import pytest

from surecount import Retry
from surecount.answers.explain.answer import describe
from surecount.audit.records.rules import Envelope
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.engine.decoding.decode import Decoder
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.events import Question
from surecount.fates.records.judging import Judge
from tests.support import order_schemas, records
from tests.support.examples import few_cases, full_suite_only
from tests.support.known_schemas import REGISTRY, know, order_schema
from tests.unit import test_contract
from tests.unit.answers.explain import test_parts
from tests.unit.answers.explain.test_trail import eventful
from tests.unit.answers.explain.world import HOUR, T0, pipeline


def described(events):
    return sorted(repr((one.aggregate, one.key, one.start, one.end, one.time, one.values)) for one in events)


def verdicts(judge, batch):
    found = judge.verdicts(batch, None)
    return [(described(one.events), described(one.near), one.reason, one.is_accepted, one.event_id) for one in found]


def agreed(shop, values, now, envelopes=()):
    """The verdicts, after comparing all answers of both judges."""
    batch, question = Batch(values, [now] * len(values), envelopes), Question(shop.aggregate[0].name, 0, now + HOUR)
    of_audit, of_engine = (
        (verdicts(judge, batch), judge.asked(batch, question), sorted(judge.times(batch)), judge.ids(batch))
        for judge in (Judge(shop, shop.spec()), EngineJudge(shop, shop.spec()))
    )
    assert of_engine == of_audit
    assert any(events for events, *_ in of_engine[0])
    return of_engine[0]


def test_on_good_and_bad_records():
    wide = records.record(amount=10**30)
    agreed(test_contract.PIPELINE, [wide, *(value for value, *_ in (records.BAD | records.FINE).values())], records.NOW)


@full_suite_only
@pytest.mark.parametrize("kind", order_schemas.WRITERS)
def test_on_avro_and_protobuf(monkeypatch, kind):
    know(monkeypatch, order_schema(kind))
    draw, prefix = random.Random(kind), b"\0\0\0\0\x07" + b"\x02\x02" * (kind == "protobuf")
    valid = [prefix + order_schemas.WRITERS[kind](order_schemas.some_order(draw)) for _ in range(30)]
    values = [None, *valid, *(order_schemas.mutated(draw, value) for value in valid)]
    agreed(order_schemas.pipeline(kind, registry=REGISTRY), values, order_schemas.NOW)


def event(**more):
    return json.dumps({"id": "e", "customer": "ada", "ts": T0, "amount": 5, **more}).encode()


@pytest.mark.parametrize("kind", ["int", "float", "bool", "string"])
def test_on_a_measured_field_that_some_records_lack(kind):
    shop = pipeline(ids=False, latest=[{"field": "extra", "type": kind, "optional": True}])
    value = {"int": 2**62 + 1, "float": 0.1, "bool": False, "string": "x"}[kind]
    found = agreed(shop, [event(extra=value), event()], T0)
    assert [f"'extra': {one!r}" in events[0] for one, (events, *_) in zip((value, None), found, strict=True)] == [
        True
    ] * 2


def test_on_the_events_of_a_transform():
    source = {"transform": f"{test_parts.__name__}:twice", "fields": [{"field": "amount", "type": "int"}]}
    found = agreed(pipeline(ids=True, source=source, where=[]), [b"{", event(), event(id="f", amount=6)], T0 + 9 * HOUR)
    assert [len(events) for events, *_ in found] == [0, 2, 2]


def test_on_keys_and_headers_and_months_of_a_zone():
    key = [{"kafka": "key"}, {"header": "plan"}]
    shop = pipeline(ids=True, key=key, window="1 month", zone="America/New_York")
    envelopes = [Envelope(b"ada", {"plan": b"gold"}, "raw", 1), Envelope(b"bob", {}, "raw", 0)] * 2
    found = agreed(shop, [event(), event(), event(env="test"), event(amount=None)], T0, envelopes)
    assert [(len(events), len(near)) for events, near, *_ in found] == [(1, 0), (0, 0), (0, 1), (0, 0)]


@few_cases(1)
@pytest.mark.parametrize("ids", [False, True])
def test_on_a_history_with_voids_and_recounts(ids):
    def traced(judge):
        with world.trail(judge=judge) as trail:
            question = Question("usage", T0, T0 + 14 * HOUR)
            return describe(world.pipeline, question, trail.of_question(question))

    world = eventful(1, ids=ids)
    assert traced(EngineJudge) == traced(Judge)


@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize("kind", ["string", "int"])
def test_a_search_finds_the_same_records_however_they_are_spelled(kind, lenient):
    spellings = [
        '"7"',
        "7",
        '"\\u0037"',
        "7.0",
        "70e-1",
        '"07"',
        "8",
        '"8"',
        "true",
        "null",
        "[7]",
        '{"n":7}',
        "9" * 30,
    ]
    field = {"field": "at.n", "type": kind}
    shop = pipeline(ids=False, source={"event_id": field, "lenient": lenient}, key=[field])
    values = [
        None,
        b"{",
        b"[]",
        event(),
        event(at=7),
        *(event(at="?").replace(b'"?"', b'{"n":%s}' % n.encode()) for n in spellings),
    ]
    batch = Batch(values, [T0] * len(values))
    question = Question("usage", T0, T0 + 1, {"at.n": frozenset(["7" if kind == "string" else 7])})
    of_audit, of_engine = (
        (judge.with_ids(batch, {("7",)}), judge.asked(batch, question))
        for judge in (Judge(shop, shop.spec()), EngineJudge(shop, shop.spec()))
    )
    assert of_engine == of_audit and all(of_engine)


def test_a_record_on_which_the_engine_fails_stops_no_other(monkeypatch):
    decode, shop = Decoder.__call__, pipeline(ids=False)

    def failing(decoder, batch):
        if b"poison" in batch.values.to_pylist():
            raise ZeroDivisionError
        return decode(decoder, batch)

    monkeypatch.setattr(Decoder, "__call__", failing)
    found = EngineJudge(shop, shop.spec()).verdicts(Batch([event(), b"poison", b"{", event(amount=6)], [T0] * 4), None)
    assert [one.reason for one in found] == [None, "internal_error", "not_json", None]
    assert [event.values["amount"] for one in found for event in one.events] == [5, 6]


def test_an_outage_is_no_verdict(monkeypatch):
    def down(*_):
        raise Retry("the prices are down")

    monkeypatch.setattr(Decoder, "__call__", down)
    monkeypatch.setattr("surecount.audit.records.user_code.PATIENCE_S", 0)
    with pytest.raises(NoAnswerError, match="the prices are down"):
        EngineJudge(shop := pipeline(ids=False), shop.spec()).verdicts(Batch([event()], [T0]), None)
