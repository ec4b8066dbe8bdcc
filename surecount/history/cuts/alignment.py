"""Find the offsets of a job's inputs and outputs that belong to one checkpoint, while records keep coming. Pure.

A job commits its transactions and its group's offsets apart, and either may be late. For a state of the outputs, the
samples give a range of input offsets that may belong to it. If the windows of interest have no record in that range,
any of them will do. Otherwise, records less outputs must be the same at each checkpoint, which leaves one candidate.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby, pairwise

from surecount.history.cuts.progress import Sample
from surecount.history.log import Offsets

Weight = Callable[[Offsets], int]
"""A sum of hashes of what is before some offsets. Records and their outputs have the same."""

_CONFIRMATIONS = 3


def aligned(
    samples: Sequence[Sample], has_read: Callable[[Sample, Offsets], bool], of_records: Weight, of_outputs: Weight
) -> tuple[Offsets, Offsets] | None:
    """Return offsets of inputs and outputs, or None if more samples are needed.

    ``has_read`` tells whether the job has read all records before some offsets at a sample.
    """
    alive: set[int] = set()
    confirmed_by: set[int] = set()
    for outputs, inputs in _candidates(samples, has_read):
        written = of_outputs(outputs)
        candidates = {of_records(read) - written: read for read in inputs}
        if len(candidates) == 1:
            return inputs[-1], outputs
        # Nothing is left if the samples have missed a commit of offsets.
        if not (alive := alive & candidates.keys()):
            alive, confirmed_by = {*candidates}, set()
        confirmed_by.add(written)
        if len(alive) == 1 and len(confirmed_by) >= _CONFIRMATIONS:
            return candidates[alive.pop()], outputs
    return None


def _candidates(
    samples: Sequence[Sample], has_read: Callable[[Sample, Offsets], bool]
) -> Iterator[tuple[Offsets, list[Offsets]]]:
    """Each state of the outputs that was seen twice in a row, with the offsets of the inputs that may belong to it."""
    twice = [first for first, second in pairwise(samples) if first.written_stable == second.written_stable]
    for outputs, seen in groupby(twice, lambda sample: sample.written_stable):
        readable = next(seen).input_stable
        # The outputs have all that the job had committed at `first`, and nothing that it had not read at `last`.
        first = max((at for at, one in enumerate(samples) if _is_before(one.written_ends, outputs)), default=None)
        last = next((at for at, one in enumerate(samples) if has_read(one, readable)), None)
        if first is not None and last is not None:
            yield outputs, [read for read, _ in groupby(one.read for one in samples[first : max(first, last) + 1])]


def _is_before(offsets: Offsets, others: Offsets) -> bool:
    return all(offset <= others[partition] for partition, offset in offsets.items())
