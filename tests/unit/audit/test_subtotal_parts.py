"""The parts of the store that need no Kafka: intervals of times, and the choice among files."""

import random
from functools import partial
from itertools import pairwise
from types import SimpleNamespace

import numpy as np
import pytest

from surecount.audit.follow.stored_ids import StoredIds
from surecount.audit.scratch.spill import leading_bits
from surecount.audit.subtotals import choice
from surecount.audit.subtotals.choice import divided, pieces
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.times import meets, times_of, united
from surecount.model.spec import NEVER
from tests.support.examples import few_cases

PARTITIONS = [("in", 0), ("in", 1), ("other", 0)]


@pytest.mark.parametrize("seed", range(20))
def test_few_intervals_have_all_times(seed):
    chance = np.random.default_rng(seed)
    several = [chance.integers(0, 10 ** chance.integers(3, 12), chance.integers(0, 50)) for _ in range(4)]
    intervals = united(interval for times in several for interval in times_of(times))
    assert len(intervals) <= 8
    assert all(first[1] < second[0] for first, second in pairwise(intervals))
    assert all(meets(intervals, time, time + 1) for time in np.concatenate(several).tolist())


def test_a_late_event_does_not_fill_the_months_after_it():
    assert not meets(times_of(np.array([0, 10**10, 10**10 + 1])), 10**6, 10**9)


@pytest.mark.parametrize("seed", range(30))
def test_a_set_of_ids_has_its_own_and_knows_their_parts(seed):
    chance = np.random.default_rng(seed)
    every = chance.integers(1 << int(chance.choice([9, 64])), size=5_000, dtype=np.uint64)
    narrow = every[leading_bits(every, bits := int(chance.integers(6))) == chance.integers(1 << bits)]
    ids = narrow[: chance.choice([0, 1, 2, 50, 2_000])]

    assert IdSet(ids).has(every).tolist() == np.isin(every, ids).tolist()
    for bits in (0, 1, 6):
        assert IdSet(ids).parts(bits) == sorted({*leading_bits(ids, bits).tolist()})


def cuts(chance, count):
    places = [dict.fromkeys(PARTITIONS, 0)]
    for _ in range(count):
        places.append({at: offset + chance.choice([0, 1, 5, 9]) for at, offset in places[-1].items()})
    return places


def chain(name, places):
    several = ({at: (begin[at], end[at]) for at in PARTITIONS} for begin, end in pairwise(places))
    return [
        File(f"{name}{number}", "", ranges, {}, 0, 0, False, (), 0, 0, 0, False, ())
        for number, ranges in enumerate(several)
    ]


def offsets_in(ranges):
    return [(at, offset) for at, (begin, end) in ranges.items() for offset in range(begin, end)]


@few_cases(5)
@pytest.mark.parametrize("seed", range(100))
def test_each_offset_is_in_one_piece_whatever_writers_have_left(seed):
    chance = random.Random(seed)
    files = [file for name in "abc" for file in chain(name, cuts(chance, 8)) if chance.random() < 0.8]
    ranges = {at: (begin := chance.randrange(10), begin + chance.randrange(40)) for at in PARTITIONS}
    open_ended = chance.sample(PARTITIONS, chance.randrange(4))

    found = pieces(files, ranges, open_ended)

    assert sorted(one for piece in found for one in offsets_in(piece.ranges)) == sorted(offsets_in(ranges))
    for own, file in (piece for piece in found if piece.file):
        more = {*offsets_in(file.ranges)} - {*offsets_in(own)}
        assert {*offsets_in(own)} <= {*offsets_in(file.ranges)}
        assert all(at in open_ended and offset < ranges[at][0] for at, offset in more)


@pytest.mark.parametrize("seed", range(20))
def test_a_whole_chain_wins_over_larger_files_of_other_writers(seed):
    places = cuts(random.Random(seed), 12)
    beyond = {at: offset + 1 for at, offset in places[6].items()}
    files = [*chain("follower", places), *chain("close", [places[2], beyond])]
    assert all(piece.file for piece in pieces(files, {at: (0, end) for at, end in places[-1].items()}))


@pytest.mark.parametrize("seed", range(50))
def test_the_short_way_to_a_row_chooses_as_the_long_one(seed):
    chance = random.Random(seed)
    files = [file for name in "ab"[: 1 + seed % 2] for file in chain(name, cuts(chance, 8)) if chance.random() < 0.6]
    files = [file for file in files if choice.size(file.ranges)]
    chance.shuffle(files)
    assert choice.in_a_row(files) == choice._longest_chain(files)


@pytest.mark.parametrize("seed", range(20))
def test_divided_ranges_follow_each_other_and_are_of_one_size(seed):
    chance = random.Random(seed)
    ranges = {at: tuple(sorted(chance.choices(range(50), k=2))) for at in PARTITIONS}
    parts = divided(ranges, chance.randint(1, 9))
    for at, (begin, end) in ranges.items():
        own = [range(*part[at]) for part in parts]
        assert [offset for offsets in own for offset in offsets] == [*range(begin, end)]
        assert max(map(len, own)) - min(map(len, own)) <= 1


@pytest.mark.parametrize("is_there", [True, False])
def test_ids_are_not_lost_because_the_file_of_an_audit_overlaps_with_theirs(is_there):
    """Kafka has deleted the first records of the follower's file. An audit has counted the rest, and all replays."""
    raw, _, replay = PARTITIONS
    expired, begins, end = ({**dict.fromkeys(PARTITIONS, 0), raw: a, replay: b} for a, b in [(24, 6), (27, 0), (40, 9)])
    files = [*chain("audit", [begins, end]), *chain("follower", [expired, end])[:is_there]]
    manifest = SimpleNamespace(expired=expired, expired_ms=NEVER)
    store = SimpleNamespace(
        heads=files.copy,
        foreign=list,
        rules=SimpleNamespace(digests=[files[0].rules]),
        version_of=lambda _: 0,
        pieces=partial(pieces, files),
        manifest=manifest,
        problem="",
    )
    assert [piece.file.name for piece in store.pieces({at: (0, end[at]) for at in end}) if piece.file] == ["audit0"]

    read_by, _ = StoredIds(store, end, None, None).complete([], begins, None, None, 1_000)

    assert (read_by == NEVER) == is_there
