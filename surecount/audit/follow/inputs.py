"""Judge input records, each by the version of the configuration with which the job read it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import itemgetter

import numpy as np
from confluent_kafka import Message

from surecount.audit.follow.residual_table import Rows
from surecount.audit.inline.arrivals import Arrivals
from surecount.audit.inline.listed import Listed, drop
from surecount.audit.inline.proof import ListProof
from surecount.audit.measures import measures_of
from surecount.audit.offsets.version_plans import Plans
from surecount.audit.outputs.contents import envelope_of
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.rejects import Reject, content_under, with_origin
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.truth import Truth
from surecount.audit.windows import windows_of
from surecount.history.versions import ConfigVersion, ConfigVersions
from surecount.kafka.alignment import Run
from surecount.kafka.reader import offset_of, partition_of


class Inputs:
    """Says what the input records of one job should become: rows of windows, or rejects.

    With inline deduplication, markers are left out. So are the records that are ``listed`` as dropped.
    """

    def __init__(self, versions: Sequence[ConfigVersion], plans: Plans, listed: Listed | None = None) -> None:
        self._listed = listed
        self._arrivals = [Arrivals(one.pipeline) for one in versions] if versions[-1].pipeline.is_inline else []
        self._version_at, self._plans = ConfigVersions(versions), plans
        self._truths = list(map(_truth, versions))
        self._reject_limits = [version.limit_of(version.pipeline.topics.rejects) for version in versions]
        self._measures = list(map(measures_of, plans.all))

    def judged(
        self, runs: Sequence[Run], proof: ListProof | None = None
    ) -> Iterator[tuple[int, list[Run], list[Message], list[int], Judged]]:
        """For each version of the configuration: its runs, and their records, Kafka timestamps and verdicts."""
        parts: dict[int, list[Run]] = {}
        if proof is not None:
            proof.take_markers(runs)
        for run in self._arrivals[-1].records(runs) if self._arrivals else runs:
            for version, part in self._version_at.split(run):
                parts.setdefault(version, []).append(part)
        for version, several in parts.items():
            messages, truth = messages_of(several), self._truths[version]
            if self._arrivals:
                timestamps, judged = self._arrivals[version].judge(truth, several, messages)
            else:
                timestamps = list(map(itemgetter(1), map(Message.timestamp, messages)))
                envelopes = list(map(envelope_of, messages)) if truth.needs_envelopes(messages) else []
                judged = truth.judge_columns(list(map(Message.value, messages)), timestamps, envelopes)
            if self._listed is not None:
                fates = self._listed.fates(several)
                if proof is not None:
                    proof.take(version, several, timestamps, judged, fates)
                drop(judged, fates)
            yield version, several, messages, timestamps, judged

    def rows(self, counted: Judged, own: int, plan: AggregatePlan) -> Iterator[tuple[int, Rows]]:
        """The rows of a version's plan with the index ``own``, by the index of the plan that has their windows."""
        times = counted.times[counted.wanted[plan.number]]
        starts, keys = windows_of(self._plans.all[own]).start_of(times), plan.key_columns(counted)
        for index, chosen in self._plans.homes(own, plan, starts):
            # The version may lack measures that a later one adds.
            fields = dict(zip(self._plans.all[index].indexes_of(plan), plan.measures, strict=True))
            measures = [
                measure.of_records(plan.column(counted, fields[at].field), times) if at in fields else {}
                for at, measure in enumerate(self._measures[index])
            ]
            rows = Rows(starts, keys, np.ones(len(starts), np.int64), measures)
            yield index, rows if chosen is None else rows.only(chosen)

    def version_of(self, record: RecordId) -> int:
        """The number of the version with which the job read a record."""
        return self._version_at.at(record[:2], record[2])

    def reject_limit(self, record: RecordId) -> int | None:
        """The size limit of a record's reject, in bytes."""
        return self._reject_limits[self.version_of(record)]

    def reject_of(self, message: Message, reason: str) -> Reject:
        """The reject that an input record should have."""
        record = record_id(message)
        content = content_under(self.reject_limit(record), reason, message.key(), message.value(), {})
        if self._arrivals:
            content = with_origin(content, *self._arrivals[self.version_of(record)].origin(message))
        return Reject(*record, reason, content)


def messages_of(runs: Sequence[Run]) -> list[Message]:
    """The records of all runs."""
    return runs[0].messages if len(runs) == 1 else [message for run in runs for message in run.messages]


def record_id(message: Message) -> RecordId:
    """The topic, partition and offset of a record."""
    return message.topic() or "", partition_of(message), offset_of(message)


def _truth(version: ConfigVersion) -> Truth:
    pipeline = version.pipeline
    limit = version.limit_of(pipeline.topics.results, pipeline.topics.corrections)
    return Truth(pipeline, spec=replace(pipeline.aggregate_spec(), max_result_bytes=limit))
