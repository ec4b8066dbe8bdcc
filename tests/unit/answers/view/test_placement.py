"""The partitions of published keys."""

import random

import pytest
from confluent_kafka import murmur2

from surecount.answers.view.publishing.placement import Place, find_spreads, partitions_of


@pytest.mark.parametrize("seed", range(20))
def test_each_key_is_written_wherever_it_has_a_record(seed):
    chance = random.Random(seed)
    counts = sorted(chance.sample(range(1, 13), chance.randint(1, 3)))
    keys = [chance.randbytes(8) for _ in range(chance.choice([1, 5, 300]))]
    places = [Place(key, murmur2(key, count)) for count in counts for key in keys]
    spreads = find_spreads(lambda: places, counts[-1] + chance.randrange(3))
    assert all(place.partition in partitions_of(place.key, spreads) for place in places)
    assert len(counts) > 1 or len(spreads) == 1


def test_an_empty_topic_uses_all_partitions_and_another_hash_is_noticed():
    assert find_spreads(list, 6) == (6,)
    assert find_spreads(lambda: [Place(bytes([number]), 1) for number in range(50)], 2) is None
