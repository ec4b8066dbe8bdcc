"""The functions of a recount's job, connected as in the job, against a plain model of what a recount counts."""

from __future__ import annotations

import json
import random
import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import Any

import pyarrow as pa
import pytest

from surecount.engine.recount import failures
from surecount.engine.recount.candidates import CLEAN, RAW, WITNESS
from surecount.engine.recount.task import Task, decode_tallies, tally_bucket
from surecount.engine.windowing import result_blocks
from surecount.history.journal.entries import Cut, Origin, Span
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.spec import SourceTopic
from surecount.operate.amend.bounded_job import JobFailedError
from surecount.operate.amend.counting import Counted, Request, Tally, proven, task_of
from surecount.udfs import recount
from tests.support import measures_model
from tests.support.examples import few_cases, full_suite_only
from tests.support.record_batches import Sent, batch, opened, process

T0 = 1_700_000_000_000
MARK = "f" * 32
SPANS = (("a", T0 + 5_000, T0 + 15_000), ("a", T0 + 20_000, T0 + 25_000), ("b", T0, T0 + 10_000))
PIPELINE = """
name = "p"
[source]
event_time = { field = "ts", unit = "ms" }
where = [{ field = "kind", not_one_of = ["test"] }]
SOURCE
[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
min = ["amount"]
avg = ["amount"]
latest = [{ field = "note", type = "string", optional = true }]
distinct = [{ field = "note", type = "string", optional = true }]
window = "5 s"
[[aggregate]]
name = "b"
key = []
where = [{ field = "kind", equals = "b" }]
max = ["amount"]
window = "10 s"
[[aggregate]]
name = "not_asked"
key = ["kind"]
window = "10 s"
[state]
buckets = 3
"""
PATHWAYS = '[[source.pathway]]\nname = "west"\ntopics = ["x"]\n[[source.pathway]]\nname = "east"\ntopics = ["y"]'
TRANSFORM = f'transform = "{__name__}:twice"\nfields = ["customer"]'
SOURCES = {
    "plain": 'topics = ["x", "y"]',
    "origins": PATHWAYS,
    "ids": f'event_id = ["id"]\ndeduplicate = "ingest"\n{PATHWAYS}',
}


def twice(records: pa.Table) -> pa.Table:
    return pa.concat_tables([records, records]).select(["_record"])


def pipeline_of(source: str) -> Pipeline:
    return config.parse(tomllib.loads(PIPELINE.replace("SOURCE", source)), "p.toml")


@dataclass(frozen=True)
class Record:
    origin: Origin
    kafka_ms: int
    content: dict[str, Any]
    role: int = RAW

    def sent(self) -> Sent:
        names = ("surecount.pathway", "surecount.topic", "surecount.partition", "surecount.offset")
        headers = () if self.role == RAW else tuple(zip(names, (str(p).encode() for p in self.origin), strict=True))
        return Sent(json.dumps(self.content).encode(), None, headers, self.kafka_ms, self.origin.offset)


def some_records(pipeline: Pipeline, rng: random.Random) -> list[Record]:
    def content(number: int) -> dict[str, Any]:
        amount = rng.choice([*range(-3, 9), 1 << 70, "bad"])
        found = {"id": f"e{number}", "ts": T0 + rng.randrange(30_000), "customer": rng.choice("pqr"), "amount": amount}
        return found | {"kind": rng.choice(["a", "b", "b", "test"]), "note": rng.choice(["u", "v", "w" * 70, None])}

    events, records = [*map(content, range(60))], []
    for offset in range(150):
        number, source = rng.randrange(len(events)), rng.choice(pipeline.source_topics)
        # Most copies are equal. Others differ in one field, or in all.
        other, field = content(number), rng.choice([*events[0]])
        copy = rng.choice([events[number], events[number], events[number] | {field: other[field]}, other])
        origin = Origin(source.pathway, source.topic or "", rng.randrange(2), offset)
        records.append(Record(origin, T0 + 30_000 + rng.randrange(3), copy))
    if not pipeline.has_ingest:
        return records
    # Some are only in the clean topic: after the cut of the raw topics, or deleted there.
    copies = [replace(one, role=rng.choice([CLEAN, WITNESS])) for one in rng.sample(records, 40)]
    return [*(one for one in records if one.origin.offset % 9), *copies]


