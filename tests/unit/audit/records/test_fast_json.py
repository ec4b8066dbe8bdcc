"""The audit's fast path against the complete rules."""

from __future__ import annotations

import json

from hypothesis import given
from hypothesis import strategies as st

from tests.support.audited_records import GOOD, NOW, TRUTH, text

VALUES = st.sampled_from(
    [
        *["1", "-0", "1.5", "1.25", "1e2", "null", '"ada"', '"1.5"', "true", "[]", "{}", '{"name":"a"}', "NaN"],
        *[
            "1e999",
            '{"name":"a","name":"b"}',
            '"\\u0061"',
            '"\\"ts\\":1"',
            str(1 << 63),
            "9" * 39,
            str(NOW),
            str(NOW * 1000),
        ],
    ]
)

NAMES = st.sampled_from([*GOOD, "\\u0074s", 't"s', "name"]).map(
    lambda name: f'"{name}"' if '"' not in name else json.dumps(name)
)


@given(
    st.lists(st.tuples(NAMES, VALUES), max_size=3),
    st.lists(st.tuples(st.sampled_from(sorted(GOOD)), VALUES), max_size=2),
    st.sampled_from([",", " , ", ",,"]),
    st.integers(-1, NOW + 1),
)
def test_the_fast_path_agrees_with_the_rules(
    more: list[tuple[str, str]], changed: list[tuple[str, str]], comma: str, timestamp: int
) -> None:
    value = text(**dict(changed))[1:-1].decode()
    record = ("{" + comma.join([value, *(f"{name}:{inner}" for name, inner in more)]) + "}").encode()
    for stamp in (NOW, timestamp):
        assert TRUTH.judge(record, stamp) == TRUTH.judge_strictly(record, stamp)
