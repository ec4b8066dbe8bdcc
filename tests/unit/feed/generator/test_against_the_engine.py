"""What the generator expects is what the jobs' code makes of its records."""

import json
from collections import Counter, defaultdict
from datetime import datetime
from fractions import Fraction
from pathlib import Path
from types import SimpleNamespace

import pytest

from surecount.feed.generator import generate as module
from surecount.feed.generator.options import Options
from surecount.model import config
from surecount.testing import Record, run

START = 1_700_000_040_000
STATUS = {"field": "status", "type": "int"}
BY_STATUS = [
    {"name": "all", "key": []},
    {"name": "errors", "where": [{"field": "status", "min": 500}], "key": [STATUS]},
    {"name": "by_status", "key": [STATUS]},
]
OUTSIDE = [
    {"name": "a", "key": [{"kafka": "key"}, {"header": "n", "type": "int"}], "sum": ["amount"]},
    {"name": "b", "where": [{"header": "env", "prefix": "prod"}], "key": [{"kafka": "topic"}, {"kafka": "partition"}]},
]
BY_ENVELOPE = [
    {"name": "a", "where": [{"kafka": "topic", "equals": "two"}, {"kafka": "key", "prefix": "c"}], "key": [STATUS]},
    {"name": "b", "where": [{"header": "type", "one_of": ["x", "y"]}], "key": [], "sum": ["amount"]},
]


def pipeline(aggregates, time, **source):
    source = {"topics": ["one", "two"], "event_time": {"field": "t", **time}, **source}
    return config.parse(
        {"name": "a", "source": source, "aggregate": [{**a, "window": "1 min"} for a in aggregates]}, ""
    )


PIPELINES = {
    "usage": config.load(Path("examples/usage.toml")),
    "offset": pipeline(BY_STATUS, {"format": "%d/%b/%Y:%H:%M:%S %z"}),
    "zone": pipeline(BY_STATUS, {"format": "%A %B %d %y %I:%M %p", "zone": "America/New_York"}),
    "outside": pipeline(OUTSIDE, {"unit": "us"}, lenient=True),
    "by header": pipeline(BY_STATUS, {}, where=[{"header": "type", "equals": "usage"}]),
    "by envelope": pipeline(BY_ENVELOPE, {}),
}


@pytest.fixture
def sent(monkeypatch):
    """The records that ``generate`` gives to its producer."""
    records = []

    def send(rows, headers):
        for n, (topic, value, key, partition, ms) in enumerate(rows):
            records.append(Record(value, ms or None, key, dict(headers[n] if headers else ()), topic, partition))

    def raw_topics(_pipeline, pathway, partitions):
        return [SimpleNamespace(name=name, partitions=partitions, max_message_bytes=1) for name in pathway.topics]

    sender = SimpleNamespace(send=send, flush=lambda: None, poll=lambda _: None)
    monkeypatch.setattr(module, "_Sender", lambda *_: sender)
    monkeypatch.setattr(module, "_raw_topics", raw_topics)
    return records


@pytest.mark.parametrize("name", PIPELINES)
def test_answers_rejects_and_filtered_records_are_as_expected(name, sent):
    given = PIPELINES[name]
    copies = 0.1 if given.source.event_id else 0
    options = Options(400, 20, seed=7, per_window=5, late=0.05, bad=0.15, duplicates=copies, start_ms=START)
    summary = module.generate(given, options)
    found = run(given, sent)
    assert Counter(one.reason for one in found.rejects) == summary.rejected
    assert {name: len(numbers) for name, numbers in found.filtered.items()} == +Counter(summary.filtered)
    for answer in summary.expected.answers:
        windows = totals(answer.aggregate, [*found.results, *found.corrections])
        assert answer.windows > 0
        for start in range(answer.start_ms, answer.end_ms, answer.window_ms):
            if answer.by_key:
                assert windows[start] == {key: amounts(*one) for key, one in answer.by_key.items()}
            else:
                assert [*windows[start].values()] == [amounts(answer.count, answer.sums)] * answer.keys


def amounts(count, sums):
    return Counter({None: count, **{name: Fraction(total) for name, total in sums.items()}})


def totals(aggregate, outputs):
    """Add up results and corrections, by start and key."""
    windows = defaultdict(lambda: defaultdict(Counter))
    for one in outputs:
        if one["aggregate"] == aggregate:
            start = round(datetime.fromisoformat(one["start"]).timestamp() * 1_000)
            key = json.dumps(one["key"], ensure_ascii=False, separators=(",", ":"))
            windows[start][key].update(amounts(one["count"], one["sum"]))
    return windows
