"""Choose records from what is read, judge them, and put those of one origin together."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from statistics import median_low
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.answers.explain import prefilter
from surecount.answers.explain.batches import Batch
from surecount.answers.explain.judging import Judge
from surecount.answers.explain.records import Position, Question, Seen, Story
from surecount.answers.explain.shelf import Source
from surecount.audit.outputs.contents import PREFIX, Headers, envelope_size, header, headers_of
from surecount.audit.outputs.results import MalformedError
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.reasons import GIVEN_UP
from surecount.audit.records.rules import Envelope
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.needles import Needles, sift
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.errors import SurecountError
from surecount.history import run_code
from surecount.history.dropped import KEPT, UNKNOWN, UNREAD
from surecount.history.earlier_ids import pipeline_of_recount
from surecount.history.journal.entries import EventId, Origin, Recount
from surecount.history.kept import CommittedFates, read_at, without_markers
from surecount.history.versions import NO_PAST, ConfigVersion, ConfigVersions, Past
from surecount.model.config import Pipeline
from surecount.model.headers import ENTRY_HEADER
from surecount.model.spec import MAIN_PATHWAY

_OFFSET, _WATERMARK = f"{PREFIX}offset", f"{PREFIX}watermark"
_SOURCE = f"{PREFIX}pathway", f"{PREFIX}topic", f"{PREFIX}partition"
MAX_RECORDS = 2_000_000
"""So many records are kept in memory."""


class TooManyError(SurecountError):
    """A question concerns more records than are kept in memory."""

    def __init__(self, message: str = "", hint: str = "", *, exit_code: int = 2) -> None:
        message = message or f"over {MAX_RECORDS:,} records are behind this number"
        super().__init__(message, hint or "ask for one key, or for a shorter time", exit_code=exit_code)


@dataclass(frozen=True)
class Choice:
    """Which records to keep: those of a ``question``, those with some ``ids`` or ``origins``, or else all."""

    question: Question | None = None
    ids: Collection[EventId] | None = None
    origins: Collection[Origin] | None = None


class Origins(NamedTuple):
    """Some records by columns: their own ``offsets``, their origins, and ingest's watermarks."""

    offsets: list[int]
    sources: list[Source]
    stated_offsets: list[int]
    watermarks: list[int | None]


class Topics:
    """The topics of a pipeline by their roles, and the origins of their records."""

    def __init__(self, pipeline: Pipeline) -> None:
        self.pipeline, self.has_ingest = pipeline, pipeline.has_ingest
        self.inputs, self.rejects = pipeline.aggregated_topics, pipeline.topics.rejects
        self.clean = pipeline.topics.clean if self.has_ingest else None
        self.replay = pipeline.topics.replay if pipeline.is_inline else None
        ingested = pipeline.ingested_topics
        self.raw = {topic: pathway.name for topic, pathway in ingested.items()}
        self.relays = {topic for topic, pathway in ingested.items() if pipeline.is_relayed(pathway)}

    def position_of(self, origin: Origin) -> Position | None:
        """Where a raw record is on the pipeline's own cluster. None if only a relay's copy is there."""
        return origin[1:] if self.raw.get(origin.topic) == origin.pathway else None

    def origin_of(self, message: Message) -> Origin:
        """The origin of a record. If its headers do not state one, that is its own position."""
        topic = message.topic() or ""
        return self._origin(message, topic, headers_of(message) if self._states_origins(topic) else {})

    def origins_of(self, messages: Sequence[Message]) -> Origins:
        """The origins of some records of one partition."""
        topic, offsets = messages[0].topic() or "", [*map(offset_of, messages)]
        watermarks: list[int | None] = [None] * len(messages)
        if not self._states_origins(topic):
            return Origins(offsets, [self.origin_of(messages[0])[:3]] * len(messages), offsets, watermarks)
        headers = [*map(headers_of, messages)]
        found = Origins(offsets, [], [], watermarks)
        # Few records differ in the headers of their source, so these are read once.
        known: dict[tuple[object, ...], Source] = {}
        for message, own in zip(messages, headers, strict=True):
            texts, offset = tuple(map(own.get, _SOURCE)), _natural(own.get(_OFFSET))
            if offset is None or (source := known.get(texts)) is None:
                origin = self._origin(message, topic, own)
                source, offset = origin[:3], origin.offset
                if origin.topic != topic and topic not in self.relays:
                    known[texts] = source
            found.sources.append(source)
            found.stated_offsets.append(offset)
        if topic == self.clean:
            watermarks[:] = [_natural(own.get(_WATERMARK)) or _number(own, "watermark") for own in headers]
        return found

    def _states_origins(self, topic: str) -> bool:
        return topic in self.relays or topic not in self.raw

    def _origin(self, message: Message, topic: str, headers: Headers) -> Origin:
        pathway = self.raw.get(topic, MAIN_PATHWAY)
        try:
            if topic in self.relays:
                number, offset, _, source = header(headers, "relayed").split(" ")
                return Origin(pathway, source, int(number), int(offset))
            if topic not in self.raw:
                source, number = header(headers, "topic"), header(headers, "partition")
                return Origin(_text(headers, "pathway") or pathway, source, int(number), int(header(headers, "offset")))
        except (MalformedError, ValueError):
            pass
        return Origin(pathway, topic, message.partition() or 0, offset_of(message))


