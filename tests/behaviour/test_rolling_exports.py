"""Without event ids, `send` refuses an export that repeats most of an earlier one, and takes the next honest one."""

import gzip
import io
import json
import random

import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from surecount.feed.send import lines as send_lines
from surecount.feed.send.sketch import Sketch

RAW = "shop.in"
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts" }

[[aggregate]]
name = "monthly"
key = []
window = "1 month"
"""


def rows_of(numbers):
    return [{"ts": number, "customer": f"c{number % 97}"} for number in numbers]


def as_lines(rows):
    return "".join(json.dumps(row) + "\n" for row in rows).encode()


def as_csv(rows):
    return "".join(["ts,customer\n", *(f"{row['ts']},{row['customer']}\n" for row in rows)]).encode()


def as_parquet(rows):
    pq.write_table(pa.Table.from_pylist(rows), file := io.BytesIO())
    return file.getvalue()


def as_avro(rows):
    fields = [{"name": "ts", "type": "long"}, {"name": "customer", "type": "string"}]
    fastavro.writer(file := io.BytesIO(), {"type": "record", "name": "Usage", "fields": fields}, rows)
    return file.getvalue()


FORMS = {
    "jsonl": as_lines,
    "jsonl.gz": lambda rows: gzip.compress(as_lines(rows)),
    "json": lambda rows: json.dumps(rows, indent=2).encode(),
    "csv": as_csv,
    "parquet": as_parquet,
    "avro": as_avro,
}


def repeating_exports(day):
    """The first export has the days 0 to 6, with so many rows each."""
    rolled = [*range(day, 8 * day)]
    return {
        "without the first day": rolled,
        "without the first three days": range(3 * day, 10 * day),
        "without the last days": [*range(1, 5 * day)],
        "without days in the middle": [*range(1, 2 * day), *range(4 * day, 8 * day)],
        "without every third row": [number for number in range(8 * day) if number % 3],
        "newest first": rolled[::-1],
        "in any order": random.Random(1).sample(rolled, len(rolled)),
        "within a much larger one": range(day, 40 * day),
        "two days of it alone": range(4 * day, 6 * day),
    }


def send(run, numbers, *options, form="jsonl", expect=0):
    (run.world.folder / f"export.{form}").write_bytes(FORMS[form](rows_of(numbers)))
    return run.command("send", f"export.{form}", *options, expect=expect)


def sent(run):
    return len(run.world.kafka.records(RAW))


@pytest.mark.parametrize("day", [3, 300])
def test_an_export_is_refused_whichever_rows_it_has_dropped(simulate, day):
    run = simulate(PIPELINE)
    send(run, range(7 * day))
    for name, numbers in repeating_exports(day).items():
        assert "would count twice" in send(run, numbers, expect=1), name
    assert sent(run) == 7 * day


@pytest.mark.parametrize("form", FORMS)
def test_a_rolling_export_is_refused_in_each_form_until_it_has_only_new_rows(simulate, form):
    run = simulate(PIPELINE)
    send(run, range(700), form=form)
    assert "would count twice" in send(run, range(100, 800), form=form, expect=1)
    send(run, range(700, 800), form=form)
    assert sent(run) == 800


def test_exports_that_share_few_rows_are_sent(simulate):
    run = simulate(PIPELINE)
    exports = [range(500), range(490, 1_000), [0, 1, *range(1_000, 1_500)], [1_499, 1_500, 1_501], range(1_501, 1_510)]
    for numbers in exports:
        send(run, numbers)
    assert sent(run) == sum(map(len, exports))


def test_the_rows_before_and_after_a_resume_are_known(simulate):
    run = simulate(PIPELINE)
    send(run, range(1_000))
    send(run, range(2_000), "--resume")
    for numbers in (range(100, 1_000), range(1_100, 2_100)):
        assert "would count twice" in send(run, numbers, expect=1)


def test_a_note_without_a_sketch_still_knows_its_file(simulate, monkeypatch):
    run = simulate(PIPELINE)
    with monkeypatch.context() as as_released:
        as_released.setattr(Sketch, "followed_by", lambda sketch, _: sketch)
        as_released.setattr(send_lines, "_VERSION", 3)
        send(run, range(100))
    assert "would count twice" in send(run, range(120)[::-1], expect=1)
    send(run, range(100, 120))
