"""With the tokens that Python finds, a batch has the verdicts that the reference gives to each of its records."""

import random
from unittest.mock import patch

import numpy as np
import pyarrow as pa
import pytest

from surecount.engine.decoding import verdicts
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields.scanning import scan
from surecount.model import config
from tests.support.examples import few_cases

NOW_MS = 1_700_000_000_000
VALUES = [
    *(b"7", b"-0", b"-0.0", b"1.50", b"1e2", b"1E400", b"1e99999999999999999999", b"9" * 19, b"9" * 40, b"9" * 5_000),
    *(b"true", b"false", b"null", b"NaN", b"01", b"[]", b"[1]", b'{"v":1}', b'{"v":1,"v":2}', b"[" * 250 + b"]" * 250),
    *(b'"7"', b'""', b'"a:b"', rb'"\u003a"', rb'"\ud800"', rb'"\ud83d\ude00\n"', b'"\xff"', b'"\t"', b'"true"', b'"v"'),
    *(
        b"1.",
        b"-",
        b"1e",
        b".5",
        b"+1",
        b"tru",
        b"[1,]",
        rb'"\x"',
        rb'"\udc00"',
        rb'"\ud800\u0041"',
        rb'"\u00e9\/"',
        b"7 ",
    ),
    *(
        rb'{"\ud800":1}',
        b'{"\xff":1}',
        b'"\xed\xa0\x80"',
        b"[ 1 , 2 ]",
        b'{"a":1,}',
        b"-Infinity",
        b'"\x00"',
        b"[null]",
    ),
]
WHOLE = [None, b"", b"[]", b"7", b'\xef\xbb\xbf{"v":1}', b'{"v":1} x', b' {"v" : 1 } ', rb'{"\u0076":1,"v":2}']
TYPES = [{"type": "int"}, {"type": "float"}, {"type": "decimal", "scale": 2}, {"type": "string"}, {"type": "bool"}]


def spec_of(field, **source):
    aggregate = {"name": "a", "key": [], "latest": [field], "window": "1 h"}
    data = {"name": "tried", "source": {"topics": ["in"], "event_time": "kafka", **source}, "aggregate": [aggregate]}
    return config.parse(data, "tried.toml").spec()


def decoded(spec, values, *, is_scanned):
    column = pa.array(values, pa.binary())
    tokens = scan(spec, column, np.zeros(len(values), bool)) if is_scanned else None
    columns, rejected = Decoder(spec)(Batch(column, np.full(len(values), NOW_MS), tokens=tokens))
    [field] = columns.fields.values()
    return dict(zip(columns.rows.tolist(), field.to_pylist(), strict=True)), {one.row: one for one in rejected}


@few_cases(6)
@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize("path", [["v"], ["v", "v"], ["v", 0]], ids=str)
@pytest.mark.parametrize("kind", TYPES, ids=lambda kind: kind["type"])
def test_tokens_change_no_verdict(kind, path, lenient):
    spec, draw = spec_of({"path": path, "name": "v", **kind}, lenient=lenient), random.Random(str(path))
    forms = (b'{"v":%s}', b'{"v":{"v":%s}}', b'{"v":[%s]}', b'{"v":1,"other":%s}', b'{"v":1,"v":%s}')
    values = [*WHOLE, *(form % value for form in forms for value in VALUES)]
    draw.shuffle(values)
    assert decoded(spec, values, is_scanned=True) == decoded(spec, values, is_scanned=False)


@pytest.mark.parametrize("values", [[b"1", b"-22"], [b"1", b"9" * 30], [b'"1"', b'"2"'], [b"1.5", b"2", b'"3"']])
def test_usual_values_are_read_by_columns(values):
    spec = spec_of({"field": "v", "type": "decimal", "scale": 2})
    records = [b'{"at":"12:00","v":%s}' % value for value in values]
    expected = decoded(spec, records, is_scanned=False)
    with patch.object(verdicts, "verdict", side_effect=AssertionError("read alone")):
        assert decoded(spec, records, is_scanned=True) == expected


@pytest.mark.parametrize("seed", range(3))
def test_damaged_values_get_the_verdicts_of_the_reference(seed):
    spec, draw = spec_of({"path": ["größe", "v", 1], "name": "v", "type": "decimal", "scale": 2}), random.Random(seed)
    whole = '{"a":"x\\n\\u00e9é","größe":{"b":[true,null,-1.5e3],"v":[{},"1.\\u0035"]},"c":0.25}'.encode()
    values = []
    for _ in range(1_000):
        at = draw.randrange(len(whole))
        piece = draw.choice([b"", bytes([draw.choice(whole)]), bytes([draw.randrange(256)]), b',"v":[1,2]', b" "])
        values.append(whole[:at] + piece + whole[at + draw.randrange(3) :])
    assert decoded(spec, values, is_scanned=True) == decoded(spec, values, is_scanned=False)
