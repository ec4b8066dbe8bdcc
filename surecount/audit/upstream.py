"""Recount relays and ingest: read the raw topics, then the outputs of these jobs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from operator import itemgetter
from typing import TYPE_CHECKING

import numpy as np
from confluent_kafka import Message

from surecount import clock
from surecount.audit.books.differences import Differences
from surecount.audit.books.report import Report
from surecount.audit.held_ids import earlier_horizons, held_from
from surecount.audit.ingest import BEYOND_HORIZON, IngestJudge, RawRecords
from surecount.audit.markers import Markers, id_digest
from surecount.audit.offsets.beginnings import Beginnings, Deleted
from surecount.audit.offsets.deleted_records import deletion_notes, judge_unread
from surecount.audit.offsets.matching import Columns
from surecount.audit.offsets.origins import PathwayPartitions
from surecount.audit.outputs.contents import (
    PREFIX,
    Headers,
    content,
    envelope_size,
    header_ms,
    headers_of,
    output_content,
)
from surecount.audit.outputs.given_up import given_up_notes
from surecount.audit.outputs.results import MalformedError
from surecount.audit.outputs.written import OutputIntake, malformed
from surecount.audit.records.rules import FILTERED, MAX_ENVELOPE_BYTES, Envelope, Row
from surecount.audit.records.sizes import may_exceed_copy
from surecount.audit.records.times import NEVER
from surecount.audit.records.truth import Truth
from surecount.audit.relay import RelayJudge, is_replayed
from surecount.config import format_duration
from surecount.garbage import rare_garbage_collection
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
from surecount.history.log import KafkaLog, OnProgress, Reader
from surecount.history.versions import ConfigVersion, ConfigVersions
from surecount.journal.log import Journal
from surecount.journal.reading import read_journal
from surecount.kafka import topics as kafka_topics
from surecount.kafka.alignment import Run
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import Ranges, offset_of

if TYPE_CHECKING:
    from surecount.config import Kafka, Pathway, Pipeline

OpenReader = Callable[["Kafka", Ranges], Reader]

_SIZE, _OMITTED = f"{PREFIX}size", f"{PREFIX}omitted"
_TIMESTAMP = f"{PREFIX}timestamp"


class Upstream:
    """Recounts the jobs before the aggregate job. Tests pass their own ``open_reader``, and ``journal``."""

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
    ) -> None:
        self._journal = journal
        self._has_kafka = open_reader is None
        self._pipeline = pipeline
        self._evidence = evidence
        self._versions = versions or [ConfigVersion(pipeline, is_recorded=False)]
        self._timeout_s = timeout_s
        self._on_progress = on_progress
        self._open_reader = open_reader or (lambda kafka, ranges: KafkaLog(kafka, timeout_s=timeout_s).reader(ranges))

    def ingest(self, cut: Cut, clean_read: Mapping[TopicPartition, ReadTime] = NO_READ_TIMES) -> Report:
        """Judge ingest. ``clean_read`` tells when the aggregate job had read the clean topic's deleted records."""
        began = clock.monotonic()
        self._pipeline = self._pipeline.with_found(topic for topic, _ in cut.sources)
        pipeline, differences, pathway_partitions = self._pipeline, Differences(), PathwayPartitions()
        raw, beginnings = RawRecords(pathway_partitions), self._beginnings(cut, pathway_partitions)
        progress = self._progress(cut)
        id_fields = (version.pipeline.source.id_fields for version in self._versions)
        markers = Markers(self._journal_after_cut(), pipeline.topics.replay, id_fields)
        raw_intake = _RawIntake(pipeline, self._versions, raw, beginnings, differences, markers)
        self._read(pipeline.kafka, cut.sources, raw_intake.take, progress)
        self._check_markers(markers, cut, differences)
        horizon_ms: int = self._versions[-1].pipeline.source.horizon
        has_duplicates_topic = pipeline.topics.duplicates is not None
        judge = IngestJudge(
            raw,
            differences,
            horizon_ms=horizon_ms,
            has_duplicates_topic=has_duplicates_topic,
            deleted=self._deleted(cut, clean_read, beginnings),
            held_from=held_from(self._versions, cut.at_ms),
            earlier_horizons=earlier_horizons(self._versions, cut.at_ms),
        )
        take = OutputIntake(pipeline, judge, raw_intake, pathway_partitions, differences).take
        # Clean is read first. A record that is also in a second topic is then reported for that topic.
        for topic in dict.fromkeys(topic for topic, _ in cut.outputs):
            ranges = {
                topic_partition: offsets
                for topic_partition, offsets in cut.outputs.items()
                if topic_partition[0] == topic
            }
            self._read(pipeline.kafka, ranges, take, progress)
        judge.find_void(markers.void_ids(), markers.too_late(version.begin for version in self._versions))
        books = judge.close(pathway.name for pathway in pipeline.pathways)
        own = [*pipeline.copies, pipeline.topics.replay]
        unread, notes = judge_unread(cut.unread, cut.sources, raw_intake.records, own)
        notes = [*cut.notes, *notes]
        if judge.counted_again:
            how = "" if judge.held_from is None else " with another event time"
            notes.append(
                f"{judge.counted_again:,} events count again: they were sent again{how} beyond the horizon of"
                f" {format_duration(horizon_ms)}, or replayed"
            )
        by_reason = raw.by_reason + Counter({BEYOND_HORIZON: judge.beyond_horizon})
        for reason, _, verdict in judge.given_up:
            by_reason[reason] += 1
            if isinstance(verdict, str):
                by_reason[verdict] -= 1
        notes += given_up_notes(judge.given_up)
        return Report(
            pipeline=pipeline.name,
            books=(),
            differences=(*unread, *differences.named),
            difference_count=differences.count + len(unread),
            rejected_by_reason=+by_reason,
            notes=tuple(notes),
            seconds=clock.monotonic() - began,
            ingest=books,
        )

    def _journal_after_cut(self) -> Journal:
        """The journal, read after the cut, so that it has the entry of each marker before the cut."""
        if self._journal is None and self._has_kafka and self._pipeline.source.event_id is not None:
            return read_journal(self._pipeline, if_allowed=True)
        return self._journal or Journal()

    def _check_markers(self, markers: Markers, cut: Cut, differences: Differences) -> None:
        kafka, begins = self._pipeline.kafka, {at: begin for at, (begin, _) in cut.sources.items()}
        if self._has_kafka and markers.missing(begins):  # ingest may not have come to them yet
            present = kafka_topics.offsets(kafka, [self._pipeline.topics.replay])
            rest = {at: (cut.sources.get(at, (begin, begin))[1], end) for at, (begin, end) in present.items()}
            self._read(kafka, rest, partial(markers.without, is_unread=True), lambda _: None)
        for difference in markers.differences(begins):
            differences.add(difference)

    def _beginnings(self, cut: Cut, pathway_partitions: PathwayPartitions) -> Beginnings:
        pathways, relayed = self._pipeline.ingested_topics, dict[str, set[int]]()
        beginnings = Beginnings(pathway_partitions, relayed)
        # Retention does not delete from the replay topic, and the origins of its records are in the other topics.
        for topic, partition in (
            topic_partition for topic_partition in trimmed(cut.sources) if topic_partition[0] in pathways
        ):
            pathway = pathways[topic]
            if self._pipeline.is_relayed(pathway):
                relayed.setdefault(pathway.name, set()).add(partition)
            else:
                begin, _ = cut.sources[topic, partition]
                beginnings.set_start(pathway_partitions.first(pathway.name, topic, partition), begin)
        return beginnings

    def _deleted(self, cut: Cut, clean_read: Mapping[TopicPartition, ReadTime], raw: Beginnings) -> Deleted:
        """Find out which raw records and outputs may be deleted.

        Copies of an event may be later than its clean record by up to the horizon, in event time. Those that
        ``source.remember`` finds beyond it have the same time.
        """
        topics, kafka = self._pipeline.topics, self._pipeline.kafka
        since = first_appended(cut, lambda ranges: self._open_reader(kafka, ranges))
        if topics.clean in since:
            cleans = [topic_partition for topic_partition in trimmed(cut.outputs) if topic_partition[0] == topics.clean]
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
        progress = self._progress(cut)
        raw = Columns(origin="Q", content="Q")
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
            first = pathway_partitions.first(pathway.name, *run.topic_partition)
            read[run.topic_partition[0]] += len(run.messages)
            raw.extend(origin=[first + offset_of(m) for m in run.messages], content=map(_content, run.messages))

        def take_copies(run: Run) -> None:
            origins, contents = [], []
            for message in run.messages:
                headers = headers_of(message)
                if is_replayed(headers):
                    continue
                try:
                    origins.append(pathway_partitions.relayed(pathway.name, headers))
                except MalformedError as error:
                    differences.add(malformed(message, error))
                else:
                    contents.append(output_content(message, message.timestamp()[1], headers))
            copies.add_copies(pathway.name, run.topic_partition[1], np.array(origins, np.uint64))
            judge.find(origins, contents)

        self._read(pipeline.kafka_of(pathway), cut.sources, take_raw, progress)
        judge = RelayJudge(raw, pathway_partitions, differences, beginnings, copies)
        self._read(pipeline.kafka, cut.outputs, take_copies, progress)
        judge.close()
        unread, notes = judge_unread(cut.unread, cut.sources, read, own=())
        notes += deletion_notes(f"relay of pathway {pathway.name}", judge.before_cut, judge.outputs_deleted)
        return Report(
            pipeline=pipeline.name,
            books=(),
            differences=(*unread, *differences.named),
            difference_count=differences.count + len(unread),
            rejected_by_reason={},
            notes=(*cut.notes, *notes),
            seconds=clock.monotonic() - began,
        )

    def _read(
        self, kafka: Kafka, ranges: Ranges, take: Callable[[Run], object], progress: Callable[[int], None]
    ) -> None:
        behind = 0
        with rare_garbage_collection(), self._open_reader(kafka, ranges) as reader:
            while not reader.done:
                for run in reader.poll():
                    take(run)
                progress(reader.offsets_read - behind)
                behind = reader.offsets_read

    def _progress(self, cut: Cut) -> Callable[[int], None]:
        """Make a function that is called with the number of offsets read since its last call."""
        total = sum(end - begin for begin, end in (*cut.sources.values(), *cut.outputs.values()))
        done = 0

        def report(more: int) -> None:
            nonlocal done
            done += more
            if self._on_progress is not None:
                self._on_progress(done, total)

        return report