class Judges:
    """The configurations of the jobs, from the run ledger, and those of recounts."""

    def __init__(self, pipeline: Pipeline, history: Mapping[str, Past], judge: type[Judge] = Judge) -> None:
        self._pipeline, self._judge = pipeline, judge
        counting = history.get("aggregate", NO_PAST).versions or [ConfigVersion(pipeline)]
        self.counting = [judge(one.pipeline, run_code.aggregate_spec_of(one)) for one in counting]
        self.counting_at = self.first_at = ConfigVersions(counting)
        self.first = self.counting
        """Those of the job that reads the raw topics."""
        if pipeline.has_ingest:
            ingest = history.get("ingest", NO_PAST).versions or [ConfigVersion(pipeline)]
            self.first = [judge(one.pipeline, run_code.spec_of(one)) for one in ingest]
            self.first_at = ConfigVersions(ingest)
        self._reading = history.get(pipeline.reading_job.short_name, NO_PAST).versions
        self._recounts: dict[int, Judge] = {}

    def of_recount(self, entry: Recount) -> Judge:
        """The configuration by which a recount has counted."""
        if entry.number not in self._recounts:
            pipeline = pipeline_of_recount(entry, self._pipeline, self._reading)
            spec = run_code.spec_of_recount(entry, pipeline.spec(), self._reading)
            self._recounts[entry.number] = self._judge(pipeline, spec)
        return self._recounts[entry.number]

    def plans(self, aggregate: str, recounts: Iterable[Recount] = ()) -> list[AggregatePlan]:
        """An aggregate in each configuration that has it, the oldest first."""
        judges = (*self.counting, *map(self.of_recount, recounts))
        return [judge.plans[aggregate] for judge in judges if aggregate in judge.plans]


