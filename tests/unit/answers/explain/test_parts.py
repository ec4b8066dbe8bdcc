"""The search, the prefilter and the totals against simple models, and the kinds of pipelines."""

from __future__ import annotations

import json
import random
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from confluent_kafka import Message

from surecount.answers.explain.answer import key_of, plan_of
from surecount.answers.explain.search import Search, Steps, merged, size, split, turns, without
from surecount.cluster.kafka.needles import sift
from surecount.errors import SurecountError
from surecount.fates.records.prefilter import needles
from surecount.operate.lifecycle.explaining import Request, explained
from tests.unit.answers.explain.world import HOUR, NOW, T0, World, pipeline

P = ("raw", 0)


@pytest.mark.parametrize("seed", range(20))
def test_intervals_are_sets_of_numbers(seed: int) -> None:
    rng = random.Random(seed)
    one, other = ([(rng.randrange(40), rng.randrange(40)) for _ in range(3)] for _ in range(2))

    def numbers(intervals: list[tuple[int, int]]) -> list[int]:
        return [number for interval in intervals for number in range(*interval)]

    assert numbers(without(one, merged(other))) == sorted({*numbers(one)} - {*numbers(other)})
    parts = [
        [number for turn in turns(part) for number in range(*turn[P])]
        for part in split({P: merged([*one, *other])}, rng.randrange(1, 7))
    ]
    assert [number for part in parts for number in part] == sorted({*numbers(one), *numbers(other)})
    assert max(map(len, parts)) - min(map(len, parts)) <= 1


@pytest.mark.parametrize("seed", range(20))
def test_the_search_finds_a_time_also_in_a_part_that_was_sent_again(seed: int) -> None:
    rng, samples = random.Random(seed), []
    bend, again = rng.uniform(0.5, 2), rng.randrange(8_000_000, 9_000_000)

    def time_at(offset: int) -> int:
        return int((offset % again / again) ** bend * 1e9)

    def probe(places: Any) -> dict[Any, int]:
        samples.append(places[P])
        return {P: time_at(places[P])}

    first = rng.randrange(500_000)
    found = Search(probe, Steps()).find({P: (0, 10_000_000)}, [(time_at(first), time_at(first + 100_000))])
    for begin in (first, again + first):
        assert not without([(begin, begin + 100_000)], found[P])
    assert size(found) < 260_000
    assert len(samples) < 60


def test_times_in_no_order_are_read_and_not_sampled_forever() -> None:
    rng = random.Random(1)
    found = Search(lambda _: {P: rng.randrange(100)}, Steps()).find({P: (0, 10_000_000)}, [(50, 51)])
    assert size(found) == 10_000_000


@pytest.mark.parametrize(
    ("key", "spelling", "is_lenient"),
    [
        ("ada", '"ada"', False),
        ("ada", '"\\u0061da"', False),
        ("é", '"\\u00E9"', False),
        ("é", '"é"', False),
        ("a/b", '"a\\/b"', False),
        ("a\nb", '"a\\nb"', False),
        ("7", "7", True),
        ("0", "-0", True),
        ("true", "true", True),
    ],
)
def test_the_prefilter_passes_every_spelling(key: str, spelling: str, is_lenient: bool) -> None:
    spec = pipeline(ids=False, source={"lenient": is_lenient}).spec()
    messages = [Message(value=f'{{"customer":{text}}}'.encode()) for text in (spelling, '"bob"')]
    assert sift(messages, needles(spec, spec.aggregates[0].key, {"customer": {key}})) == messages[:1]


def written(world: World, topic: str, start: str, end: str, key: dict[str, Any], **members: Any) -> None:
    value = {"aggregate": "usage", "key": key, "start": start, "end": end, **members}
    world.log.append(f"p.{topic}", 0, json.dumps(value).encode(), NOW)


def test_calendar_windows_decimals_floats_and_distinct_values_add_up() -> None:
    world, month = World(ids=False), ("2025-12-31T23:00:00Z", "2026-01-31T23:00:00Z", {"customer": "ada"})
    sums = [{"field": "cost", "type": "decimal", "scale": 2}, {"field": "s", "type": "float"}]
    world.pipeline = pipeline(
        ids=False, window="1 month", zone="Europe/Berlin", sum=sums, distinct=["user"], max=[], avg=[], latest=[]
    )
    for hours, cost, seconds in ((-2, "9", 9), (-1, "1.50", 0.1), (5, "-2", 0.2), (6, "0.25", 1e20)):
        value = {"customer": "ada", "ts": T0 + hours * HOUR, "cost": cost, "s": seconds, "user": "u"}
        world.log.append("raw", 0, json.dumps(value).encode(), NOW)
    written(world, "results", *month, count=2, sum={"cost": "-0.50", "s": 0.30000000000000004}, distinct={"user": 1})
    written(world, "corrections", *month, count=1, sum={"cost": "0.25", "s": 1e20}, distinct={"user": 0})
    answer = world.explain("ada", T0 - HOUR)
    assert (answer["verdict"], answer["accounts"]) == ("adds_up", {"result": 2, "correction": 1})
    assert answer["listed"] == {"count": 3, "sum": {"cost": "-0.25", "s": 1e20}, "distinct": {"user": 1}}
    assert answer["records"][0]["fields"] == {"cost": "1.50", "s": 0.1, "user": "u"}


