"""Judge a relay: each record of its pathway's topics must be in the relay topic once, with the same content.

Copies that ``surecount rejects replay`` wrote to relay topics, in versions without a replay topic, are ignored.
"""

from __future__ import annotations

import numpy as np

from surecount.audit.books.differences import Difference, Differences, Kind
from surecount.audit.outputs.contents import PREFIX, Headers
from surecount.audit.outputs.offsets.beginnings import Beginnings
from surecount.audit.outputs.offsets.matching import Fault, Matcher
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.scratch.spill import Rows

_FOUND = 1
_NO_TIME = "0"
_KINDS: dict[Fault, tuple[Kind, str]] = {
    "unknown_origin": ("relay_unexpected", "is in the relay topic, but not in the pathway's topics"),
    "already_matched": ("relay_doubled", "is in the relay topic more than once"),
    "changed": ("relay_changed", "is in the relay topic with another key, value, timestamp or header"),
}


def is_replayed(headers: Headers) -> bool:
    """Whether a replay made a copy, not the relay. Only a relay writes the time of the copy into the header."""
    parts = (headers.get(f"{PREFIX}relayed") or b"").split()
    return len(parts) == 4 and parts[2] in (_NO_TIME, _NO_TIME.encode())


def judge_copies(
    raw: Rows, copies: Rows, may_lack_copy: Beginnings, numbers: PathwayPartitions, differences: Differences
) -> int:
    """Compare all records of some origins with their copies. Both have the columns ``origin`` and ``content``.

    Returns the number of records whose copies may be deleted.
    """
    order, origins = np.argsort(raw["origin"], kind="stable"), copies["origin"]
    records = Matcher(raw["origin"][order], raw["content"][order], np.zeros(len(raw), np.uint8))
    _, mismatches = records.match(origins, copies["content"], np.zeros(len(copies), np.uint8), _FOUND)
    for mismatch in mismatches:
        differences.add(Difference(*_KINDS[mismatch.fault], numbers.name(int(origins[mismatch.row]))))
    missing = records.origins[records.found == 0]
    deleted, detail = may_lack_copy.deleted(missing), "is not in the relay topic"
    differences.add_all(missing[~deleted].tolist(), lambda at: Difference("relay_missing", detail, numbers.name(at)))
    return int(deleted.sum())
