"""Judge batches of input records, and tell their origins, ids and events."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import repeat
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount.audit.dedup.listed import rows_with
from surecount.audit.outputs.contents import envelope_size, headers_of
from surecount.audit.outputs.copies import timestamps_of
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins, PathwayPartitions
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.tally import Fields, fields_of
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.rules import Envelope
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.count import messages_of, rows_of_events
from surecount.audit.subtotals.subtotal import Rows
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.reader import offset_of
from surecount.history.journal.entries import EventId, Origin, Span
from surecount.model.spec import MAIN_PATHWAY

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Scope = Callable[[str, Ints], Mask]
"""Chooses windows of an aggregate by their starts."""


def within(spans: Sequence[Span]) -> Scope:
    """Choose the windows of some spans."""

    def scope(aggregate: str, starts: Ints) -> Mask:
        chosen: Mask = np.zeros(len(starts), bool)
        for span in spans:
            if span.aggregate == aggregate:
                chosen |= (span.begin <= starts) & (starts < span.end)
        return chosen

    return scope


class Numbers(PathwayPartitions):
    """Numbers for origins, and for positions on the pipeline's own cluster."""

    def of(self, origin: Origin) -> int:
        """The number of an origin."""
        return self.first(*origin[:3]) + origin.offset

    def position(self, topic: str, partition: int, offset: int) -> int:
        """The number of a position. Without ingest, that is the record's origin."""
        return self.first(MAIN_PATHWAY, topic, partition) + offset

    def positions(self, runs: Sequence[Run]) -> Origins:
        """The positions of some records."""
        return np.concatenate([_offsets(run) + np.uint64(self.position(*run.topic_partition, 0)) for run in runs])

    def positions_of(self, batch: Batch) -> Origins:
        """The positions of a batch's records."""
        return self.positions(batch.runs) if batch.positions is None else batch.positions

    def place(self, position: int) -> tuple[str, int, int]:
        """The topic, partition and offset of a position."""
        return *self.partition(position), position & ((1 << OFFSET_BITS) - 1)

    def origins(self, pipeline: Pipeline, runs: Sequence[Run]) -> Origins:
        """The origins of raw or clean records. One whose headers state none has its position."""
        if not pipeline.deduplicates:
            return self.positions(runs)
        pathways = pipeline.with_found(run.topic_partition[0] for run in runs).ingested_topics
        found = []
        for run in runs:
            pathway = pathways.get(run.topic_partition[0])
            if pathway and not pipeline.is_relayed(pathway):
                found.append(_offsets(run) + np.uint64(self.first(pathway.name, *run.topic_partition)))
            else:
                stated = [self._stated_by(message, run, pathway.name if pathway else None) for message in run.messages]
                found.append(np.array(stated, np.uint64))
        return np.concatenate(found)

    def _stated_by(self, message: Message, run: Run, pathway: str | None) -> int:
        try:
            return self.relayed(pathway, headers_of(message)) if pathway else self.stated(headers_of(message))
        except MalformedError:  # the audit of ingest reports it
            return self.position(*run.topic_partition, offset_of(message))


def _offsets(run: Run) -> Origins:
    return np.array([*map(offset_of, run.messages)], np.uint64)


class Events(NamedTuple):
    """Events of one aggregate: their ``records``, windows and times, and a column for each field."""

    aggregate: str
    fields: Fields
    records: list[int]
    windows: list[Window]
    times: list[int]
    columns: list[list[Any]]


