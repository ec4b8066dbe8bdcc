"""The rules by which the jobs and the recounts have read each record."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from confluent_kafka import Message

from surecount.audit.outputs.contents import headers_of
from surecount.audit.records.plans import AggregatePlan
from surecount.cluster.kafka.alignment import Run
from surecount.fates.records.batches import Batch
from surecount.fates.records.judging import Judge
from surecount.fates.records.topics import Topics, batch_of, header_text
from surecount.history import run_code
from surecount.history.earlier_ids import pipeline_of_recount
from surecount.history.journal.entries import Recount
from surecount.history.kept import read_at
from surecount.history.versions import NO_PAST, ConfigVersion, ConfigVersions, Past
from surecount.model.config import Pipeline
from surecount.model.spec import Spec


class Judges:
    """The configurations of the jobs, from the run ledger, and those of recounts."""

    def __init__(
        self, pipeline: Pipeline, history: Mapping[str, Past], judge: Callable[[Pipeline, Spec], Judge] = Judge
    ) -> None:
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

    def split(self, topics: Topics, run: Run) -> Iterable[tuple[Judge, list[Message]]]:
        """Divide consecutive records by the configuration with which a job has read them."""
        topic = run.topic_partition[0]
        if topic in topics.inputs:
            return [(self.counting[number], part.messages) for number, part in self.counting_at.split(run)]
        if topic != topics.rejects:
            return [(self.first[number], part.messages) for number, part in self.first_at.split(run)]
        parts: dict[Judge, list[Message]] = {}
        for message in run.messages:
            # What the aggregate job rejects behind ingest is found in the clean topic.
            if (origin := topics.origin_of(message)).topic != topics.clean:
                position = read_at(header_text(headers_of(message), "read_at")) or topics.position_of(origin)
                number = self.first_at.at(position[:2], position[2]) if position else -1
                parts.setdefault(self.first[number], []).append(message)
        return parts.items()

    def batch(self, topics: Topics, messages: Sequence[Message]) -> Batch:
        """Records of one topic, with all that the jobs read of them, and the recounts that were asked for so far."""
        judges = (*self.counting, *self.first, *self._recounts.values())
        return batch_of(topics, messages, with_envelopes=any(judge.spec.reads_envelopes for judge in judges))
