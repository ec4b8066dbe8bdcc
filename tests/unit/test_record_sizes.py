"""Records near the size limit of their output topics: the jobs' rules, against the audit's and the real sizes."""

from __future__ import annotations

import hashlib
import json
import random
from dataclasses import replace
from typing import Any

import pytest

from surecount import testing
from surecount.audit.outputs.rejects import content_under
from surecount.audit.records.sizes import usable
from surecount.audit.records.truth import Truth
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.transactional_producer import Record
from surecount.engine.decoding.sizes import room, room_of_results
from surecount.fates.rejects.targets import LeftOutError, check_fits
from surecount.history.ledger import versions
from surecount.model import config
from surecount.model.config.stored import config_of
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RUN

LIMIT = 128 << 10
NOW_MS = 1_767_225_600_000


def pipeline(max_record: str | None = "128 KiB", **source: Any) -> config.Pipeline:
    aggregates = [
        {"name": "a", "key": ["k", {"field": "é", "optional": True}], "sum": ["n"], "window": "1 h"},
        {"name": "b", "key": ["other"], "window": "1 h", "where": [{"field": "n", "equals": 1}]},
    ]
    source = {"topics": ["in"], "event_time": {"field": "ts"}, **source}
    sink = {"max_record": max_record} if max_record else {}
    return config.parse({"name": "shop", "source": source, "aggregate": aggregates, "sink": sink}, "test")


def value(**fields: object) -> bytes:
    return json.dumps({"ts": NOW_MS, "k": "k", "other": "o", "n": 2, **fields}).encode()


def test_the_setting_is_not_in_the_ledger_unless_it_is_set() -> None:
    assert "max_record" not in config_of(pipeline(None))["sink"]
    assert config_of(pipeline())["sink"]["max_record"] == "128 KiB"


@pytest.mark.parametrize("limit", [LIMIT, 1_048_588, 8 << 20, 33 << 20, 64 << 20])
def test_a_record_fits_after_the_worst_compression(limit: int) -> None:
    assert room(limit) == usable(limit)
    assert room(limit) <= room_of_results(limit)
    assert room_of_results(limit) * 65 // 64 <= limit


@full_suite_only
@pytest.mark.parametrize(("character", "escaped"), [("k", 1), ("é", 2), ('"', 2), ("\x01", 6), ("\x7f", 1), ("😀", 4)])
def test_job_and_audit_reject_the_same_keys_and_all_other_results_fit(character: str, escaped: int) -> None:
    shop, longest = pipeline(), 62_372 // escaped
    values = [value(k=character * length) for length in range(longest - 3, longest + 4)]
    values += [value(other="o" * 70_000), value(other="o" * 70_000, n=1), value(k="k" * 40_000, é="k" * 40_000)]

    outcome = testing.run(shop, [testing.Record(one) for one in values])

    rejected = {reject.record: reject.reason for reject in outcome.rejects}
    truth = Truth(shop, spec=replace(shop.spec(), max_result_bytes=LIMIT))
    assert rejected == truth.judge_columns(values, [NOW_MS] * len(values)).rejected
    assert set(rejected.values()) == {"record_too_large"}
    assert [row in rejected for row in (0, 6, 7, 8, 9)] == [False, True, False, True, True]
    assert max(2 * len(json.dumps(one, ensure_ascii=False).encode()) for one in outcome.results) < room(LIMIT)


def test_the_longest_remainders_fit_beside_the_longest_key_and_reject_nothing() -> None:
    floats = [{"field": name, "type": "float"} for name in "xy"]
    aggregate = {"name": "a", "key": ["k"], "sum": floats, "avg": floats, "window": "1 h"}
    source = {"topics": ["in"], "event_time": {"field": "ts"}}
    settings = {"name": "shop", "source": source, "aggregate": [aggregate], "sink": {"max_record": "128 KiB"}}
    shop, longest = config.parse(settings, "test"), 61_968
    amounts = [-1.2345678901234567 * 2.0**exponent for exponent in range(1020, -1020, -54)]
    values = [value(k="k" * length, x=amount, y=amount) for length in (longest, longest + 1) for amount in amounts]

    outcome = testing.run(shop, [testing.Record(one) for one in values])

    assert [reject.record for reject in outcome.rejects] == [*range(len(amounts), len(values))]
    [result] = outcome.results
    assert len(result["remainder"]["avg"]["y"]) == len(amounts) - 1
    key = {name: result[name] for name in ("aggregate", "key", "start")}
    size = sum(len(json.dumps(part, separators=(",", ":"))) for part in (key, result)) + 100
    assert room(LIMIT) < size <= room_of_results(LIMIT)


