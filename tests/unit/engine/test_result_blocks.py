"""Blocks of results for the Kafka sink."""

from __future__ import annotations

import json

import numpy as np
import pyarrow as pa
import pytest

from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import result_blocks
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.result_blocks import BLOCK_BYTES, Emitted
from surecount.engine.windowing.window_pages import WindowPage
from surecount.model.spec import Aggregate, Field
from tests.support.examples import full_suite_only

FAMILY = Family((Aggregate("per_customer", (Field("customer", "string"),), (Field("amount", "int"),), 60_000),))


def page(keys, starts):
    partial = pa.record_batch({"k0": keys, "count": [3] * len(keys), "s0": [42] * len(keys)})
    return WindowPage.of(FAMILY, np.zeros(len(keys), np.int64), np.array(starts), np.array(starts) + 60_000, partial)


def records(emitted):
    return [record for block in result_blocks.blocks(emitted) for record in result_blocks.records(block)]


def test_a_result_is_written_as_the_contract_says() -> None:
    rows = page(['a\t"\n'], [1_769_903_940_000])
    ((key, value),) = records(Emitted(rows, {}))
    assert key == r'{"aggregate":"per_customer","key":{"customer":"a\t\"\n"},"start":"2026-01-31T23:59:00Z"}'
    assert value == key[:-1] + ',"end":"2026-02-01T00:00:00Z","count":3,"sum":{"amount":42}}'
    assert records(Emitted(rows, {}, np.array([7]))) == [(key, value[:-1] + ',"late_by_ms":7}')]


@full_suite_only
@pytest.mark.parametrize(
    ("keys", "length", "run"), [(30_000, 40, 30_000), (30_000, 40, 7), (9_000, 5, 1), (5, 1 << 20, 2)]
)
def test_blocks_are_limited_in_bytes_and_may_end_within_a_run(keys: int, length: int, run: int) -> None:
    # Keys may be as large as records are.
    names = [str(number).rjust(length, "x") for number in range(keys)]
    starts = [number // run * 2_500_500 for number in range(keys)]
    emitted = Emitted(page(names, starts), {})
    sizes = [*map(len, result_blocks.blocks(emitted))]
    assert len(sizes) > 1
    assert max(sizes) <= 1.25 * BLOCK_BYTES + length
    written = [json.loads(key) for key, _ in records(emitted)]
    assert [(one["key"]["customer"], one["start"]) for one in written] == [
        *zip(names, map(to_rfc3339, starts), strict=True)
    ]
