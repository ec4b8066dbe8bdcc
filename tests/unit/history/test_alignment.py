"""The cut of a job that commits its offsets and its transactions at different times, or not at all."""

from __future__ import annotations

import random
from itertools import accumulate

import pytest

from surecount.history.cuts.alignment import aligned
from surecount.history.cuts.progress import Sample
from tests.support.examples import few_cases

IN, OUT = ("in", 0), ("out", 0)
TICKS = 8
"""Samples between two checkpoints."""


def samples_of(choose, sent, delays):
    """All records are late, and each has one correction. So a right cut has the same two offsets."""

    def commits(delays):
        found = [0] * len(sent)
        for checkpoint in range(0, len(sent), TICKS):
            at = checkpoint + choose.choice(delays)
            found[at:] = [sent[checkpoint]] * len(found[at:])
        return found

    rows = zip(commits(delays), commits([0, 0, 1, 2]), sent, strict=True)
    return [Sample({IN: read}, {OUT: stable}, {OUT: end}, {IN: end}) for read, stable, end in rows][2 * TICKS :]


def cut_of(samples, weights):
    def has_read(sample, ends):
        return sample.read[IN] >= ends[IN]

    for known in range(1, len(samples), 3):
        if found := aligned(samples[:known], has_read, lambda at: weights[at[IN]], lambda at: weights[at[OUT]]):
            return found[0][IN], found[1][OUT]
    return None


@few_cases(16)
@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize(
    ("delays", "keys"),
    [([0, 1, 3], 1), ([TICKS - 1], 1), ([TICKS + 1], 1), ([0, 1, 5, TICKS, TICKS + 3], 50)],
    ids=["prompt", "late", "a checkpoint behind", "skipped"],
)
def test_a_cut_has_the_offsets_of_one_checkpoint(seed, delays, keys):
    """With one key and few records, two checkpoints often have as many."""
    choose = random.Random(seed)
    sent = [*accumulate(choose.random() < 0.4 for _ in range(TICKS * 60))]
    hashes = [choose.getrandbits(64) for _ in range(keys)]
    weights = [0, *accumulate(choose.choice(hashes) for _ in sent)]

    read, written = cut_of(samples_of(choose, sent, delays), weights)

    assert read == written


def test_a_stream_without_any_variation_gives_no_cut():
    sent = [*range(TICKS * 20)]

    assert cut_of(samples_of(random.Random(1), sent, [TICKS]), sent) is None


def test_without_late_records_two_checkpoints_are_enough():
    sent = [*range(TICKS * 5)]

    assert cut_of(samples_of(random.Random(1), sent, [0]), [0] * len(sent)) is not None
