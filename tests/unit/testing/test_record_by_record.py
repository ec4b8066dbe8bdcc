"""`surecount.testing.run` counts in batches what the engine counts when it takes one record at a time."""

import json
import random
import sys
import types

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pytest

from surecount.engine.decoding.decode import Decoder
from surecount.engine.fields import times
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.model import config
from surecount.operate.lifecycle.local_job import END, LocalJob
from surecount.testing import Outcome, Record, Reject, Watermark, run
from surecount.testing.records import as_batch
from tests.support.examples import cases_in_ci, few_cases

START_MS = 1_700_000_000_000
MEASURES = {"sum": ["n", {"field": "x", "type": "float"}], "max": ["n"], "avg": ["n"], "latest": ["n"]}
AGGREGATES = [
    {"name": "short", "key": [{"field": "k", "type": "int"}], "window": "10 s", **MEASURES},
    {"name": "long", "key": [], "window": "1 min", "where": [{"field": "n", "min": 3}]},
    {"name": "users", "key": [{"field": "k", "type": "int"}], "window": "20 s", "distinct": ["user"]},
]
SOURCES = {
    "no ids": {},
    "ids": {"event_id": "id", "remember": "80 s", "where": [{"field": "n", "max": 8}]},
    "ingest": {"event_id": "id", "deduplicate": "ingest", "remember": "1 d"},
    "events": {"event_id": "id", "transform": "twice_for_batches:twice", "fields": [{"field": "ms", "type": "int"}]},
}


def twice(table):
    earlier = table.set_column(table.column_names.index("ms"), "ms", pc.subtract(table["ms"], 7_000))
    return pa.concat_tables([table, earlier])


def steps(draw):
    """Records that are in time, late and too old, with near and far copies, bad ones, and watermarks."""
    for number in range(60):
        ms = START_MS + 4_000 * number - draw.choice([0, 0, 0, 2_000, 15_000, draw.randrange(200_000)])
        event = {"ms": ms, "id": f"e{draw.randrange(50)}", "k": draw.choice([1, 12]), "n": draw.randrange(10)}
        event |= {"x": draw.random(), "user": draw.choice("abcd")}
        if draw.random() < 0.05:
            yield Watermark(ms + 20_000)
        yield Record(draw.choice([event] * 15 + [event | {"n": "many"}, "{"]), draw.choice([None, None, ms - 5_000]))


def one_by_one(pipeline, given):
    job, outcome, watermark = LocalJob(pipeline), Outcome(), NO_WATERMARK
    names, number = [*job.spec.by_name], -1

    def parsed(outputs, order):
        values = [(json.loads(value), key) for key, value in outputs]
        return [value for value, _ in sorted(values, key=lambda pair: (order(pair[0]), pair[0]["start"], pair[1]))]

    for step in [*given, Watermark(END)]:
        if isinstance(step, Watermark):
            watermark = max(watermark, step.ms)
        else:
            number += 1
            batch = as_batch([step], job.spec, "in")
            columns, rejected = Decoder(job.spec)(batch)  # without tokens, by the reference
            outcome.rejects += [Reject(number, one.reason, one.detail) for one in rejected]
            record = columns.of_records()
            unwanted = names if len(record.filtered_rows) else []
            if len(record.rows) and _is_new(job, pipeline, columns, watermark, number, outcome):
                outcome.accepted.append(number)
                unwanted = [name for name, wanted in record.wanted.items() if not wanted[0]]
                late = job.windows.count(columns, watermark)
                outcome.corrections += parsed(late, lambda value: names.index(value["aggregate"]))
            for name in unwanted:
                outcome.filtered.setdefault(name, []).append(number)
            if len(event_ms := columns.timed()[1]):
                clamped_ms = int(np.minimum(event_ms, batch.kafka_ms).max())
                watermark = max(watermark, clamped_ms - pipeline.source.out_of_orderness)
        closed = job.windows.close(watermark)
        outcome.results += parsed(closed, lambda value: (times.from_rfc3339(value["end"]), value["aggregate"]))
    return outcome


def _is_new(job, pipeline, columns, watermark, number, outcome):
    if not pipeline.deduplicates:
        return True
    admitted = job.admit(*job.arrivals(columns)[1:], watermark)
    if admitted.too_old[0]:
        outcome.rejects.append(Reject(number, "beyond_horizon", "older than the horizon of deduplication"))
    elif admitted.duplicate[0]:
        outcome.duplicates.append(number)
    return not (admitted.too_old[0] or admitted.duplicate[0])


def pipeline_of(source):
    of_all = {"topics": ["in"], "event_time": {"field": "ms", "unit": "ms"}, "horizon": "40 s"}
    data = {"name": "tried", "source": of_all | {"out_of_orderness": "3 s"} | source, "aggregate": AGGREGATES}
    return config.parse(data, "tried.toml")


@cases_in_ci(4)
@few_cases(1)
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("source", SOURCES)
def test_batches_change_no_outcome(source, seed, monkeypatch):
    monkeypatch.setitem(sys.modules, "twice_for_batches", types.SimpleNamespace(twice=twice))
    pipeline, given = pipeline_of(SOURCES[source]), [*steps(random.Random(seed))]
    assert run(pipeline, given) == one_by_one(pipeline, given)


@pytest.mark.parametrize("seed", range(2))
def test_records_that_are_not_sorted_by_time_have_a_correction_each(seed):
    """Most are late at the same watermark. Only distinct counts need them one by one."""
    source = {"topics": ["in"], "event_time": {"field": "ms", "unit": "ms"}}
    pipeline = config.parse({"name": "tried", "source": source, "aggregate": AGGREGATES[:2]}, "tried.toml")
    draw = random.Random(seed)
    given = draw.sample([step for step in steps(draw) if isinstance(step, Record)], 40)
    outcome = run(pipeline, given)
    assert len(outcome.corrections) > 20 and outcome == one_by_one(pipeline, given)
