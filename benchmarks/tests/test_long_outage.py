"""The benchmark of a long outage notices each way in which results can be wrong."""

import pytest

from benchmarks.long_outage import CountAndSum, KeyWindow, Losses, compared

pytestmark = pytest.mark.release

FIRST, SECOND, OTHER = KeyWindow("a", 0), KeyWindow("a", 1_000), KeyWindow("b", 0)
DUE = {FIRST: CountAndSum(3, 30), SECOND: CountAndSum(4, 40)}
RIGHT = {window: [numbers] for window, numbers in DUE.items()}


@pytest.mark.parametrize(
    ("results", "expected"),
    [
        (RIGHT, Losses(2, 0, 0, 0, 0)),
        ({FIRST: RIGHT[FIRST]}, Losses(2, 1, 0, 0, 4)),
        (RIGHT | {FIRST: 2 * RIGHT[FIRST]}, Losses(2, 0, 1, 0, 0)),
        (RIGHT | {FIRST: [CountAndSum(3, 31)]}, Losses(2, 0, 0, 1, 0)),
        (RIGHT | {OTHER: RIGHT[FIRST]}, Losses(2, 0, 0, 1, 0)),
    ],
)
def test_results_are_compared_with_their_events(results: dict[KeyWindow, list[CountAndSum]], expected: Losses) -> None:
    assert compared(DUE, results) == expected