def model(pipeline: Pipeline, task: Task, records: list[Record]) -> tuple[measures_model.Totals, Counter[str]]:
    tally, copies = Counter[str](), defaultdict(list)
    in_clean = {one.origin for one in records if one.role != RAW}
    for one in (one for one in records if one.role != WITNESS):
        has_id = bool(pipeline.source.event_id)
        if one.content["kind"] == "test":
            tally["filtered"] += 1
        elif one.content["amount"] == "bad":
            tally["rejected"] += 1
        elif one.origin in task.replayed:
            tally["replayed"] += 1
        elif one.origin in task.void_origins or (has_id and (one.content["id"],) in task.void_ids):
            tally["void"] += 1
        else:
            copies[one.content["id"] if has_id else one.origin].append(one)
    first = [min(same, key=lambda c: (c.origin not in in_clean, c.kafka_ms, c.origin)) for same in copies.values()]
    tally.update(counted=len(first), duplicates=sum(map(len, copies.values())) - len(first))
    tally["records"] = tally.total()
    events = [one.content for one in first] * (2 if pipeline.source.transform else 1)
    a, b, _ = pipeline.spec().aggregates
    totals = measures_model.expected(events, [a]) | measures_model.expected(
        [e for e in events if e["kind"] == "b"], [b]
    )
    return {row: total for row, total in totals.items() if any(Span(*s).has(row[0], row[2]) for s in SPANS)}, tally


def decoded(pipeline: Pipeline, task: Task, records: list[Record], id_buckets: int) -> Iterator[tuple[int, bytes]]:
    places = defaultdict(list)
    for one in records:
        places[one.role, *(one.origin[1:3] if one.role == RAW else ("p.clean", 0))].append(one.sent())
    for (role, topic, partition), sent in places.items():
        if role == WITNESS and not task.ranks_copies:
            continue
        topics = pipeline.source_topics if role == RAW else (SourceTopic("", topic),)
        function = opened(recount.DecodeAndSelect(pipeline.spec(), task, topics, role, id_buckets))
        for at in range(0, len(sent), 20):
            data = batch([sent[at : at + 20]], source=[t.topic for t in topics].index(topic), partition=partition)
            yield from process(function, data).pieces.items()


def keyed(new_function: Any, pieces: Iterable[tuple[int, bytes]], subtasks: int) -> Iterator[tuple[Any, ...]]:
    """Send pieces to the subtasks of a function by bucket, and then fire its timers."""
    pieces = [*pieces]
    for subtask in range(subtasks):
        function, timers = opened(new_function()), list[int]()
        service = SimpleNamespace(register_event_time_timer=timers.append)
        for bucket, piece in pieces:
            if bucket % subtasks == subtask:
                context = SimpleNamespace(get_current_key=lambda b=bucket: b, timer_service=lambda s=service: s)
                assert not [*function.process_element(piece, context)]
        yield from (tuple(row) for time in sorted(timers) for row in function.on_timer(time, None))
        function.close()


def written(pipeline: Pipeline, task: Task, records: list[Record], subtasks: int) -> list[tuple[bytes, bytes]]:
    spec, id_buckets = pipeline.spec(), (3 if subtasks > 1 else 1) if pipeline.has_ingest else 0
    pieces: Any = decoded(pipeline, task, records, id_buckets)
    if id_buckets:
        pieces = keyed(lambda: recount.KeepOneCopy(spec, task, 16), pieces, subtasks)
    rows = keyed(lambda: recount.AddUp(spec, MARK), pieces, subtasks)
    found = [record for _, block in rows for record in result_blocks.records(block)]
    assert all(key.endswith(MARK) for key, _ in found)
    return [(key.removesuffix(MARK).encode(), value.encode()) for key, value in found]


def counted(pipeline: Pipeline, task: Task, records: list[Record], subtasks: int = 1) -> Counted:
    outputs = written(pipeline, task, records, subtasks)
    return proven(pipeline, lambda: iter(outputs))


@pytest.fixture(autouse=True)
def _small_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recount, "_STEP_BYTES", 2_000)
    for module in ("surecount.udfs.recount", "surecount.udfs.decode"):
        monkeypatch.setattr(f"{module}.freeze_loaded_objects", lambda _: None)


@few_cases(1)
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("kind", SOURCES)
def test_the_job_counts_like_the_model(kind: str, seed: int) -> None:
    rng = random.Random(seed)
    pipeline = pipeline_of(f"{TRANSFORM if seed >= 2 else ''}\n{SOURCES[kind]}")
    records = some_records(pipeline, rng)
    void, replayed = (tuple(one.origin for one in rng.sample(records, 8)) for _ in range(2))
    ids = (("e1",), ("e2",), ("of", "another event_id"))
    task = Task(MARK, "", SPANS, void_ids=ids, void_origins=void, replayed=replayed)
    task = Task.decode(task.encode())

    found = counted(pipeline, task, records, 1 + seed % 2)
    assert bool(found.tally.differing) == (kind == "ids")
    if found.tally.differing:
        differing = found.tally.differing
        found = counted(pipeline, replace(task, ranks_copies=True), records, 1 + seed % 2)
        assert found.tally.differing == differing

    totals, tally = model(pipeline, task, records)
    results = [json.loads(value) for _, value in found.results()]
    assert measures_model.merged(results, pipeline.spec().aggregates) == totals
    assert found.rows == len(totals) > 5
    reasons = {"mistyped_field": tally["rejected"]}
    assert found.tally == Tally(**tally, differing=found.tally.differing, reasons=reasons)


