"""Batches with topics that a pattern has found: negative numbers, and their names at the end."""

from __future__ import annotations

import struct

import pytest

from surecount.engine.decoding.event_times import OfRecords
from surecount.engine.fields.record_batches import read_batch
from surecount.udfs.decode import DecodeAndIdentify
from tests.support.record_batches import Sent, batch, opened, process
from tests.unit.udfs.test_decode import SOURCE_TOPICS, SPEC


def broken(numbers: list[int], names: bytes) -> bytes:
    """Encode a batch with one broken record of each topic."""
    data = bytearray(batch([[Sent(b"broken", offset=offset)] for offset in range(len(numbers))]))
    struct.pack_into(f"<{len(numbers)}i", data, 16, *numbers)
    return bytes(data) + names


def test_rejects_name_the_found_topic_and_the_jvm_gets_its_own_numbers_back() -> None:
    function = opened(DecodeAndIdentify("shop.ingest", SPEC, SOURCE_TOPICS, OfRecords()))
    for numbers, names, topics in (
        ([-1, 0, -7, -1], b"seventh first", ["first", "in", "seventh", "first"]),
        ([0], b"", ["in"]),
        ([-2], b"second", ["second"]),
    ):
        output = process(function, broken(numbers, names))
        headers = sorted((one.added_headers for one in output.rejected), key=lambda added: added["offset"])
        assert [added["topic"] for added in headers] == topics
        assert all(added["pathway"] == "main" for added in headers if added["topic"] != "in")
        assert output.times.keys() == {(number, 3) for number in numbers}


@pytest.mark.parametrize(("numbers", "names"), [([-1], b""), ([0], b"one"), ([-1, -2], b"one")])
def test_a_batch_has_one_name_for_each_found_topic(numbers: list[int], names: bytes) -> None:
    with pytest.raises(ValueError, match="but its header says"):
        read_batch(broken(numbers, names))
