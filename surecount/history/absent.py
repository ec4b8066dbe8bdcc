"""What is absent is not empty: tell a lost run ledger or journal from one that never had an entry."""

from __future__ import annotations

from typing import Any

from confluent_kafka import Message

from surecount.config import Pipeline
from surecount.config.generations import REBUILD
from surecount.errors import SurecountError
from surecount.flink.rest import Flink
from surecount.flink.run_ledger import Ledger, is_of_a_ledger
from surecount.flink.snapshots import Folders
from surecount.history.log import KafkaLog
from surecount.journal.generations import check_current
from surecount.journal.log import Journal
from surecount.journal.marks import entry_of
from surecount.journal.reading import DamagedError, read_decided
from surecount.kafka import topics
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import where

LEDGER_FIX = f"restore Flink's savepoint folder, or name its cluster with --flink or --dir; if it is lost, {REBUILD}"
JOURNAL_FIX = (
    f"`surecount journal PIPELINE --restore BACKUP` restores it; without a backup, {REBUILD} --accept records_gone"
)
_ENTRY_HEADER = "surecount.entry"


def check_may_amend(pipeline: Pipeline, flink: Flink | None, journal: Journal) -> None:
    """Raise SurecountError unless a recount, void or close would rest on all that came before it."""
    check_current(pipeline, journal)
    if problem := lost_journal(pipeline, journal):
        raise DamagedError(problem, JOURNAL_FIX)
    if flink is not None and (problem := lost_ledger(pipeline, flink)) and not other_writers(flink):
        raise SurecountError(problem, LEDGER_FIX, exit_code=1)


def lost_ledger(pipeline: Pipeline, flink: Flink) -> str | None:
    """Name the outputs of jobs that the run ledger does not know. Raises SurecountError.

    A relay is left out: no number rests on its ledger, and it may run on another cluster.
    """
    savepoints = Folders.of(flink).savepoints
    for job in pipeline.jobs:
        ledger = Ledger(savepoints, job.name)
        if job.is_relay or ledger.known():
            continue
        ends = topics.offsets(pipeline.kafka, topics.existing(pipeline.kafka, job.outputs))
        written = sorted({topic for (topic, _), (_, end) in ends.items() if end})
        if written and not ledger.known():  # the job may have begun meanwhile
            return f"{', '.join(written)}: there are outputs, but the run ledger has no run of {job.name}"
    return None


def other_writers(flink: Flink) -> list[str]:
    """The names of the jobs that surecount has not submitted. Such a job may write outputs, and has no ledger."""
    savepoints = Folders.of(flink).savepoints
    return [
        job.name
        for job in flink.jobs()
        if not (is_of_a_ledger(job.name, job.id) or job.name.endswith(".recount"))
        if "/" in job.name or job.id not in Ledger(savepoints, job.name).known()
    ]


def lost_journal(pipeline: Pipeline, journal: Journal, searched: dict[TopicPartition, int] | None = None) -> str | None:
    """Name a marker or an adjustment, if the journal has no entries. Raises SurecountError.

    ``searched`` are the offsets up to which an earlier call has found none. They are advanced.
    """
    if journal.entries or journal.is_hidden:
        return None
    searched = {} if searched is None else searched
    names = topics.existing(pipeline.kafka, [pipeline.topics.replay, pipeline.topics.corrections])
    log = KafkaLog(pipeline.kafka)
    bounds = log.bounds(topics.offsets(pipeline.kafka, names)) if names else {}
    ranges = {at: (max(low, searched.get(at, 0)), end) for at, (low, end) in bounds.items()}
    for message in log.messages(ranges):
        if (entry := entry_behind(message)) is not None:
            if read_decided(pipeline).entries:  # its transaction has ended a moment ago
                return None
            return f"{where(message)} is of {entry}, but {pipeline.journal_topics.journal} has no entries"
    searched |= {at: end for at, (_, end) in bounds.items()}
    return None


def entry_behind(message: Message) -> str | None:
    """The id of the entry that has written an adjustment or a marker. None for another record."""
    if (value := message.value()) is not None:
        return entry_of(value)
    headers: Any = message.headers() or ()
    entry = dict(headers).get(_ENTRY_HEADER)
    return entry and str(entry.decode(errors="replace"))
