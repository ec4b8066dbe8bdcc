"""Records combined into partials by bucket and window."""

from __future__ import annotations

import pyarrow as pa
from hypothesis import given
from hypothesis import strategies as st

from surecount.engine.windowing.families import checksums


def bucket_of(keys, buckets):
    return checksums(keys, len(keys[0])) % buckets


@given(st.lists(st.text() | st.just("ascii"), max_size=20), st.integers(1, 64))
def test_buckets_depend_on_the_key_alone(keys: list[str], buckets: int) -> None:
    together = bucket_of([pa.array(keys, pa.string())], buckets).tolist()
    assert together == [bucket_of([pa.array([k], pa.string())], buckets)[0] for k in keys]


def test_buckets_never_change() -> None:
    keys = [pa.array(["ada", "bob", "", "é"]), pa.array([1, -5, 0, 1 << 62])]
    assert bucket_of(keys[:1], 16).tolist() == [8, 0, 0, 14]
    assert bucket_of(keys, 4096).tolist() == [1626, 1511, 3873, 3918]
