"""A statement has one spelling, shows every change, and answers questions as the view did."""

from __future__ import annotations

import json
import random
import tracemalloc
from collections.abc import Iterable
from contextlib import closing
from dataclasses import replace
from hashlib import sha256
from itertools import pairwise
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from typer.testing import CliRunner

from surecount._util.versions import NewerFormatError
from surecount.answers.view import period_source, period_tables, queries
from surecount.answers.view.answers import Answers
from surecount.answers.view.period_store import Loaded, lines_for
from surecount.cli.main import app
from surecount.errors import SurecountError
from surecount.history.journal.entries import Close, Cut, decode, encode
from surecount.history.journal.parts import lines_of
from surecount.history.outputs.merging import Output, merge
from surecount.history.outputs.values import format_ms, moment
from surecount.history.periods import rows
from surecount.history.periods.shapes import aggregate_of, shape_of
from surecount.history.periods.sheet import csv_of
from surecount.history.periods.statement import Draft, check
from surecount.model.config import Pipeline
from tests.support import measured_view
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, shop
from tests.support.remainders import left_out

BEGIN = int(measured_view.BEGIN.timestamp()) * 1000
QUESTIONS: list[dict[str, Any]] = [
    {},
    {"key": ["customer=ada"], "since": "2026-01-31T22:30", "until": "2026-02-01T01:00"},
    {"key": ["shard=1"], "group_by": ["customer"], "order": "-n", "limit": 2},
    {"group_by": ["day"]},
    {"group_by": ["month", "shard"], "zone": "Asia/Tokyo"},
]


def statement(pipeline: Pipeline, some: Iterable[Any]) -> list[bytes]:
    aggregates = pipeline.spec().aggregates
    with closing(Draft(aggregates)) as draft:
        draft.add(some)
        close = Close(
            number=1, at=5, by="ada", cut=Cut({}, {}, 0), name="p", begin=BEGIN, end=BEGIN + 4 * 3_600_000, audit={},
            totals={name: totals.to_dict() for name, totals in draft.totals.items()}, digest="", parts={},
            aggregates={aggregate.name: shape_of(aggregate) for aggregate in aggregates},
        )  # fmt: skip
        assert decode(encode(close), "the entry") == close
        with draft.text(pipeline.name, close) as (file, digest):
            lines = file.readlines()
    assert sha256(b"".join(lines)).hexdigest() == digest
    return lines


def merged(values: Iterable[bytes]) -> list[dict[str, Any]]:
    """The rows of outputs, as they are made of Kafka's."""
    cells: dict[str, list[Output]] = {}
    for value in values:
        output = json.loads(value)
        times = {name: output[name].replace(".000", "") for name in ("start", "end")}
        cell = json.dumps({"aggregate": output["aggregate"], "key": output["key"], **times})
        cells.setdefault(cell, []).append(Output("late_by_ms" in output, 0, 0, value))
    totals = {cell: merge(outputs, 3_600_000, ["price"]) for cell, outputs in cells.items()}
    return [{**json.loads(cell), "late": total.late, **total.total.members()} for cell, total in totals.items()]


def marked(chance: random.Random, value: bytes) -> bytes:
    """An output as upgrades and very late records leave it."""
    output = json.loads(value)
    match chance.randrange(12):
        case 0:
            output["partial"] = True
        case 1:
            output |= {"partial": True, "partial_measures": {"latest": ["on", "word"]}}
        case 2:
            del output["max"]["x"], output["sum"]["price"]
        case 3 if "late_by_ms" in output:
            output["lower_bound"] = {"distinct": ["word"]}
    return json.dumps(output, separators=(",", ":")).encode()


