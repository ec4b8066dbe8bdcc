"""The versions of a job's configuration, and which records the job read with each. An upgrade starts a new version."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from surecount.cluster.flink import run_ledger
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.history.stores import Folder
from surecount.model.config import Pipeline
from surecount.model.spec import Window

if TYPE_CHECKING:
    from surecount.cluster.flink.rest import Failure  # it would bring requests into `run`


@dataclass(frozen=True)
class ConfigVersion:
    """A configuration, and the first offset of each partition that the job read with it.

    A partition without an offset in ``begin`` was read with it from the start. ``limits`` are the size limits of output
    topics that restricted the job, in bytes. Unless it ``is_recorded`` in the run ledger, a version is an assumption.
    ``started_ms`` is when its first run was started, if that can be compared with the append times of outputs.
    Outputs that are appended from ``exact_from_ms`` on have the remainders of their float sums, if that is known.
    ``began_ms`` is when its first run was started, also before a recovery.
    With ``has_earlier_ids``, the job had the rules of :mod:`surecount.history.earlier_ids`.
    """

    pipeline: Pipeline
    begin: Mapping[TopicPartition, int] = field(default_factory=dict)
    limits: Mapping[str, int] = field(default_factory=dict)
    is_recorded: bool = True
    started_ms: int | None = field(default=None, compare=False)
    exact_from_ms: int | None = None
    began_ms: int | None = field(default=None, compare=False)
    has_mixed_rules: bool = False
    """In the newest version: whether an upgrade has changed which records count. That makes open windows partial."""
    has_earlier_ids: bool = False
    code: str = ""
    """The digest of the user's code and files in its runs. It is empty without any."""
    archive: run_ledger.CodeArchive | None = field(default=None, compare=False, kw_only=True)
    """Where that code is kept. :mod:`surecount.history.run_code` loads it."""
    has_short_sets: bool = False
    """Whether its release kept distinct values only for ``source.horizon``, although a window was longer."""

    def sets_kept_ms(self, window: Window) -> tuple[int, int]:
        """The least and the most time for which the job has kept distinct values after the end of such a window."""
        horizon_ms: int = self.pipeline.source.horizon
        if self.has_short_sets:
            return horizon_ms, horizon_ms
        kept_ms = window.sets_kept_ms(horizon_ms)
        # A job without a run ledger may have been of any release.
        return kept_ms if self.is_recorded else horizon_ms, kept_ms

    def limit_of(self, *topics: str | None) -> int | None:
        """The size limit of records for all of these topics, in bytes. None if nothing restricted the job."""
        limits = [limit for topic, limit in self.limits.items() if topic in topics]
        if self.pipeline.sink.max_record is not None:
            limits.append(self.pipeline.sink.max_record)
        return min(limits, default=None)


@dataclass(frozen=True)
class LostAtStart:
    """Offsets that were deleted before a run could read them: from ``begin`` to before ``end``.

    ``accepted`` tells whether the run was started with ``--accept records_gone``.
    """

    run: int
    topic: str
    partition: int
    begin: int
    end: int
    accepted: bool

    def __str__(self) -> str:
        return f"offsets {self.begin} to {self.end - 1} were deleted unread before run {self.run} began"


@dataclass(frozen=True)
class Moment:
    """At ``at_ms`` (since 1970) the job had read all records before ``offsets``."""

    at_ms: int
    offsets: Mapping[TopicPartition, int]


@dataclass(frozen=True)
class Past:
    """What the run ledger knows of one job.

    - ``versions``: its configurations, the oldest first
    - ``moments``: which offsets it had read at which time
    - ``topic_ids``, ``output_ids``: ids of the topics that its newest run reads and writes, by name
    - ``unread``: offsets that were deleted before its runs could read them
    - ``has_finished``: whether its newest run was bounded, and has come to its end
    - ``store``: where the audit keeps its subtotals, for the aggregate job
    - ``runs``: its lineage, and ``savepoints``: the folder that has the ledger
    - ``failure``: why its newest run has ended as FAILED, while Flink remembers that
    - ``deployed_ms``, ``restated_from``: when the last deploy has ended, and the last ``--from``, for the aggregate job
    """

    versions: Sequence[ConfigVersion] = ()
    moments: Sequence[Moment] = ()
    topic_ids: Mapping[str, str] = field(default_factory=dict)
    output_ids: Mapping[str, str] = field(default_factory=dict)
    unread: Sequence[LostAtStart] = ()
    has_finished: bool = False
    store: Folder | None = field(default=None, compare=False)
    runs: Sequence[run_ledger.Run] = field(default=(), compare=False, repr=False)
    savepoints: Folder | None = field(default=None, compare=False)
    failure: Failure | None = field(default=None, compare=False)
    deployed_ms: int | None = field(default=None, compare=False)
    restated_from: run_ledger.RestatedFrom | None = field(default=None, compare=False)


NO_PAST = Past()
History = Mapping[str, Past]
"""What the ledger knows about each job, by short name."""


def aggregate_versions(history: History | None) -> Sequence[ConfigVersion]:
    """The configurations of the aggregate job. There are none without a run ledger."""
    return (history or {}).get("aggregate", NO_PAST).versions


class ConfigVersions:
    """The versions of one job's configuration, the oldest first."""

    def __init__(self, versions: Sequence[ConfigVersion]) -> None:
        self._versions = versions

    def at(self, topic_partition: TopicPartition, offset: int) -> int:
        """The number of the version with which the job read a record."""
        numbers = range(len(self._versions) - 1, 0, -1)
        return next((number for number in numbers if self._versions[number].begin.get(topic_partition, 0) <= offset), 0)

    def split(self, run: Run) -> Iterator[tuple[int, Run]]:
        """Split consecutive records by the version with which the job read them."""
        first = 0
        for number in range(self.at(run.topic_partition, offset_of(run.messages[0])), len(self._versions)):
            end = len(run.messages)
            if number + 1 < len(self._versions):
                begin = self._versions[number + 1].begin.get(run.topic_partition, 0)
                end = bisect_left(run.messages, begin, lo=first, key=offset_of)
            if end > first:
                yield number, Run(run.topic_partition, run.messages[first:end])
            first = end
