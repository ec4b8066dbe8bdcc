"""Prove relays and ingest: read the raw topics, then the outputs of these jobs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from itertools import product
from typing import TYPE_CHECKING

import numpy as np
from confluent_kafka import Message

from surecount._util import clock
from surecount._util.garbage import rare_garbage_collection
from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.differences import Differences
from surecount.audit.books.report import Report
from surecount.audit.dedup.events import CLEAN, DUPLICATES, EVENTS, REJECTS, EventJudge, PathwayAccounts, TimedAccounts
from surecount.audit.dedup.held_ids import earlier_horizons, held_from, near_rule
from surecount.audit.dedup.ingest import RAW, OriginJudge, RawVerdicts
from surecount.audit.dedup.markers import Markers
from surecount.audit.outputs.contents import headers_of
from surecount.audit.outputs.copies import contents_of, header_columns, timestamps_of
from surecount.audit.outputs.given_up import given_up_notes
from surecount.audit.outputs.offsets.beginnings import Beginnings, Deleted
from surecount.audit.outputs.offsets.deleted_records import deletion_notes, judge_unread
from surecount.audit.outputs.offsets.origins import Origins, PathwayPartitions
from surecount.audit.outputs.results import MalformedError
from surecount.audit.outputs.written import malformed
from surecount.audit.proofs.copies.check import CopyCheck
from surecount.audit.proofs.copies.earlier import EarlierRecords
from surecount.audit.proofs.intake import CopyIntake, RawIntake
from surecount.audit.proofs.relay import is_replayed, judge_copies
from surecount.audit.records.event_times import MAX_EVENT_TIME_MS
from surecount.audit.records.plans import plan
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.scratch.spill import Rows, Spill, rows_of
from surecount.audit.subtotals.timeline import finest_starts
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import (
    NO_EVIDENCE,
    NO_READ_TIMES,
    UNKNOWN_READ_TIME,
    Evidence,
    ReadTime,
    first_appended,
    trimmed,
)
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_journal
from surecount.history.log import KafkaLog, OnProgress, Reader
from surecount.history.scope import Scope
from surecount.history.versions import ConfigVersion
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.config import Kafka, Pathway, Pipeline

OpenReader = Callable[["Kafka", Ranges], Reader]

_RELAYED = np.dtype([("origin", "<u8"), ("content", "<u8")])


class Earlier:
    """What earlier steps of a continuous audit know of ingest. This class knows nothing.

    ``read`` are the partitions that they have read up to the cut's begin. ``reached`` are the watermarks of clean ones.
    """

    has_ids = False
    scale = 1
    """That of the spill by id."""

    def __init__(self) -> None:
        self.pathway_partitions = PathwayPartitions()
        self.read: frozenset[TopicPartition] = frozenset()
        self.reached: dict[TopicPartition, int] = {}

    def deleted(self, since_then: Deleted) -> Deleted:
        """Add what was deleted before they could read it."""
        return since_then

    def joined(self, events: Rows, markers: Markers) -> Rows:  # noqa: ARG002
        """Add their clean records of some events."""
        return events


class Upstream:
    """Proves the jobs before the aggregate job. Tests pass their own ``open_reader``, and ``journal``."""

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion] = (),
        evidence: Evidence = NO_EVIDENCE,
        *,
        timeout_s: float,
        on_progress: OnProgress | None = None,
        open_reader: OpenReader | None = None,
        journal: Journal | None = None,
        copies: CopyQuestion | None = None,
    ) -> None:
        self.last_raw: dict[TopicPartition, Message] = {}
        """The last record that :meth:`ingest` has read of each raw partition."""
        self._copies = copies
        self._journal = journal
        self._has_kafka = open_reader is None
        self._pipeline = pipeline
        self._evidence = evidence
        self._versions = versions or [ConfigVersion(pipeline, is_recorded=False)]
        self._timeout_s = timeout_s
        self._on_progress = on_progress
        self._open_reader = open_reader or (lambda kafka, ranges: KafkaLog(kafka, timeout_s=timeout_s).reader(ranges))

    def ingest(
        self,
        cut: Cut,
        clean_read: Mapping[TopicPartition, ReadTime] = NO_READ_TIMES,
        since_ms: int = NEVER,
        earlier: Earlier | None = None,
        books_of: Scope | None = None,
    ) -> Report:
        """Judge ingest. ``clean_read`` tells when the aggregate job had read the clean topic's deleted records.

        If the cut skips records, events before ``since_ms`` may have their clean records there, or in ``earlier``.
        With ``books_of``, the books have only the records of that scope.
        """
        began = clock.monotonic()
        self._pipeline = self._pipeline.with_found(topic for topic, _ in cut.sources)
        pipeline, differences, earlier = self._pipeline, Differences(), earlier or Earlier()
        raw, accounts = RawVerdicts(earlier.pathway_partitions), PathwayAccounts(earlier.pathway_partitions)
        of_range = None
        if books_of is not None:
            of_range = TimedAccounts(earlier.pathway_partitions, partial(self._are_in, books_of))
        beginnings = self._beginnings(cut, raw.pathway_partitions, earlier)
        id_fields = (version.pipeline.source.id_fields for version in self._versions)
        with ExitStack() as files:
            by_origin = files.enter_context(closing(Spill("origin")))
            by_id = files.enter_context(closing(Spill("id", scale=earlier.scale)))
            add_events = partial(by_id.add, "events")
            journal = self._journal_after_cut()
            markers = Markers(journal, pipeline.topics.replay, id_fields, add_events)
            check, before = None, None
            if self._copies is not None:
                check = CopyCheck(self._copies, pipeline, self._versions, journal, by_id, raw.pathway_partitions)
            if self._copies is not None and self._has_kafka:
                before = files.enter_context(closing(EarlierRecords(self._copies, pipeline, self._versions, cut)))
            intake = RawIntake(
                pipeline, self._versions, raw, by_origin, beginnings, differences, markers, check, before, of_range
            )

            def take_raw(run: Run) -> None:
                if run.messages:
                    self.last_raw[run.topic_partition] = run.messages[-1]
                intake.take(run)

            self._read(pipeline.kafka, cut, take_raw)
            log = KafkaLog(pipeline.kafka, timeout_s=self._timeout_s) if self._has_kafka else None
            for difference in markers.checked(cut.sources, log):
                differences.add(difference)
            events = EventJudge(
                accounts, differences, self._versions[-1].pipeline.source.horizon,
                pipeline.topics.duplicates is not None, earlier.deleted(self._deleted(cut, clean_read, beginnings)),
                held_from(self._versions, cut.at_ms), earlier_horizons(self._versions, cut.at_ms), since_ms,
                np.fromiter(markers.void_ids(), np.uint64), near_rule=near_rule(self._versions, cut.at_ms),
                of_range=of_range,
            )  # fmt: skip
            copies = CopyIntake(pipeline, intake, earlier.reached, remembers=events.held_from is not None)
            self._read(pipeline.kafka, cut, copies.take, outputs=True)

            too_late = np.fromiter(markers.too_late(one.begin for one in self._versions), np.uint64)
            for part in by_origin.parts():
                judge = OriginJudge(raw, part.get("raw", np.zeros(0, RAW)), events)
                accepted = _match(judge, part, [*copies.reasons], too_late, of_range)
                add_events(accepted)
                if check is not None and before is not None and "early" in part:
                    before.add_clean_to(check, accepted.compress(judge.lacks(accepted["origin"])))
            by_origin.close()
            if check is not None and before is not None:
                before.add_deleted_to(check)
            for part in by_id.parts():
                if "events" in part:
                    events.judge(earlier.joined(part["events"], markers))
                if check is not None:
                    check.compare(part, part.get("events"), events.void)
            books = accounts.books(pathway.name for pathway in pipeline.pathways)
            copy_books = None
            if check is not None and before is not None:
                copy_books = before.books(check, events.void, books.total, self._timeout_s)
            elif check is not None:
                copy_books = check.books(cut, books.total, self._timeout_s)

        by_reason = raw.by_reason
        if of_range is not None and books.balanced:  # otherwise, the books of all records show what is wrong
            books, by_reason = of_range.accounts.books(books.pathways), of_range.reasons
        own = [*pipeline.copies, pipeline.topics.replay]
        unread, notes = judge_unread(cut.unread, cut.sources, intake.records, own)
        notes = [*cut.notes, *notes, *events.notes()]
        return Report(
            pipeline=pipeline.name,
            books=(),
            differences=(*unread, *differences.named),
            difference_count=differences.count + len(unread),
            rejected_by_reason=+by_reason,
            notes=(*notes, *given_up_notes(raw.given_up)),
            seconds=clock.monotonic() - began,
            ingest=books,
            copies=copy_books,
        )

    def _are_in(self, scope: Scope, times: Ints) -> Mask:
        """Whether a scope has the shortest window of each time."""
        windows = [*map(windows_of, plan(self._versions[-1].pipeline.spec()))]
        is_in_scope: Mask = scope.has(finest_starts(windows, np.clip(times, 0, MAX_EVENT_TIME_MS)))
        return is_in_scope

    def _journal_after_cut(self) -> Journal:
        """The journal, read after the cut, so that it has the entry of each marker before the cut."""
        if self._journal is None and self._has_kafka and self._pipeline.source.event_id is not None:
            return read_journal(self._pipeline, if_allowed=True)
        return self._journal or Journal()

    def _beginnings(self, cut: Cut, pathway_partitions: PathwayPartitions, earlier: Earlier) -> Beginnings:
        pathways, relayed = self._pipeline.ingested_topics, dict[str, set[int]]()
        beginnings = Beginnings(pathway_partitions, relayed)
        # Retention does not delete from the replay topic, and the origins of its records are in the other topics.
        for topic, partition in (at for at in trimmed(cut.sources) - earlier.read if at[0] in pathways):
            pathway = pathways[topic]
            if self._pipeline.is_relayed(pathway):
                relayed.setdefault(pathway.name, set()).add(partition)
            else:
                begin, _ = cut.sources[topic, partition]
                beginnings.set_start(pathway_partitions.first(pathway.name, topic, partition), begin)
        return beginnings

    def _deleted(self, cut: Cut, clean_read: Mapping[TopicPartition, ReadTime], raw: Beginnings) -> Deleted:
        """Find out which raw records and outputs may be deleted.

        Copies of an event may be later than its clean record by up to the horizon, in event time.
        """
        topics, kafka = self._pipeline.topics, self._pipeline.kafka
        since = first_appended(cut, lambda ranges: self._open_reader(kafka, ranges))
        if topics.clean in since:
            cleans = [
                topic_partition
                for topic_partition in trimmed(cut.outputs) - cut.skipped
                if topic_partition[0] == topics.clean
            ]
            since[topics.clean] = max(clean_read.get(p, UNKNOWN_READ_TIME).before(cut.outputs[p][0]) for p in cleans)
        latest = {topic: self._evidence.latest(at_ms) for topic, at_ms in since.items()}
        horizon_ms: int = max(version.pipeline.source.horizon for version in self._versions)
        return Deleted(
            raw=raw,
            clean=latest[topics.clean] + horizon_ms if topics.clean in latest else NEVER,
            rejects=latest.get(topics.rejects, NEVER),
            duplicates=latest.get(topics.duplicates or "", NEVER),
        )

    def relay(self, pathway: Pathway, cut: Cut) -> Report:
        """Judge a pathway's relay."""
        began = clock.monotonic()
        pipeline, differences, pathway_partitions = self._pipeline, Differences(), PathwayPartitions()
        read: Counter[str] = Counter()
        beginnings, copies = (
            Beginnings(pathway_partitions),
            Beginnings(pathway_partitions, {pathway.name: _trimmed_partitions(cut.outputs)}),
        )
        for topic, partition in trimmed(cut.sources):
            beginnings.set_start(
                pathway_partitions.first(pathway.name, topic, partition), cut.sources[topic, partition][0]
            )

        def take_raw(run: Run) -> None:
            first, messages = pathway_partitions.first(pathway.name, *run.topic_partition), run.messages
            read[run.topic_partition[0]] += len(messages)
            contents = contents_of(messages, timestamps_of(messages), header_columns(messages), are_copies=False)
            origins = [first + offset_of(message) for message in messages]
            spill.add("raw", rows_of(_RELAYED, len(messages), origin=origins, content=contents))

        def take_copies(run: Run) -> None:
            origins, messages = [], []
            for message in run.messages:
                try:
                    if not is_replayed(headers := headers_of(message)):
                        origins.append(pathway_partitions.relayed(pathway.name, headers))
                        messages.append(message)
                except MalformedError as error:
                    differences.add(malformed(message, error))
            copies.add_copies(pathway.name, run.topic_partition[1], np.array(origins, np.uint64))
            contents = contents_of(messages, timestamps_of(messages), None, are_copies=True)
            spill.add("copies", rows_of(_RELAYED, len(messages), origin=origins, content=contents))

        before_cut = outputs_deleted = 0
        with closing(Spill("origin")) as spill:
            self._read(pipeline.kafka_of(pathway), cut, take_raw)
            self._read(pipeline.kafka, cut, take_copies, outputs=True)
            for part in spill.parts():
                raw, found = (part.get(table, np.zeros(0, _RELAYED)) for table in ("raw", "copies"))
                is_before = beginnings.deleted(found["origin"])
                before_cut += int(is_before.sum())
                outputs_deleted += judge_copies(raw, found[~is_before], copies, pathway_partitions, differences)
        unread, notes = judge_unread(cut.unread, cut.sources, read, own=())
        if trimmed({**cut.sources, **cut.outputs}) - cut.skipped:
            notes += deletion_notes(f"relay of pathway {pathway.name}", before_cut, outputs_deleted)
        return Report(
            pipeline=pipeline.name,
            books=(),
            differences=(*unread, *differences.named),
            difference_count=differences.count + len(unread),
            rejected_by_reason={},
            notes=(*cut.notes, *notes),
            seconds=clock.monotonic() - began,
        )

    def _read(self, kafka: Kafka, cut: Cut, take: Callable[[Run], object], *, outputs: bool = False) -> None:
        """Read the sources of a cut, or after them its ``outputs``."""
        sizes = [sum(end - begin for begin, end in ranges.values()) for ranges in (cut.sources, cut.outputs)]
        ranges, done = (cut.outputs, sizes[0]) if outputs else (cut.sources, 0)
        with rare_garbage_collection(), self._open_reader(kafka, ranges) as reader:
            while not reader.done:
                for run in reader.poll():
                    take(run)
                if self._on_progress is not None:
                    self._on_progress(done + reader.offsets_read, sum(sizes))


