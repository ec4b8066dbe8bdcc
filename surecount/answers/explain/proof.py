"""What an inquiry has found, and whether that proves the written numbers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from surecount.answers.explain.balance import Balance
from surecount.answers.explain.deletions import Lack, LostOutputs
from surecount.answers.explain.reading import Gap
from surecount.answers.explain.search import Intervals
from surecount.audit.records.plans import AggregatePlan
from surecount.fates.table.filling import FateTable

Outcome = Literal["adds_up", "deleted", "differs", "open"]


@dataclass(frozen=True)
class Proof:
    """The records of a question, and whether they add up to what was written.

    ``table`` has the records, in its view ``listed``. Whoever gets a proof closes it.
    ``verdict`` is ``open`` if only open windows have records. ``read`` has the offsets that were read of ``bounds``.
    ``unreadable`` is the number of rejects among those whose key or event time cannot be read.
    ``deleted_until`` has a time for the topics in ``deleted``. The statements of ``periods`` stand in for outputs.
    """

    table: FateTable = field(repr=False)
    verdict: Outcome
    why: str
    deleted: list[Gap]
    balance: Balance = field(repr=False)
    plans: Sequence[AggregatePlan] = field(repr=False)
    read: Intervals = field(repr=False)
    bounds: Intervals = field(repr=False)
    unreadable: int = 0
    notes: Sequence[str] = ()
    deleted_until: Mapping[str, int] = field(default_factory=dict)
    periods: Sequence[str] = ()


def outcome_of(found: Balance, inputs: Lack, lost: LostOutputs, *, is_unlisted: bool) -> tuple[Outcome, str]:
    """The verdict, and a sentence that says why.

    ``inputs`` has the records that Kafka has deleted. ``is_unlisted`` says that a listed record has no known account.
    """
    # A statement stands in for deleted outputs. Without one, a deleted adjustment may have changed any figure.
    are_outputs_unknown = bool(lost.lack) and not lost.are_replaced
    # Deleted records excuse a list that has too few, and deleted outputs one that has too many.
    is_unexcused = (found.lacks and not inputs) or (found.exceeds and not lost.lack)
    has_other_values = not (found.lacks or found.exceeds or lost.lack)
    if found.differences and not are_outputs_unknown and (is_unexcused or has_other_values):
        return "differs", "the records do not add up to what was written"
    # Where nothing written can be compared, only the deletion itself shows that records may be missing.
    if found.differences or is_unlisted or (inputs and (found.open_groups or are_outputs_unknown)):
        return "deleted", f"records may be missing: Kafka has deleted {inputs + lost.lack}"
    if found.open_groups and not found.closed_groups:
        return "open", "the windows are open: nothing is written yet to compare with"
    return "adds_up", "the records add up to what was written"
