"""The count of spools finds events that are lost, sent twice, or out of order."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from itertools import count

import pytest
from confluent_kafka import Message
from hypothesis import given
from hypothesis import strategies as st

from surecount.audit.proofs.spools import SpoolCount, current_positions
from surecount.audit.subtotals import spool_numbers
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.spool_positions import HEADER, SpoolPosition

EDGE = "00000000000000aa"


def records(*numbers: int, spool: str = EDGE) -> list[Message]:
    """Records of a spool, between those of others."""
    others = [None, [("trace", b"x")], [(HEADER, b"other 5")], [(HEADER, b"no number")], [(HEADER, b"")]]
    given = [[("a", b"b"), (HEADER, f"{spool} {number}".encode())] for number in numbers]
    return [Message(topic="raw", partition=0, headers=headers) for headers in (*others, *given, *others)]


def counted(
    partitions: Mapping[int, list[int]],
    *,
    position: int = 10,
    end: int = 12,
    aside: int = 0,
    lost: int = 0,
    copies_are_removed: bool = False,
    begins: Mapping[int, int] | None = None,
) -> tuple[bool, str, list[str]]:
    """Whether the books balance, their equation, and the differences."""
    found = SpoolCount(
        {EDGE: SpoolPosition(EDGE, "run", position, end, aside, lost, 0)}, copies_are_removed=copies_are_removed
    )
    ranges: dict[TopicPartition, tuple[int, int]] = {
        ("raw", partition): ((begins or {}).get(partition, 0), 100) for partition in partitions
    }
    found.begin_cluster(ranges)
    for partition, numbers in partitions.items():
        for begin in range(0, len(numbers), 3):
            found.add_numbers(spool_numbers.of_runs([Run(("raw", partition), records(*numbers[begin : begin + 3]))]))
    (books,) = found.books()
    return books.balanced, books.equation(), [f"{one.kind}: {one.detail}" for one in found.differences.named]


@given(st.lists(st.integers(0, 2), min_size=10, max_size=12))
def test_each_event_is_on_one_partition(placed: list[int]) -> None:
    partitions = {one: [number for number, at in enumerate(placed) if at == one] for one in range(3)}
    assert counted(partitions) == (True, "12 accepted = 10 in Kafka + 0 put aside + 2 waiting", [])


def test_lost() -> None:
    assert counted({0: [0, 1, 2, 4, 5, 6, 7, 8, 9]}) == (
        False,
        "12 accepted ≠ 9 in Kafka + 0 put aside + 2 waiting",
        [f"spool_missing: 1 event of spool {EDGE} is missing; the last one is 3"],
    )


def test_damaged_events_are_a_difference() -> None:
    (difference,) = counted({0: [*range(8)]}, lost=2)[2]
    assert f"2 events of spool {EDGE} were damaged" in difference


def test_put_aside() -> None:
    balanced, equation, differences = counted({0: [0, 1, 2, 4, 5, 6, 7, 8, 9]}, aside=1)
    assert (balanced, equation, differences) == (True, "12 accepted = 9 in Kafka + 1 put aside + 2 waiting", [])


@pytest.mark.parametrize("removed", [False, True])
def test_sent_twice(removed: bool) -> None:
    balanced, equation, differences = counted({0: [*range(7), *range(3, 10)]}, copies_are_removed=removed)
    assert balanced
    assert equation == "12 accepted = 10 in Kafka + 0 put aside + 2 waiting, with 4 copies"
    assert differences == (
        [] if removed else [f"spool_doubled: 4 events of spool {EDGE} were sent again; the first one is 3"]
    )


def test_out_of_order() -> None:
    _, _, differences = counted({0: [0, 1, 2, 4, 3, 5, 6, 7, 8, 9]})
    assert differences == [f"spool_out_of_order: event 3 of spool {EDGE} comes after event 4"]


def test_records_that_kafka_has_deleted() -> None:
    later = {0: [4, 6, 8], 1: [1, 3, 5, 7, 9]}
    balanced, equation, differences = counted(later, begins={0: 7})
    assert (balanced, differences) == (True, [])
    assert equation == "12 accepted = 8 in Kafka + 0 put aside + 2 waiting + 2 deleted by Kafka, or not read"
    assert counted({**later, 0: [4, 8]}, begins={0: 7})[0] is False


def test_a_spool_is_silent_unless_it_commits_again_or_has_stopped(monkeypatch):
    monkeypatch.setattr("surecount.audit.proofs.spools.SILENT_MS", 50)
    monkeypatch.setattr("surecount.audit.proofs.spools._POLL_S", 0.001)
    killed, beats = SpoolPosition(EDGE, "run", 0, 0, 0, 0, 0, "running"), count()

    def read():
        others = {"runs": replace(killed, at_ms=next(beats)), "stopped": replace(killed, state="stopped")}
        return {EDGE: killed, **others}

    assert current_positions(read)[1] == {EDGE}
    found = SpoolCount({EDGE: killed}, copies_are_removed=False, silent={EDGE})
    assert found.books()[0].equation().endswith("0 waiting, and an unknown number since its last commit")
    assert [difference.kind for difference in found.differences.named] == ["spool_silent"]
