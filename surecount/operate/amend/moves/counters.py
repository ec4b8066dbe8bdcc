"""Who has counted a record last: the job that has read it, or the newest recount of its window."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from confluent_kafka import Message

from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.fates.records.engine_judge import EngineJudge
from surecount.history import run_code
from surecount.history.earlier_ids import pipeline_of_recount
from surecount.history.journal.entries import Recount, Span, offsets
from surecount.history.journal.log import Journal, without
from surecount.history.versions import NO_PAST, ConfigVersion, ConfigVersions, History
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER, Spec


class Counter(NamedTuple):
    """The rules by which some records are in the numbers of ``spans``. ``recount`` is None for the job."""

    judge: EngineJudge
    spans: Sequence[Span]
    recount: Recount | None = None


class Counters:
    """The counters of some ``spans`` of a generation. ``topic_ids`` are the present ones of its input.

    All judges reject a record whose result would exceed ``result_limit``, in bytes. Raises SurecountError.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        history: History,
        journal: Journal,
        spans: Sequence[Span],
        topic_ids: Mapping[str, str],
        result_limit: int | None,
    ) -> None:
        self._pipeline, self._spans, self._topic_ids, self._result_limit = pipeline, spans, topic_ids, result_limit
        self._versions = history.get(pipeline.reading_job.short_name, NO_PAST).versions or [ConfigVersion(pipeline)]
        self._version_at = ConfigVersions(self._versions)
        self._judges: list[EngineJudge] = []
        self._of_versions: dict[int, EngineJudge] = {}
        self._of_recounts: dict[int, EngineJudge] = {}
        self._newest: list[tuple[Recount, list[Span]]] = []
        for recount in reversed(journal.recounts):
            if own := _apart_from(spans, _apart_from(spans, journal.held_spans[recount.number])):
                self._newest.append((recount, own))

    @property
    def has_unlisted(self) -> bool:
        """Whether a recount of a release up to 0.6.0 is among them. It has taken records out without a trace."""
        return any(recount.moves is None for recount, _ in self._newest)

    def judge_of(self, pipeline: Pipeline, spec: Spec) -> EngineJudge:
        """The same rules get the same judge, so that a batch is decoded only once for them."""
        spec = replace(spec, max_result_bytes=self._result_limit)
        for judge in self._judges:
            if (judge.spec, judge.spec.parses_first) == (spec, spec.parses_first):
                return judge
        self._judges.append(EngineJudge(pipeline, spec))
        return self._judges[-1]

    def judge_of_recount(self, recount: Recount) -> EngineJudge:
        """The rules and the code that a recount had."""
        if recount.number not in self._of_recounts:
            stored = pipeline_of_recount(recount, self._pipeline, self._versions)
            spec = run_code.spec_of_recount(recount, stored.spec(), self._versions)
            self._of_recounts[recount.number] = self.judge_of(stored, spec)
        return self._of_recounts[recount.number]

    def split(self, run: Run) -> Iterator[tuple[list[Message], list[Counter]]]:
        """Divide consecutive records into parts that have the same counters. The job is the first of these."""
        at = run.topic_partition
        for version, (_, messages) in self._version_at.split(run):
            ends = {self._read_to(recount, at, messages) for recount, _ in self._newest}
            borders = sorted({0, len(messages), *(bisect_left(messages, end, key=offset_of) for end in ends)})
            for first, after in pairwise(borders):
                yield messages[first:after], self._of(at, messages[first:after], version)

    def _of(self, at: TopicPartition, messages: list[Message], version: int) -> list[Counter]:
        of_job, recounts = [*self._spans], []
        for recount, spans in self._newest:
            if offset_of(messages[0]) >= self._read_to(recount, at, messages):
                continue
            # What such an early recount has taken out is still to be consented to, so the job's verdict stays, too.
            if recount.moves is not None:
                of_job = _apart_from(of_job, spans)
            # A recount reads the original of a replayed reject, and that stands for the copy.
            if at[0] != self._pipeline.topics.replay:
                recounts.append(Counter(self.judge_of_recount(recount), spans, recount))
        if version not in self._of_versions:
            config = self._versions[version]
            self._of_versions[version] = self.judge_of(config.pipeline, run_code.spec_of(config))
        return [Counter(self._of_versions[version], of_job), *recounts]

    def _read_to(self, recount: Recount, at: TopicPartition, messages: Sequence[Message]) -> int:
        """The first offset that a recount has not read. In a mirror of its topic, only timestamps tell."""
        if recount.cut.topic_ids.get(at[0]) in (None, self._topic_ids.get(at[0])):
            return offsets(recount.cut.read).get(at, 0)
        return next((offset_of(message) for message in messages if message.timestamp()[1] > recount.at), FOREVER)


def _apart_from(spans: Sequence[Span], others: Sequence[Span]) -> list[Span]:
    left = [*spans]
    for other in others:
        left = [rest for span in left for rest in without(span, other)]
    return left
