"""Frames are found in a file, whatever is damaged around them."""

from __future__ import annotations

import os
import tempfile
from itertools import accumulate

from hypothesis import given
from hypothesis import strategies as st

from surecount.feed.spool import frames as module
from surecount.feed.spool.frames import Frame, Hole, build, frames
from tests.support.examples import full_suite_only

SECRET = 0x1234_5678_9ABC_DEF0
payloads = st.lists(st.binary(max_size=60), min_size=1, max_size=6)


def read(data: bytes, secret: int = SECRET) -> list[Frame | Hole]:
    """Read the frames of a file with this content."""
    with tempfile.TemporaryFile() as file:
        file.write(data)
        file.flush()
        return list(frames(file.fileno(), 0, len(data), secret))


def built(given: list[bytes]) -> list[bytes]:
    """A frame of three events for each payload."""
    return [build(3 * number, 3, payload, SECRET) for number, payload in enumerate(given)]


def found_in(data: bytes) -> list[tuple[int, bytes]]:
    return [(one.first, one.payload) for one in read(data) if isinstance(one, Frame)]


@given(payloads, st.data())
def test_a_file_may_end_at_any_byte(given: list[bytes], data: st.DataObject) -> None:
    whole = built(given)
    size = data.draw(st.integers(0, sum(map(len, whole))))
    complete = sum(end <= size for end in accumulate(map(len, whole)))
    assert found_in(b"".join(whole)[:size]) == [(3 * n, payload) for n, payload in enumerate(given[:complete])]


@given(payloads, st.data())
def test_a_changed_byte_costs_one_frame(given: list[bytes], data: st.DataObject) -> None:
    whole = built(given)
    content = bytearray(b"".join(whole))
    at = data.draw(st.integers(0, len(content) - 1))
    content[at] ^= data.draw(st.integers(1, 255))
    damaged = sum(end <= at for end in accumulate(map(len, whole)))
    assert found_in(bytes(content)) == [(3 * n, one) for n, one in enumerate(given) if n != damaged]
    holes = [one for one in read(bytes(content)) if isinstance(one, Hole)]
    assert holes == [Hole(sum(map(len, whole[:damaged])), sum(map(len, whole[: damaged + 1])))]


@given(st.binary(max_size=100), payloads, st.binary(max_size=100))
def test_frames_are_found_between_anything(before: bytes, given: list[bytes], after: bytes) -> None:
    assert found_in(before + b"".join(built(given)) + after) == [(3 * n, one) for n, one in enumerate(given)]


def test_no_event_can_look_like_a_frame() -> None:
    forged = build(0, 3, b"forged", SECRET + 1)
    damaged = bytearray(build(0, 1, forged, SECRET))
    damaged[5] ^= 1
    assert read(bytes(damaged)) == [Hole(0, len(damaged))]


@full_suite_only
def test_many_marks_in_damaged_bytes_are_passed_quickly() -> None:
    data = module._MARK * (1 << 18) + build(0, 1, b"end", SECRET)
    assert [type(one) for one in read(data)] == [Hole, Frame]


def test_frames_may_be_larger_than_the_blocks_that_are_read() -> None:
    payloads = [os.urandom(size) for size in (3 << 20, 10, (1 << 20) - 40, 5 << 20, 1)]
    assert found_in(b"".join(built(payloads))) == [(3 * n, one) for n, one in enumerate(payloads)]