def _match(
    judge: OriginJudge,
    part: Mapping[str, Rows],
    reasons: Sequence[str],
    too_late: Origins,
    of_range: TimedAccounts | None,
) -> Rows:
    """Match the outputs of some origins. Returns the accepted records; clean ones stand in for unread raw ones."""
    stand_ins = []
    # Clean comes first. A record that is also in a second topic is then reported for that topic.
    for topic, table in product((CLEAN, REJECTS, DUPLICATES), ("early", "outputs")):
        if table not in part or not len(rows := part[table][part[table]["found"] == topic]):
            continue
        if table == "early":
            is_before = judge.lacks(rows["origin"])  # another partition of a relay topic may still have the record
            before, rows = rows[is_before], rows[~is_before]
            judge.find_before_cut(topic, before["origin"])
            if topic == CLEAN and of_range is not None:
                of_range.add("clean", before["origin"], before["time"])
                of_range.add("before_cut", before["origin"], before["time"])
            if topic == CLEAN:
                names = ("id", "check", "time", "watermark", "origin", "found", "replayed")
                stand_ins.append(rows_of(EVENTS, len(before), **{name: before[name] for name in names}))
        judge.find(topic, rows, reasons)
    judge.find_void(too_late)
    accepted = judge.close()
    return np.concatenate([accepted, *stand_ins]) if stand_ins else accepted


def _trimmed_partitions(ranges: Ranges) -> list[int]:
    """The partitions of one topic that have lost their beginning."""
    return [partition for _, partition in trimmed(ranges)]