class Collector:
    """Collects stories. ``given_up`` has the rejects of records that may be valid, by where they were read."""

    def __init__(
        self, topics: Topics, judges: Judges, recounts: Sequence[Recount], aggregates: Collection[str] | None
    ) -> None:
        self._topics, self._judges, self._aggregates = topics, judges, aggregates
        self._recounts = {entry.number: judges.of_recount(entry) for entry in recounts}
        self._all = [*dict.fromkeys((*judges.counting, *judges.first, *self._recounts.values()))]
        self._reads_envelopes = any(judge.spec.reads_envelopes for judge in self._all)
        self.stories: dict[Origin, Story] = {}
        self.given_up: dict[Position, str] = {}

    def taker(self, choice: Choice) -> Callable[[Run], None]:
        """Make a function that keeps the chosen records of a run. It sifts only rejects by their :meth:`needles`."""
        needles = self.needles(choice)

        def take(run: Run) -> None:
            are_rejects = run.topic_partition[0] == self._topics.rejects
            if are_rejects:  # what a recount has rejected follows from its own rules
                run = Run(run.topic_partition, [one for one in run.messages if ENTRY_HEADER not in headers_of(one)])
            messages = sift(run.messages, needles) if are_rejects else run.messages
            if run.topic_partition[0] == self._topics.replay:
                messages = without_markers(messages)
            if choice.origins is not None:
                messages = [message for message in messages if self._topics.origin_of(message) in choice.origins]
            if are_rejects:
                self._note_given_up([*messages, *(one for one in run.messages if one.value() is None)])
            for judge, several in self._by_judge(Run(run.topic_partition, messages)) if messages else ():
                self._take(judge, several, choice)

        return take

    def look_up(self, fates: CommittedFates | None) -> bool:
        """Choose the copies that inline deduplication has counted. Whether its list lacks a valid record."""
        if fates is None:
            return False
        valid = [seen for story in self.stories.values() for seen in story.copies if seen.verdict.is_accepted]
        alone = (seen for seen in valid if self.stories[seen.origin].bundle is None)  # a bundle has its fate
        undecided = sorted((seen for seen in alone if seen.fate in (None, UNREAD)), key=lambda seen: seen.position)
        for partition, (*several,) in groupby(undecided, lambda seen: seen.position[:2]):
            codes = fates.of(partition, [seen.position[2] for seen in several])
            for seen, code in zip(several, codes.tolist(), strict=True):
                seen.fate = code
        for story in self.stories.values():
            story.inputs = tuple(one for one in story.copies if one.fate == KEPT and one.position not in self.given_up)
        return any(seen.fate == UNKNOWN and seen.position not in self.given_up for seen in valid)

    def not_clean(self, ingested: Mapping[TopicPartition, int]) -> list[int]:
        """The first and last times of valid records that ingest has read, and whose event lacks a clean record."""
        clean = {story.first.verdict.event_id for story in self.stories.values() if story.inputs} - {None}
        raw = (story.raw for story in self.stories.values() if story.raw and not (story.inputs or story.reject))
        read = (seen.verdict for seen in raw if seen.position[2] < ingested.get(seen.position[:2], 0))
        events = (event for verdict in read if verdict.event_id not in clean for event in verdict.events)
        return [time for event in events for time in event.time_bounds]

    def needles(self, choice: Choice) -> Needles:
        """Bytes of which each chosen record has one."""
        if (question := choice.question) is not None:
            plans = [(judge.spec, judge.plans.get(question.aggregate)) for judge in self._all]
            return prefilter.either(
                prefilter.needles(spec, plan.keys, question.allowed) for spec, plan in plans if plan
            )
        if (ids := choice.ids) is None:
            return None
        return prefilter.either(prefilter.needles_of_ids(judge.spec, ids) for judge in self._all if judge.spec.event_id)

    def _by_judge(self, run: Run) -> Iterable[tuple[Judge, list[Message]]]:
        judges, topic = self._judges, run.topic_partition[0]
        if topic in self._topics.inputs:
            return [(judges.counting[number], part.messages) for number, part in judges.counting_at.split(run)]
        if topic != self._topics.rejects:
            return [(judges.first[number], part.messages) for number, part in judges.first_at.split(run)]
        parts: dict[Judge, list[Message]] = {}
        for message in run.messages:
            # What the aggregate job rejects behind ingest is found in the clean topic.
            if (origin := self._topics.origin_of(message)).topic != self._topics.clean:
                position = read_at(_text(headers_of(message), "read_at")) or self._topics.position_of(origin)
                number = judges.first_at.at(position[:2], position[2]) if position else -1
                parts.setdefault(judges.first[number], []).append(message)
        return parts.items()

    def _note_given_up(self, rejects: Iterable[Message]) -> None:
        for message in rejects:
            if _text(headers := headers_of(message), "reason") in GIVEN_UP:
                position = read_at(_text(headers, "read_at")) or self._topics.origin_of(message)[1:]
                self.given_up[position] = _refusal(headers)

    def batch(self, messages: Sequence[Message]) -> Batch:
        """Records of one topic, as the job has read them."""
        return batch_of(self._topics, messages, with_envelopes=self._reads_envelopes)

    def clock(self, messages: Sequence[Message]) -> int | None:
        """The usual event time of some raw or clean records."""
        batch = self.batch(messages)
        judges = self._judges.counting if messages[0].topic() in self._topics.inputs else self._judges.first
        times = next(filter(None, (judge.times(batch) for judge in reversed(judges))), None)
        return median_low(times) if times else None

    def _take(self, judge: Judge, messages: list[Message], choice: Choice) -> None:
        batch, rows = self.batch(messages), [*range(len(messages))]
        judges = (judge, *self._recounts.values())
        if choice.question is not None:
            rows = sorted({row for one in judges for row in one.asked(batch, choice.question)})
        elif choice.ids is not None:
            rows = sorted({row for one in judges for row in one.with_ids(batch, choice.ids)})
        if rows:
            self._keep(judge, batch.only(rows), [messages[row] for row in rows], choice)

    def _keep(self, judge: Judge, batch: Batch, messages: Sequence[Message], choice: Choice) -> None:  # noqa: ARG002
        """Keep the chosen records of one partition. Raises TooManyError."""
        for seen in self._seen(judge, batch, messages):
            self._add(seen)
        if len(self.stories) > MAX_RECORDS:
            raise TooManyError

    def _seen(self, judge: Judge, batch: Batch, messages: Sequence[Message]) -> list[Seen]:
        """Judge records of one partition. Rejects may add to ``given_up``."""
        topic, partition = messages[0].topic() or "", messages[0].partition() or 0
        own, *others = (one.verdicts(batch, self._aggregates) for one in (judge, *self._recounts.values()))
        read, schema_headers = self._topics.origins_of(messages), batch.schema_headers()
        found = []
        for at, message in enumerate(messages):
            origin, position = Origin(*read.sources[at], read.stated_offsets[at]), (topic, partition, read.offsets[at])
            recounted = {number: verdicts[at] for number, verdicts in zip(self._recounts, others, strict=True)}
            seen = Seen(origin, position, batch.timestamps[at], batch.values[at], own[at], recounted)
            seen.watermark, seen.schema_header = read.watermarks[at], schema_headers[at]
            if topic == self._topics.rejects:
                seen.refusal = _refusal(headers_of(message))
                if refused_at := read_at(_text(headers_of(message), "read_at")):
                    self.given_up[refused_at] = seen.refusal
            found.append(seen)
        return found

    def _add(self, seen: Seen) -> None:
        """Add a record to the story of its origin."""
        story, topic = self.stories.setdefault(seen.origin, Story()), seen.position[0]
        if topic == self._topics.rejects:
            story.reject = seen
        if topic in self._topics.raw:
            story.raw = story.raw or seen
        if topic not in self._topics.inputs or any(
            one.position == seen.position for one in story.copies or story.inputs
        ):
            return
        if self._topics.pipeline.is_inline:
            story.copies = (*story.copies, seen)
        else:
            story.inputs = (*story.inputs, seen)


