"""Tell other commands how a view is: in the metadata of the offsets that a consumer group has committed.

So ``status``, ``doctor`` and ``monitor`` need no login to the databases, and can tell even while those are down. The
view itself reads its positions from the database only.
"""

from __future__ import annotations

import json
import os
import re
import socket
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal, Self

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.cluster.kafka import consumer_groups
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.model.config import Kafka, Pipeline

if TYPE_CHECKING:
    from surecount.answers.view.positions import Positions
    from surecount.answers.view.records import Missing
    from surecount.cluster.breaker import State as BreakerState

VERSION = 2
"""Version 1 has no marker, and lacks ``missing`` and ``began_late``."""
STORES = ("primary", "alternate")
EVERY_S = 10.0
SILENT_MS = 60_000
"""A view that runs reports more often than this."""

# Kafka takes 4,096 bytes of metadata, and JSON may need six for one.
_REASON_BYTES = 500

State = Literal["running", "down", "stopped"]


@dataclass(frozen=True)
class Report:
    """How one of a view's databases is.

    - ``state``: ``down`` if the circuit breaker is open or the view has failed, ``stopped`` after a planned end.
    - ``since_ms``: when that state began. ``at_ms``: when the view has last reported.
    - ``complete_ms``: all that was committed by then is in the database; None while that is filled at first.
    - ``view``: host and process that report.
    - ``offsets``: the next offset of each partition.
    - ``missing``: number of offsets that the database lacks, and will not get.
    - ``began_late``: whether Kafka had already deleted records when the view began.
    """

    store: str
    database: str
    state: State
    since_ms: int
    at_ms: int
    complete_ms: int | None = None
    reason: str = ""
    view: str = ""
    offsets: Mapping[TopicPartition, int] = field(default_factory=dict)
    missing: int = 0
    began_late: bool = False

    def to_metadata(self) -> str:
        """Write the report, without offsets, as metadata of a commit."""
        content = {name: value for name, value in vars(self).items() if name != "offsets"}
        reason = self.reason.encode()[:_REASON_BYTES].decode(errors="ignore")
        return json.dumps(content | {"reason": reason, "version": VERSION})

    @classmethod
    def of_partition(cls, topic_partition: TopicPartition, offset: int, metadata: str) -> Self | None:
        """Read the report on one partition; None if another program has committed it. Raises NewerFormatError."""
        try:
            content = json.loads(metadata)
            version_of(content, VERSION, f"a view's report on {topic_partition[0]}")
            content.pop("version", None)
            return cls(**content, offsets={topic_partition: offset})
        except (ValueError, TypeError):
            return None


def group_of(pipeline: str, store: str) -> str:
    """The consumer group with the reports on a store. It has no members."""
    return f"{pipeline}.view.{store}"


def read(pipeline: Pipeline) -> dict[str, Report]:
    """The reports on a pipeline's databases, by store. Without an entry for a database that no view has filled."""
    wanted = STORES if pipeline.view.alternate else STORES[:1]
    return _read(pipeline.kafka, pipeline.name, wanted, pipeline.topics.all)


def read_all(kafka: Kafka) -> dict[str, dict[str, Report]]:
    """The reports of all views of a cluster, by pipeline and store."""
    admin = Admin(kafka)
    groups = re.compile(rf"([^.]+)\.view\.({'|'.join(STORES)})")
    stores: dict[str, list[str]] = {}
    for group in admin.groups():
        if found := groups.fullmatch(group):
            stores.setdefault(found[1], []).append(found[2])
    names = [name for name in admin.metadata().topics if not name.startswith("__")] if stores else []
    read = {pipeline: _read(kafka, pipeline, of_pipeline, names) for pipeline, of_pipeline in stores.items()}
    return {pipeline: reports for pipeline, reports in read.items() if reports}


def _read(kafka: Kafka, pipeline: str, stores: Sequence[str], names: Sequence[str]) -> dict[str, Report]:
    topic_partitions = _partitions(kafka, names)
    found = {store: joined(_entries(kafka, group_of(pipeline, store), topic_partitions)) for store in stores}
    return {store: report for store, report in found.items() if report is not None}


def _partitions(kafka: Kafka, names: Sequence[str]) -> list[TopicPartition]:
    known = Admin(kafka).topics(names)
    return [(name, number) for name in names if name in known for number in known[name].partitions]


