"""A sketch tells whether a file repeats most of an input, wherever the repeated records are."""

import random

import pytest

from surecount.feed.send.lines import Position
from surecount.feed.send.sketch import SIZE, Sketch, hashes_of, is_mostly_repeated

SEEDS = range(20)


def records(rng, number):
    return [b'{"n": %d}' % rng.getrandbits(64) for _ in range(number)]


def present_in(file, *sketches):
    return {sample for sketch in sketches for sample in sketch.hashes}.intersection(hashes_of(file))


@pytest.mark.parametrize("number", [0, 1, SIZE - 1, SIZE, 1_000])
def test_order_batches_and_identical_records_do_not_matter(number):
    rng = random.Random(number)
    distinct = records(rng, number)
    shuffled = rng.sample(distinct * 2, 2 * number)
    sketch = Sketch()
    for begin in range(0, len(shuffled), 7):
        sketch = Sketch.parse(str(sketch.followed_by(shuffled[begin : begin + 7])))
    assert [*sketch.hashes] == sorted(hashes_of(distinct))[:SIZE]


@pytest.mark.parametrize("number", [10, SIZE - 1, SIZE, 3_000])
@pytest.mark.parametrize(("share", "is_repeated"), [(0, False), (0.1, False), (0.51, True), (1, True)])
def test_a_file_of_the_same_size_that_repeats_a_share(number, share, is_repeated):
    for seed in SEEDS:
        rng = random.Random(seed)
        earlier = records(rng, number)
        repeated = rng.sample(earlier, min(number, int(share * number) + is_repeated))
        file = repeated + records(rng, number - len(repeated))
        sketch = Sketch().followed_by(earlier)
        present = present_in(file, sketch)
        assert sketch.is_mostly_among(present) == is_repeated, seed
        assert is_repeated or not is_mostly_repeated(number, present, [sketch]), seed


def test_a_file_that_is_made_of_small_parts_of_several_inputs():
    for seed in SEEDS:
        rng = random.Random(seed)
        inputs = [records(rng, 1_000) for _ in range(5)]
        sketches = [*map(Sketch().followed_by, inputs)]
        file = [record for earlier in inputs for record in earlier[:100]]
        assert is_mostly_repeated(len(file), present_in(file, *sketches), sketches), seed


def test_one_match_in_a_large_input_does_not_decide():
    earlier = records(random.Random(1), 20_000)
    sketch = Sketch().followed_by(earlier)
    assert not is_mostly_repeated(50, {sketch.hashes[0]}, [sketch, sketch])


def test_a_position_fits_into_the_metadata_of_a_consumer_group():
    position = Position().after([record + b"\n" for record in records(random.Random(1), 1_000)])
    samples_of_a_huge_input = 40 * len('"0123456789abcdef", ')
    assert len(position.metadata) + samples_of_a_huge_input < 4_096  # Kafka's offset.metadata.max.bytes
