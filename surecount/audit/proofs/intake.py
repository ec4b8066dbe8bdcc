"""Read the input and the outputs of ingest into rows of numbers, which wait in a spill until they are matched."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import compress
from typing import TYPE_CHECKING

import numpy as np
from confluent_kafka import Message

from surecount.audit.books.differences import Differences
from surecount.audit.dedup.arrivals import original_ms
from surecount.audit.dedup.events import CLEAN, DUPLICATES, ID, REJECTS, TimedAccounts, ids_of
from surecount.audit.dedup.ingest import NO_WATERMARK, OUTPUTS, RAW, RawVerdicts
from surecount.audit.dedup.markers import Markers, is_own_replay
from surecount.audit.outputs.contents import PREFIX, Headers, envelope_of, envelope_size, header, header_ms, headers_of
from surecount.audit.outputs.copies import HeaderColumns, contents_of, header_columns, timestamps_of
from surecount.audit.outputs.offsets.beginnings import Beginnings
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins
from surecount.audit.outputs.rejects import is_reject_of
from surecount.audit.outputs.results import MalformedError
from surecount.audit.outputs.written import malformed
from surecount.audit.proofs.copies.check import CopyCheck
from surecount.audit.proofs.copies.earlier import EarlierRecords
from surecount.audit.records.own_times import OwnTimes
from surecount.audit.records.rules import MAX_ENVELOPE_BYTES, Envelope
from surecount.audit.records.sizes import may_exceed_copy
from surecount.audit.records.truth import Truth
from surecount.audit.scratch.spill import Rows, Spill, rows_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history import run_code
from surecount.history.versions import ConfigVersion, ConfigVersions
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_SIZE, _OMITTED, _TIMESTAMP = f"{PREFIX}size", f"{PREFIX}omitted", f"{PREFIX}timestamp"
_REPLAYED, _RETURNED, _WATERMARK = f"{PREFIX}replayed", f"{PREFIX}returned", f"{PREFIX}watermark"
_PLACE = (f"{PREFIX}pathway", f"{PREFIX}topic", f"{PREFIX}partition")

EARLY = np.dtype([*OUTPUTS.descr, *ID.descr, ("time", "<i8")])
"""An output whose raw record may be deleted, or was not read. It stands in for that record."""


class RawIntake:
    """Judges raw records, and adds them to the table ``raw``. ``records`` is their number by topic."""

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion],
        raw: RawVerdicts,
        spill: Spill,
        beginnings: Beginnings,
        differences: Differences,
        markers: Markers,
        copies: CopyCheck | None = None,
        before: EarlierRecords | None = None,
        of_range: TimedAccounts | None = None,
    ) -> None:
        self._of_range = of_range
        self._own_times = [OwnTimes(pipeline, run_code.spec_of(version), envelope_of) for version in versions]
        self._copies = copies
        self._before = before
        self.records: Counter[str] = Counter()
        self.raw, self.spill, self.beginnings, self.differences = raw, spill, beginnings, differences
        self._markers, self._versions = markers, ConfigVersions(versions)
        self._truths = [Truth(pipeline, spec=run_code.spec_of(version)) for version in versions]
        self._limits = [one.limit_of(one.pipeline.topics.clean, one.pipeline.topics.duplicates) for one in versions]
        ingested = pipeline.ingested_topics
        self._replay = pipeline.topics.replay
        self._relayed = {topic for topic, pathway in ingested.items() if pipeline.is_relayed(pathway)}
        self._pathways = {self._replay: "", **{topic: pathway.name for topic, pathway in ingested.items()}}

    def take(self, run: Run) -> None:
        """Add records of a partition."""
        if run.topic_partition[0] == self._replay:
            run = Run(run.topic_partition, self._markers.without(run))
        for version, part in self._versions.split(run) if run.messages else ():
            self.records[run.topic_partition[0]] += len(part.messages)
            messages, origins = self._with_origins(part)
            if messages:
                self._take(Run(run.topic_partition, messages), origins, version)

    def _with_origins(self, run: Run) -> tuple[list[Message], Origins]:
        """The records with a valid origin, and their origins. All others are reported as malformed."""
        (topic, partition), numbers = run.topic_partition, self.raw.pathway_partitions
        if topic != self._replay and topic not in self._relayed:
            offsets = np.fromiter(map(Message.offset, run.messages), np.uint64, len(run.messages))
            return run.messages, offsets + np.uint64(numbers.first(self._pathways[topic], topic, partition))
        origin_of: Callable[[Headers], int] = partial(numbers.relayed, self._pathways[topic])
        messages, origins = [], []
        for message in run.messages:
            try:
                origins.append((self._replayed if topic == self._replay else origin_of)(headers_of(message)))
                messages.append(message)
            except MalformedError as error:
                self.differences.add(malformed(message, error))
        if topic == self._replay:
            self.raw.replayed.update(origins)
        else:
            self.beginnings.add_copies(self._pathways[topic], partition, np.array(origins, np.uint64))
        return messages, np.array(origins, np.uint64)

    def _replayed(self, headers: Headers) -> int:
        """The origin of a replayed record, from its headers. Raises MalformedError, for a malformed timestamp too."""
        if _TIMESTAMP in headers:
            header_ms(headers, "timestamp")
        return self.raw.pathway_partitions.stated(headers)

    def _take(self, run: Run, origins: Origins, version: int) -> None:
        (topic, _), messages = run
        truth, headers = self._truths[version], header_columns(messages)
        timestamps = [*map(original_ms, messages)] if topic == self._replay else timestamps_of(messages)
        envelopes = [*map(self._envelope, origins.tolist(), messages)] if truth.needs_envelopes(messages) else []
        judged = truth.judge_columns([*map(Message.value, messages)], timestamps, envelopes)
        self._note_too_large(run, origins, headers, self._limits[version])
        accepted, ids = judged.accepted, ids_of(truth.spec.event_id, judged, origins)
        self._markers.note_ids(run, origins, ids["id"])
        if self._copies is not None:
            self._copies.take(version, [run], judged, ids, origins)
        if self._before is not None:
            self._before.take(run, ids, judged.times)
        # Only a relay topic's headers are trusted. Elsewhere any producer may set ``surecount.omitted``.
        contents = contents_of(messages, timestamps, headers, are_copies=topic in self._relayed)
        columns = {"id": ids["id"], "check": ids["check"], "time": np.where(accepted, judged.times, timestamps)}
        if self._of_range is not None:
            times = self._own_times[version].completed(judged.times, np.flatnonzero(~accepted), messages, timestamps)
            columns["is_in_range"] = self._of_range.has(times)
        verdicts = self.raw.verdicts(accepted, judged.rejected)
        self.spill.add("raw", rows_of(RAW, len(origins), origin=origins, content=contents, verdict=verdicts, **columns))

    def _note_too_large(self, run: Run, origins: Origins, headers: HeaderColumns | None, limit: int | None) -> None:
        (topic, _), messages = run
        if (
            limit is None
            and headers == {}
            and max(map(len, filter(None, map(Message.key, messages))), default=0) <= MAX_ENVELOPE_BYTES
        ):
            return
        self.raw.too_large.update(
            origin
            for origin, message in zip(origins.tolist(), messages, strict=True)
            if envelope_size(message) > MAX_ENVELOPE_BYTES
            or (limit is not None and may_exceed_copy(message, limit))
            or (topic in self._relayed and not headers_of(message).keys().isdisjoint((_SIZE, _OMITTED)))
        )

    def _envelope(self, origin: int, message: Message) -> Envelope:
        topic, partition = self.raw.pathway_partitions.partition(origin)
        return Envelope(message.key(), headers_of(message), topic, partition, envelope_size(message))

    def add_events(self, early: Rows, messages: Sequence[Message]) -> None:
        """Set the ids and times of clean records. The newest configuration that accepts a record decides."""
        early["id"], early["time"] = early["origin"], NEVER
        rows = np.arange(len(early))
        for truth in reversed(self._truths):
            some, origins = [messages[row] for row in rows.tolist()], early["origin"][rows]
            # Ingest has read them, and added headers.
            envelopes = [self._envelope(*pair)._replace(size=0) for pair in zip(origins.tolist(), some, strict=True)]
            judged = truth.judge_columns([*map(Message.value, some)], timestamps_of(some), envelopes)
            accepted, ids = judged.accepted, ids_of(truth.spec.event_id, judged, origins)
            for name, column in (("id", ids["id"]), ("check", ids["check"]), ("time", judged.times)):
                early[name][rows[accepted]] = column[accepted]
            if not len(rows := rows[~accepted]):
                return


class CopyIntake:
    """Reads clean records, duplicates and rejects into the tables ``outputs`` and ``early``, after the raw records.

    ``reasons`` numbers those of rejects. ``reached`` is the latest watermark in each partition of the clean topic.
    """

    def __init__(
        self, pipeline: Pipeline, raw: RawIntake, reached: dict[TopicPartition, int], *, remembers: bool
    ) -> None:
        self.reasons: dict[str, int] = {}
        self._job, self._raw, self._numbers = pipeline.ingest_job.name, raw, raw.raw.pathway_partitions
        self._topics = {pipeline.topics.clean: CLEAN, pipeline.topics.rejects: REJECTS}
        self._reached, self._remembers = reached, remembers
        self._is_own = partial(is_own_replay, generation=pipeline.generation)

    def take(self, run: Run) -> None:
        """Add records of a partition."""
        found, messages, rows = self._topics.get(run.topic_partition[0], DUPLICATES), run.messages, None
        if found != REJECTS and (headers := header_columns(messages)) is not None and _RETURNED not in headers:
            with suppress(MalformedError, LookupError, ValueError, TypeError, OverflowError):
                rows = self._usual(messages, headers)
        if rows is None:
            messages, rows = self._one_by_one(messages, are_rejects=found == REJECTS)
        if not len(rows):
            return
        rows["found"] = found
        if found == CLEAN:
            reached = np.maximum(
                np.maximum.accumulate(rows["watermark"]), self._reached.get(run.topic_partition, NO_WATERMARK)
            )
            self._reached[run.topic_partition] = int(reached[-1])
            if self._remembers:  # a restore resets the watermark, but what was beyond the horizon stays there
                rows["watermark"] = reached
        if (is_early := self._raw.beginnings.deleted(rows["origin"])).any():
            early = rows_of(EARLY, int(is_early.sum()), **{name: rows[name][is_early] for name in OUTPUTS.names or ()})
            if found == CLEAN:
                self._raw.add_events(early, [*compress(messages, is_early.tolist())])
            self._raw.spill.add("early", early)
            rows = rows[~is_early]
        self._raw.spill.add("outputs", rows)

    def _usual(self, messages: Sequence[Message], headers: HeaderColumns) -> Rows:
        """Read records with the same names of headers. It raises if one of them has to be looked at."""
        size, offsets, places = (
            len(messages),
            headers[f"{PREFIX}offset"],
            [*zip(*map(headers.__getitem__, _PLACE), strict=True)],
        )
        if not b"".join(offsets).isdigit() or (
            numbers := np.fromiter(map(int, offsets), np.uint64, size)
        ).max() >> np.uint64(OFFSET_BITS):
            raise ValueError
        firsts = {
            place: self._numbers.stated(dict(zip(_PLACE, place, strict=True)) | {f"{PREFIX}offset": b"0"})
            for place in dict.fromkeys(places)
        }
        watermarks = headers.get(_WATERMARK, [NO_WATERMARK] * size)
        as_numbers = {text: int(text) for text in {*watermarks}}
        return rows_of(
            OUTPUTS,
            size,
            origin=numbers + np.fromiter(map(firsts.__getitem__, places), np.uint64, size),
            content=contents_of(messages, timestamps_of(messages), headers, are_copies=True),
            watermark=np.fromiter(map(as_numbers.__getitem__, watermarks), np.int64, size),
            replayed=_REPLAYED in headers and [*map(self._is_own, headers[_REPLAYED])],
        )

    def _one_by_one(self, messages: Sequence[Message], *, are_rejects: bool) -> tuple[list[Message], Rows]:
        kept, timestamps, rows = [], [], []
        for message in messages:
            headers = headers_of(message)
            # The aggregate job has its own rejects, and a replay sends them to the clean topic.
            if _RETURNED in headers or (are_rejects and not is_reject_of(self._job, headers)):
                continue
            try:
                origin = self._numbers.stated(headers)
                timestamp_ms = header_ms(headers, "timestamp") if are_rejects else message.timestamp()[1]
                watermark = header_ms(headers, "watermark") if _WATERMARK in headers else NO_WATERMARK
                reason = self.reasons.setdefault(header(headers, "reason"), len(self.reasons)) if are_rejects else 0
            except MalformedError as error:
                self._raw.differences.add(malformed(message, error))
                continue
            kept.append(message)
            timestamps.append(timestamp_ms)
            is_replayed = _REPLAYED in headers and self._is_own(headers[_REPLAYED])
            rows.append((origin, 0, watermark, 0, is_replayed, reason))
        outputs = np.array(rows, OUTPUTS)
        outputs["content"] = contents_of(kept, timestamps, None, are_copies=True)
        return kept, outputs
