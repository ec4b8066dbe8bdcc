"""A landmark is given up without a look only if a later one of its leader epoch vouches for it."""

from hypothesis import given
from hypothesis import strategies as st

from surecount.history.evidence.input.landmarks import Landmark, divided

_READ = st.tuples(st.integers(0, 2), st.integers(0, 20), st.none() | st.integers(0, 3))


@given(st.lists(_READ, max_size=12))
def test_each_landmark_is_kept_looked_up_or_vouched_for(read):
    landmarks = [Landmark("in", "id", partition, offset, epoch, "digest") for partition, offset, epoch in read]
    newest, superseded = divided(landmarks)
    assert sorted(landmark.partition for landmark in newest) == sorted({partition for partition, *_ in read})
    assert not {*newest} & {*superseded}
    for landmark in {*landmarks} - {*newest, *superseded}:
        assert landmark.epoch is not None
        assert any(
            (other.partition, other.epoch) == (landmark.partition, landmark.epoch) and other.offset > landmark.offset
            for other in (*newest, *superseded)
        )


def test_one_leader_needs_no_look():
    assert divided(Landmark("in", "id", 0, offset, 7, "digest") for offset in range(5))[1] == []