FIRST = {"id": "e", "ts": T0 + 6_000, "customer": "p", "amount": 1, "kind": "a", "note": None, "unused": 1}


@pytest.mark.parametrize(
    ("one", "other", "differing"),
    [
        ({}, {"unused": 2}, 0),
        ({}, {"kind": "c"}, 0),  # only the aggregate without a span counts by it
        ({"ts": T0 + 16_000}, {"ts": T0 + 17_000, "amount": 2}, 0),
        ({"ts": T0, "kind": "b"}, {"ts": T0, "kind": "b", "customer": "q"}, 0),  # only b counts them
        ({}, {"ts": T0 + 16_000}, 1),
        ({}, {"ts": T0 + 6_001}, 1),
        ({}, {"kind": "b"}, 1),
        ({}, {"note": ""}, 1),
        ({}, {"amount": 1 + (1 << 64)}, 1),
    ],
)
def test_copies_differ_only_in_what_is_counted(one: dict[str, Any], other: dict[str, Any], differing: int) -> None:
    records = [
        Record(Origin("west", "x", n, 0), T0 + 30_000, FIRST | changes) for n, changes in enumerate([one, other])
    ]
    tally = counted(pipeline_of(SOURCES["ids"]), Task(MARK, "", SPANS), records).tally
    assert tally == Tally(records=2, duplicates=1, counted=1, differing=differing)


def test_missing_and_repeated_outputs_are_noticed() -> None:
    pipeline = pipeline_of(SOURCES["plain"])
    outputs = written(pipeline, Task(MARK, "", SPANS), some_records(pipeline, random.Random(0)), 2)
    other_tally = [(key, value.replace(b'"counted":', b'"counted":1')) for key, value in outputs]
    for wrong in (outputs[1:], outputs[:-1], [outputs[0], *outputs], outputs * 2, other_tally, []):
        with pytest.raises(JobFailedError):
            proven(pipeline, lambda wrong=wrong: iter(wrong))


def failing_on_p(value: bytes) -> Any:
    content = json.loads(value)
    assert content["customer"] != "p"
    return content


@full_suite_only
@pytest.mark.parametrize("kind", SOURCES)
def test_the_job_names_each_record_on_which_it_fails(kind, monkeypatch):
    monkeypatch.setattr(failures, "_IN_A_LINE", 3)
    pipeline = pipeline_of(f'decode = "{__name__}:failing_on_p"\n{SOURCES[kind]}')
    records = some_records(pipeline, random.Random(kind))
    failed = [one for one in records if one.content["customer"] == "p" and one.role != WITNESS]
    outputs = written(pipeline, Task(MARK, "", SPANS), records, 2)

    found = proven(pipeline, lambda: iter(outputs))

    assert sorted(found.failures()) == sorted((*map(str, one.origin[1:]), str(one.kafka_ms)) for one in failed)
    assert found.tally.failures == {"decode_failed": len(failed)}
    outputs.remove(next(output for output in outputs if b'"failures":[[' in output[1]))
    with pytest.raises(JobFailedError, match="but has named"):
        proven(pipeline, lambda: iter(outputs))


def test_the_task_has_the_raw_ranges_and_the_end_of_the_clean_topic() -> None:
    cut = Cut({"p.clean": [9, 4]}, {}, 0, raw={"x": [5, 7], "y": [3], "p.replay": [8]}, clean={"p.clean": [6, 4]})
    task = task_of(pipeline_of(SOURCES["ids"]), Request((), {"x": [2], "y": [3]}, cut))
    assert (task.raw, task.clean) == ((("x", 0, 2, 5), ("x", 1, 0, 7)), (("p.clean", 0, 6, 9),))


def test_a_relayed_copy_and_its_clean_record_are_one_event() -> None:
    pipeline = pipeline_of(PATHWAYS + '\nbootstrap_servers = "127.0.0.1:1"')
    task = Task(MARK, "", SPANS, void_origins=(("east", "y", 3, 71),))
    function = opened(recount.DecodeAndSelect(pipeline.spec(), task, pipeline.source_topics, RAW, 1))
    value = json.dumps(FIRST).encode()
    copies = [Sent(value, None, (("surecount.relayed", b"3 %d 0 y" % at),), T0 + 9_000, at - 70) for at in (70, 71, 72)]
    pieces = [*process(function, batch([copies], source=1, partition=0)).pieces.items()]
    pieces += decoded(pipeline, task, [Record(Origin("east", "y", 3, 70), T0 + 9_000, FIRST, CLEAN)], 1)
    rows = keyed(lambda: recount.KeepOneCopy(pipeline.spec(), task, 16), pieces, 1)
    tallies = b"".join(piece for bucket, piece in rows if bucket == tally_bucket(pipeline.spec()))
    assert decode_tallies(tallies) == {"records": 4, "void": 1, "duplicates": 1, "counted": 2}
