"""Outputs that are read in batches give the same rows as from the strict reader."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

from surecount.audit.count import output_columns
from surecount.audit.count.output_columns import Outputs, WindowReader
from surecount.audit.measures import measures_of
from surecount.audit.outputs.results import OutputReader
from surecount.audit.records.truth import Truth
from surecount.model.config import parse
from tests.support.examples import full_suite_only
from tests.support.topics_in_memory import MINUTE, T0, rfc3339

PLANS = Truth(
    parse(
        {
            "name": "shop",
            "source": {"topics": ["in"], "event_time": "kafka"},
            "aggregate": [
                {"name": "a", "key": ["who"], "sum": ["n"], "window": "1 min"},
                {
                    "name": "b",
                    "key": [{"field": "shop.id", "type": "int"}, "who"],
                    "sum": [{"field": "price", "type": "decimal", "scale": 2}],
                    "window": "2 min",
                },
                {
                    "name": "c",
                    "key": [{"field": "ok", "type": "bool"}, {"field": "(ключ*", "optional": True}, "end"],
                    "sum": [{"field": "w", "type": "float"}],
                    "window": "1 min",
                },
                {"name": "d", "key": [], "window": "1 min"},
            ],
        },
        "test",
    )
).plans
START, END, LATER = rfc3339(T0), rfc3339(T0 + MINUTE), rfc3339(T0 + 2 * MINUTE)
GOOD = {
    "a": {"key": '{"who":"ada"}', "start": START, "end": END, "count": "2", "sum": '{"n":7}'},
    "b": {
        "key": '{"shop.id":-3,"who":"ç"}',
        "start": rfc3339(T0 // (2 * MINUTE) * 2 * MINUTE),
        "end": rfc3339((T0 // (2 * MINUTE) + 1) * 2 * MINUTE),
        "count": "1",
        "sum": '{"price":"-0.50"}',
    },
    "c": {"key": '{"ok":true,"(ключ*":null,"end":"x"}', "start": START, "end": END, "count": "2", "sum": '{"w":0.1}'},
    "d": {"key": "{}", "start": START, "end": END, "count": "9" * 18, "sum": "{}"},
}
TIMES = [START, END, LATER, "2026-09-21T14:14:00.000Z", "2026-09-21T14:14:00+00:00", "2026-09-21T14:14:30Z", "x"]
SPELLINGS = [
    *("0", "-0", "-1", "1.0", "01", "9" * 18, "9" * 19, "-" + "9" * 18, str(10**40), "null", "true", "false", "[]"),
    *("1e16", "1E-7", "-0.0", "5e-324", "1e999", "9007199254740993", "0.30000000000000004", "1.", "NaN"),
    *('"0.5"', '"-0.00"', '"0.00"', '"-0.01"', '"00.10"', f'"{"9" * 16}.99"', f'"{"9" * 17}.99"'),
    *('""', '"7"', '"a\\"b"', '"\\u00e9"', '"\\ud800"', '"\n"', '"\x7f😀"', '"2026-09-21"'),
]
VALUE = re.compile(r'(?<=:)(?:"[^"]*"|[^,{}"]+)')


def record(name: str, fields: dict[str, str], tail: str = "") -> tuple[bytes, bytes]:
    identity = f'{{"aggregate":"{name}","key":{fields["key"]},"start":"{fields["start"]}"'
    value = f'{identity},"end":"{fields["end"]}","count":{fields["count"]},"sum":{fields["sum"]}{tail}}}'
    return f"{identity}}}".encode(), value.encode()


def odd_records(tail: str) -> Iterator[tuple[bytes | None, bytes | None]]:
    """Good records, with each of their values in each spelling, and with other keys and tails."""
    for name, good in GOOD.items():
        key, value = record(name, good, tail)
        yield from [(key, value), (None, value), (key, None), (key, value + b"\n"), record("other", good, tail)]
        for other in (b"", b"}", key[:-1], key[:-1] + b",", key + b" ", key.replace(b"14:", b"15:")):
            yield other, value
        yield key.partition(b',"end"')[0] + b"}", value
        for other in ("", ',"partial":true', ',"partial":false', *(f',"late_by_ms":{one}' for one in SPELLINGS)):
            yield record(name, good, other)
        for part in ("start", "end"):
            yield from (record(name, {**good, part: time}, tail) for time in TIMES)
        for spelling in SPELLINGS:
            yield record(name, {**good, "count": spelling}, tail)
            for part in ("key", "sum"):
                for match in VALUE.finditer(text := good[part]):
                    yield record(name, {**good, part: text[: match.start()] + spelling + text[match.end() :]}, tail)


def content(outputs: Outputs) -> list[Any]:
    """All that the outputs say, in an order that does not depend on the reader."""
    found = []
    for written in outputs.written:
        index, rows = written.aggregate, written.rows
        for row in np.eye(len(rows.starts), dtype=bool):
            one = rows.only(row)
            tidy = [measure.tidy(its) for measure, its in zip(measures_of(PLANS[index]), one.measures, strict=True)]
            sums = [sorted((name, column[0]) for name, column in columns.items()) for columns in tidy]
            found.append(repr((index, one.starts, [(key.type, key[0].as_py()) for key in one.keys], one.counts, sums)))
    by_record = [column.tolist() for column in (outputs.aggregates, outputs.starts, outputs.clocks)]
    partial = [number for written in outputs.written for number in written.numbers[written.is_partial]]
    return [sorted(found), *by_record, sorted(partial), outputs.malformed, outputs.unknown]


@full_suite_only
@pytest.mark.parametrize("tail", ["", ',"late_by_ms":5'], ids=["results", "corrections"])
def test_the_batch_reader_agrees_with_the_strict_reader(tail, monkeypatch):
    keys, values = zip(*odd_records(tail), strict=True)
    reader = WindowReader(PLANS, are_late=bool(tail))
    together = reader.read(keys, values)
    monkeypatch.setattr(output_columns, "_FEW", len(keys) + 1)
    assert content(together) == content(reader.read(keys, values))
    assert 50 < len(together.malformed) < len(keys) - 50


@pytest.mark.parametrize("scale", [0, 1, 11, 17, 18, 38])
def test_usual_decimals_are_those_that_the_strict_reader_takes_and_that_fit(scale):
    [measure] = measures_of(replace(PLANS[1], sums=(replace(PLANS[1].sums[0], scale=scale),)))
    texts = [measure.shown(sign * (10**power - 1)) for power in range(21) for sign in (1, -1)]
    usual = [text for text in (*texts, "-" + texts[0], "0" + texts[2]) if re.fullmatch(measure.pattern, f'"{text}"')]
    assert usual == texts[: 38 if scale < 18 else 2]
    for text in usual:
        assert measure.total(measure.of_written(pa.array([text]))) == measure.read(text)


def test_an_output_that_is_not_utf8_is_malformed_among_good_ones():
    good = record("a", GOOD["a"])
    keys, values = zip(*[good] * 60, [part.replace(b"ada", b"\xed\xa0\x80") for part in good], strict=True)
    outputs = WindowReader(PLANS).read(keys, values)
    assert (outputs.malformed, outputs.aggregates.tolist()) == ({60: "its value is not UTF-8"}, [0] * 60 + [-1])


def test_good_outputs_are_not_read_one_by_one(monkeypatch):
    """A fallback to single records gives the same rows, only slowly, so no other test would notice it."""
    monkeypatch.setattr(OutputReader, "result", None)
    keys, values = zip(*[record(name, good) for name, good in GOOD.items()] * 20, strict=True)
    assert WindowReader(PLANS).read(keys, values).aggregates.tolist() == [0, 1, 2, 3] * 20
