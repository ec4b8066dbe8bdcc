"""Events, verdicts and questions, as plain values. Times are in ms since 1970. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from surecount.audit.records.plans import AggregatePlan, Key
from surecount.history.journal.entries import EventId, Origin, Span

Position = tuple[str, int, int]
"""Topic, partition and offset on the pipeline's own cluster."""

Account = Literal[
    "result", "correction", "counted", "open", "pending", "duplicate", "rejected", "filtered", "voided", "unknown"
]
"""``counted`` is in the result or in a correction. ``pending`` is not yet read by the jobs."""


@dataclass(slots=True, eq=False)
class Event:
    """What a record, or one event of a transform, is to one aggregate.

    - ``plan``: the aggregate in the configuration that judged the record
    - ``values``: the measured fields by name, as the audit has them: a decimal is the integer at its scale
    """

    aggregate: str
    plan: AggregatePlan = field(repr=False)
    key: Key
    start: int
    end: int
    time: int
    values: dict[str, Any]
    account: Account = "unknown"
    detail: str = ""

    @property
    def counts(self) -> bool:
        """Whether it is in the totals, or in an open window."""
        return self.account in ("result", "correction", "counted", "open")


class Verdict(NamedTuple):
    """What one configuration makes of a record.

    ``events`` count. ``near`` are its keys and times in the other aggregates, as far as they can be read. ``reason`` is
    that of its reject. ``is_accepted`` says whether any aggregate wants it.
    """

    events: list[Event]
    near: list[Event]
    reason: str | None
    is_accepted: bool
    event_id: EventId | None


@dataclass(frozen=True)
class Question:
    """The windows of an aggregate that start from ``begin`` to before ``end``.

    ``allowed`` has the values that some key fields may have. ``keys``, if given, are the whole keys.
    """

    aggregate: str
    begin: int
    end: int
    allowed: Mapping[str, frozenset[Any]] = field(default_factory=dict)
    keys: frozenset[Key] | None = None

    def meets(self, span: Span) -> bool:
        """Whether it asks for a window of a span."""
        return span.aggregate == self.aggregate and span.begin < self.end and self.begin < span.end

    def has_key(self, names: list[str], key: Key) -> bool:
        """Whether it asks for a key whose fields have these names."""
        fields = dict(zip(names, key, strict=True))
        is_allowed = all(name in fields and fields[name] in values for name, values in self.allowed.items())
        return is_allowed and (self.keys is None or key in self.keys)


def origin_text(origin: Origin, *, with_pathway: bool = False) -> str:
    """An origin as ``surecount void --origin`` takes it."""
    return f"{origin.pathway + '/' if with_pathway else ''}{origin.topic}:{origin.partition}:{origin.offset}"
