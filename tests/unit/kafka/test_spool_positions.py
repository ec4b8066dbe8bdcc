"""Positions of spools are read as they were written."""

from __future__ import annotations

from surecount.kafka.positioned_producer import OffsetAndMetadata
from surecount.kafka.spool_positions import SpoolPosition


def test_a_position_has_the_account_of_its_spool() -> None:
    position = SpoolPosition("a", "run", 7, 9, 1, 2, 1_700_000_000_000)
    assert position.offset_and_metadata.offset == 7
    assert SpoolPosition.of("a", position.offset_and_metadata) == position


def test_other_metadata_does_no_harm() -> None:
    for metadata in ("", "[]", "{}", "7", '{"run": "x", "end": null}'):
        assert SpoolPosition.of("a", OffsetAndMetadata(7, metadata)) == SpoolPosition("a", "", 7, 7, 0, 0, 0)
