"""The Flink keys of buckets, and the subtasks that they reach."""

import hashlib
import itertools
import math
import random
from collections import Counter

import pytest

from surecount.engine.state import placement
from surecount.engine.state.placement import buckets_by_subtask, keys, subtask_of
from surecount.model.spec import EVEN, HASHED
from tests.support.examples import few_cases, full_suite_only

SEEDS = range(20)


def layout(seed):
    """Buckets and key groups, mostly not powers of two."""
    chance = random.Random(seed)
    return chance.randint(1, 70), chance.choice([chance.randint(1, 200), 2 ** chance.randint(0, 8)])


def group_of(key, key_groups):
    """Flink's key group, one integer at a time."""
    word = 0xFFFFFFFF
    code = (62 + key) * 0xCC9E2D51 & word
    code = (code << 15 | code >> 17) * 0x1B873593 & word
    code = ((code << 13 | code >> 19) * 5 + 0xE6546B64 & word) ^ 4
    code = (code ^ code >> 16) * 0x85EBCA6B & word
    code = (code ^ code >> 13) * 0xC2B2AE35 & word
    code ^= code >> 16
    return min(code, 2**32 - code) % 2**31 % key_groups


@full_suite_only
def test_keys_never_change_because_state_is_stored_under_them():
    assert keys(HASHED, 16, 128) == tuple(range(16))
    assert keys(EVEN, 16, 128) == (
        5072,
        3425,
        1266,
        2467,
        452,
        181,
        1222,
        1927,
        904,
        1273,
        2170,
        331,
        252,
        573,
        1326,
        319,
    )
    assert keys(EVEN, 5, 3) == (5, 6, 12, 3, 14)
    layouts = [(1, 1), (1, 32768), (24, 128), (64, 128), (100, 720), (1000, 1000), (4096, 128)]
    digest = hashlib.sha256(repr([keys(EVEN, *sizes) for sizes in layouts]).encode()).hexdigest()
    assert digest[:16] == "459e22706b4a0731"


# Printed by Flink's KeyGroupRangeAssignment.assignKeyToParallelOperator(Row.of(key), key_groups, parallelism).
@pytest.mark.parametrize(
    ("key", "parallelism", "key_groups", "subtask"),
    [
        (0, 128, 128, 33),
        (1, 4, 128, 1),
        (15, 16, 128, 6),
        (181, 16, 128, 5),
        (123456, 7, 720, 6),
        (2147483647, 32768, 32768, 4795),
        (1080299736, 1000, 32767, 284),
    ],
)
def test_a_key_reaches_the_subtask_that_flink_chooses(key, parallelism, key_groups, subtask):
    assert subtask_of(key, parallelism, key_groups) == subtask


@pytest.mark.parametrize("parallelism", [2, 4, 8, 16])
def test_with_the_defaults_each_subtask_has_as_many_buckets(parallelism):
    counts = Counter(subtask_of(key, parallelism, 128) for key in keys(EVEN, 16, 128))
    assert counts == dict.fromkeys(range(parallelism), 16 // parallelism)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_key_is_the_least_of_its_bucket_in_its_key_group(seed):
    buckets, key_groups = layout(seed)
    for bucket, key in enumerate(keys(EVEN, buckets, key_groups)):
        group = group_of(key, key_groups)
        assert key == next(other for other in itertools.count(bucket, buckets) if group_of(other, key_groups) == group)


@few_cases(7)
@pytest.mark.parametrize("seed", SEEDS)
def test_each_subtask_has_the_share_of_its_key_groups(seed):
    buckets, key_groups = layout(seed)
    for parallelism in range(1, key_groups + 1):
        groups = Counter(group * parallelism // key_groups for group in range(key_groups))
        counts = buckets_by_subtask(EVEN, buckets, key_groups, parallelism)
        for subtask, count in enumerate(counts):
            share = buckets * groups[subtask] / key_groups
            assert math.floor(share) <= count <= math.ceil(share)
        if key_groups % parallelism == 0 or key_groups % buckets == 0:
            assert max(counts) - min(counts) <= 1
        if buckets % parallelism == 0 and buckets <= key_groups:
            assert max(counts) == min(counts)


@pytest.mark.parametrize("name", [EVEN, HASHED])
@pytest.mark.parametrize("seed", SEEDS)
def test_the_counts_of_buckets_are_those_of_the_keys(seed, name):
    buckets, key_groups = layout(seed)
    parallelism = random.Random(seed).randint(1, key_groups)
    counts = Counter(group_of(key, key_groups) * parallelism // key_groups for key in keys(name, buckets, key_groups))
    assert buckets_by_subtask(name, buckets, key_groups, parallelism) == [counts[index] for index in range(parallelism)]


@pytest.mark.release
@full_suite_only
def test_the_largest_layout_has_keys_that_fit_an_int32():
    largest = keys(EVEN, 4096, 32768)
    assert max(largest) < 2**31
    assert [key % 4096 for key in largest] == list(range(4096))
    assert [group_of(key, 32768) for key in largest] == list(range(7, 32768, 8))


def test_a_bucket_without_a_key_that_fits_keeps_its_number(monkeypatch):
    unlimited = keys(EVEN, 16, 128)
    monkeypatch.setattr(placement, "_KEY_LIMIT", 1600)
    limited = keys.__wrapped__(EVEN, 16, 128)
    assert limited == tuple(key if key < 1600 else key % 16 for key in unlimited) != unlimited


def test_an_unknown_placement_is_refused():
    with pytest.raises(ValueError, match="unknown placement 'round'"):
        keys("round", 16, 128)
