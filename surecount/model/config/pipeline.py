"""The model of a pipeline file, with its defaults."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, NamedTuple, Self

from pydantic import Field, ModelWrapValidatorHandler, PrivateAttr, ValidationInfo, model_validator

from surecount.errors import SurecountError
from surecount.model import spec as specs
from surecount.model.config import aliases, dates
from surecount.model.config.aggregate import Aggregate
from surecount.model.config.audit import Audit
from surecount.model.config.base import Model, is_stored
from surecount.model.config.field_conflicts import check_format, check_names, check_nesting, check_types
from surecount.model.config.generations import default_topic, in_generation
from surecount.model.config.job import Job
from surecount.model.config.names import PIPELINE_NAME, PipelineName, TopicName
from surecount.model.config.once import once
from surecount.model.config.running import Checkpoint, Performance, State
from surecount.model.config.sink import Sink
from surecount.model.config.source import Kafka, Pathway, Source
from surecount.model.config.spool import Spool
from surecount.model.config.topic_patterns import matches
from surecount.model.config.units import duration_or_forever, format_duration
from surecount.model.config.view import View
from surecount.model.config.windows import memory_of
from surecount.model.headers import PREFIX

_WATERMARK_MARGIN_MS = 60_000
_INTERNAL_TOPICS = ("__consumer_offsets", "__transaction_state", "__share_group_state")


class JournalTopics(NamedTuple):
    """The topics that exist once a pipeline has used ``recount``, ``void`` or ``close``."""

    journal: str
    periods: str
    recounts: str


class Topics(Model):
    """The topics that the pipeline writes. Only those that its settings need exist."""

    dumped_if_set = ("dropped", "running")

    results: TopicName
    """Results: one record per key and window."""
    corrections: TopicName
    """Counts and sums of records that arrived after their window had closed."""
    rejects: TopicName
    """Records that could not be used, with reason and origin."""
    clean: TopicName
    """Accepted events, written by ingest and read by the aggregate job."""
    replay: TopicName
    """Corrected rejects, written by `surecount rejects replay` and read by the job that deduplicates."""
    duplicates: TopicName | None = None
    """Copies of duplicate records. Without this topic, ingest only counts them."""
    dropped: TopicName | None = None
    """With `deduplicate = "inline"`: the offsets of duplicates, and of records that were too old. Default:
    `NAME.dropped`."""
    running: TopicName | None = None
    """Totals of open windows, if an aggregate has `running`. Compacted. Default: `NAME.running`."""
    # Excluded from dumps: jobs and the run ledger do not depend on them.
    journal: TopicName | None = Field(None, exclude=True)
    """One entry for each recount, void and closed period, kept forever. Default: `NAME.journal`."""
    periods: TopicName | None = Field(None, exclude=True)
    """The statements of closed periods, kept forever. Default: `NAME.periods`."""
    recounts: TopicName | None = Field(None, exclude=True)
    """What the jobs of `surecount recount` have counted, kept for a day. Default: `NAME.recounts`."""
    retention: duration_or_forever("1 h", "36500 d") | None = Field(None, exclude=True)  # type: ignore[valid-type]
    """How long you must answer for a number, from the start of its window. Every topic that answers rest on keeps its
    records for this long. Default, for new topics: twice the longest window and a week, or the broker's if longer."""

    @property
    def all(self) -> tuple[str, str, str]:
        """The topics for readers: results, corrections and rejects."""
        return self.results, self.corrections, self.rejects


