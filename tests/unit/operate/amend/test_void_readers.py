"""A void takes its amounts from the engine, and the audit checks them with its own reader."""

from __future__ import annotations

import json
from dataclasses import replace

import pyarrow.compute as pc
import pytest

from surecount.audit.records.truth import Truth
from surecount.audit.run import audit
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.engine.decoding.decode import Decoder
from surecount.engine.fields.times import to_rfc3339
from surecount.model import config
from surecount.operate.amend.void import Voiding
from surecount.operate.amend.void_request import request
from tests.simulation.world import START_MS, World

HOUR = 3_600_000
BEGIN = START_MS - 2 * HOUR
AMOUNTS = (7, 500, 30)
PIPELINE = config.parse(
    {
        "name": "p",
        "source": {"topics": ["raw"], "event_time": {"field": "ts", "unit": "ms"}},
        "aggregate": [{"name": "usage", "key": ["customer"], "window": "1 h", "sum": ["amount"]}],
    },
    "a test",
)


@pytest.fixture
def world(tmp_path):
    """A job has counted three records, and has written their result."""
    with World(0, tmp_path) as world:
        topics.ensure_source(PIPELINE, 1)
        topics.ensure_outputs(PIPELINE)
        producer = clients.producer(clients.properties(PIPELINE.kafka))
        for amount in AMOUNTS:
            producer.produce("raw", json.dumps({"customer": "ada", "ts": BEGIN, "amount": amount}).encode())
        cell = {"aggregate": "usage", "key": {"customer": "ada"}, "start": to_rfc3339(BEGIN)}
        result = cell | {"end": to_rfc3339(BEGIN + HOUR), "count": 3, "sum": {"amount": sum(AMOUNTS)}}
        key, value = (json.dumps(part, separators=(",", ":")).encode() for part in (cell, result))
        producer.produce("p.results", value, key, partition=0)
        producer.flush()
        consumer_groups.commit(PIPELINE.kafka, PIPELINE.aggregate_job.group_id, {("raw", 0): 3})
        yield world


def voided_amount(world):
    Voiding(PIPELINE, None, None).void(request(PIPELINE, [], ["raw:0:1"], "a test"))
    [adjustment] = world.kafka.records("p.corrections")
    return -json.loads(adjustment.value())["sum"]["amount"]


def differences_in_the_void():
    return [difference for difference in audit(PIPELINE).differences if "void-1" in str(difference)]


def test_without_a_fault_the_books_balance(world):
    assert voided_amount(world) == 500
    assert audit(PIPELINE).differences == ()


def test_the_audit_finds_a_void_that_the_engine_has_misread(world, monkeypatch):
    decode = Decoder.__call__

    def one_more(decoder, batch):
        columns, rejected = decode(decoder, batch)
        fields = {name: pc.add(column, 1) if name == "amount" else column for name, column in columns.fields.items()}
        return replace(columns, fields=fields), rejected

    monkeypatch.setattr(Decoder, "__call__", one_more)
    assert voided_amount(world) == 501
    assert differences_in_the_void()


def test_a_fault_of_the_audits_reader_changes_no_amount_and_shows_as_a_difference(world, monkeypatch):
    judge = Truth.judge_columns

    def one_more(truth, *records):
        judged = judge(truth, *records)
        for field, column in judged.columns.items():
            if field.name == "amount":
                judged.columns[field] = [amount and amount + 1 for amount in column]
        return judged

    monkeypatch.setattr(Truth, "judge_columns", one_more)
    assert voided_amount(world) == 500
    assert differences_in_the_void()
