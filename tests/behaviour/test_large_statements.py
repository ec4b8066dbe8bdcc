"""A question about a closed period reads only the sections of its statement that may have the answer."""

import json
import math
import random
import weakref
from dataclasses import replace

import pytest

from surecount.answers.view import parquet, period_tables, queries, snapshots
from surecount.answers.view.period_store import Loaded, read_for
from surecount.answers.view.row_batches import RowBatch
from surecount.history.journal import entries, parts
from surecount.history.journal.reading import DamagedError
from surecount.history.periods import sections, statement, stored
from tests.simulation.meter import Meter

CUSTOMERS = [f"{'é' * (number % 3)}c{number}" for number in range(300)]
DAYS = ("2025-01-09", "2025-01-10", "2025-01-20")


@pytest.fixture
def closed(simulate, monkeypatch):
    """A pipeline, and its period with some hundred parts."""
    monkeypatch.setattr(parts, "PART_BYTES", 1_000)
    monkeypatch.setattr(sections, "PART_BYTES", 1_000)
    monkeypatch.setattr(statement, "_ROWS_AT_ONCE", 4)
    meter = Meter(simulate, '[topics]\nretention = "400 d"\n')
    for day in DAYS:
        meter.live_until(day)
        for number, customer in enumerate(CUSTOMERS):
            event = {"id": f"{day}-{number}", "ts": meter.run.world.now_ms, "customer": customer, "amount": number}
            meter.run.produce(meter.run.pipeline.first_topic, json.dumps(event | {"env": "live"}))
        assert meter.run.cluster.settle()
    meter.live_until("2025-02-03")
    meter.close()
    return meter, stored.period(meter.run.pipeline, "jan")


def answer(pipeline, close, query):
    loaded = Loaded(pipeline, query.aggregate, read_for(pipeline, close, query), only_for=query)
    found = loaded.ask(query)
    loaded.close()
    return found.rows, found.covers


@pytest.mark.release
def test_the_sections_answer_as_the_whole_and_one_row_takes_few_of_them(closed, monkeypatch):
    meter, close = closed
    pipeline, chance = meter.run.pipeline, random.Random(1)
    without_index = replace(close, parts={name: value for name, value in close.parts.items() if name != "sections"})
    bounds = [None, None, "2025-01-01", "2025-01-10", "2025-01-10T05:00", "2025-01-15", "2025-02-01"]
    for _ in range(25):
        key = chance.choice([[], ["customer=nobody"], *([f"customer={one}"] for one in chance.sample(CUSTOMERS, 5))])
        question = {"key": key, "since": chance.choice(bounds), "until": chance.choice(bounds)}
        query = queries.parse(pipeline, chance.choice(["daily", "monthly"]), **question)
        assert answer(pipeline, close, query) == answer(pipeline, without_index, query), question

    read, all_parts = [], parts._parts
    monkeypatch.setattr(parts, "_parts", lambda *given: read.extend(given[-1]) or all_parts(*given))
    [row] = meter.ask("query", "monthly", "--period", "jan", "--key", "customer=c150")["rows"]
    assert (row["count"], row["sum"]) == (3, {"amount": 450})
    assert 0 < len(read) < close.parts["count"] / 10


@pytest.mark.release
def test_no_format_holds_the_rows_of_a_period(closed, monkeypatch, tmp_path):
    meter, close = closed
    for module in (period_tables, snapshots):
        monkeypatch.setattr(module, "_ROWS_AT_ONCE", 20)
    monkeypatch.setattr(parquet, "_ROWS_IN_GROUP", 20)
    alive, most, make = weakref.WeakSet(), [], RowBatch.__init__

    def counted(batch, *given):
        make(batch, *given)
        alive.add(batch)
        most.append(sum(map(len, alive)))

    monkeypatch.setattr(RowBatch, "__init__", counted)
    for options in (["--csv"], ["--json"], ["--parquet", str(tmp_path / "jan.parquet")]):
        most.clear()
        meter.command("query", "daily", "--period", "jan", *options)
        assert len(most) == math.ceil(close.totals["daily"]["rows"] / 20) and max(most) <= 40


def test_an_entry_with_sections_has_its_own_version(closed):
    close = replace(closed[1], rules={}, verdict={})  # as release 0.4.0 has written it
    assert [entries.to_dict(one)["version"] for one in (close, replace(close, parts={}))] == [2, 1]


def test_a_changed_section_is_refused(closed, monkeypatch):
    meter, close = closed
    pipeline, all_parts = meter.run.pipeline, parts._parts

    def changed(*given):
        return ((number, text.replace(b'"amount":450', b'"amount":451')) for number, text in all_parts(*given))

    monkeypatch.setattr(parts, "_parts", changed)
    with pytest.raises(DamagedError, match="have the digest"):
        answer(pipeline, close, queries.parse(pipeline, "monthly", key=["customer=c150"]))
