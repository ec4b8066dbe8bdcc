"""Put records into a table of fates with the verdicts of their job, of earlier recounts, and of the new rules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import count

import numpy as np
from confluent_kafka import Message

from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.engine.decoding.columns import Bools, Int64s
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import AnyJudge, BatchVerdicts, EngineJudge
from surecount.fates.records.judges import Judges
from surecount.fates.records.topics import batch_of
from surecount.fates.table.accounts import JOB
from surecount.fates.table.filling import FateTable
from surecount.history.journal.entries import Recount, Span, offsets, positions
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER, MAX_EVENT_TIME_MS, Aggregate, Spec
from surecount.operate.amend.moves.comparison import PROPOSED


class SharedJudges:
    """The same rules get the same judge, so that a batch is decoded only once for them.

    All reject a record whose result would exceed ``result_limit``, in bytes.
    """

    def __init__(self, result_limit: int | None) -> None:
        self._result_limit, self._judges = result_limit, list[EngineJudge]()

    def __call__(self, pipeline: Pipeline, spec: Spec) -> EngineJudge:
        spec = replace(spec, max_result_bytes=self._result_limit)
        for judge in self._judges:
            if (judge.spec, judge.spec.parses_first) == (spec, spec.parses_first):
                return judge
        self._judges.append(EngineJudge(pipeline, spec))
        return self._judges[-1]


def with_present_cut(recount: Recount, log: KafkaLog, ends: Ranges, topic_ids: Mapping[str, str]) -> Recount:
    """A recount whose cut is in the raw topics as they are now. In a mirror of a topic, only timestamps tell."""
    read, begins = dict(offsets(recount.cut.read)), dict(offsets(recount.begins))
    if mirrored := [at for at in ends if recount.cut.topic_ids.get(at[0]) not in (None, topic_ids.get(at[0]))]:
        read |= dict.fromkeys(mirrored, FOREVER) | dict(log.at_time(mirrored, recount.at + 1))
        begins |= dict.fromkeys(mirrored, 0)
    cut = replace(recount.cut, inputs=positions(read.items()), raw={}, clean={})
    return replace(recount, cut=cut, begins=positions(begins.items()))


class Verdicts:
    """Fills the tables of ``comparison``. The ``present`` rules are to count the ``spans``.

    Kafka has all of the job's rejects for the records with a timestamp after ``rejects_since_ms``.
    """

    def __init__(
        self,
        table: FateTable,
        journal: Journal,
        judges: Judges,
        present: AnyJudge,
        spans: Sequence[Span],
        rejects_since_ms: int,
    ) -> None:
        self._table, self._judges, self._present, self._rejects_since_ms = table, judges, present, rejects_since_ms
        self._held, self._spans, self._batches = journal.held_spans, spans, count()
        self._names = names_in(spans, present)
        # With only the filters of these aggregates, the new rules tell whether a reject concerns them.
        spec = present.spec
        bare = tuple(Aggregate(name, (), (), 1, spec.by_name[name].where) for name in self._names)
        spec = replace(spec, aggregates=bare, checks=(), event_id=(), max_ahead_ms=FOREVER)
        self._filters = EngineJudge(table.topics.pipeline, spec)

    def add(self, run: Run) -> None:
        """Add consecutive raw or replayed records. Raises SurecountError."""
        for of_job, messages in self._judges.split(self._table.topics, run):
            self._add(of_job, messages)

    def _add(self, of_job: AnyJudge, messages: list[Message]) -> None:
        table, present = self._table, self._present
        at, size = (messages[0].topic() or "", messages[0].partition() or 0), len(messages)
        is_replay = at[0] == table.topics.pipeline.topics.replay
        batch = self._batch(messages, of_job, present)
        by_job, now = batch.judged(of_job.truth), batch.judged(present.truth)
        is_refused, times = self._refused(batch, by_job, now)
        earlier = np.where(by_job.accepted, by_job.times, times)

        old = {JOB: of_job}
        for recount in table.recounts:
            # A recount reads the original of a replayed reject, which may be on another page.
            has_read = is_replay or offset_of(messages[0]) < offsets(recount.cut.read).get(at, 0)
            if has_read and self._concerns(recount, earlier):
                old[recount.number] = self._judges.of_recount(recount)
        if not batch.envelopes and any(judge.spec.reads_envelopes for judge in old.values()):
            batch = self._batch(messages, *old.values())
        # The clean topic is not read. So behind an ingest job, each valid copy is taken to have counted.
        numbers = table.add(replace(table.located(messages, batch), is_input=True), old | {PROPOSED: present})

        number, is_odd = next(self._batches), _are_rejected(now)
        for recount_number, judge in old.items():
            is_odd |= self._disagree(judge, batch.judged(judge.truth), now)
            replaces = bool(judge.plans.keys() - present.plans.keys() and {*self._names} - judge.plans.keys())
            rows = ((number, recount_number, name, name in judge.plans, replaces) for name in self._names)
            table.database.append("had", rows)
        may_have_counted = _are_rejected(by_job) & (np.array(batch.timestamps) > self._rejects_since_ms)
        table.database.insert(
            "facts", size, record=numbers, batch=number, is_odd=is_odd, is_refused=is_refused, earlier_ms=earlier,
            time_ms=times,
            may_have_counted=may_have_counted & (of_job.spec.may_wait and not (is_replay and table.topics.has_ingest)),
        )  # fmt: skip

    def _batch(self, messages: list[Message], *judges: AnyJudge) -> Batch:
        reads_envelopes = any(judge.spec.reads_envelopes for judge in judges)
        return batch_of(self._table.topics, messages, with_envelopes=reads_envelopes)

    def _concerns(self, recount: Recount, times: Int64s) -> bool:
        """Whether a recount has counted one of the asked windows, or one from which a record may come into them."""
        ranges = [(int(times.min()), int(times.max()) + 1), *(span[1:] for span in self._spans)]
        held = self._held[recount.number]
        return any(span.begin < end and begin < span.end for span in held for begin, end in ranges)

    def _refused(self, batch: Batch, by_job: BatchVerdicts, now: BatchVerdicts) -> tuple[Bools, Int64s]:
        """Whether each new reject concerns the asked aggregates, and the best time that each record has."""
        is_refused = np.zeros(len(batch.values), bool)
        times = np.clip(np.array(batch.timestamps, np.int64), 0, MAX_EVENT_TIME_MS - 1)
        for judged in (by_job, now):
            times[judged.accepted] = judged.times[judged.accepted]
        if len(rows := np.flatnonzero(_are_rejected(now))):
            bare = batch.only(rows.tolist()).judged(self._filters.truth)
            is_refused[rows] = bare.accepted | _are_rejected(bare)
            times[rows[bare.accepted]] = bare.times[bare.accepted]
        return is_refused, times

    def _disagree(self, judge: AnyJudge, was: BatchVerdicts, now: BatchVerdicts) -> Bools:
        differ: Bools = (was.accepted != now.accepted) | _are_rejected(was)
        for name in judge.plans.keys() & self._names:
            differ |= was.wanted[judge.plans[name].number] != now.wanted[self._present.plans[name].number]
        return differ


def names_in(spans: Sequence[Span], judge: AnyJudge) -> list[str]:
    """The aggregates of some spans that some rules have."""
    return [name for name in dict.fromkeys(span.aggregate for span in spans) if name in judge.plans]


def _are_rejected(judged: BatchVerdicts) -> Bools:
    rejected = np.zeros(len(judged.times), bool)
    rejected[[*judged.rejected]] = True
    return rejected
