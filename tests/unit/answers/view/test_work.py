"""The work to fill and read a view follows its rows, and not aggregates or windows. Work is counted, not timed."""

from __future__ import annotations

import random
from collections import Counter
from contextlib import closing
from unittest.mock import patch

from sqlalchemy import event

from surecount.answers.view import queries
from surecount.answers.view.answers import Answers
from surecount.answers.view.batch import Batch
from surecount.answers.view.fill import shapes
from surecount.answers.view.positions import Position
from surecount.answers.view.store import Store
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.times import from_rfc3339
from surecount.history.outputs import values
from surecount.operate.lifecycle import batch as run
from tests.support.busy_topics import BusyMeter
from tests.support.filled_view import fill, shop, window


class CountedList(list):
    passes = 0

    def __iter__(self):
        self.passes += 1
        return super().__iter__()


def test_a_batch_of_many_aggregates_is_divided_once_and_booked_by_one_statement(connect):
    meter, batch = BusyMeter(200, aggregates=6), Batch(corrections=CountedList())
    for (topic, partition), log in meter.topics.messages.items():
        if topic == "results":
            offsets, results = [message.offset() for message in log], [message.value() for message in log]
            batch.add((topic, partition), offsets, results)
            batch.add(("corrections", partition), offsets, [value[:-1] + b',"late_by_ms":1}' for value in results])
    with closing(Store(connect(), "shop", shapes(meter.pipeline))) as store:
        connection, statements = store._connection, []
        event.listen(connection, "before_cursor_execute", lambda *arguments: statements.append(arguments[2]))
        store.write(batch, {}, {one: Position(end) for one, end in batch.ends.items()})
        assert sum("_books" in statement for statement in statements) == 1 < len(batch.books)
        assert batch.corrections.passes == 1
        booked = Counter()
        for row in connection.execute(store.tables.books.select()):
            booked[row.name] += row.records
        assert booked.total() == 2 * meter.records
        for shape, entry in store.entries.items():
            counts = [
                sum(row._mapping["count"] for row in connection.execute(one.select())) for one in store.tables.of(entry)
            ]
            assert counts == [booked[shape.aggregate], booked[shape.aggregate], booked[shape.aggregate] / 2]


def test_the_times_that_jobs_write_are_not_converted_but_mean_the_same():
    def outcome(read, text):
        try:
            return read(text)
        except (RejectedError, ValueError) as error:  # ValueError: outside the years 1 to 9999
            return type(error)

    chance, moment = random.Random(1), values.moment.__wrapped__
    parts = (
        ["0000", "0001", "1969", "2024", "2025", "9999"], ["-00", "-02", "-12", "-13"], ["-00", "-01", "-29", "-31"],
        ["T00", "T23", "T24", "t01"], [":00", ":59", ":60"], [":00", ":59", ":60"], ["", ".000", ".5", ".123", ".1239"],
        ["Z", "Z", "z", "+01:00", "Z\n"],
    )  # fmt: skip
    for _ in range(3_000):
        text = "".join(map(chance.choice, parts))
        assert outcome(moment, text) == outcome(lambda text: values.format_ms(from_rfc3339(text)), text), text
    with patch.object(values, "from_rfc3339", side_effect=AssertionError):
        assert moment("2024-02-29T23:59:00Z") == moment("2024-02-29T23:59:00.000Z") == "2024-02-29T23:59:00.000Z"


def test_run_sorts_the_keys_of_a_window_once(tmp_path, monkeypatch):
    monkeypatch.setattr(queries, "MAX_ROWS", 1_000)
    pipeline, customers = shop({"store": f"sqlite:///{tmp_path}/shop.db"}), [f"{number:04}" for number in range(1_100)]
    fill(pipeline, pipeline.view, [window(customer, 0, 1, 1) for customer in reversed(customers)])
    with patch.object(Answers, "ask", autospec=True, side_effect=Answers.ask) as asked:
        rows = run._rows(Answers(pipeline), "per_customer")
    assert [row["key"]["customer"] for row in rows] == customers
    assert asked.call_count == 1