def _entries(kafka: Kafka, group: str, topic_partitions: Sequence[TopicPartition]) -> list[Report]:
    if not topic_partitions:
        return []
    found = consumer_groups.committed_with_metadata(kafka, group, topic_partitions)
    return [one for at, entry in found.items() if (one := Report.of_partition(at, *entry)) is not None]


def joined(entries: Sequence[Report]) -> Report | None:
    """Join the reports on single partitions. Several views may share them; the newest report tells the state."""
    if not entries:
        return None
    newest = max(entries, key=lambda one: one.at_ms)
    offsets = {at: offset for one in entries for at, offset in one.offsets.items()}
    return _with_gaps(
        replace(newest, offsets=offsets, complete_ms=_oldest([one.complete_ms for one in entries])), entries
    )


def _with_gaps(report: Report, others: Sequence[Report]) -> Report:
    """Add what other reports on the same database know to be missing."""
    every = [report, *others]
    return replace(report, missing=max(one.missing for one in every), began_late=any(one.began_late for one in every))


class Reporter:
    """Reports on one database in a thread, every 10 s and after each change, as a context manager."""

    def __init__(self, pipeline: Pipeline, store: str, database: str) -> None:
        self._pipeline, self._group = pipeline, group_of(pipeline.name, store)
        now_ms = clock.now_ms()
        self._report = Report(store, database, "running", now_ms, now_ms, view=f"{socket.gethostname()}:{os.getpid()}")
        self._positions: Positions = {}
        self._missing: Sequence[Missing] | None = None
        self._due, self._is_ended = threading.Event(), False
        self._thread = threading.Thread(target=self._run, name=f"view reports on {store}", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Send the last report. Without :meth:`failed`, it says that the view has stopped as planned."""
        if self._report.state == "running":
            self._set("stopped", "")
        self._is_ended = True
        self._due.set()
        self._thread.join(EVERY_S)

    def wrote(self, positions: Positions) -> None:
        """Note how far the view's partitions are."""
        self._positions = dict(positions)

    def lacks(self, missing: Sequence[Missing]) -> None:
        """Note which offsets the database lacks."""
        self._missing = missing

    def changed(self, state: BreakerState, reason: str) -> None:
        """Note a change of the circuit breaker. A probe does not end an outage."""
        self._set("running" if state == "closed" else "down", reason)

    def failed(self, reason: str) -> None:
        """Note why the view ends."""
        self._set("down", reason)

    def _set(self, state: State, reason: str) -> None:
        since_ms = self._report.since_ms if state == self._report.state else clock.now_ms()
        self._report = replace(self._report, state=state, since_ms=since_ms, reason=reason)
        self._due.set()

    def _run(self) -> None:
        is_last = False
        while not is_last:
            clock.wait(self._due, EVERY_S)
            self._due.clear()
            is_last = self._is_ended
            with suppress(SurecountError):  # nobody can read reports without Kafka, and the next one has it all
                self._send()

    def _send(self) -> None:
        positions, missing = self._positions, self._missing  # in this order: no gap before a position is left out
        report = replace(
            self._report, at_ms=clock.now_ms(), missing=sum(one.lost for one in missing or ()),
            began_late=any(one.is_before_start for one in missing or ()),
        )  # fmt: skip
        if report.state == "running":
            times = [position.complete_ms for position in positions.values()]
            offsets = {at: position.next_offset for at, position in positions.items()}
        else:
            left = self._left(report)
            if missing is None:  # this view has never reached the database
                report = _with_gaps(report, left)
            times = [one.complete_ms for one in left]
            offsets = {at: offset for one in left for at, offset in one.offsets.items()}
        metadata = replace(report, complete_ms=_oldest(times)).to_metadata()
        consumer_groups.commit(self._pipeline.kafka, self._group, offsets, metadata)

    def _left(self, report: Report) -> list[Report]:
        """The last reports on partitions that no other view has taken over."""
        topic_partitions = _partitions(self._pipeline.kafka, self._pipeline.topics.all)
        known = _entries(self._pipeline.kafka, self._group, topic_partitions)
        if not known:
            return [replace(report, offsets=dict.fromkeys(topic_partitions, 0))]
        return [one for one in known if one.view == report.view or report.at_ms - one.at_ms > SILENT_MS]


def _oldest(times: Sequence[int | None]) -> int | None:
    """The first of some times; None if one is unknown."""
    return None if None in times else min((at for at in times if at is not None), default=None)
