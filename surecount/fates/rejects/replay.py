"""Replay rejects: send them to the jobs that rejected them, each exactly once.

Each reason has a consumer group, which commits offsets of the rejects topic in the same transactions that send the
records. So an interrupted replay can continue, and other reasons can be replayed later. Which rejects are sent is
decided before the first write (:mod:`surecount.fates.rejects.replay_plan`).
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount._util.versions import version_of
from surecount._util.wording import agreeing, plural
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.transactional_producer import FENCED, Offsets, Record
from surecount.errors import SurecountError
from surecount.fates.rejects.earlier_replays import EarlierReplays
from surecount.fates.rejects.open_items import OPEN, OpenItems
from surecount.fates.rejects.raw_topics import RawTopics
from surecount.fates.rejects.reading import REASONS, Reject, check_reasons, committed_ranges, no_progress
from surecount.fates.rejects.replay_evidence import Evidence
from surecount.fates.rejects.replay_notes import ReplayNotes
from surecount.fates.rejects.replay_plan import ReplayPlan, is_duplicate
from surecount.fates.rejects.table import RejectTable, Selection
from surecount.fates.rejects.targets import (
    ONLY_WHEN_NAMED,
    LeftOutError,
    Targets,
    check_chosen,
    check_fits,
    key_and_header_bytes,
)
from surecount.history.evidence.input.lost_books import check_journal
from surecount.history.journal.entries import Withhold, encode
from surecount.history.journal.generations import check_current
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided, read_journal
from surecount.history.journal.topics import ensure
from surecount.history.journal.writing import Transaction
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline

_VERSION = 1
"""The version of the committed positions, in their metadata."""

# A chunk is one transaction.
_CHUNK_RECORDS = 2_000
_CHUNK_BYTES = 8 << 20
# max.message.bytes of a topic limits whole batches. A record that is larger than this has its own batch.
_BATCH_BYTES = 16 << 10


@dataclass
class Summary:
    """The number of replayed rejects by reason and topic, and of others by reason and explanation.

    ``withheld`` are the open rejects that no replay sends, by reason, since they could not be checked. ``warnings`` say
    why, and ``recounts`` name the commands that count some of them.
    """

    dry_run: bool = False
    replayed: Counter[tuple[str, str]] = field(default_factory=Counter)
    left_out: Counter[tuple[str, str]] = field(default_factory=Counter)
    warnings: list[str] = field(default_factory=list)
    withheld: Counter[str] = field(default_factory=Counter)
    recounts: list[str] = field(default_factory=list)

    def check_whole(self) -> None:
        """Raise SurecountError if rejects are withheld."""
        if not (number := self.withheld.total()):
            return
        reasons = "".join(f" --reason {reason}" for reason in sorted(self.withheld))
        dismiss = f"write them off with `surecount rejects dismiss PIPELINE --note TEXT{reasons} --from TIME --to TIME`"
        raise SurecountError(
            f"{plural(number, 'rejects')} cannot be replayed, and {agreeing(number, 'are')} still open: "
            + "; ".join(self.warnings),
            f"{'; '.join(self.recounts)}; or {dismiss}" if self.recounts else dismiss,
            exit_code=1,
        )

    @property
    def duplicates(self) -> int:
        """The number of rejects that were left out because their events already count."""
        return sum(n for (_, why), n in self.left_out.items() if is_duplicate(why))

    def to_dict(self) -> dict[str, Any]:
        """Convert to the JSON object of ``--json``."""
        return {
            "dry_run": self.dry_run,
            "replayed": [{"reason": r, "topic": topic, "count": n} for (r, topic), n in sorted(self.replayed.items())],
            "left_out": [{"reason": r, "why": why, "count": n} for (r, why), n in sorted(self.left_out.items())],
            "duplicates": self.duplicates,
            "withheld": self.withheld.total(),
            "warnings": self.warnings,
        }

    def __str__(self) -> str:
        done = "would be replayed" if self.dry_run else "replayed"
        lines = [f"{self.replayed.total():,} {done}" if self.replayed else "nothing to replay"]
        lines += [f"  {n:,} {reason} to {topic}" for (reason, topic), n in sorted(self.replayed.items())]
        if self.left_out:
            duplicates = f", {self.duplicates:,} of them as duplicates" if self.duplicates else ""
            lines.append(f"{self.left_out.total():,} left out{duplicates}")
        lines += [f"  {n:,} {reason or 'without reason'}: {why}" for (reason, why), n in sorted(self.left_out.items())]
        return "\n".join(lines)


def replay(
    pipeline: Pipeline,
    named: Collection[str] = (),
    *,
    dry_run: bool = False,
    forgotten: str | None = None,
    on_progress: OnProgress = no_progress,
    history: History | None = None,
) -> Summary:
    """Replay the rejects that are in the topic now; each is sent once, also after an interruption.

    With ingest, this reads the clean topic from the oldest of their events on, and leaves out the events that it has.
    With inline deduplication it reads the raw topics, and ``history`` tells by which rules their records have counted.
    It also leaves out void events, those that a recount has counted, and dismissed rejects. What it cannot check, it
    withholds for good; see :meth:`Summary.check_whole`.

    ``named`` are the reasons to replay; by default all except those of ``ONLY_WHEN_NAMED``. ``forgotten`` ("skip" or
    "send") is what to do if Kafka no longer knows whether a reject was replayed; None is an error then. Raise
    SurecountError if the replay ends early. It can be continued.
    """
    check_reasons(named)
    targets = Targets(with_topics := resolved(pipeline), RawTopics(with_topics))
    partitions = Counter(topic for topic, _ in topics.offsets(pipeline.kafka, targets.topics))
    described = topics.describe(Admin(pipeline.kafka), targets.topics).topics
    codec = str(pipeline.kafka.properties.get("compression.type", "lz4"))
    summary = Summary(dry_run)
    try:
        transaction = None if dry_run else Transaction(pipeline, batch_bytes=_BATCH_BYTES)
        if transaction is not None:  # before offsets are read: this aborts the open transaction of an earlier replay
            with _as_surecount_error(transaction):
                transaction.producer.connect()
        # From here on, a recount or void can commit only by ending this replay: they share the transactional id.
        journal = read_journal(pipeline, if_allowed=True) if dry_run else read_decided(pipeline)
        check_current(pipeline, journal)
        ranges = committed_ranges(pipeline)
        earlier = EarlierReplays(pipeline, journal, history, ranges)
        evidence = Evidence(pipeline, clock.now_ms(), forgotten, earlier.have_passed)
        positions = _Positions(pipeline, ranges, evidence, settled=not dry_run)

        def record_of(reject: Reject) -> Record:
            check_chosen(reject, named)
            record = targets.record(reject, partitions)
            positions.check(reject, record.topic)
            check_fits(record, described[record.topic], codec)
            return record

        with RejectTable(pipeline, journal, history or {}, on_progress) as table:
            plan = ReplayPlan(table, ranges, record_of)
            plan.decide()
            _withhold(pipeline, journal, plan, transaction, summary)
            if plan.has_earlier:
                _add_earlier_withheld(pipeline, journal, named, history, summary)
            for chunk in _chunks(plan, record_of, summary):
                chunk.send(transaction, positions, summary)
        if transaction is not None and summary.replayed and not pipeline.deduplicates:
            _note(pipeline, earlier.notes, summary, positions, transaction)
    except SurecountError as error:
        raise SurecountError(
            f"{error.message}\nat least {plural(summary.replayed.total(), 'rejects were')} replayed before that",
            error.hint or "remove the cause, and run the same command again: it replays the rest",
            exit_code=1,
        ) from error
    return summary


def _withhold(
    pipeline: Pipeline, journal: Journal, plan: ReplayPlan, transaction: Transaction | None, summary: Summary
) -> None:
    """Commit the entry for what the plan withholds, before any offset moves past these rejects."""
    if not plan.withheld.counts:
        return
    summary.withheld.update(plan.withheld.counts)
    summary.warnings += sorted(plan.whys)
    summary.recounts += plan.recounts
    if transaction is None:
        return
    check_journal(pipeline, journal)
    entry = plan.withheld.entry(Withhold, journal, "; ".join(sorted(plan.whys)))
    topic = pipeline.journal_topics.journal
    ensure(pipeline, [topic])
    with _as_surecount_error(transaction):
        transaction.commit([Record(topic, encode(entry), entry.id.encode(), partition=0)], [])


def _note(
    pipeline: Pipeline, notes: ReplayNotes, summary: Summary, positions: _Positions, transaction: Transaction
) -> None:
    """Commit the entry of a replay. No other command has written since it began, but it may have withheld rejects."""
    topic = pipeline.journal_topics.journal
    if (journal := read_decided(pipeline)).is_hidden:  # this user's replays are known only by their copies
        return
    check_journal(pipeline, journal)
    counts = Counter[str]()
    for (reason, _), number in summary.replayed.items():
        counts[reason] += number
    entry = notes.next_entry(journal, counts, positions.passed)
    ensure(pipeline, [topic])
    with _as_surecount_error(transaction):
        transaction.commit([Record(topic, encode(entry), entry.id.encode(), partition=0)], [])


def _add_earlier_withheld(
    pipeline: Pipeline, journal: Journal, named: Collection[str], history: History | None, summary: Summary
) -> None:
    """Count the chosen rejects that earlier replays have withheld, and that are still open."""
    notes = {entry.number: entry.note for entry in journal.of_rejects}
    query = f"SELECT withheld, reason, count(*) {OPEN} AND withheld NOT NULL GROUP BY ALL ORDER BY ALL"
    chosen = Selection(reasons=named or REASONS - ONLY_WHEN_NAMED.keys())
    with OpenItems(pipeline, journal, history).decided(chosen) as table:
        for entry, reason, number in table.database.rows(query) if table else ():
            summary.withheld[reason] += number
            if notes[entry] not in summary.warnings:
                summary.warnings.append(notes[entry])


def _chunks(plan: ReplayPlan, record_of: Callable[[Reject], Record], summary: Summary) -> Iterator[_Chunk]:
    """Group the rejects to replay into chunks, and count the others in ``summary``."""
    chunk = _Chunk()
    for reject, left_out in plan.rejects():
        if left_out:
            summary.left_out[reject.reason, left_out.why] += 1
            if left_out.is_final:
                chunk.skip(reject)
            continue
        try:
            chunk.add(reject, record_of(reject))
        except LeftOutError as error:
            summary.left_out[reject.reason, str(error)] += 1
        if chunk.is_full:
            yield chunk
            chunk = _Chunk()
    yield chunk


class _Chunk:
    """The rejects of one transaction."""

    def __init__(self) -> None:
        self._ends: dict[str, dict[int, int]] = {}
        self._replayed: Counter[tuple[str, str]] = Counter()
        self._records: list[Record] = []
        self._bytes = 0

    @property
    def is_full(self) -> bool:
        return len(self._records) >= _CHUNK_RECORDS or self._bytes >= _CHUNK_BYTES

    def skip(self, reject: Reject) -> None:
        """Move the offset of its reason past a reject."""
        self._ends.setdefault(reject.reason, {})[reject.partition] = reject.offset + 1

    def add(self, reject: Reject, record: Record) -> None:
        self.skip(reject)
        self._replayed[reject.reason, record.topic] += 1
        self._records.append(record)
        self._bytes += len(record.value or b"") + key_and_header_bytes(record.key, record.headers or ())

    def send(self, transaction: Transaction | None, positions: _Positions, summary: Summary) -> None:
        """Send the records, unless this is a dry run (``transaction`` is None), and count them."""
        if transaction is not None and self._ends:
            with _as_surecount_error(transaction):
                transaction.commit(self._records, positions.at(self._ends))
        summary.replayed.update(self._replayed)


class _Positions:
    """The committed offsets of each reason in the rejects topic; with ``settled``, wait for open transactions."""

    def __init__(self, pipeline: Pipeline, ranges: Ranges, evidence: Evidence, *, settled: bool) -> None:
        self._pipeline = pipeline
        self._evidence = evidence
        self._isolation = "read_committed" if settled else "read_uncommitted"
        self._topic_partitions = [ClientPartition(*topic_partition) for topic_partition in ranges]
        self._known: dict[str, tuple[Any, dict[int, int]]] = {}
        self.passed: dict[str, dict[int, int]] = {}
        """All offsets that :meth:`at` has got."""

    def check(self, reject: Reject, topic: str) -> None:
        """Raise LeftOutError if a reject was replayed or left out before, by committed offset or other evidence."""
        _, offsets = self._of(reject.reason)
        position = offsets.get(reject.partition)
        if self._evidence.was_replayed(reject, topic) if position is None else reject.offset < position:
            raise LeftOutError("was replayed or left out before")

    def at(self, ends: Mapping[str, Mapping[int, int]]) -> Offsets:
        """Return offsets by reason and partition in the form in which they are committed."""
        for reason, offsets in ends.items():
            self.passed.setdefault(reason, {}).update(offsets)
        topic, metadata = self._pipeline.topics.rejects, json.dumps({"version": _VERSION})
        return [
            (self._of(reason)[0], [ClientPartition(topic, *at, metadata) for at in offsets.items()])
            for reason, offsets in ends.items()
        ]

    def _of(self, reason: str) -> tuple[Any, dict[int, int]]:
        """Return the metadata of a reason's consumer group, and its committed offsets by partition."""
        if reason not in self._known:
            self._known[reason] = self._ask(self._pipeline.group_id(f"replay.{reason}"))
        return self._known[reason]

    def _ask(self, group: str) -> tuple[Any, dict[int, int]]:
        kafka = self._pipeline.kafka
        with consumer_groups.consumer_of(kafka, group, self._isolation) as consumer:
            found = consumer_groups.positions(kafka, group, consumer, self._topic_partitions, patient=True)
            return consumer.consumer_group_metadata(), _offsets_of(group, found)


def _offsets_of(group: str, committed: Collection[ClientPartition]) -> dict[int, int]:
    """Return a group's offsets by partition. Raises NewerFormatError."""
    for position in committed:
        with suppress(ValueError):  # 0.1.0, a recovery and Kafka's tools commit no metadata
            version_of(json.loads(position.metadata or ""), _VERSION, f"the position of group {group}")
    return {position.partition: position.offset for position in committed if position.offset >= 0}


@contextmanager
def _as_surecount_error(transaction: Transaction) -> Iterator[None]:
    try:
        yield
    except KafkaException as error:
        why = clients.reason(error)
        if error.args[0].code() in FENCED:
            why = f"another replay has taken over, or a recount, void or close; or this one paused too long ({why})"
        elif transaction.producer.refusal is not None:
            why = f"Kafka refuses a record: {transaction.producer.refusal.str()}"
        raise SurecountError(why) from error
