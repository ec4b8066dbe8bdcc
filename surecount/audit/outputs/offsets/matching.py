"""Match output records to input records by origin, in batches."""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

import numpy as np
import numpy.typing as npt

from surecount.audit.outputs.contents import OMITTED
from surecount.audit.outputs.offsets.origins import Origins
from surecount.audit.records.wide_ints import Mask

U64 = npt.NDArray[np.uint64]
U8 = npt.NDArray[np.uint8]
Positions = npt.NDArray[np.int64]


Fault = Literal["unknown_origin", "already_matched", "other_verdict", "changed"]
"""Why an output does not match.

- ``unknown_origin``: no record has its origin.
- ``already_matched``: another output has matched the record.
- ``other_verdict``: the record has another verdict, and remains unmatched.
- ``changed``: the record is matched, but has another content.
"""


class Mismatch(NamedTuple):
    """The output in ``row`` of a batch does not match. ``position`` is that of the record nearest to it, or -1."""

    row: int
    position: int
    fault: Fault


class Matcher:
    """Input records by origin, in sorted columns.

    ``found`` has the code of the topic in which each record was found; 0 for none.
    """

    def __init__(self, origins: Origins, contents: U64, verdicts: U8) -> None:
        self.origins = origins
        self.verdicts = verdicts
        self.found = np.zeros(len(origins), np.uint8)
        self._contents = contents

    def match(self, origins: Origins, contents: U64, verdicts: U8, topic: int) -> tuple[Positions, list[Mismatch]]:
        """Match a batch of outputs, and note in ``found`` that their records are in ``topic``.

        Returns the position of each output's record, -1 if it matches none, and the mismatches.
        """
        positions = self._match_plain(origins, contents, verdicts)
        self.found[positions[positions >= 0]] = topic
        mismatches = []
        for index in np.flatnonzero(positions < 0).tolist():
            position, fault = self._match_one(origins[index], contents[index], verdicts[index])
            if fault is None or fault == "changed":
                positions[index] = position
                self.found[position] = topic
            if fault is not None:
                mismatches.append(Mismatch(index, position, fault))
        return positions, mismatches

    def _match_plain(self, origins: Origins, contents: U64, verdicts: U8) -> Positions:
        """The positions of outputs that match an unmatched record exactly; -1 for all others."""
        if not len(self.origins):
            return np.full(len(origins), -1)
        at = np.minimum(np.searchsorted(self.origins, origins), len(self.origins) - 1)
        plain = (self.origins[at] == origins) & (self.found[at] == 0)
        plain &= (self.verdicts[at] == verdicts) & ((self._contents[at] == contents) | (contents == OMITTED))
        first = np.zeros(len(origins), bool)
        first[np.unique(origins, return_index=True)[1]] = True
        return np.where(plain & first, at, -1)

    def _match_one(self, origin: np.uint64, content: np.uint64, verdict: np.uint8) -> tuple[int, Fault | None]:
        """Match a single output. Several records have the same origin if relayed records were sent again."""
        begin, end = (int(np.searchsorted(self.origins, origin, side)) for side in ("left", "right"))
        if begin == end:
            return -1, "unknown_origin"
        free = [position for position in range(begin, end) if not self.found[position]]
        if not free:
            return end - 1, "already_matched"
        alike = [position for position in free if self.verdicts[position] == verdict]
        if not alike:
            return free[0], "other_verdict"
        same = [position for position in alike if content in (self._contents[position], OMITTED)]
        return (same[0], None) if same else (alike[0], "changed")


def are_repeated(values: npt.NDArray[Any]) -> Mask:
    """Whether each value occurs more than once."""
    ascending = values[order := np.argsort(values)]
    repeats, found = np.flatnonzero(ascending[1:] == ascending[:-1]), np.zeros(len(values), bool)
    found[order[repeats]] = found[order[repeats + 1]] = True
    return found


def among(values: Origins, known: Origins) -> Mask:
    """Whether each value is one of the sorted ``known`` ones."""
    if not len(known):
        return np.zeros(len(values), bool)
    return known.take(known.searchsorted(values), mode="clip") == values  # type: ignore[no-any-return]
