"""What the trail is made of, as plain values. Times are in ms since 1970. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal, NamedTuple

from surecount.answers.explain.shelf import Alike, Bundle, Column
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
    - ``counts``: whether it is in the totals, or in an open window
    - ``source``: the record that the job has counted. ``twin``: the job's event that a recount has counted again.
    - ``alike``: the events of a bundle, if it stands for these. Its own time and values then do not count.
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
    counts: bool = False
    source: Seen | None = field(default=None, repr=False)
    twin: Event | None = field(default=None, repr=False)
    alike: Alike | None = field(default=None, repr=False)

    @property
    def count(self) -> int:
        """The number of events that it stands for."""
        return 1 if self.alike is None else len(self.alike)

    @property
    def time_bounds(self) -> tuple[int, int]:
        """The first and the last time of the events that it stands for."""
        if self.alike is None:
            return self.time, self.time
        times = self.alike.times()
        return int(times.min()), int(times.max())

    def book(self, account: Account, detail: str = "") -> Event:
        """Put it into an account."""
        self.account, self.detail, self.counts = account, detail, account in ("result", "correction", "counted", "open")
        return self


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


@dataclass(slots=True, eq=False)
class Seen:
    """A record in a raw topic, in the clean topic or among the rejects.

    ``verdict`` is by the job's configuration, ``recounted`` by that of each recount. A clean record has ingest's
    ``watermark``, and a reject its ``refusal``: reason and detail. ``fate`` is what the list of dropped records says.
    """

    origin: Origin
    position: Position
    timestamp: int
    value: bytes | None
    verdict: Verdict
    recounted: Mapping[int, Verdict]
    watermark: int | None = None
    refusal: str | None = None
    schema_header: str | bytes | None = None
    fate: int | None = None


@dataclass(slots=True, eq=False)
class Story:
    """What was found of one origin. ``inputs`` are the records that the aggregate job reads.

    With inline deduplication these are the ``copies``, and ``inputs`` only those that it has counted.
    It is also the story of all origins of its ``bundle``.
    """

    raw: Seen | None = None
    inputs: tuple[Seen, ...] = ()
    reject: Seen | None = None
    copies: tuple[Seen, ...] = ()
    bundle: Bundle | None = None

    @property
    def first(self) -> Seen:
        """The raw record, or a copy of it."""
        return self.raw or self.reject or (self.inputs or self.copies)[0]


@dataclass(slots=True)
class Traced:
    """A record with its accounts. ``position`` is where the aggregate job has counted it, or else the raw one.

    With a ``bundle``, it stands for all records of that, which :mod:`.listing` gives.
    """

    origin: Origin
    position: Position
    timestamp: int
    event_time: int | None
    event_id: EventId | None
    value: bytes | None
    events: list[Event]
    schema_header: str | bytes | None = None
    bundle: Bundle | None = None

    @property
    def count(self) -> int:
        """The number of records that it stands for."""
        return 1 if self.bundle is None else len(self.bundle)

    def only(self, members: Column) -> Traced:
        """A copy that stands for a part of its bundle."""
        assert self.bundle is not None
        events = [replace(event, alike=event.alike.only(members)) for event in self.events if event.alike]
        return replace(self, events=events, bundle=self.bundle.only(members))

    @property
    def counted(self) -> list[Event]:
        """Its events that count."""
        return [event for event in self.events if event.counts]


class Gap(NamedTuple):
    """Kafka has deleted the offsets of a partition before ``end``."""

    topic: str
    partition: int
    end: int

    def __str__(self) -> str:
        return f"the offsets of {self.topic}-{self.partition} before {self.end}"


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

    def has(self, event: Event) -> bool:
        """Whether it asks for an event."""
        if event.aggregate != self.aggregate or not self.begin <= event.start < self.end:
            return False
        return self.has_key([key.name for key in event.plan.keys], event.key)


def origin_text(origin: Origin, *, with_pathway: bool = False) -> str:
    """An origin as ``surecount void --origin`` takes it."""
    return f"{origin.pathway + '/' if with_pathway else ''}{origin.topic}:{origin.partition}:{origin.offset}"
