"""The count: judge input records, each by the configuration with which the job read it, and make subtotals."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from enum import IntEnum
from functools import cached_property
from operator import itemgetter
from typing import NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount.audit.dedup.arrivals import Arrivals
from surecount.audit.dedup.events import ids_of
from surecount.audit.dedup.listed import COPY, FORGOTTEN, Listed, drop, rows_with
from surecount.audit.measures import measures_of
from surecount.audit.outputs.contents import envelope_of
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, PathwayPartitions
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.outputs.rejects import Reject, content_under, with_origin
from surecount.audit.records.event_times import is_kafka_time
from surecount.audit.records.judged import Judged
from surecount.audit.records.own_times import OwnTimes
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.reasons import BEYOND_HORIZON
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Mask
from surecount.audit.records.windows import Windows, windows_of
from surecount.audit.subtotals import spool_numbers
from surecount.audit.subtotals.id_rows import IdRows, add_digests, id_rows
from surecount.audit.subtotals.subtotal import Rows, Subtotal, own_measures, single_records
from surecount.audit.subtotals.timeline import EMPTY, Timeline, timeline_of
from surecount.audit.subtotals.times import times_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.history import run_code
from surecount.history.dropped import Fates
from surecount.history.versions import ConfigVersion, ConfigVersions
from surecount.model.spec import NEVER


class Detail(IntEnum):
    """What a subtotal has of each record. One that is stored needs all."""

    NONE = 0
    IDS = 1
    DIGESTS = 2


class CountedBatch(NamedTuple):
    """Some records of one version: their runs, Kafka timestamps and verdicts, and their subtotal."""

    runs: list[Run]
    timestamps: list[int]
    judged: Judged
    subtotal: Subtotal


class Inputs:
    """Says what the input records of one job should become: rows of windows, or rejects.

    With inline deduplication, markers are left out. So are the records that are ``listed`` as dropped.
    """

    def __init__(self, versions: Sequence[ConfigVersion], plans: Plans, listed: Listed | None = None) -> None:
        self._listed = listed
        self._reads_raw_topics = not versions[-1].pipeline.has_ingest
        self._arrivals = [Arrivals(one.pipeline) for one in versions] if versions[-1].pipeline.is_inline else []
        self._version_at, self._plans = ConfigVersions(versions), plans
        self._versions = versions
        self._own_times = list(map(own_times_of, versions))
        self._reject_limits = [version.limit_of(version.pipeline.topics.rejects) for version in versions]
        self._measures = list(map(measures_of, plans.all))
        self.aggregates = len(plans.all)
        self._id_fields = [version.pipeline.source.id_fields for version in versions]
        self._numbers = PathwayPartitions()

    @cached_property
    def _truths(self) -> list[Truth]:
        """Only when records come: a continuous audit begins before the ledger has told it whose code to import."""
        return list(map(_truth, self._versions))

    def counted(
        self,
        runs: Sequence[Run],
        left_out: Collection[RecordId] = (),
        detail: Detail = Detail.DIGESTS,
        *,
        with_timeline: bool = True,
    ) -> Iterator[CountedBatch]:
        """Count records, version by version. Those that are ``left_out`` count in no window."""
        for version, several, messages, timestamps, judged in self._before_deduplication(runs):
            latest_stamp = max(timestamps)
            accepted = judged.times[judged.accepted]
            newest_ms = max(latest_stamp, int(accepted.max(initial=NEVER)))
            has_untimed = not (is_kafka_time(min(timestamps)) and is_kafka_time(latest_stamp))
            ids = None
            if self._listed is not None:
                fates = self._listed.fates(several)
                ids = self._id_rows(version, several, judged, fates) if detail >= Detail.IDS else None
                if ids is not None and detail == Detail.DIGESTS:
                    truth = self._truths[version]
                    values = [] if truth.needs_envelopes(messages) else [*map(Message.value, messages)]
                    add_digests(ids.rows, judged, truth.plans, values)
                drop(judged, fates)
            if left_out:
                judged.leave_out(np.array([record_id(message) in left_out for message in messages]))
            rejects = [
                (self.reject_of(messages[row], reason), timestamps[row])
                for row, reason in judged.rejected.items()
                if reason not in (COPY, FORGOTTEN)
            ]
            subtotal = self.subtotal(version, several, judged)
            subtotal = replace(subtotal, rejects=rejects, newest_ms=newest_ms, has_untimed=has_untimed, ids=ids)
            subtotal = replace(subtotal, accepted=times_of(accepted), uncounted=len(messages) - len(accepted))
            if detail == Detail.DIGESTS and self._reads_raw_topics:
                subtotal = replace(subtotal, spooled=spool_numbers.of_runs(several))
            if with_timeline:
                subtotal = replace(subtotal, timeline=self.timeline(version, several, timestamps, judged))
            yield CountedBatch(several, timestamps, judged, subtotal)

    def judged(self, runs: Sequence[Run]) -> Iterator[tuple[int, list[Run], list[Message], list[int], Judged]]:
        """For each version of the configuration: its runs, and their records, Kafka timestamps and verdicts."""
        for version, several, messages, timestamps, judged in self._before_deduplication(runs):
            if self._listed is not None:
                drop(judged, self._listed.fates(several))
            yield version, several, messages, timestamps, judged

    def subtotal(self, version: int, runs: Sequence[Run], judged: Judged) -> Subtotal:
        """The windows and the accounts of some judged records, without their rejects and ids."""
        events = judged.counted
        plans = self._plans.by_version[version]
        records: Counter[str] = Counter()
        for (topic, _), messages in runs:
            records[topic] += len(messages)
        forgotten = rows_with(judged, FORGOTTEN)
        return Subtotal(
            version=version,
            records=records,
            windows=[self._own_rows(events, own, plan) for own, plan in plans],
            filtered=[events.filtered(plan.number) for _, plan in plans],
            more_events=judged.more_events,
            rejects=(),
            times=times_of(np.concatenate([events.times[events.accepted], judged.times[forgotten]])),
            accepted=(),
            uncounted=0,
            newest_ms=NEVER,
            has_untimed=False,
            spooled={},
            ids=None,
            duplicates=len(rows_with(judged, COPY)),
            forgotten=len(forgotten),
            forgotten_ms=int(judged.times[forgotten].max(initial=NEVER)),
        )

    def timeline(self, version: int, runs: Sequence[Run], timestamps: Sequence[int], judged: Judged) -> Timeline:
        """The timeline of some judged records with these Kafka timestamps."""
        has_time = judged.accepted
        for row, reason in judged.rejected.items():
            has_time[row] = reason in (COPY, FORGOTTEN, BEYOND_HORIZON)
        untimed = np.flatnonzero(~has_time)
        times = self._own_times[version].completed(judged.times, untimed, messages_of(runs), timestamps)
        windows = [windows_of(self._plans.all[own]) for own, _ in self._plans.by_version[version]]
        return timeline_of(judged, times, self._pathways(version, runs), windows)

    def _pathways(self, version: int, runs: Sequence[Run]) -> dict[str, Mask]:
        """Which records each pathway has. Only the books of inline deduplication ask for that."""
        if not self._arrivals:
            return {"": np.ones(sum(len(run.messages) for run in runs), bool)}
        positions = np.concatenate([self._arrivals[version].positions(run, self._numbers) for run in runs])
        partitions = positions >> np.uint64(OFFSET_BITS)
        pathways: dict[str, Mask] = {}
        for partition in np.unique(partitions).tolist():
            pathway = self._numbers.pathway(partition << OFFSET_BITS)
            pathways[pathway] = pathways.get(pathway, False) | (partitions == partition)
        return pathways

    def nothing(self, version: int) -> Subtotal:
        """The subtotal of offsets without records."""
        plans = self._truths[version].plans
        judged = Judged(0, len(plans), [field for plan in plans for field in plan.fields])
        return replace(self.subtotal(version, (), judged), timeline=EMPTY)

    def placed(self, rows: Rows, own: int, plan: AggregatePlan) -> Iterator[tuple[int, Rows]]:
        """Like :meth:`rows`, for those of a subtotal."""
        for index, chosen in self._plans.homes(own, plan, rows.starts):
            # The version may lack measures that a later one adds.
            columns = dict(zip(self._plans.all[index].indexes_of(plan), rows.measures, strict=True))
            measures = [
                measure.placed(columns[at], rows.counts) if at in columns else {}
                for at, measure in enumerate(self._measures[index])
            ]
            at_home = rows._replace(measures=measures)
            yield index, at_home if chosen is None else at_home.only(chosen)

    def _own_rows(self, counted: Judged, own: int, plan: AggregatePlan) -> Rows:
        return rows_of_events(counted, plan, windows_of(self._plans.all[own]))

    def _id_rows(self, version: int, runs: Sequence[Run], judged: Judged, fates: Fates) -> IdRows:
        positions = np.concatenate([self._arrivals[version].positions(run, self._numbers) for run in runs])
        ids = ids_of(self._id_fields[version], judged, positions)
        return IdRows(id_rows(ids, positions, judged, fates), self._numbers.names)

    def _before_deduplication(
        self, runs: Sequence[Run]
    ) -> Iterator[tuple[int, list[Run], list[Message], list[int], Judged]]:
        parts: dict[int, list[Run]] = {}
        for run in self._arrivals[-1].records(runs) if self._arrivals else runs:
            for version, part in self._version_at.split(run):
                parts.setdefault(version, []).append(part)
        for version, several in sorted(parts.items()):
            messages, truth = messages_of(several), self._truths[version]
            if self._arrivals:
                timestamps, judged = self._arrivals[version].judge(truth, several, messages)
            else:
                timestamps = list(map(itemgetter(1), map(Message.timestamp, messages)))
                envelopes = list(map(envelope_of, messages)) if truth.needs_envelopes(messages) else []
                judged = truth.judge_columns(list(map(Message.value, messages)), timestamps, envelopes)
            yield version, several, messages, timestamps, judged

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


def rows_of_events(counted: Judged, plan: AggregatePlan, windows: Windows) -> Rows:
    """A row for each event that counts in an aggregate."""
    times = counted.times[counted.wanted[plan.number]]
    measures = [one.of_records(plan.column(counted, one.field), times) for one in own_measures(plan)]
    return single_records(windows.start_of(times), plan.key_columns(counted), measures)


def messages_of(runs: Sequence[Run]) -> list[Message]:
    """The records of all runs."""
    return runs[0].messages if len(runs) == 1 else [message for run in runs for message in run.messages]


def record_id(message: Message) -> RecordId:
    """The topic, partition and offset of a record."""
    return message.topic() or "", partition_of(message), offset_of(message)


def own_times_of(version: ConfigVersion) -> OwnTimes:
    """Reads the times of the records that an aggregate job with this configuration counts nowhere."""
    return OwnTimes(version.pipeline, run_code.aggregate_spec_of(version), envelope_of)


def _truth(version: ConfigVersion) -> Truth:
    pipeline = version.pipeline
    limit = version.limit_of(pipeline.topics.results, pipeline.topics.corrections)
    return Truth(pipeline, spec=replace(run_code.aggregate_spec_of(version), max_result_bytes=limit))
