"""The data of a chaos run, for the judge and the report: records, expectations, events and verdict."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from surecount.audit.books.report import Report
from surecount.cluster.kafka.partition import TopicPartition
from surecount.feed.generator.answers import Answer
from surecount.model.spec import Spec

Output = Literal["results", "corrections", "rejects", "running"]

EventKind = Literal["fault", "recovered", "restart", "checkpoint", "checkpoint failed", "note"]


@dataclass(frozen=True)
class Record:
    """A committed record of an output topic.

    ``at_ms`` is the time at which the consumer received it, in ms since 1970. ``reason`` is the reason of a reject.
    """

    output: Output
    topic_partition: TopicPartition
    offset: int
    at_ms: int
    value: bytes
    reason: str = ""


@dataclass(frozen=True)
class Expected:
    """The expected output.

    ``answers`` has the count and measures of each window, over its result and corrections. Windows that end by
    ``closed_ms``, in ms since 1970, must be complete. ``rejected`` is the number of rejects by reason. No result may
    come earlier than ``out_of_orderness_ms`` after its window's end. ``filtered`` is the number of filtered records by
    aggregate. ``spec`` is needed for other measures than sums, and for windows with a zone or an anchor.
    """

    answers: tuple[Answer, ...]
    closed_ms: int
    rejected: dict[str, int]
    out_of_orderness_ms: int
    filtered: dict[str, int] = field(default_factory=dict)
    spec: Spec | None = None


@dataclass(frozen=True)
class Violation:
    """One violated rule of the judge. ``kind`` is a stable code."""

    kind: str
    detail: str


@dataclass(frozen=True)
class Verdict:
    """The judge's findings: the first ``violations`` of each kind, and the ``count`` of all.

    ``results``, ``corrections`` and ``rejects`` are the numbers of records judged. ``lower_bounds`` is the number of
    corrections that mark a distinct count as a lower bound.
    """

    violations: tuple[Violation, ...]
    count: int
    results: int
    corrections: int
    rejects: int
    lower_bounds: int = 0

    @property
    def passed(self) -> bool:
        """Whether there is no violation."""
        return self.count == 0


KILLS = ("kill -9", "SIGTERM")
"""How the descriptions of kills begin."""


@dataclass(frozen=True)
class TimelineEvent:
    """An event on the timeline, ``at_s`` seconds after the load began; ``what`` describes it."""

    at_s: float
    kind: EventKind
    what: str


@dataclass(frozen=True)
class Account:
    """Everything that is reported of a run.

    ``command`` repeats the run. ``happened`` has the events of the timeline. ``sent`` and ``results`` are pairs: a
    second since the load began, and the number of records sent or received in it. ``books`` is None if the run ended
    before the audit, for the reason in ``failure``. ``logs`` is the folder with the logs of a failed run.
    """

    pipeline: str
    seed: int
    command: str
    began: str
    seconds: float
    records: int
    happened: tuple[TimelineEvent, ...]
    sent: tuple[tuple[int, int], ...]
    results: tuple[tuple[int, int], ...]
    books: Report | None
    verdict: Verdict
    logs: str | None = None
    notes: tuple[str, ...] = field(default=())
    failure: str | None = None

    @property
    def faults(self) -> int:
        """The number of injected faults."""
        return sum(one.kind == "fault" for one in self.happened)

    @property
    def kills(self) -> int:
        """The number of processes that got SIGKILL or SIGTERM."""
        return sum(one.kind == "fault" and one.what.startswith(KILLS) for one in self.happened)

    @property
    def passed(self) -> bool:
        """Whether the books balance, and the judge has found no violation."""
        return self.books is not None and self.books.balanced and self.verdict.passed
