"""Choose records from what is read, and put them into a table of fates."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from statistics import median_low

from confluent_kafka import Message

from surecount.audit.outputs.contents import headers_of
from surecount.audit.records.reasons import GIVEN_UP
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.needles import Needles, sift
from surecount.fates.records import prefilter
from surecount.fates.records.events import Question
from surecount.fates.records.judges import Judges
from surecount.fates.records.judging import Judge
from surecount.fates.records.topics import header_text, refusal_of
from surecount.fates.table.accounts import JOB
from surecount.fates.table.filling import FateTable
from surecount.history.journal.entries import EventId, Origin
from surecount.history.kept import read_at, without_markers
from surecount.model.headers import ENTRY_HEADER


@dataclass(frozen=True)
class Choice:
    """Which records to keep: those of a ``question``, those with some ``ids`` or ``origins``, or else all."""

    question: Question | None = None
    ids: Collection[EventId] | None = None
    origins: Collection[Origin] | None = None


class Collector:
    """Fills a table. Each record gets the verdicts of its job, and of the table's recounts."""

    def __init__(self, table: FateTable, judges: Judges) -> None:
        self._table, self._topics, self._judges = table, table.topics, judges
        self._recounts = {entry.number: judges.of_recount(entry) for entry in table.recounts}
        self._all = [*dict.fromkeys((*judges.counting, *judges.first, *self._recounts.values()))]

    def taker(self, choice: Choice) -> Callable[[Run], None]:
        """Make a function that keeps the chosen records of a run. It sifts only rejects by their :meth:`needles`."""
        needles, topics = self.needles(choice), self._topics

        def take(run: Run) -> None:
            are_rejects = run.topic_partition[0] == topics.rejects
            if are_rejects:  # what a recount has rejected follows from its own rules
                run = Run(run.topic_partition, [one for one in run.messages if ENTRY_HEADER not in headers_of(one)])
            messages = sift(run.messages, needles) if are_rejects else run.messages
            if run.topic_partition[0] == topics.replay:
                messages = without_markers(messages)
            if choice.origins is not None:
                messages = [message for message in messages if topics.origin_of(message) in choice.origins]
            if are_rejects:  # one that has lost its value has no needle
                self._table.give_up(self._given_up([*messages, *(one for one in run.messages if one.value() is None)]))
            for judge, several in self._judges.split(topics, Run(run.topic_partition, messages)) if messages else ():
                self._take(judge, several, choice)

        return take

    def add_refusals(self, rejects: Sequence[Message]) -> None:
        """Add the job's rejects of raw records that were read already. These stand for them, so none is decoded."""
        # What a recount has rejected follows from its own rules.
        rejects = [reject for reject in rejects if ENTRY_HEADER not in headers_of(reject)]
        if rejects:
            self._table.give_up(self._given_up(rejects))
            self._give_up_where_read(rejects)
            self._table.add_refusals(rejects)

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

    def clock(self, messages: Sequence[Message]) -> int | None:
        """The usual event time of some raw or clean records."""
        batch = self._judges.batch(self._topics, messages)
        judges = self._judges.counting if messages[0].topic() in self._topics.inputs else self._judges.first
        times = next(filter(None, (judge.times(batch) for judge in reversed(judges))), None)
        return median_low(times) if times else None

    def _given_up(self, rejects: Iterable[Message]) -> Iterator[tuple[int, str]]:
        """The places of the records that a job has rejected, although they may be valid."""
        places, origin_of = self._table.places, self._topics.origin_of
        for message in rejects:
            headers = headers_of(message)
            if header_text(headers, "reason") in GIVEN_UP:
                position = read_at(header_text(headers, "read_at"))
                yield (
                    places.of_position(position) if position else places.of_origin(origin_of(message)),
                    refusal_of(headers),
                )

    def _take(self, judge: Judge, messages: list[Message], choice: Choice) -> None:
        batch, rows = self._judges.batch(self._topics, messages), [*range(len(messages))]
        judges = {JOB: judge, **self._recounts}
        if choice.question is not None:
            rows = sorted({row for one in judges.values() for row in one.asked(batch, choice.question)})
        elif choice.ids is not None:
            rows = sorted({row for one in judges.values() for row in one.with_ids(batch, choice.ids)})
        if not rows:
            return
        messages = [messages[row] for row in rows]
        self._table.add(self._table.located(messages, batch.only(rows)), judges)
        if messages[0].topic() == self._topics.rejects:
            self._give_up_where_read(messages)

    def _give_up_where_read(self, rejects: Iterable[Message]) -> None:
        for headers in map(headers_of, rejects):
            # Inline, an origin may have been read several times, and the reject says which time it was refused.
            if position := read_at(header_text(headers, "read_at")):
                self._table.give_up([(self._table.places.of_position(position), refusal_of(headers))])
