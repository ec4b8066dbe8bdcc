"""The fast parser against the strict one: it doubts all that the strict one refuses, and reads the same values."""

from __future__ import annotations

import json
import random

import pytest

from surecount.audit.records import json_paths, rules, screening
from surecount.audit.records.json_paths import JsonPaths
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.strict_json import Number
from tests.support.audited_records import TRUTH
from tests.support.examples import examples

READER = rules.Reader(TRUTH.spec)
MAX_BYTES = 700
PATHS = {
    "nested": [("a",), ("data", "tokens"), ("data", "a long name, é😀")],
    "a name at two levels, and items": [("a",), ("data", "a"), ("list", 1, "a")],
    "an object and its member": [("data",), ("data", "tokens"), ("a/b",), ("",)],
    "names that need escapes": [('q"\\\n',), ("data", "a")],
}
LEAVES = [
    *(
        "0",
        "-0",
        "17",
        "1.50",
        "-2e-3",
        "1E999",
        "9" * 30,
        "true",
        "false",
        "null",
        '"a"',
        '"é\\n"',
        '"\\ud83d\\ude00"',
    ),
    *('"\\u0022"', '"\\\\u0022"', '"\\"a\\":"', '"\\\\"', '"tokens"', "[]", "{}"),
]
DAMAGE = [
    *(bytes([byte]) for byte in b'"\\{}[],:.e-+0 \t\n\x00\x0c\x1f\x7f\x80\xc3\xff'),
    *(b"", b"\\ud800", b"\\udc00", b"\\u00", b"\xed\xa0\x80", b"\xc0\xaf", b"\xf4\x90\x80\x80", b"NaN", b"-Infinity"),
]


def some_name(draw, name):
    if name and draw.random() < 0.1:
        at = draw.randrange(len(name))
        units = name[at].encode("utf-16-be").hex(" ", 2).split()
        escape = "".join("\\u" + draw.choice([unit, unit.upper()]) for unit in units)
        return json.dumps(name[:at])[:-1] + escape + json.dumps(name[at + 1 :])[1:]
    return json.dumps(name, ensure_ascii=False).replace("/", draw.choice(["/", "\\/"]))


def some_json(draw, names, depth):
    kind = draw.random() * depth
    if kind < 0.45:
        members = [
            some_name(draw, name) + draw.choice([":", " :\t"]) + some_json(draw, names, depth + 1)
            for name in draw.choices(names, k=draw.randint(1, 3))
        ]
        return "{" + ",".join(members) + "}"
    if kind < 0.6:
        return f"[{some_json(draw, names, depth + 1)},{some_json(draw, names, 0)}]" if depth < 3 else "[1]"
    levels = draw.choices([0, rules.MAX_DEPTH - draw.randint(0, 2)], [99, 1])[0]
    return "[" * levels + draw.choice(LEAVES) + "]" * levels


def some_value(draw, names):
    value = some_json(draw, names, 0).encode()
    if draw.random() < 0.3:
        at = draw.randrange(len(value) + 1)
        value = value[:at] + draw.choice(DAMAGE) + value[at + draw.randint(0, 1) :]
    return value


def strictly(value, paths):
    """The values at the paths, or None if the record is rejected."""
    try:
        record = READER.parse(value)
        return [rules.find(record, path) for path in paths] if len(value) <= MAX_BYTES else None
    except RejectedError:
        return None


def as_parsed(value):
    if isinstance(value, Number):
        return int(value) if value.lstrip("-").isdigit() else value.encode()
    if isinstance(value, dict):
        return {name: as_parsed(member) for name, member in value.items()}
    return list(map(as_parsed, value)) if isinstance(value, list) else None if value is rules.MISSING else value


@pytest.mark.parametrize("case", PATHS)
def test_a_record_that_is_not_doubted_is_valid_and_has_the_same_values(case, monkeypatch):
    monkeypatch.setattr(screening, "_SLICE", 101)
    monkeypatch.setattr(json_paths, "_CACHED_RECORDS", 7)
    paths, draw, taken = PATHS[case], random.Random(case), 0
    names = ["other", *(part for path in paths for part in path if isinstance(part, str))]
    parser, batches = JsonPaths(paths, MAX_BYTES), examples(80)
    for _ in range(batches):
        values = [some_value(draw, names) for _ in range(draw.choice([1, 2, 30]))]
        columns, doubtful = parser.read(values)
        for row, value in enumerate(values):
            if not doubtful[row]:
                taken += 1
                assert repr([columns[path][row] for path in paths]) == repr(as_parsed(strictly(value, paths))), value
    assert taken > batches


@pytest.mark.parametrize(
    "value",
    [
        b'{"a" : 1,\r\n "data": {"tokens": 2}}\n',
        '{"a":1,"note":"東京 \\"β\\" \\u00e9"}'.encode(),
        b'{"a":1,"other":{"a":2},"unit":"a"}',
        b'{"\\u0061":1,"data":null}',
        b'{"a":1,"data":"text","x":1,"x":1e999}',
        b'{"a":1,"wide":[%b[]]}' % (b"[]," * 210),
    ],
)
def test_valid_records_are_not_left_to_the_strict_parser_whatever_their_neighbours(value):
    values = [b'{"a":"\xc3', b'\xa9"}', None, value, b'{"a":1,"a":1}', b"[" * 699, b""]
    columns, doubtful = JsonPaths(PATHS["nested"], MAX_BYTES).read(values)
    assert (doubtful.tolist(), columns["a",][3]) == ([True, True, True, False, True, True, True], 1)


def test_a_name_twice_is_found_beside_a_record_without_it():
    assert JsonPaths([("a",)], MAX_BYTES).read([b"{}", b'{"a":1,"a":2}'])[1].tolist() == [False, True]