class Pipeline(Model):
    """A pipeline: its name and its tables."""

    dumped_if_set = ("generation",)

    name: PipelineName
    """Name of the pipeline. Its jobs, consumer groups, transactional ids and output topics begin with it."""
    generation: int = Field(1, ge=1, le=9_999)
    """Which state, outputs and view the file describes. Without it, the journal's newest holds, and `deploy` takes
    the next when it must. An application needs it. From 2 on, jobs and output topics begin with `NAME.g2`."""
    kafka: Kafka = Field(default_factory=lambda: Kafka())
    """The cluster of the output topics, and of source topics unless a pathway names another."""
    source: Source
    """Which topics to read, and how to interpret their records."""
    aggregate: list[Aggregate] = Field(min_length=1)
    """What to count and measure; one table per aggregate."""
    checkpoint: Checkpoint = Field(default_factory=lambda: Checkpoint())
    """When Flink saves state and the sinks commit."""
    state: State = Field(default_factory=lambda: State())
    """The layout of state, fixed as long as state is kept."""
    sink: Sink = Field(default_factory=lambda: Sink())
    """How jobs write their output topics."""
    performance: Performance = Field(default_factory=lambda: Performance())
    """Batching: throughput against memory and latency."""
    topics: Topics
    """Names and retention of the output topics. A name defaults to the pipeline's, a dot, and the setting's."""
    # Excluded from dumps: jobs and the run ledger do not depend on it.
    spool: Spool = Field(default_factory=lambda: Spool(), exclude=True)
    """How `surecount spool` accepts events, and where it sends them."""
    view: View = Field(default_factory=lambda: View(), exclude=True)
    """Results and corrections in a database, for queries."""
    audit: Audit = Field(default_factory=lambda: Audit(), exclude=True)
    """Where the audit keeps its subtotals."""

    # Not a setting: it changes while a job runs, and is in no dump.
    _found: tuple[str, ...] = PrivateAttr(())
    _retired: tuple[str, ...] = PrivateAttr(())

    @model_validator(mode="before")
    @classmethod
    def _default_topics(cls, data: Any) -> Any:
        if isinstance(data, dict):
            # A wrong name has its own error. The topics that are named after it would each repeat that.
            name = data.get("name")
            name = name if isinstance(name, str) and re.fullmatch(PIPELINE_NAME, name) else "unnamed"
            kinds = [kind for kind, setting in Topics.model_fields.items() if setting.is_required()]
            aggregates = data["aggregate"] if isinstance(data.get("aggregate"), list) else []
            kinds += ["running"] if any(_given(one, "running") is not None for one in aggregates) else []
            defaults = {kind: default_topic(name, data.get("generation", 1), kind) for kind in kinds}
            given = data.get("topics", {})
            if isinstance(given, dict):
                data = {**data, "topics": {**defaults, **given}}
        return data

    @model_validator(mode="wrap")
    @classmethod
    def _default_deduplication(cls, data: Any, validate: ModelWrapValidatorHandler[Self], info: ValidationInfo) -> Self:
        """Fill in ``source.deduplicate`` and ``source.remember``. A stored configuration gets neither.

        If that lacks them, it had the ingest job, and remembered nothing.
        """
        pipeline = validate(data)
        if not isinstance(data, dict):
            return pipeline
        source, topics = pipeline.source, pipeline.topics
        if source.event_id is not None and not is_stored(info):
            needs_ingest = any(_given(data.get("topics"), kind) is not None for kind in ("clean", "duplicates"))
            if not source.is_stated("deduplicate"):
                source = source.with_defaults(deduplicate="ingest" if needs_ingest else "inline")
            if source.remember is None:
                source = source.with_defaults(remember=max(pipeline.memory, source.horizon))
        if source.deduplicate == "inline" and topics.dropped is None:
            topics = topics.model_copy(update={"dropped": pipeline._default_topic("dropped")})
        pipeline.__dict__.update(source=source, topics=topics)
        return pipeline

    @model_validator(mode="after")
    def _default_zone_of_dates(self, info: ValidationInfo) -> Self:
        """A stored configuration that lacks the zone has read dates as UTC."""
        time = self.source.event_time
        if time != "kafka" and (not is_stored(info) or time.is_stated("zone")):
            time = dates.with_default_zone(time, self.source.format, self.aggregate)
            self.__dict__["source"] = self.source.with_defaults(event_time=time)
        return self

    @model_validator(mode="after")
    def _names_differ(self) -> Self:
        names = [aggregate.name for aggregate in self.aggregate]
        if twice := next((n for n in names if names.count(n) > 1), None):
            raise ValueError(f"two aggregates are named {twice!r}; each needs its own name")
        for aggregate in self.spec().aggregates:
            check_names(aggregate)
        return self

    @model_validator(mode="after")
    def _topics_differ(self) -> Self:
        duplicates = self.topics.duplicates
        if duplicates is not None and self.is_inline:
            raise ValueError(
                f'topics.duplicates = {duplicates!r}: with deduplicate = "inline", no record is copied; remove it: '
                "topics.dropped lists the duplicates, and `surecount explain` shows them"
            )
        if duplicates is not None and not self.has_ingest:
            raise ValueError(
                f"topics.duplicates = {duplicates!r}: only ingest detects duplicates; "
                "set source.event_id, or list the source topics in [[source.pathway]] tables"
            )
        for pathway in self.source.pathway:
            own = "properties" if pathway.properties else "security" if pathway.security else None
            if own and not self.is_relayed(pathway):
                raise ValueError(
                    f"pathway {pathway.name!r} has {own}, but is on the pipeline's own cluster: "
                    f"set the pathway's bootstrap_servers, or use kafka.{own}"
                )
        topics = [(self.kafka_of(p).bootstrap_servers, topic) for p in self.pathways for topic in p.topics]
        topics += [(self.kafka.bootstrap_servers, topic) for job in self.jobs for topic in job.outputs]
        topics += [(self.kafka.bootstrap_servers, self.topics.replay)] if self.deduplicates else []
        if published := [*self.published.values()]:
            others = {*self.journal_topics, self.sent_files_topic} - {topic for _, topic in topics}
            topics += [(self.kafka.bootstrap_servers, topic) for topic in (*published, *others)]
        if twice := next((t for t in topics if topics.count(t) > 1), None):
            raise ValueError(f"topic {twice[1]!r} is named twice; every source and every output needs its own topic")
        return self

    @model_validator(mode="after")
    def _pattern_matches_no_output(self) -> Self:
        pattern = self.source.topic_pattern
        own = [*filter(None, self.topics.model_dump().values()), *self.published.values()]
        if topic := next((name for name in (*own, *_INTERNAL_TOPICS) if matches(pattern, name)), None):
            whose = "Kafka's" if topic in _INTERNAL_TOPICS else "the pipeline's"
            raise ValueError(
                f"source.topic_pattern matches {topic}, {whose} own topic, whose records would count as input; "
                "narrow the pattern"
            )
        return self

    @model_validator(mode="after")
    def _spool_names_pathways(self) -> Self:
        names = [pathway.name for pathway in self.pathways]
        if unknown := next((name for name in self.spool.pathways if name not in names), None):
            raise ValueError(f"spool.pathways names {unknown!r}, but the pathways are: {', '.join(names)}")
        return self

    @model_validator(mode="after")
    def _fields_agree(self) -> Self:
        spec = self.spec()
        check_types((*spec.fields, *spec.optional))
        check_format(spec)
        for_all = [aggregate for aggregate in spec.aggregates if not aggregate.where]
        for aggregate in spec.aggregates:
            required, optional = spec.needs([*for_all, aggregate])
            check_nesting((*required, *optional))
        always_required = {field.place for field in spec.needs(for_all)[0]}
        for check in spec.checks:
            if not check.required and check.field.place in always_required:
                raise ValueError(
                    f"the check of {check.field.path!r} has required = false, but the pipeline needs the field as "
                    "event time, key, measure or event id, or another check requires it; remove required = false"
                )
        return self

    @model_validator(mode="after")
    def _idle_after_exceeds_batching(self, info: ValidationInfo) -> Self:
        # Twice as long as a record may wait: 4 batch_time for its batch in ingest, else 1 for its batch, 2 for its
        # bundle.
        times = 8 if self.has_ingest else 6
        if self.source.idle_after < times * self.performance.batch_time and not is_stored(info):
            raise ValueError(
                f"source.idle_after = {format_duration(self.source.idle_after)} is less than {times} times "
                f"performance.batch_time = {format_duration(self.performance.batch_time)}: a partition would count as "
                "idle while its records wait in a batch"
            )
        return self

    @property
    def deduplicates(self) -> bool:
        """Whether a job removes duplicates, and reads the replay topic: if there are pathways or an ``event_id``."""
        return bool(self.source.pathway) or self.source.event_id is not None

    @property
    def is_inline(self) -> bool:
        """Whether that is the aggregate job."""
        return self.source.deduplicate == "inline"

    @property
    def has_ingest(self) -> bool:
        """Whether that is an ingest job, which writes the clean topic."""
        return self.deduplicates and not self.is_inline

    @property
    def has_running(self) -> bool:
        """Whether an aggregate has running totals."""
        return any(aggregate.running is not None for aggregate in self.aggregate)

    @property
    def published(self) -> dict[str, str]:
        """The topics to which the view writes totals, by aggregate. They are the same in every generation."""
        return {aggregate.name: aggregate.publish for aggregate in self.aggregate if aggregate.publish}

    @property
    def publishing_id(self) -> str:
        """With the name of a published topic after it: the transactional id and the group of the view's producer."""
        return f"{self.name}.publish."

    @property
    def dropped_topic(self) -> str:
        """The list of dropped records. It exists only if :attr:`is_inline`."""
        return self.topics.dropped or self._default_topic("dropped")

    @property
    def running_topic(self) -> str:
        """The topic of running totals. It exists only if :attr:`has_running`."""
        return self.topics.running or self._default_topic("running")

    @property
    def reading_job(self) -> Job:
        """The job that checks the raw records, and removes duplicates if any does."""
        return self.ingest_job if self.has_ingest else self.aggregate_job

    @property
    @once
    def pathways(self) -> tuple[Pathway, ...]:
        """The pathways. ``source.topics`` and the topics of :meth:`with_found` form a single one, named main."""
        # Not validated: with a pattern, the list may be empty.
        return tuple(self.source.pathway) or (Pathway.model_construct(name=specs.MAIN_PATHWAY, topics=self._main),)

    @property
    def _main(self) -> list[str]:
        return [*self.source.topics, *self._found]

    def with_found(self, topics: Iterable[str]) -> Pipeline:
        """A copy whose pathway and jobs also have those of ``topics`` that match ``source.topic_pattern``."""
        pattern = self.source.topic_pattern
        if pattern is None:
            return self
        copy = self.model_copy()
        copy._found = tuple(sorted({topic for topic in topics if matches(pattern, topic)} - {*self.source.topics}))
        return copy

    @property
    def first_topic(self) -> str:
        """The topic of test records that name none: the first source topic. If there is only a pattern, NAME.in."""
        return next(iter(self.pathways[0].topics), f"{self.name}.in")

    def check_lists_topics(self, command: str) -> None:
        """Raise SurecountError if there is only a pattern, so that a ``command`` has no topic to write to."""
        if not (self.source.topics or self.source.pathway):
            raise SurecountError(
                f"`surecount {command}` writes to source.topics, but {self.name} has only source.topic_pattern",
                "list a topic in source.topics as well",
            )

    def is_relayed(self, pathway: Pathway) -> bool:
        """Whether a pathway's topics are on another cluster, so that a relay has to copy them."""
        return pathway.bootstrap_servers not in (None, self.kafka.bootstrap_servers)

    def relay_topic(self, pathway: Pathway) -> str:
        """The topic that a pathway's relay writes."""
        return self._default_topic(f"pathway.{pathway.name}")

    def kafka_of(self, pathway: Pathway) -> Kafka:
        """The cluster that a pathway's topics are on."""
        if not self.is_relayed(pathway):
            return self.kafka
        return Kafka(
            bootstrap_servers=pathway.bootstrap_servers or "",
            properties=pathway.properties,
            security=pathway.security,
        )

    @property
    def source_topics(self) -> tuple[specs.SourceTopic, ...]:
        """The origins of the records that the ingest job reads."""
        found = []
        for pathway in self.pathways:
            relay = self.relay_topic(pathway) if self.is_relayed(pathway) else None
            topics = [*pathway.topics, None] if relay else pathway.topics
            found += [specs.SourceTopic(pathway.name, topic, relay) for topic in topics]
        return tuple(found)

    @property
    def ingested_topics(self) -> dict[str, Pathway]:
        """The topics that the ingest job reads on the pipeline's own cluster, each with its pathway."""
        return {
            topic: pathway
            for pathway in self.pathways
            for topic in ([self.relay_topic(pathway)] if self.is_relayed(pathway) else pathway.topics)
        }

    @property
    @once
    def jobs(self) -> tuple[Job, ...]:
        """The pipeline's jobs, upstream first: relays, ingest, aggregate."""
        relays = (self.relay_job(pathway) for pathway in self.pathways if self.is_relayed(pathway))
        return (*relays, *([self.ingest_job] if self.has_ingest else []), self.aggregate_job)

    def job(self, short_name: str) -> Job:
        """Find a job by a short name from a command line, a file or Flink. Raises SurecountError if there is none."""
        jobs = {job.short_name: job for job in self.jobs}
        if short_name not in jobs:
            raise SurecountError(f"pipeline {self.name} has no job {short_name!r}", f"its jobs: {', '.join(jobs)}")
        return jobs[short_name]

    def relay_job(self, pathway: Pathway) -> Job:
        """The job that copies a pathway's topics from another cluster."""
        names, outputs = self._job_names(f"relay.{pathway.name}"), [self.relay_topic(pathway)]
        return Job("relay", *names, self.kafka_of(pathway), pathway.topics, outputs, ["copy"], pathway)

    @property
    def ingest_job(self) -> Job:
        """The job that checks and deduplicates raw records. It is one of :attr:`jobs` only if :attr:`has_ingest`."""
        topics = self.topics
        inputs = [*self.ingested_topics, topics.replay]
        outputs = [topics.clean, topics.rejects, *([topics.duplicates] if topics.duplicates else [])]
        sinks = ["rejects", "clean", *(["duplicate"] if topics.duplicates else [])]
        pattern = self.source.topic_pattern
        return Job(
            "ingest",
            *self._job_names("ingest"),
            self.kafka,
            inputs,
            outputs,
            sinks,
            pattern=pattern,
            retired=self._retired,
        )

    @property
    def aggregate_job(self) -> Job:
        """The job that counts and sums."""
        topics = self.topics
        outputs = [topics.results, topics.corrections, *([] if self.has_ingest else [topics.rejects])]
        sinks = ["rejects", "results", "corrections"]
        if self.is_inline:
            outputs, sinks = [*outputs, self.dropped_topic], [*sinks, "dropped"]
        if self.has_running:
            outputs, sinks = [*outputs, self.running_topic], [*sinks, "running"]
        inputs, pattern = self.aggregated_topics, None if self.has_ingest else self.source.topic_pattern
        return Job(
            "aggregate",
            *self._job_names("aggregate"),
            self.kafka,
            inputs,
            outputs,
            sinks,
            pattern=pattern,
            retired=self._retired,
        )

    def _job_names(self, short_name: str) -> tuple[str, str, str]:
        """A job's short name, name in Flink, and consumer group."""
        own = in_generation(self.generation, short_name)
        return short_name, f"{self.name}.{own}", self.group_id(own)

    def with_generation(self, generation: int) -> Self:
        """The same file as it describes another generation. Topics with a default name get that generation's."""
        renamed = {}
        for kind, topic in self.topics.model_dump().items():
            if topic == self._default_topic(kind):
                renamed[kind] = default_topic(self.name, generation, kind)
        return self.with_defaults(generation=generation, topics=self.topics.with_defaults(**renamed))

    def _default_topic(self, kind: str) -> str:
        return default_topic(self.name, self.generation, kind)

    @property
    def written(self) -> frozenset[str]:
        """All topics that the pipeline's jobs write."""
        return frozenset(topic for job in self.jobs for topic in job.outputs)

    @property
    def journal_topics(self) -> JournalTopics:
        """The topics of the journal, of closed periods and of recounts."""
        return JournalTopics(
            *(getattr(self.topics, kind) or self._default_topic(kind) for kind in JournalTopics._fields)
        )

    @property
    def own_journal_topics(self) -> dict[str, str]:
        """Those of :attr:`journal_topics` that the pipeline does not use for other records, by their setting."""
        names, others = self.journal_topics, {*self.written, *(topic for job in self.jobs for topic in job.inputs)}
        return {
            role: name
            for role, name in names._asdict().items()
            if name not in others and names.count(name) == 1 and not matches(self.source.topic_pattern, name)
        }

    @property
    def sent_files_topic(self) -> str:
        """The topic in which ``surecount send`` notes its inputs, on each cluster that has raw topics."""
        return f"{self.name}.sent-files"

    @property
    def outbox_topic(self) -> str:
        """The topic with what the readers of outboxes were told, in all generations."""
        return f"{self.name}.outboxes"

    @property
    def may_have_outboxes(self) -> bool:
        """False if the file uses the name of :attr:`outbox_topic` for other records."""
        raw = [topic for pathway in self.pathways for topic in pathway.topics]
        used = {*raw, *self.written, self.topics.replay, *self.journal_topics, *self.published.values()}
        return self.outbox_topic not in used and not matches(self.source.topic_pattern, self.outbox_topic)

    @property
    def outbox_id(self) -> str:
        """With the names of an aggregate and a reader after it: the transactional id and the group of an outbox."""
        return f"{self.name}.outbox."

    @property
    def copies(self) -> list[str]:
        """The topics between two jobs of the pipeline. Only its jobs write them, so their headers are trusted."""
        relayed = [self.relay_topic(p) for p in self.pathways if self.is_relayed(p)]
        return [*relayed, self.topics.clean] if self.has_ingest else relayed

    @property
    def replayed_topics(self) -> list[str]:
        """The topics that ``surecount rejects replay`` writes."""
        if self.is_inline:
            return [self.topics.replay]
        return [*self.aggregated_topics, *([self.topics.replay] if self.has_ingest else [])]

    @property
    def aggregated_topics(self) -> list[str]:
        """The topics that the aggregate job reads."""
        if self.is_inline:
            return [*self.ingested_topics, self.topics.replay]
        return [self.topics.clean] if self.has_ingest else self._main

    @once
    def spec(self) -> specs.Spec:
        """The spec for workers of the job that reads the raw topics."""
        time = self.source.event_time
        event_time = specs.EventTime() if time == "kafka" else time.spec()
        of_source = {field.place: field for field in (*self.source.id_fields, event_time.field) if field}
        declared = {field.place: field for aggregate in self.aggregate for field in aggregate.declared} | of_source
        spec = specs.Spec(
            aggregates=tuple(aggregate.spec(declared) for aggregate in self.aggregate),
            event_time=event_time,
            max_ahead_ms=self.source.max_ahead,
            max_value_bytes=self.source.max_value,
            buckets=self.state.buckets,
            decode=self.source.decode,
            event_id=self.source.id_fields,
            checks=tuple(check.spec(declared.get(check.place)) for check in self.source.checks),
            where=tuple(condition.spec(declared.get(condition.place)) for condition in self.source.where),
            lenient=self.source.lenient,
            schemas=self.source.schemas,
            horizon_ms=self.source.horizon,
            transform=self.source.transform_spec(),
        )
        spec = aliases.applied(spec, aliases.stated(self.source, self.aggregate))
        event_time = spec.event_time
        if time != "kafka" and time.follows_windows:
            event_time = replace(event_time, date_zone=dates.zone_of_dates(spec))
        # By other rules than the windows', a local time near midnight would count in the wrong day.
        zone = event_time.zone or event_time.date_zone
        if zone and (same := [one for one in self.aggregate if one.zone == zone]):
            event_time = replace(event_time, rules=same[0].windows.rules)
        return self.source.fitted(replace(spec, event_time=event_time))

    def aggregate_spec(self) -> specs.Spec:
        """The spec for workers of the aggregate job.

        Behind ingest, records have passed ``source.where`` and the checks, and are deduplicated. Headers state their
        topic and partition.
        """
        spec = self.spec()
        if not self.has_ingest:
            return spec
        aggregates = tuple(map(_of_clean_records, spec.aggregates))
        time = replace(spec.event_time, at=_in_clean_records(spec.event_time.at))
        spec = replace(spec, aggregates=aggregates, event_time=time, event_id=(), checks=())
        if spec.schemas is not None:
            spec = replace(spec, schemas=replace(spec.schemas, topic_at=specs.Place("header", (f"{PREFIX}topic",))))
        if spec.transform is None:
            return replace(spec, where=())
        # A clean record may still have events that are filtered.
        inputs = tuple(replace(one, field=_moved(one.field)) for one in spec.transform.inputs)
        where = tuple(replace(condition, field=_moved(condition.field)) for condition in spec.where)
        return replace(spec, where=where, transform=replace(spec.transform, inputs=inputs))

    @property
    def memory(self) -> int:
        """How long the pipeline answers for an event, in ms: twice its longest window, and a week.

        A month counts as 31 days, so a monthly meter has 69 days.
        """
        return memory_of(max(aggregate.windows.length_ms for aggregate in self.aggregate))

    @property
    def watermark_patience(self) -> int:
        """How far records may be ahead of the watermark when a job has caught up, in ms of event time.

        The sum of out-of-orderness, clocks that differ, the wait for a silent partition, and a minute of margin. An
        event time in the future counts as the present: its window waits for the clock, and not for the watermark.
        """
        source = self.source
        patience: int = source.out_of_orderness + source.clock_slack + source.idle_after + _WATERMARK_MARGIN_MS
        return patience

    def group_id(self, user: str) -> str:
        """The consumer group of a job, or of a command that keeps its position in Kafka."""
        return f"surecount.{self.name}.{user}"


def _given(table: object, setting: str) -> object:
    """A setting of a table that may not be validated yet."""
    return table.get(setting) if isinstance(table, dict) else getattr(table, setting, None)


def _in_clean_records(place: specs.Place | None) -> specs.Place | None:
    is_origin = place is not None and place.kind in ("topic", "partition")
    return specs.Place("header", (f"{PREFIX}{place.kind}",)) if place and is_origin else place


def _moved(field: specs.Field) -> specs.Field:
    return replace(field, at=_in_clean_records(field.at))


def _of_clean_records(aggregate: specs.Aggregate) -> specs.Aggregate:
    where = tuple(replace(condition, field=_moved(condition.field)) for condition in aggregate.where)
    others = tuple(replace(measure, field=_moved(measure.field)) for measure in aggregate.others)
    key, sums = tuple(map(_moved, aggregate.key)), tuple(map(_moved, aggregate.sums))
    return replace(aggregate, key=key, sums=sums, where=where, others=others)
