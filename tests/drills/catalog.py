"""The table of drills: causes, and the alerts that they have to raise."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace

from tests.drills.faults import jobs, journal, kafka, outside, records
from tests.drills.judging import Expected
from tests.drills.scene import Scene

_JOB, _KAFKA = {"job": "aggregate"}, {"cluster": "kafka"}


@dataclass(frozen=True)
class Drill:
    """A cause, and the alerts that it has to raise.

    - ``also``: other alerts that it may raise in the same pipelines.
    - ``settings``: what the pipeline file or the monitor has for this drill, so that it takes less time.
    """

    cause: str
    fault: Callable[[Scene], AbstractContextManager[None]]
    raises: tuple[Expected, ...]
    also: tuple[str, ...] = ()
    settings: str = ""

    @property
    def pipelines(self) -> frozenset[str]:
        """The pipelines in which it raises alerts."""
        return frozenset(one.pipeline for one in self.raises)


Line = tuple[Drill, ...]
"""Drills that follow each other."""

_SINKS: Line = (
    Drill(
        "someone cancels a job in Flink", jobs.cancelled,
        (Expected("SurecountJobDown", "sinks", _JOB),),
    ),
    Drill(
        "a Python worker is killed after each start", jobs.worker_crashes,
        (Expected("SurecountRestartLoop", "sinks", _JOB),),
        also=("SurecountJobDown",),
    ),
    Drill(
        "someone submits a running job again", jobs.submitted_twice,
        (Expected("SurecountJobRunsTwice", "sinks"),),
        also=("SurecountJobDown", "SurecountRestartLoop"),
    ),
)  # fmt: skip

_STORAGE: Line = (
    Drill(
        "the folder with a job's checkpoints is gone", jobs.no_storage,
        (Expected("SurecountNoCheckpoint", "storage", _JOB, after_s=240),),
        also=("SurecountReadersBlocked",),
        settings="`checkpoint.interval` 2 min",
    ),
    Drill(
        "someone deletes a topic that a job writes", kafka.topic_deleted,
        (Expected("SurecountTopicReplaced", "storage"),),
    ),
)  # fmt: skip

_WEST: Line = (
    Drill(
        "one broker of three hangs, and a topic has no other replica", kafka.broker_hangs,
        (
            Expected("SurecountNoLeader", "far", {**_KAFKA, "topic": "far.in"}),
            Expected("SurecountWritesRefused", "far"),
            Expected("SurecountUnderReplicated", "far", _KAFKA),
        ),
    ),
    Drill(
        "all brokers of a cluster hang", kafka.cluster_hangs,
        (
            Expected("SurecountSpoolFull", "ways", seen_by="scrape"),
            Expected("SurecountSpoolPathwayDown", "ways", {"pathway": "west"}, after_s=20, seen_by="scrape"),
            Expected("SurecountClusterDown", "far", _KAFKA),
            Expected("SurecountPathwayDown", "ways", {"cluster": "pathway.west"}),
            Expected("SurecountPathwaySilent", "ways", {"job": "ingest"}, after_s=290, ends_after_s=60),
            Expected("SurecountSpoolWaits", "ways", after_s=300, seen_by="scrape"),
        ),
        also=("SurecountSpoolSilent", "SurecountCheckFails"),
        settings="the spool's `--max-bytes` 2 MiB",
    ),
)  # fmt: skip

_KEPT: Line = (
    Drill(
        "a job stays stopped while records come", kafka.unread,
        (Expected("SurecountRetentionNear", "kept", {**_JOB, "topic": "kept.in"}, after_s=300),),
        settings="`retention.ms` 6 min",
    ),
    Drill(
        "records are deleted that a job has not read", kafka.deleted,
        (Expected("SurecountRecordsDeleted", "kept"),),
    ),
)  # fmt: skip

_EDGE: Line = (
    Drill(
        "a topic has a result that no record explains", records.wrong_result,
        # The audit waits for three checkpoints.
        (Expected("SurecountBooksDoNotBalance", "edge", after_s=60, ends_after_s=120),),
    ),
    Drill(
        "a byte of a spool's file changes", outside.spool_damaged,
        (Expected("SurecountSpoolDamaged", "edge", after_s=10, seen_by="scrape"),),
    ),
    Drill(
        "an event is larger than its topic allows", outside.event_too_large,
        (Expected("SurecountSpoolPutAside", "edge", after_s=10, seen_by="scrape"),),
    ),
    Drill(
        "a spool is killed", outside.spool_killed,
        (Expected("SurecountSpoolSilent", "edge", after_s=30, seen_by="costly"),),
        also=("SurecountCheckFails",),
    ),
)  # fmt: skip

_SINGLE = (
    Drill(
        "the clock of one producer of two goes back by 20 min", records.clock_back,
        (
            Expected("SurecountWindowsWait", "clocks", after_s=112, ends_after_s=30),
            Expected("SurecountResultsStale", "clocks", _JOB, after_s=300),
        ),
        settings="`source.idle_after` 10 s, `source.max_ahead` 1 s",
    ),
    Drill(
        "the clocks of a TaskManager and a producer are 10 min ahead", records.clocks_ahead,
        (Expected("SurecountWatermarkInFuture", "ahead", _JOB),),
    ),
    Drill(
        "a producer sends 20,000 records that are no JSON", records.poison,
        (
            Expected("SurecountSharesJump", "storage", {**_JOB, "kind": "rejected"}, ends_after_s=330),
            Expected("SurecountRejectsOpen", "storage", after_s=120, ends_after_s=120),
        ),
        settings="`checkpoint.interval` 2 min",
    ),
    Drill(
        "records come faster than a slow decode function takes them", jobs.slow,
        (Expected("SurecountFallsBehind", "slow", _JOB, after_s=60, ends_after_s=60),),
    ),
    Drill(
        "another program locks the SQLite file of a view", outside.database_locked,
        (
            Expected("SurecountViewStoreDown", "edge", {"store": "primary"}, after_s=30, ends_after_s=20),
            Expected("SurecountViewStale", "edge", after_s=300, ends_after_s=20),
        ),
    ),
    Drill(
        "the continuous audit has ended", outside.audit_ended,
        (Expected("SurecountAuditStale", "clocks", after_s=310, ends_after_s=60),),
    ),
    Drill(
        "a producer leaves a transaction open", kafka.left_open,
        (Expected("SurecountReadersBlocked", "watched", _KAFKA, after_s=11, seen_by="costly"),),
        settings="`checkpoint.timeout` 10 s, `sink.transaction_timeout` 2 min, `--every` 5 s",
    ),
    Drill(
        "someone changes the timestamps of results", kafka.wrong_setting,
        (Expected("SurecountCheckFails", "watched", {"check": "outputs"}),),
    ),
    Drill(
        "someone sets a retention on the journal", journal.retention_set,
        (Expected("SurecountJournalAtRisk", "journaled", {"check": "journal_topics"}),),
    ),
    Drill(
        "a recount leaves windows open, which then close", journal.recounted_early,
        (Expected("SurecountAdjustmentsDue", "amended", after_s=12),),
    ),
    Drill(
        "the run ledger cannot be read", outside.ledger_unreadable,
        (Expected("SurecountCheckUnknown", "watched", {"check": "running"}),),
    ),
    Drill(
        "the newest backup is 8 days old", outside.backup_old,
        (Expected("SurecountBackupOld", "watched", seen_by="costly"),),
        settings="`--every` 5 s",
    ),
    Drill(
        "the monitor waits for a file forever", outside.file_hangs,
        (Expected("SurecountMonitorStale", "hanging", after_s=150),),
    ),
    Drill(
        "`surecount monitor` has ended", outside.monitor_killed,
        (Expected("SurecountMonitorSilent", "lone", seen_by="scrape", ends_after_s=20),),
    ),
)  # fmt: skip

LINES: tuple[Line, ...] = (_SINKS, _STORAGE, _WEST, _KEPT, _EDGE, *((drill,) for drill in _SINGLE))
"""All drills. Lines run at once, since they do not disturb each other."""


def names(lines: Sequence[Line]) -> list[str]:
    """The alerts that some drills raise."""
    return [one.name for line in lines for drill in line for one in drill.raises]


def chosen(only: Collection[str]) -> tuple[Line, ...]:
    """The drills of some alerts. A drill does not wait for its other alerts."""
    return tuple(line for line in (_only(line, only) for line in LINES) if line)


def _only(line: Line, only: Collection[str]) -> Line:
    found = []
    for drill in line:
        wanted = tuple(one for one in drill.raises if one.name in only)
        others = tuple(one.name for one in drill.raises if one.name not in only)
        if wanted:
            found.append(replace(drill, raises=wanted, also=(*drill.also, *others)))
    return tuple(found)