def twice(events: pa.Table) -> pa.Table:
    return pa.concat_tables([events, events])


def test_a_record_is_listed_for_each_event_of_a_transform() -> None:
    world = World(ids=False)
    source = {"transform": f"{__name__}:twice", "fields": [{"field": "amount", "type": "int"}]}
    world.pipeline = pipeline(ids=False, source=source, max=[], avg=[], latest=[])
    world.log.append("raw", 0, b'{"customer":"ada","ts":%d,"amount":4}' % T0, T0)
    hour = ("2026-01-01T00:00:00Z", "2026-01-01T01:00:00Z", {"customer": "ada"})
    written(world, "results", *hour, count=2, sum={"amount": 8})
    answer = world.explain("ada", T0)
    assert answer["verdict"] == "adds_up"
    assert [(record["offset"], record["account"]) for record in answer["records"]] == [(0, "result")] * 2


def test_avro_records_are_read(tmp_path: Path) -> None:
    types = {"customer": "string", "ts": "long", "amount": "long"}
    schema = {"type": "record", "name": "E", "fields": [{"name": name, "type": kind} for name, kind in types.items()]}
    (file := tmp_path / "e.avsc").write_text(json.dumps(schema))
    world = World(ids=False)
    world.pipeline = pipeline(ids=False, source={"format": "avro", "schema_file": str(file)}, where=[])
    zigzag = [2 * T0 >> shift & 127 | 128 for shift in range(0, 42, 7)]
    world.log.append("raw", 0, bytes([6, *b"ada", *zigzag[:-1], zigzag[-1] & 127, 8]), T0)
    [record] = world.explain("ada", T0)["records"]
    assert (record["account"], record["value"]) == ("open", {"customer": "ada", "ts": T0, "amount": 4})


def test_a_relayed_record_has_its_origin_on_the_other_cluster() -> None:
    world = World(ids=True)
    pathways = [{"name": "west", "topics": ["orders"], "bootstrap_servers": "west.example:9092"}]
    world.pipeline = pipeline(
        ids=True, source={"topics": [], "pathway": [*pathways, {"name": "east", "topics": ["raw"]}]}
    )
    value = b'{"id":"a","customer":"ada","ts":%d,"amount":4}' % T0
    stated = {"pathway": b"west", "topic": b"orders", "partition": b"3", "offset": b"70"}
    world.log.append("p.pathway.west", 0, value, T0, headers=[("surecount.relayed", b"3 70 0 orders")])
    world.log.append("p.clean", 0, value, T0, headers=[(f"surecount.{name}", text) for name, text in stated.items()])
    world.log.append("raw", 1, value, T0)
    assert [
        (one["pathway"], one["offset"], one["account"], one["detail"]) for one in world.explain("ada", T0)["records"]
    ] == [
        ("east", 0, "duplicate", "of west/orders:3:70"),
        ("west", 70, "open", ""),
    ]


def test_keys_are_read_by_their_types() -> None:
    keys = ["customer", {"field": "n", "type": "int"}, {"field": "on", "type": "bool"}]
    asked = plan_of(pipeline(ids=False, key=keys), None)
    assert key_of(asked, {"customer": "null", "n": "7", "on": "true"}) == {"customer": "null", "n": 7, "on": True}
    with pytest.raises(SurecountError, match="has the type int"):
        key_of(asked, {"n": "x"})


@pytest.mark.parametrize(
    ("asked", "message"),
    [
        (Request("other", [], "2026-01-01", "2026-01-02"), "no aggregate"),
        (Request(None, ["user=ada"], "2026-01-01", "2026-01-02"), "the key fields are customer"),
        (Request(None, [], "yesterday", "2026-01-02"), "not a time"),
        (Request(None, [], "2026-01-02", "2026-01-01"), "range is empty"),
        (Request(None, [], "2026-01-01T10:15", "2026-01-01T10:45"), "ask from 2026-01-01T10:00:00"),
        (Request(None, [], "2026-01-01", "2026-01-02", "Berlin"), "Europe/Berlin"),
    ],
)
def test_a_wrong_question_is_refused_before_kafka_is_asked(asked: Request, message: str, tmp_path: Path) -> None:
    with pytest.raises(SurecountError, match=message):
        explained(pipeline(ids=False), asked, tmp_path, None)
