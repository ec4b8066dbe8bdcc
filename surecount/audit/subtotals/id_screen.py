"""Sort out the event ids that need no closer look, and count their records. Pure.

An id is *harmless* if the job has kept exactly one of its records, and has listed all others as copies, and these are
alike. The proofs of deduplication and of copies would find nothing there. Any other id is a *suspect*: these proofs
get all its records. So this module can only confirm, and names no difference.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal, NamedTuple

import numpy as np
import numpy.typing as npt

from surecount.audit.outputs.offsets.matching import U64, are_repeated
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.records.plans import AggregatePlan, plan
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.scratch.spill import Rows
from surecount.audit.subtotals.id_rows import ACCEPTED, FILTERED, INVALID, IdRows
from surecount.history import run_code
from surecount.history.dropped import DUPLICATE, KEPT, UNKNOWN
from surecount.history.versions import ConfigVersion
from surecount.model.spec import NEVER, Spec

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

NO_CONTENT = 0
"""It is equal to no other."""

Digests = Literal["content", "content and value", "none"]


@dataclass(frozen=True)
class Likeness:
    """Tells whether the records of an id are alike by a pipeline's present rules.

    ``digests`` says for each version of the job's configuration which digests of its records can show that.
    """

    plans: tuple[AggregatePlan, ...]
    horizon_ms: int
    digests: tuple[Digests, ...]

    @classmethod
    def of(cls, pipeline: Pipeline, versions: Sequence[ConfigVersion]) -> Likeness:
        """That of a pipeline whose job had these versions."""
        present = pipeline.spec()
        return cls(plan(present), pipeline.source.horizon, tuple(_digests(present, version) for version in versions))

    def contents(self, version: int, rows: Rows) -> npt.ArrayLike:
        """Digests that are equal only for records which would add the same."""
        if self.digests[version] == "content":
            return rows["content"]
        if self.digests[version] == "none":
            return NO_CONTENT
        both = rows["content"] * np.uint32(65_599) + rows["value"]
        return np.where(rows["value"] > 0, both, NO_CONTENT)

    def slots(self, times: Ints) -> Ints:
        """For each event time, the earliest time that has the same window in every aggregate."""
        times = np.ascontiguousarray(times)
        slots = np.full(len(times), NEVER)
        for windows in dict.fromkeys(map(windows_of, self.plans)):
            slots = np.maximum(slots, windows.start_of(times))
        return slots


@dataclass
class PlainRecords:
    """The numbers of the records that are kept, listed as copies, filtered or invalid.

    ``accounts`` has them by the field of ``Flow`` and by pathway. ``kept`` and ``copies`` have these again, by slot.
    """

    accounts: Counter[tuple[str, str]] = field(default_factory=Counter)
    kept: Counter[int] = field(default_factory=Counter)
    copies: Counter[int] = field(default_factory=Counter)

    @classmethod
    def among(cls, ids: IdRows, likeness: Likeness) -> PlainRecords:
        """Count some rows."""
        rows = ids.rows
        is_accepted = rows["verdict"] == ACCEPTED
        chosen = {
            "clean": is_accepted & (rows["fate"] == KEPT),
            "duplicates": are_copies(rows),
            "filtered": rows["verdict"] == FILTERED,
            "rejected": rows["verdict"] == INVALID,
        }
        plain = cls()
        numbers = PathwayPartitions(ids.partitions)
        for account, is_chosen in chosen.items():
            for pathway, number in numbers.by_pathway(rows["position"][is_chosen]).items():
                plain.accounts[account, pathway] += number
                plain.accounts["raw_in", pathway] += number
        for by_slot, account in ((plain.kept, "clean"), (plain.copies, "duplicates")):
            slots, counts = np.unique(likeness.slots(rows["time"][chosen[account]]), return_counts=True)
            by_slot.update(dict(zip(slots.tolist(), counts.tolist(), strict=True)))
        return plain

    def add(self, other: PlainRecords) -> None:
        """Add other records."""
        self.accounts.update(other.accounts)
        self.kept.update(other.kept)
        self.copies.update(other.copies)

    def subtract(self, other: PlainRecords) -> None:
        """Take records out again."""
        self.accounts.subtract(other.accounts)
        self.kept.subtract(other.kept)
        self.copies.subtract(other.copies)


class Screening(NamedTuple):
    """What the ids of a day are, together with their earlier records.

    - ``suspects``: the ids that are not harmless
    - ``settled``: harmless ids whose kept record is the day's, and that an earlier day knew by their copies alone
    - ``is_relied_on``: for each row, whether it is an earlier kept record of a harmless id
    """

    suspects: U64
    settled: U64
    is_relied_on: Mask


def are_copies(rows: Rows) -> Mask:
    """Whether each record is accepted, and listed as a copy."""
    return np.array((rows["verdict"] == ACCEPTED) & (rows["fate"] == DUPLICATE))


def has_wrong_fates(rows: Rows) -> bool:
    """Whether the list drops or lacks a record that is filtered or invalid. Such a record has no id."""
    return bool(((rows["verdict"] != ACCEPTED) & (rows["fate"] != KEPT) & (rows["fate"] != UNKNOWN)).any())


def screen(rows: Rows, is_earlier: Mask, likeness: Likeness) -> Screening:
    """Screen all accepted records of some ids. Their ``content`` is that of :meth:`Likeness.contents`."""
    is_relied_on = np.zeros(len(rows), bool)
    # Most ids have one record, which is kept.
    chosen = np.flatnonzero(are_repeated(np.ascontiguousarray(rows["id"])) | (rows["fate"] != KEPT))
    if not len(chosen):
        return Screening(np.zeros(0, np.uint64), np.zeros(0, np.uint64), is_relied_on)
    chosen = chosen[np.argsort(rows["id"][chosen])]
    rows = rows.take(chosen)
    is_earlier = is_earlier[chosen]
    is_first = np.append(True, rows["id"][1:] != rows["id"][:-1])
    firsts = np.flatnonzero(is_first)
    groups = np.cumsum(is_first) - 1

    is_kept = rows["fate"] == KEPT
    is_alike = (is_kept | (rows["fate"] == DUPLICATE)) & (rows["content"] != NO_CONTENT)
    for column in (rows["check"], rows["content"], likeness.slots(rows["time"])):
        is_alike &= column == column[firsts][groups]
    # A reading that has a copy in one of its windows then has the kept record, too.
    spread_ms = np.maximum.reduceat(rows["time"], firsts) - np.minimum.reduceat(rows["time"], firsts)
    is_harmless = np.logical_and.reduceat(is_alike, firsts) & (spread_ms <= likeness.horizon_ms)
    is_harmless &= np.add.reduceat(is_kept.astype(np.int64), firsts) == 1

    is_kept_now = np.logical_or.reduceat(is_kept & ~is_earlier, firsts)
    is_settled = is_harmless & is_kept_now & np.logical_or.reduceat(is_earlier, firsts)
    is_relied_on[chosen] = is_harmless[groups] & is_kept & is_earlier
    ids = rows["id"][firsts]
    return Screening(ids[~is_harmless], ids[is_settled], is_relied_on)


def _digests(present: Spec, version: ConfigVersion) -> Digests:
    earlier = run_code.spec_of(version)
    if version.has_earlier_ids:
        return "none"
    # Neither limit changes what a record adds.
    if replace(earlier, max_ahead_ms=present.max_ahead_ms, horizon_ms=present.horizon_ms) == present:
        return "content"
    return "content and value" if _reads_only_values(present, earlier) else "none"


def _reads_only_values(present: Spec, earlier: Spec) -> bool:
    """Whether the present rules need no more than the value of each record for which the earlier ones did not."""
    is_alike = (present.cloudevents is None) == (earlier.cloudevents is None)
    is_in_value = present.event_time.field is not None and all(field.place.kind == "value" for field in present.used)
    return is_alike and is_in_value and present.format.registry is None
