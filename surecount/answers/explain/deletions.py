"""Find out whether Kafka has deleted records or outputs of a question, and take closed periods in their place."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from surecount.answers.explain.reading import Gap, Moment
from surecount.answers.explain.written import Outputs
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.times import format_rfc3339
from surecount.audit.records.windows import windows_of
from surecount.errors import DeniedError
from surecount.fates.records.events import Question
from surecount.history.deletions.outputs import DeletedOutputs, deleted_from
from surecount.history.journal.entries import Close, offsets
from surecount.history.journal.parts import read_statement
from surecount.history.log import KafkaLog
from surecount.history.versions import History
from surecount.model.spec import FOREVER, NEVER


@dataclass
class Lack:
    """Partitions that may have lost something of a question, and by topic a time until which, in ms since 1970."""

    gaps: list[Gap] = field(default_factory=list)
    until: dict[str, int] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.gaps)

    def __add__(self, other: Lack) -> Lack:
        return Lack([*self.gaps, *other.gaps], self.until | other.until)

    def __str__(self) -> str:
        dates = {topic: f" until about {format_rfc3339(ms // 1000 * 1000)}" for topic, ms in self.until.items()}
        return "the records of " + ", and of ".join(
            f"{name}{dates.get(name, '')}" for name in sorted({gap.topic for gap in self.gaps})
        )


def of_records(
    log: KafkaLog, now: Moment, topics: Collection[str], question: Question, history: History | None = None
) -> Lack:
    """What Kafka has deleted of some topics, unless the first remaining records are too old for the question."""
    trimmed = {partition: bounds for partition, bounds in now.of(topics).items() if bounds[0]}
    source = now.topics.pipeline.source
    earliest = question.begin - source.max_ahead - source.out_of_orderness
    # Few records are replayed, so the first that remains tells little.
    replays = {at: bounds for at, bounds in trimmed.items() if at[0] == now.topics.replay}
    if deleted_from(now.topics.pipeline, log, replays, now.journal, history).until < earliest:
        trimmed = {at: bounds for at, bounds in trimmed.items() if at not in replays}
    # Timestamps may be out of order, so the latest of a few decides. On a quiet topic, that one is too late to show.
    samples = {}
    for at, sample in log.sample(trimmed).items():
        samples[at] = [record.timestamp()[1] for record in sample]
    firsts = {at: max(times) for at, times in samples.items()}
    lack = Lack()
    for partition, (begin, _) in sorted(trimmed.items()):
        of_topic = max((ms for other, ms in firsts.items() if other[0] == partition[0]), default=FOREVER)
        if (first := firsts.get(partition, of_topic)) >= earliest or first <= 0:
            lack.gaps.append(Gap(*partition, begin))
            shown = max((times[0] for other, times in samples.items() if other[0] == partition[0]), default=0)
            lack.until |= {partition[0]: shown} if shown > 0 else {}
    return lack


class LostOutputs:
    """The windows of a question that may have lost outputs. ``periods`` are the closed ones that have some of them."""

    def __init__(
        self, log: KafkaLog, now: Moment, history: History, question: Question, plans: Sequence[AggregatePlan], end: int
    ) -> None:
        self._now, pipeline = now, now.topics.pipeline
        self._deleted = deleted = deleted_from(pipeline, log, now.of(pipeline.topics.all[:2]), now.journal, history)
        windows = [windows_of(plan) for plan in plans] if deleted.partitions else []
        # The last of the question's windows that may have lost outputs is the one with this time.
        times = [*(one.start_of(deleted.until) - 1 for one in windows), *(at for at in deleted.voided if at < end)]
        self._begin, self._last = question.begin, min(max(times, default=NEVER), end - 1)
        self._end = max((one.end_of(one.start_of(max(0, self._last))) for one in windows), default=NEVER)
        self.periods: list[Close] = []
        self._candidates = [
            close
            for close in reversed(now.journal.periods.values())
            if question.aggregate in close.aggregates and close.begin <= self._last and question.begin < close.end
            if close.generation == pipeline.generation
        ]

    @property
    def lack(self) -> Lack:
        """The partitions, unless all windows of the question are whole."""
        deleted: DeletedOutputs = self._deleted
        if self._last < self._begin:
            return Lack()
        gaps = [Gap(*at, self._now.bounds[at][0]) for at in deleted.partitions]
        return Lack(gaps, {gap.topic: deleted.until for gap in gaps})

    @property
    def closed_until(self) -> int:
        """Windows that end by then may have been closed, although Kafka has no result of them."""
        return max([self._deleted.until if self.lack else NEVER, *(close.end for close in self.periods)])

    @property
    def are_replaced(self) -> bool:
        """Whether statements have all these windows, and Kafka has all corrections that came since."""
        lows, reached = self._now.of([self._now.topics.pipeline.topics.corrections]), self._begin
        for close in sorted(self.periods, key=lambda close: close.begin):
            if close.begin <= reached and all(
                low <= offsets(close.positions).get(at, 0) for at, (low, _) in lows.items()
            ):
                reached = max(reached, close.end)
        return reached >= self._end

    def replace(self, outputs: Outputs, log: KafkaLog) -> None:
        """Add the rows of closed periods to the outputs. Raises DamagedError."""
        pipeline = self._now.topics.pipeline
        for close in self._candidates if self.lack else ():
            ids = log.ids(close.positions)
            if all(ids.get(topic) == close.cut.topic_ids.get(topic) for topic in close.positions):
                with suppress(DeniedError):
                    as_of = {
                        kind: close.positions.get(getattr(pipeline.topics, kind), [])
                        for kind in ("results", "corrections")
                    }
                    outputs.take_statement(read_statement(pipeline, close), close.id, as_of)
                    self.periods.append(close)
