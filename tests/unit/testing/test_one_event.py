"""Each event counts once, however its producer sends it again. An empty id is no id."""

from __future__ import annotations

import random

import pytest

from surecount.model import config
from surecount.testing import Record, run
from tests.support.examples import examples
from tests.support.verdicts import Truth

SECOND, HOUR, DAY = 1_000, 3_600_000, 86_400_000
MARCH = 1_772_323_200_000


def meter(event_id="id", **source):
    source = {"topics": ["in"], "event_time": {"field": "ts", "unit": "ms"}, "event_id": event_id, **source}
    aggregate = {"name": "daily", "key": [], "sum": ["tokens"], "window": "1 d"}
    return config.parse({"name": "meter", "source": source, "aggregate": [aggregate]}, "meter.toml")


def event(name, ms, tokens=0, **fields):
    return Record({"id": name, "ts": MARCH + ms, "tokens": tokens, **fields}, MARCH + ms)


def tokens(outcome):
    return [row["sum"]["tokens"] for row in outcome.totals()]


@pytest.mark.parametrize("mode", ["inline", "ingest"])
def test_a_log_with_retries_is_sent_again(mode):
    retries = [event("a", 9 * HOUR + seconds * SECOND, 100) for seconds in (0, 2, 6)]
    log = [*retries, event("b", 10 * HOUR, 20), event("c", 2 * DAY, 3)]
    assert tokens(run(meter(deduplicate=mode, remember="400 d"), log + log)) == [120, 3]


@pytest.mark.parametrize("unit", [SECOND, 60 * SECOND, HOUR])
def test_a_day_is_sent_again_with_rounded_times(unit):
    times = {"a": 9 * HOUR + 250, "b": 11 * HOUR + 1_810_731, "c": 15 * HOUR + 2_759_004}
    day = [event(name, ms, 200) for name, ms in times.items()]
    again = [event(name, ms // unit * unit, 200) for name, ms in times.items()]
    assert tokens(run(meter(remember="400 d"), [*day, event("d", 32 * HOUR, 1), *again])) == [600, 1]


@pytest.mark.parametrize("seed", range(examples(20)))
def test_sending_any_part_of_a_log_again_changes_no_total(seed):
    chance, now, log = random.Random(seed), 10 * DAY, []
    pipeline = meter(**chance.choice([{}, {"remember": "2 d"}, {"remember": "400 d"}]))
    for number in range(12):
        now += chance.choice([SECOND, HOUR // 2, 5 * HOUR])
        first = now - chance.choice([0, 0, 0, HOUR // 2, DAY])
        delays = chance.sample([2 * SECOND, -SECOND, HOUR * 2 // 3, HOUR, HOUR + 1, 3 * HOUR], 2)
        log += [event(f"e{number}", first + delay, 1 << number) for delay in (0, *delays)]
    log += [event(f"clock {hours}", now + hours * HOUR) for hours in (4, 5, 47, 49)]
    repeated = []
    for sent, record in enumerate(log, 1):
        repeated.append(record)
        if chance.random() < 0.3 or sent > len(log) - 4:
            first = chance.randrange(sent)
            repeated += log[first : min(sent, first + 8)]
    assert tokens(run(pipeline, repeated)) == tokens(run(pipeline, log))


@pytest.mark.parametrize(
    ("event_id", "fields", "is_missing"),
    [
        ("id", {"id": ""}, True),
        ("id", {"id": " "}, False),
        ("request", {"request": ""}, True),
        (["source", "id"], {"source": "api", "id": ""}, True),
        (["source", "id"], {"source": "", "id": "1"}, False),
        (["order", "line"], {"order": "", "line": ""}, True),
        (["order", "line"], {"order": "7", "line": ""}, False),
        (["order", {"field": "line", "type": "int"}], {"order": "", "line": 0}, False),
    ],
)
def test_an_empty_id_is_missing_for_the_job_and_for_the_audit(event_id, fields, is_missing):
    pipeline, record = meter(event_id), event("a", 0, 5, **fields)
    expected = ["missing_field"] * is_missing
    assert [reject.reason for reject in run(pipeline, [record]).rejects] == expected
    truth = Truth(pipeline, spec=pipeline.spec())
    for verdict in (truth.judge(record.content, MARCH), truth.judge_strictly(record.content, MARCH)):
        assert (verdict == "missing_field") == is_missing
