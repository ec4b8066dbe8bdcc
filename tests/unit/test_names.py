"""Fields with any name, in any script, are either refused with a clear error or counted under that name."""

from __future__ import annotations

import json
from argparse import Namespace
from typing import Any

import numpy as np
import pyarrow as pa
from hypothesis import example, given, settings
from hypothesis import strategies as st

from surecount.audit.outputs.results import OutputReader
from surecount.datastream.connectors import record_batch_properties
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support.examples import examples
from tests.support.records import NOW
from tests.support.verdicts import Truth
from tests.support.window_logs import WindowsOperator

ODD = [
    *(
        "{",
        "}",
        "{}",
        "{0}",
        "{name}",
        "{{x}}",
        "%s",
        "100%",
        "%",
        "$",
        "$ref",
        "@",
        "*",
        "?",
        ":",
        ",",
        ";",
        "--",
        "/",
    ),
    *(
        "a/b",
        "]",
        "名前",
        "имя",
        "اسم",
        "نام\u200c",
        "ключ{0}",
        "e\u0301",
        "😀",
        "<b>",
        "&amp;",
        "#",
        "=",
        "a+b",
        "(x)",
    ),
    *("__proto__", "count", "start", "k0", "s0", "NaN", "null", "0", "-", "~", "^", "|", "!"),
]
TEXT = st.text(min_size=1, max_size=6) | st.sampled_from(ODD)


def parse(*names: str) -> Pipeline:
    """A pipeline with two keys and two sums of these names."""
    ts, first, second, third, fourth = names
    return config.parse(
        {
            "name": "names",
            "source": {"topics": ["in"], "event_time": {"field": ts}},
            "aggregate": [{"name": "a", "key": [first, second], "sum": [third, fourth], "window": "1 min"}],
        },
        "names.toml",
    )


@settings(max_examples=examples(400))
@given(st.lists(TEXT, min_size=5, max_size=5, unique=True), st.booleans())
@example(["ts", "{0}", "{", "}", "%s"], False)
@example(["a/b", "ключ", "{名前}", "$", "'"], True)
@example(["ts", "k", "k2", "\ud800", "s"], True)
def test_a_field_name_is_refused_or_appears_unchanged_in_results(names: list[str], ascii_only: bool) -> None:
    try:
        pipeline = parse(*names)
    except SurecountError as error:
        messages = ("characters are not supported", "cannot be a field inside it")
        assert all(any(text in line for text in messages) for line in error.message.splitlines())
        return
    _, first, second, third, fourth = names
    document: dict[str, Any] = {}
    for path, value in zip(names, (NOW, "ada", 'q"{}%s', 3, 5), strict=True):
        level = document
        *outer, last = path.split(".")
        for part in outer:
            level = level.setdefault(part, {})
        level[last] = value
    value = json.dumps(document, ensure_ascii=ascii_only).encode()
    spec = pipeline.spec()
    columns, rejected = Decoder(spec)(Batch(pa.array([value], pa.binary()), np.array([NOW])))
    assert rejected == []
    operator = WindowsOperator(spec)
    operator.send_columns(columns)
    operator.advance(NOW + 60_000)
    [key], [result] = operator.keys, operator.texts
    read = json.loads(result)
    assert read["key"] == {first: "ada", second: 'q"{}%s'} and read["sum"] == {third: 3, fourth: 5}
    # The audit agrees on the record and the result.
    truth = Truth(pipeline)
    assert truth.judge(value, NOW) == truth.judge_strictly(value, NOW) == (NOW, ("ada", 'q"{}%s', 3, 5), (True,))
    found = OutputReader(truth.plans).result(key.encode(), result.encode())
    assert (found.key, found.sums) == (("ada", 'q"{}%s'), (3, 5))
    # The jar gets the names in hexadecimal.
    arguments = Namespace(bounded=False, recovery_number=0, moved=[], topic_ids={}, accepted=[])
    read = record_batch_properties(pipeline, pipeline.aggregate_job, ["in"], arguments, uid="1_kafka", projected=True)
    given = {bytes.fromhex(node.split(".")[1]).decode() for node in read["surecount.record.batch.paths"].split(",")[1:]}
    assert given == {part for path in names for part in path.split(".")}
