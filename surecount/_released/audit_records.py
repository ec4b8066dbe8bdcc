"""A released name of :mod:`surecount.audit.adjustments.records`."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from surecount.audit.adjustments.records import _offsets
from surecount.audit.records.wide_ints import Mask
from surecount.journal.entries import Positions
from surecount.kafka.alignment import Run


def are_before(runs: Sequence[Run], ends: Positions) -> Mask:
    """Whether each record is before the offset of its partition."""
    limits = [(*ends.get(topic, ())[partition : partition + 1], 0)[0] for (topic, partition), _ in runs]
    return np.concatenate([_offsets(run) < limit for run, limit in zip(runs, limits, strict=True)])