@full_suite_only
@pytest.mark.parametrize("seed", range(3))
def test_a_statement_answers_as_the_view_does_whichever_its_source(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("surecount.answers.view.period_tables._ROWS_AT_ONCE", [1, 4, 1_000][seed])
    chance, pipeline = random.Random(seed), measured_view.measured({"store": f"sqlite:///{tmp_path}/shop.db"})
    values = [marked(chance, value) for value in measured_view.outputs(chance, measured_view.events(chance, 120))]
    fill(pipeline, pipeline.view, values)
    [aggregate] = pipeline.spec().aggregates
    lines = statement(pipeline, merged(values))
    assert check(lines, "it").problems == ()
    with period_source.opened(pipeline.name, pipeline.view) as source:
        assert statement(pipeline, source.windows(aggregate, 0, 2 * BEGIN)) == lines
    for question in QUESTIONS:
        query = queries.parse(pipeline, aggregate_of(aggregate.name, shape_of(aggregate)), **question)
        present = Answers(pipeline).ask(queries.parse(pipeline, None, **question))
        for only_for in (query, None):
            with closing(Loaded(pipeline, query.aggregate, lines_for(query, lines), only_for)) as loaded:
                assert present.rows and replace(loaded.ask(query), as_of=present.as_of) == present


def row(customer: str | None, hour: int = 22, **more: Any) -> dict[str, Any]:
    times = {"start": f"2026-01-31T{hour}:00:00Z", "end": f"2026-01-31T{hour}:59:00Z"}
    numbers = {"count": 2, "late": -1, "sum": {"amount": 10**40, "tax": "0.10", "weight": 0.1}}
    return {"aggregate": "per_customer", "key": {"customer": customer, "shard": 1}, **times, **numbers, **more}


def test_the_spelling_is_fixed_and_rows_without_records_or_with_another_key_are_left_out() -> None:
    some = [row("bob"), row("eve", count=0), row("ada", 23, partial=False), row("x", key={"shard": 1}), row("é\n")]
    head, *lines = statement(shop({}), some)
    assert statement(shop({}), reversed(some)) == [head, *lines]
    assert [json.loads(line)["key"]["customer"] for line in lines] == ["bob", "é\n", "ada"]
    assert lines[2] == (
        b'{"aggregate":"per_customer","key":{"customer":"ada","shard":1},"start":"2026-01-31T23:00:00Z",'
        b'"end":"2026-01-31T23:59:00Z","count":2,"late":-1,"sum":{"amount":%d,"tax":"0.10","weight":0.1},'
        b'"remainder":{}}\n' % 10**40
    )
    sums, remainder = {"amount": 3 * 10**40, "tax": "0.30", "weight": 3 * 0.1}, {"weight": left_out([0.1] * 3)}
    totals = {"rows": 3, "count": 6, "late": -3, "sum": sums, "remainder": {"sum": remainder}}
    assert json.loads(head)["totals"] == {"per_customer": totals}
    head, *lines = statement(shop({}, sum=["amount"]), some)
    assert json.loads(head)["version"] == 4 and lines[2].endswith(b'"sum":{"amount":%d}}\n' % 10**40)


@pytest.mark.parametrize("customer", [None, '"},"start":"', "a\0␀", "é" * 2_000])
def test_any_key_is_found_with_its_marks(customer: str | None) -> None:
    pipeline = shop({}, max=["amount"])
    more = {"max": {"amount": 1}, "unsettled": {"max": ["amount"]}}
    lines = statement(pipeline, [row("!", **more), row(customer, **more)])
    query = queries.parse(pipeline, None, key=['{"customer":null}' if customer is None else f"customer={customer}"])
    [found] = Loaded(pipeline, query.aggregate, lines_for(query, lines)).ask(query).rows
    assert (found["late"], found["unsettled"]) == (-1, {"max": ["amount"]})
    assert b",1,unsettled.max.amount\n" in b"".join(csv_of(query.aggregate, lines))


@full_suite_only
def test_loading_a_statement_keeps_neither_its_rows_nor_its_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("surecount.answers.view.period_tables._ROWS_AT_ONCE", 50)
    pipeline = shop({})
    query = queries.parse(pipeline, None, group_by=["year"])

    def peak(count: int) -> int:
        times = (format_ms(BEGIN + 1_000 * number) for number in range(count + 1))
        lines = [rows.dumps(row("ada", start=start, end=end)) + b"\n" for start, end in pairwise(times)]
        for line in lines:  # fills the cache of times, which has a limit
            moment(json.loads(line)["end"])
        tracemalloc.start()
        with closing(Loaded(pipeline, query.aggregate, lines, query)) as loaded:
            _, most = tracemalloc.get_traced_memory()
            tracemalloc.stop()
            assert [found["count"] for found in loaded.ask(query).rows] == [2 * count]
        return most

    peak(1)  # imports
    assert peak(3_000) < 1.5 * peak(300)


def test_usual_lines_are_not_parsed_and_answer_as_parsed_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(period_tables, "_ROWS_AT_ONCE", 1)
    pipeline = shop({}, sum=["amount", {"field": "tax", "type": "decimal", "scale": 2}])
    usual = [row(name, sum={"amount": -7, "tax": "-0.50"}) for name in ("", "ada", "é␀", "x" * 3_000, "},{")]
    others = [
        *(row(name, sum={"amount": 7, "tax": "0.50"}) for name in (None, 'a"b', "a\\", "\0")),
        row("large", sum={"amount": 1 << 63, "tax": "1.00"}),
        row("lacking", sum={"amount": 1}),
        row("marked", sum={"amount": 1, "tax": "1.00"}, partial=True),
    ]
    _, *lines = statement(pipeline, [*usual, *others])
    query = queries.parse(pipeline, None, order="tax")
    parsed = Loaded(pipeline, query.aggregate, lines).ask(query).rows
    with patch.object(period_tables, "parse", side_effect=period_tables.parse) as parse:
        assert Loaded(pipeline, query.aggregate, lines, query).ask(query).rows == parsed
    assert (len(parsed), parse.call_count) == (len(lines), len(others))


def test_a_line_that_is_no_row_is_named() -> None:
    pipeline = shop({}, sum=["amount"])
    _, *lines = statement(pipeline, [row("ada"), row("bob"), row("eve")])
    lines[1] = lines[1].replace(b'"count":2', b'"count":"2"')
    with pytest.raises(SurecountError, match=r"a line that is no row: .*bob"):
        Loaded(pipeline, pipeline.spec().aggregates[0], lines)


def test_a_changed_statement_is_told_what_is_wrong() -> None:
    head, ada, bob = statement(shop({}), [row("ada"), row("bob")])
    cases = {
        "add up to": [head, ada],
        "line 3 is out of order": [head, bob, ada],
        "line 3 is there twice": [head, ada, ada, bob],
        "line 2 has a window outside": [head, ada.replace(b"01-31T22:00", b"01-30T22:00"), bob],
        "line 3 is not a row": [head, ada, bob[:50]],
        "line 1 is not the head": [ada, bob],
    }
    for problem, lines in cases.items():
        assert problem in check(lines, "it").problems[0]
    assert not check([], "it").is_valid
    with pytest.raises(NewerFormatError):
        check([head.replace(b'"version":4', b'"version":5')], "it")


def test_every_changed_byte_fails_verify_without_kafka(tmp_path: Path) -> None:
    text, file, chance = b"".join(statement(shop({}), [row("ada"), row("bob")])), tmp_path / "p.jsonl", random.Random(1)

    def verify(content: bytes) -> int:
        file.write_bytes(content)
        done = CliRunner().invoke(app, ["periods", "verify", str(file), "--digest", sha256(text).hexdigest().upper()])
        assert isinstance(done.exception, SystemExit | SurecountError | None)
        return done.exit_code

    assert verify(text) == 0
    for at in chance.sample(range(len(text)), 40):
        assert verify(text[:at] + bytes([text[at] ^ 1 << chance.randrange(8)]) + text[at + 1 :]) == 1


def test_parts_may_end_anywhere_in_a_line() -> None:
    text = b"ab\n\ncd\ne"
    for size in range(1, 9):
        assert [*lines_of(text[at : at + size] for at in range(0, len(text), size))] == text.splitlines(keepends=True)


def test_numbers_keep_all_digits() -> None:
    line = b'{"a":[0.1000000000000000000001,%d],"b":"x"}' % 10**400
    assert rows.dumps(rows.loads(line)) == line