def batch_of(topics: Topics, messages: Sequence[Message], *, with_envelopes: bool) -> Batch:
    """Records of one topic, as the job has read them."""
    timestamps = [message.timestamp()[1] for message in messages]
    if messages and messages[0].topic() == topics.rejects:
        timestamps = [_number(headers_of(message), "timestamp") or 0 for message in messages]
    elif messages and messages[0].topic() == topics.pipeline.topics.replay:
        stated = (_number(headers_of(message), "timestamp") for message in messages)
        timestamps = [own if ms is None else ms for ms, own in zip(stated, timestamps, strict=True)]
    envelopes = [_envelope(topics, message) for message in messages] if with_envelopes else ()
    return Batch([message.value() for message in messages], timestamps, envelopes)


def _envelope(topics: Topics, message: Message) -> Envelope:
    origin = topics.origin_of(message)
    size = envelope_size(message) if message.topic() in topics.raw else 0
    return Envelope(message.key(), headers_of(message), origin.topic, origin.partition, size)


def stated_offset(reject: Message) -> int:
    """The offset of a reject's record, or -1."""
    offset = _natural(headers_of(reject).get(_OFFSET))
    return -1 if offset is None else offset


def _natural(text: str | bytes | None) -> int | None:
    return int(text) if isinstance(text, bytes) and text.isdigit() and len(text) < 19 else None


def _text(headers: Headers, name: str) -> str:
    value: Any = headers.get(PREFIX + name) or ""
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def _number(headers: Headers, name: str) -> int | None:
    text = _text(headers, name)
    return int(text) if text.isascii() and text.removeprefix("-").isdigit() and len(text) < 19 else None


def _refusal(headers: Headers) -> str:
    return ": ".join(filter(None, (_text(headers, "reason"), _text(headers, "detail"))))