@dataclass
class Batch:
    """Some records, and the verdicts of one configuration on them. From a file, it has ``positions`` for ``runs``."""

    runs: Sequence[Run]
    origins: Origins
    judged: Judged
    plans: Sequence[AggregatePlan]
    positions: Origins | None = None

    @cached_property
    def messages(self) -> list[Message]:
        return messages_of(self.runs)

    @property
    def are_accepted(self) -> Mask:
        """Whether each record counts in some aggregate."""
        return self.judged.accepted

    @property
    def are_rejected(self) -> Mask:
        """Whether each record breaks a rule."""
        rejected: Mask = np.zeros(len(self.origins), bool)
        rejected[[*self.judged.rejected]] = True
        return rejected

    def are_taken_out(self, reason: str) -> Mask:
        """Whether each record counts nowhere for this reason."""
        return np.isin(np.arange(len(self.origins)), rows_with(self.judged, reason))

    def numbers(self, plan: AggregatePlan, scope: Scope) -> Ints:
        """How many events of each record are in the chosen windows."""
        return np.bincount(self._chosen(plan, scope)[1], minlength=len(self.origins))

    def rows(self, plan: AggregatePlan, scope: Scope, chosen: Mask) -> Rows:
        """For one aggregate, a subtotal's row for each event of the chosen records in the chosen windows."""
        counted = self.judged.counted
        rows = rows_of_events(counted, plan, windows_of(plan))
        of_events = chosen if self.judged.events is None else chosen[self.judged.of_events]
        return rows.only(scope(plan.name, rows.starts) & of_events[counted.wanted[plan.number]])

    def events(self, scope: Scope, chosen: Mask) -> Iterator[Events]:
        """For each aggregate, the events of the chosen records in the chosen windows."""
        counted = self.judged.counted
        for plan in self.plans:
            rows, records, starts = self._chosen(plan, scope)
            kept = chosen[records]
            if not kept.any():
                continue
            rows, starts, fields = rows[kept].tolist(), starts[kept], fields_of(plan.measures)
            keys, columns = (
                [[*map(counted.columns[field].__getitem__, rows)] for field in some]
                for some in (plan.keys, fields.values())
            )
            bounds = starts.tolist(), windows_of(plan).end_of(starts).tolist()
            names = repeat(plan.name), repeat(tuple(field.path for field in plan.keys))
            windows = [*zip(*names, *bounds, zip(*keys, strict=True) if keys else repeat(()), strict=False)]
            yield Events(plan.name, fields, records[kept].tolist(), windows, counted.times[rows].tolist(), columns)

    def _chosen(self, plan: AggregatePlan, scope: Scope) -> tuple[Any, Ints, Ints]:
        """The events in the chosen windows, their records, and their starts."""
        counted = self.judged.counted
        rows = np.flatnonzero(counted.wanted[plan.number])
        starts = windows_of(plan).start_of(counted.times[rows])
        rows, starts = rows[chosen := scope(plan.name, starts)], starts[chosen]
        return rows, rows if self.judged.events is None else self.judged.of_events[rows], starts


def judge(truth: Truth, numbers: Numbers, runs: Sequence[Run], origins: Origins, clean: str | None) -> Batch:
    """Judge raw records. Those of the topic ``clean`` are taken for the raw records that they are copies of."""
    messages, envelopes = messages_of(runs), []
    if truth.needs_envelopes(messages):
        for message, origin in zip(messages, origins.tolist(), strict=True):
            size = 0 if message.topic() == clean else envelope_size(message)
            envelopes.append(Envelope(message.key(), headers_of(message), *numbers.partition(origin), size))
    judged = truth.judge_columns([*map(Message.value, messages)], timestamps_of(messages), envelopes)
    return Batch(runs, origins, judged, truth.plans)


def ids_of(truth: Truth, batch: Batch) -> list[EventId | None]:
    """The event id of each accepted record, as the journal spells it."""
    if not truth.spec.event_id:
        return [None] * len(batch.origins)
    columns = [
        batch.judged.columns[field] if field.type == "string" else [str(v).lower() for v in batch.judged.columns[field]]
        for field in truth.spec.event_id
    ]
    pairs = zip(zip(*columns, strict=True), batch.are_accepted.tolist(), strict=True)
    return [event_id if is_accepted else None for event_id, is_accepted in pairs]
