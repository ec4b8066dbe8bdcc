"""Which records the continuous audit takes for retries, and of which times ids are lost."""

import random

import numpy as np
import pytest

from surecount.audit.follow.retries import far_pairs
from surecount.audit.proofs.copies.raw_ids import Stored
from surecount.audit.proofs.copies.remembered import SEEN, lost_times

HORIZON = 10
RAW = "raw", 0


def rows(records):
    return np.array(records, SEEN)


@pytest.mark.parametrize("seed", range(30))
def test_of_the_kept_records_of_an_id_each_new_one_but_the_first_is_a_retry(seed):
    rng = random.Random(seed)
    times = rng.sample(range(0, 1_000, HORIZON + 1), 12)
    records = [(rng.randrange(5), rng.randrange(2), time, origin) for origin, time in enumerate(times)]
    split = rng.randrange(len(records))
    earlier, new = records[:split], sorted(records[split:], key=lambda record: record[2])
    seen, expected = {record[:2] for record in earlier}, set()
    for record in new:
        expected |= {record} if record[:2] in seen else set()
        seen.add(record[:2])

    firsts, retries = far_pairs(rows(earlier), rows(records[split:]), HORIZON, 1_000)
    assert {*retries.tolist()} == expected
    for first, retry in zip(firsts.tolist(), retries.tolist(), strict=True):
        assert first[:2] == retry[:2] and first != retry


@pytest.mark.parametrize(
    ("earlier", "first"),
    [([100], None), ([90], None), ([89], 89), ([85, 95], 85), ([0], None), ([0, 80], 80)],
    ids=["a copy", "at the horizon", "beyond it", "a copy between", "too far", "too far, and a nearer one"],
)
def test_the_gap_to_a_first_record(earlier, first):
    firsts, _ = far_pairs(rows([(1, 0, time, 0) for time in earlier]), rows([(1, 0, 100, 1)]), HORIZON, 50)
    assert firsts["time"].tolist() == ([] if first is None else [first])


@pytest.mark.parametrize(
    ("stored", "times"),
    [
        ([], [(0, 90)]),
        ([Stored(0, 4), Stored(3, 12, 30, 99)], []),
        ([Stored(4, 12, 40, 99)], [(0, 40)]),
        ([Stored(4, 5), Stored(5, 12, 50, 99)], [(0, 50)]),
        ([Stored(2, 4, 20, 30), Stored(6, 12, 60, 99)], [(0, 20), (30, 60)]),
        ([Stored(0, 8, 1, 70)], [(70, 90)]),
        ([Stored(0, 4, 1, 30), Stored(6, 12, 5, 99)], [(30, 31)]),
    ],
)
def test_the_known_records_around_lost_ids_tell_their_times(stored, times):
    assert [*lost_times({RAW: (0, 9)}, {RAW: stored}, {RAW: 90})] == times
