"""No landmark is given up without a look, whatever its leader epoch."""

from hypothesis import given
from hypothesis import strategies as st

from surecount.history.evidence.input.landmarks import Landmark, divided

_READ = st.tuples(st.integers(0, 2), st.integers(0, 20), st.none() | st.integers(0, 3), st.sampled_from("ab"))


@given(st.lists(_READ, max_size=12))
def test_each_landmark_is_the_last_of_its_partition_or_is_looked_up(read):
    landmarks = [Landmark("in", "id", *fields) for fields in read]
    newest, superseded = divided(landmarks)
    assert sorted(landmark.partition for landmark in newest) == sorted({partition for partition, *_ in read})
    assert {*superseded} == {*landmarks} - {*newest}
    last_offsets = {landmark.partition: landmark.offset for landmark in newest}
    assert all(landmark.offset <= last_offsets[landmark.partition] for landmark in superseded)
