"""What the outputs of one key and window amount to at some positions: the audit's only merge of them. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple

from surecount.audit.measures import CLASSES
from surecount.audit.proofs.adjustments.outputs import Adjustment, Shape, Stated, parse
from surecount.audit.proofs.adjustments.tally import ADDITIVE, Name, Tally

Topic = Literal["results", "corrections"]
AsOf = Mapping[str, Sequence[int]]
"""The offsets of results and of corrections, by partition."""
Stored = tuple[Topic, int, int, bytes]
"""The topic, partition, offset and value of an output."""


class Output(NamedTuple):
    """A result, a correction or an adjustment."""

    topic: Topic
    partition: int
    offset: int
    stated: Stated
    late_by_ms: int
    adjustment: Adjustment | None

    @classmethod
    def of(cls, shape: Shape, stored: Stored, *, is_adjustment: bool) -> Output:
        """Read an output. Raises MalformedError."""
        members = parse(stored[3])
        adjustment = shape.adjustment(members) if is_adjustment else None
        stated = shape.stated(members, is_strict=is_adjustment, is_change=is_adjustment)
        late_by_ms = members.get("late_by_ms")
        return cls(*stored[:3], stated, late_by_ms if type(late_by_ms) is int else 0, adjustment)

    def is_before(self, as_of: AsOf) -> bool:
        """Whether it is before these offsets."""
        return is_before(as_of.get(self.topic, ()), self.partition, self.offset)


def is_before(offsets: Sequence[int], partition: int, offset: int) -> bool:
    """Whether a record is before the offset of its partition. That is 0 if there is none."""
    return partition < len(offsets) and offset < offsets[partition]


class Merged(NamedTuple):
    """Some outputs together.

    - ``answer``: by the newest total and the outputs after it. It ``has`` the measures that all of these have.
    - ``added``: the count, sums and averages of a consumer that only adds up
    - ``late``: the part of the count from the corrections topic
    - ``is_open``: all are adjustments of a window that may be open
    - ``is_shown``: it is in answers, as it has a count, and more than adjustments without a total
    """

    answer: Stated
    added: Tally
    late: int
    is_open: bool
    is_shown: bool


def merged(outputs: Sequence[Output], sets_kept_ms: int) -> Merged:
    """Merge outputs of a key and window, whose sets the job keeps for ``sets_kept_ms`` after its end."""
    wholes = [one.adjustment for one in outputs if one.adjustment and one.adjustment.total]
    newest = max(wholes, key=lambda adjustment: adjustment.number, default=None)
    added, parts, changes = Tally(), [newest.total] if newest and newest.total else [], []
    unsettled: set[Name] = set()
    for output in outputs:
        tally, adjustment = output.stated.tally, output.adjustment
        added.add(Tally(tally.count, {n: v for n, v in tally.values.items() if n[0] in ADDITIVE}, tally.errors))
        if adjustment and adjustment.total:
            added.allow_for(adjustment.total.tally)  # a later total may be computed from this one
        elif newest and output.is_before(newest.as_of):
            continue
        elif adjustment:
            changes.append(output.stated)
            unsettled |= adjustment.unsettled
        else:
            is_judged = newest is not None and output.topic == "corrections"  # the total tells what is partial
            parts.append(
                output.stated._replace(is_partial=False, partial_measures=frozenset()) if is_judged else output.stated
            )
            if newest and output.late_by_ms <= sets_kept_ms:
                counted = output.stated.has - output.stated.lower_bound
                unsettled.update(name for name in counted if CLASSES[name[0]].needs_sets)
    answer = together(parts)
    for change in changes:
        answer.tally.add(change.tally)
    answer.tally.errors = dict(added.errors)
    late = sum(output.stated.tally.count for output in outputs if output.topic == "corrections")
    is_open = all(one.adjustment and one.adjustment.is_open for one in outputs)
    answer = answer._replace(unsettled=answer.unsettled | unsettled)
    return Merged(answer, added, late, is_open, bool(parts and answer.tally.count))


def together(parts: Sequence[Stated]) -> Stated:
    """Merge results, corrections and totals. The outcome has the measures of all those that have records."""
    total = Tally()
    for part in parts:
        total.add(part.tally)
    with_records = [part.has for part in parts if part.tally.count] or [part.has for part in parts]
    return Stated(
        total,
        frozenset.intersection(*with_records) if with_records else frozenset(),
        frozenset().union(*(part.lower_bound for part in parts)),
        frozenset().union(*(part.unsettled for part in parts)),
        any(part.is_partial for part in parts),
        frozenset().union(*(part.partial_measures for part in parts)),
    )
