"""`size` says how many shards the continuous audit needs."""

import pytest

from surecount.ops.audit_sizes import shards


@pytest.mark.parametrize(("rate", "expected"), [(0.001, 1), (1_000, 1), (30_000, 2), (100_000, 9)])
def test_shards_grow_with_the_rate_until_the_first_one_is_busy(rate, expected):
    assert shards(rate) == (expected, True)
    assert not shards(rate + 200_000)[1]