def test_latest_texts_from_different_records_fit_into_one_result() -> None:
    latest = [{"field": name, "type": "string", "optional": True} for name in "xy"]
    aggregate = {"name": "a", "key": ["k"], "latest": latest, "distinct": ["x"], "window": "1 h"}
    source = {"topics": ["in"], "event_time": {"field": "ts"}}
    settings = {"name": "shop", "source": source, "aggregate": [aggregate], "sink": {"max_record": "128 KiB"}}
    shop, longest = config.parse(settings, "test"), 62_166
    values = [value(**{name: "z" * length}) for length in (longest, longest + 1) for name in "xy"]
    values += [value(k="kk", x="z" * longest), value(x="\x01" * 11_000)]

    outcome = testing.run(shop, [testing.Record(one) for one in values])

    rejected = {reject.record: reject.reason for reject in outcome.rejects}
    assert rejected == dict.fromkeys(range(2, 6), "record_too_large")
    assert "a text for latest in a has 62169 bytes; a result with its key can hold 62168" in outcome.rejects[0].detail
    assert 2 * longest < len(json.dumps(*outcome.results)) < room(LIMIT) - 200
    truth = Truth(shop, spec=replace(shop.spec(), max_result_bytes=LIMIT))
    assert rejected == truth.judge_columns(values, [NOW_MS] * len(values)).rejected


def test_ingest_rejects_what_it_cannot_copy_and_does_not_remember_its_id() -> None:
    half = "x" * (LIMIT // 2)
    records = [
        testing.Record(value(id="1", pad=half), key=half.encode()),
        testing.Record(value(id="1", pad=half), headers={"trace": half.encode()}),
        testing.Record(value(id="1", pad=half)),
    ]
    outcome = testing.run(pipeline(event_id="id", deduplicate="ingest"), records)
    assert ([reject.reason for reject in outcome.rejects], outcome.accepted) == (["record_too_large"] * 2, [2])
    assert "sink.max_record" in outcome.rejects[0].detail
    assert testing.run(pipeline(), records).accepted == [0, 1, 2]


@pytest.mark.parametrize("size", [0, 7, 1_000, 1_001, 200_000])
def test_the_audit_knows_a_value_by_its_digest(size: int) -> None:
    content = b"x" * size
    written = {"surecount.sha256": hashlib.sha256(content).hexdigest().encode(), "surecount.head": content[:1_000]}
    found = content_under(LIMIT, "not_json", None, None, written)
    assert found == content_under(LIMIT, "not_json", b"k" * LIMIT, content, {})
    assert found != content_under(LIMIT, "not_json", None, content + b"x", {})
    assert found != content_under(LIMIT, "not_json", b"k", content, {})


def test_the_audit_gets_the_limits_of_each_run() -> None:
    second = replace(RUN, number=2, limits={"shop.results": 500_000}, offsets=(("in", 0, 7),))
    found = versions(RUN.pipeline().aggregate_job, [RUN, second, replace(second, number=3)])
    assert [(one.begin, one.limit_of("shop.results")) for one in found] == [({}, None), ({("in", 0): 7}, 500_000)]


def test_a_replay_leaves_out_what_its_topic_would_refuse() -> None:
    topic = Topic("in", 1, 1, {"max.message.bytes": str(LIMIT)})
    check_fits(Record("in", random.Random(1).randbytes(LIMIT - 100)), topic)
    check_fits(Record("in", b"x" * 10 * LIMIT), topic)
    for content, codec in ((random.Random(1).randbytes(LIMIT), "lz4"), (b"x" * LIMIT, "none")):
        with pytest.raises(LeftOutError, match="too large for in"):
            check_fits(Record("in", content), topic, codec)
