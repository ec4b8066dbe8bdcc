"""Read the ids and event times of raw records by the configuration of any generation, with the jobs' own code."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

from surecount.audit.outputs.contents import envelope_size, headers_of
from surecount.audit.records.rules import Envelope
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Run
from surecount.errors import SurecountError
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.events import Verdict
from surecount.fates.records.prefilter import needles_of_ids
from surecount.fates.rejects.event_ids import EventIds, of_texts
from surecount.fates.rejects.origins import as_rejected
from surecount.history.generations import runs_of
from surecount.history.journal.entries import Entry, EventId, Origin, Rebuild, Recount, Void
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline
from surecount.model.config.stored import pipeline_of
from surecount.model.spec import Field
from surecount.operate.rebuild.raw_records import RawRecord, RawTopics


class Reading:
    """One configuration. It calls the user's functions as they are now: their old code is not kept for this."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        # Releases up to 0.3.0 took an empty id like any other, so it may be void.
        self._spec = replace(pipeline.spec(), takes_empty_ids=True)

    @property
    def id_fields(self) -> tuple[Field, ...]:
        """The fields of ``source.event_id``. An alias makes no other ids, so they have none."""
        return tuple(replace(field, aliases=()) for field in self._spec.event_id)

    @cached_property
    def is_usable(self) -> bool:
        """Whether the user's functions that it names can still be imported."""
        try:
            _ = self._event_ids, self._judge
        except Exception:  # noqa: BLE001  # the user's module may raise anything
            return False
        return True

    def surely_has_ids_of(self, other: Reading) -> bool:
        """Whether their settings alone show that both give each record the same id."""
        own, its = self._spec, other._spec
        if any(spec.decode or spec.transform for spec in (own, its)):
            return False
        return (own.event_id, own.format, own.cloudevents) == (its.event_id, its.format, its.cloudevents)

    def hashed_ids(self, records: Sequence[RawRecord]) -> list[bytes | None]:
        """The id of each record as deduplication hashes it, or None. A record that is rejected may have one."""
        messages = [record.message for record in records]
        return self._event_ids.of_raw(messages, partial(as_rejected, self._pipeline))

    def with_ids(self, raw: RawTopics, ids: Collection[EventId]) -> Iterator[tuple[EventId, RawRecord]]:
        """All raw records with some ids, each after its id."""
        wanted = {of_texts(event_id): event_id for event_id in ids}
        for records in raw.scan(needles_of_ids(self._spec, ids)) if ids else ():
            for hashed, record in zip(self.hashed_ids(records), records, strict=True):
                if hashed in wanted:
                    yield wanted[hashed], record

    def verdicts(self, records: Sequence[RawRecord]) -> list[Verdict]:
        """What the jobs make of each record."""
        if not records:
            return []
        values = [record.message.value() for record in records]
        timestamps = [record.timestamp for record in records]
        envelopes = [*map(_envelope, records)] if self._spec.reads_envelopes else ()
        return self._judge.verdicts(Batch(values, timestamps, envelopes), None)

    def event_times(self, records: Sequence[RawRecord]) -> list[set[int]]:
        """The times of each record's events, whether they count or not."""
        return [{event.time for event in (*one.events, *one.near)} for one in self.verdicts(records)]

    @cached_property
    def _event_ids(self) -> EventIds:
        return EventIds(self._spec)

    @cached_property
    def _judge(self) -> EngineJudge:
        return EngineJudge(self._pipeline, self._pipeline.spec())


class Past:
    """What the journal and the run ledger remember of earlier generations. Without ``flink``, only the journal."""

    def __init__(self, pipeline: Pipeline, journal: Journal, flink: Flink | None) -> None:
        self._pipeline, self._journal, self._flink = pipeline, journal, flink
        self._readings: dict[int, list[Reading]] = {}
        self._runs: dict[tuple[int, str], list[Run]] = {}

    def readings(self, generation: int) -> list[Reading]:
        """The configurations that a generation is known to have had: those of the ledger first, and new before old."""
        if generation not in self._readings:
            entries = self._journal.of_generation(generation).own
            stored = [*filter(None, map(_config_of, entries))]
            stored += [run.config for run in self._runs_of(generation, "aggregate")]
            readings, seen = [], []
            for config in reversed(stored):
                if config["source"] not in seen:
                    seen.append(config["source"])
                    with suppress(SurecountError):  # this release may not support its settings
                        readings.append(Reading(pipeline_of(config, {}, self._pipeline, f"generation {generation}")))
            self._readings[generation] = readings
        return self._readings[generation]

    def topic_id(self, void: Void, origin: Origin) -> str | None:
        """The id that the topic of an origin had at the time of a void, if that is known."""
        runs = [run for run in self._runs_of(void.generation, f"relay.{origin.pathway}") if run.started_ms <= void.at]
        return (runs[-1].topic_ids if runs else void.cut.topic_ids).get(origin.topic)

    def _runs_of(self, generation: int, job: str) -> list[Run]:
        if self._flink is not None and (generation, job) not in self._runs:
            self._runs[generation, job] = runs_of(self._pipeline.name, generation, self._flink, job)
        return self._runs.get((generation, job), [])


def _config_of(entry: Entry) -> dict[str, Any]:
    if isinstance(entry, Recount | Rebuild):
        return entry.config
    return entry.ids_config if isinstance(entry, Void) else {}


def _envelope(record: RawRecord) -> Envelope:
    message, origin = record.message, record.origin
    return Envelope(message.key(), headers_of(message), origin.topic, origin.partition, envelope_size(message))