class _RawIntake:
    """Judges raw records, and collects them for the IngestJudge."""

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion],
        raw: RawRecords,
        beginnings: Beginnings,
        differences: Differences,
        markers: Markers,
    ) -> None:
        self._markers = markers
        self.records: Counter[str] = Counter()
        """The number of records read, by topic."""
        self._beginnings = beginnings
        self._raw = raw
        self._differences = differences
        self._versions = ConfigVersions(versions)
        specs = [version.pipeline.spec() for version in versions]
        self._truths = [Truth(pipeline, spec=spec) for spec in specs]
        self._limits = [one.limit_of(one.pipeline.topics.clean, one.pipeline.topics.duplicates) for one in versions]
        self._event_ids = [_event_id(truth) if truth.spec.event_id else None for truth in self._truths]
        ingested = pipeline.ingested_topics
        self._replay = pipeline.topics.replay
        self._relayed = {topic for topic, pathway in ingested.items() if pipeline.is_relayed(pathway)}
        self._pathways = {self._replay: "", **{topic: pathway.name for topic, pathway in ingested.items()}}

    def take(self, run: Run) -> None:
        if run.topic_partition[0] == self._replay:
            run = Run(run.topic_partition, self._markers.without(run))
        for version, part in self._versions.split(run) if run.messages else ():
            self._take(part, version)

    def _take(self, run: Run, version: int) -> None:
        messages = run.messages
        self.records[run.topic_partition[0]] += len(messages)
        headers = list(map(headers_of, messages))
        topic, pathway = run.topic_partition[0], self._pathways[run.topic_partition[0]]
        if topic == self._replay:
            messages, headers, origins = self._with_origins(messages, headers, self._replayed)
            timestamps = list(map(_replayed_ms, messages, headers))
            self._raw.replayed.update(origins)
        else:
            if topic in self._relayed:
                relayed = partial(self._raw.pathway_partitions.relayed, pathway)
                messages, headers, origins = self._with_origins(messages, headers, relayed)
                self._beginnings.add_copies(pathway, run.topic_partition[1], np.array(origins, np.uint64))
            else:
                first = self._raw.pathway_partitions.first(pathway, *run.topic_partition)
                origins = [first + offset_of(message) for message in messages]
            timestamps = list(map(itemgetter(1), map(Message.timestamp, messages)))
        values = list(map(Message.value, messages))
        truth = self._truths[version]
        envelopes = list(map(self._envelope, origins, messages)) if truth.reads_envelopes else []
        verdicts = truth.judge_all(values, timestamps, envelopes)
        self._raw.too_large.update(
            origin
            for origin, message, given in zip(origins, messages, headers, strict=True)
            if envelope_size(message) > MAX_ENVELOPE_BYTES
            or (topic in self._relayed and (_SIZE in given or _OMITTED in given))
        )
        if (limit := self._limits[version]) is not None:
            self._raw.too_large.update(
                origin for origin, message in zip(origins, messages, strict=True) if may_exceed_copy(message, limit)
            )
        # Only a relay topic's headers are trusted. Elsewhere any producer may set ``surecount.omitted`` or
        # ``surecount.sha256``.
        contents = (
            map(output_content, messages, timestamps, headers)
            if topic in self._relayed
            else map(content, map(Message.key, messages), values, timestamps, headers)
        )
        if (event_id := self._event_ids[version]) is None:
            ids = origins
        else:
            ids = [0 if isinstance(verdict, str) or verdict is FILTERED else event_id(verdict) for verdict in verdicts]
            self._markers.note(run.topic_partition, messages, origins, ids)
        self._raw.add(origins, contents, ids, verdicts, timestamps)

    def _envelope(self, origin: int, message: Message) -> Envelope:
        topic, partition = self._raw.pathway_partitions.partition(origin)
        return Envelope(message.key(), headers_of(message), topic, partition, envelope_size(message))

    def event_of(self, origin: int, message: Message) -> tuple[int, int]:
        """The event's id and time, from a clean record whose raw record is deleted.

        The newest configuration that accepts the record decides.
        """
        for truth, event_id in zip(reversed(self._truths), reversed(self._event_ids), strict=True):
            envelope = self._envelope(origin, message)._replace(size=0)  # ingest has read it, and added headers
            verdict = truth.judge(message.value(), message.timestamp()[1], envelope)
            if not isinstance(verdict, str) and verdict is not FILTERED:
                return origin if event_id is None else event_id(verdict), verdict[0]
        return origin, NEVER

    def _replayed(self, headers: Headers) -> int:
        """The origin of a replayed record, from its headers. Raises MalformedError, for a malformed timestamp too."""
        if _TIMESTAMP in headers:
            header_ms(headers, "timestamp")
        return self._raw.pathway_partitions.stated(headers)

    def _with_origins(
        self, messages: list[Message], headers: list[Headers], origin_of: Callable[[Headers], int]
    ) -> tuple[list[Message], list[Headers], list[int]]:
        """The records with a valid origin, their headers and their origins. All others are reported as malformed."""
        origins: dict[int, int] = {}
        for index, given in enumerate(headers):
            try:
                origins[index] = origin_of(given)
            except MalformedError as error:
                self._differences.add(malformed(messages[index], error))
        return [messages[index] for index in origins], [headers[index] for index in origins], list(origins.values())


def _trimmed_partitions(ranges: Ranges) -> list[int]:
    """The partitions of one topic that have lost their beginning."""
    return [partition for _, partition in trimmed(ranges)]


def _event_id(truth: Truth) -> Callable[[Row], int]:
    """Make a function from an accepted record to a digest of its event id."""
    fields = itemgetter(*map(truth.fields.index, truth.spec.event_id))
    return lambda row: id_digest(fields(row.values))


def _replayed_ms(message: Message, headers: Headers) -> int:
    """The original Kafka timestamp of a replayed record, or that of the replay if the original was not a valid time."""
    return header_ms(headers, "timestamp") if _TIMESTAMP in headers else message.timestamp()[1]


def _content(message: Message) -> int:
    return content(message.key(), message.value(), message.timestamp()[1], headers_of(message))
