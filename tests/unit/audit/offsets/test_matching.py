"""Output records matched to input records by origin."""

from __future__ import annotations

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.audit.outputs.contents import OMITTED
from surecount.audit.outputs.offsets.matching import Fault, Matcher

Item = tuple[int, int, int]
"""Origin, digest of the content, and verdict."""

FOUND = 3


def matcher(records: list[Item]) -> Matcher:
    origins, contents, verdicts = np.array(sorted(records), np.uint64).reshape(-1, 3).T
    return Matcher(origins, contents, verdicts.astype(np.uint8))


def match(records: Matcher, outputs: list[Item]) -> tuple[list[int], list[tuple[int, int, Fault]]]:
    origins, contents, verdicts = np.array(outputs, np.uint64).reshape(-1, 3).T
    positions, mismatches = records.match(origins, contents, verdicts.astype(np.uint8), FOUND)
    return positions.tolist(), [tuple(one) for one in mismatches]


ITEM = st.tuples(st.integers(0, 4), st.integers(1, 2), st.integers(0, 1))


@given(st.lists(ITEM, max_size=10), st.lists(ITEM | st.tuples(st.integers(0, 4), st.just(OMITTED), st.just(0))))
def test_a_batch_is_matched_like_its_records_one_by_one(records: list[Item], outputs: list[Item]) -> None:
    together, singly = matcher(records), matcher(records)
    positions, mismatches = match(together, outputs)
    expected: list[int] = []
    for index, output in enumerate(outputs):
        position, faults = match(singly, [output])
        expected += position
        assert [one[1:] for one in mismatches if one[0] == index] == [one[1:] for one in faults]
    assert positions == expected
    assert together.found.tolist() == singly.found.tolist()


@given(st.lists(ITEM, max_size=10), st.randoms(use_true_random=False))
def test_outputs_equal_to_the_inputs_match_in_any_order(records: list[Item], order: object) -> None:
    outputs = [*records]
    order.shuffle(outputs)  # type: ignore[attr-defined]
    found = matcher(records)
    positions, mismatches = match(found, outputs)
    assert mismatches == []
    assert sorted(positions) == [*range(len(records))]
    assert found.found.tolist() == [FOUND] * len(records)


@pytest.mark.parametrize(
    ("outputs", "faults", "left"),
    [
        ([(7, 1, 0)], [], 1),
        ([(7, OMITTED, 0)], [], 1),
        ([(8, 1, 0)], ["unknown_origin"], 2),
        ([(7, 1, 0), (7, 1, 0)], ["already_matched"], 1),
        ([(7, 1, 1)], ["other_verdict"], 2),
        ([(7, 2, 0)], ["changed"], 1),
    ],
)
def test_each_fault_is_named(outputs: list[Item], faults: list[Fault], left: int) -> None:
    found = matcher([(5, 1, 0), (7, 1, 0)])
    _, mismatches = match(found, outputs)
    assert [fault for _, _, fault in mismatches] == faults
    assert found.found.tolist().count(0) == left
