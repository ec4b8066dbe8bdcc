"""What a job that deduplicates inline takes its input for. Copies of relays and replays state their origin."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

import numpy as np
from confluent_kafka import Message

from surecount.audit.dedup.markers import marked
from surecount.audit.outputs.contents import PREFIX, envelope_of, header_ms, headers_of
from surecount.audit.outputs.copies import timestamps_of
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins, PathwayPartitions
from surecount.audit.outputs.results import MalformedError
from surecount.audit.records.judged import Judged
from surecount.audit.records.reasons import RECORD_TOO_LARGE
from surecount.audit.records.rules import Envelope
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.history.journal.entries import Origin
from surecount.model.spec import MAIN_PATHWAY

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_REPLAY = "replay"
"""The pathway of a record in the replay topic that states no origin."""


class Arrivals:
    """The input of one configuration."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._replay, self._relayed, self._numbers = pipeline.topics.replay, {*pipeline.copies}, PathwayPartitions()
        self._pathways = {topic: one.name for topic, one in pipeline.ingested_topics.items()} | {self._replay: _REPLAY}

    def records(self, runs: Sequence[Run]) -> list[Run]:
        """Leave the markers of voids and recounts out."""
        return [
            Run(at, records)
            for at, some in runs
            if (records := [one for one in some if not marked(one, headers_of(one))] if at[0] == self._replay else some)
        ]

    def judge(self, truth: Truth, runs: Sequence[Run], messages: Sequence[Message]) -> tuple[list[int], Judged]:
        """The Kafka timestamps and the verdicts of the ``messages`` of some runs, before deduplication."""
        timestamps, values = self.timestamps(runs), [*map(Message.value, messages)]
        envelopes = [*map(self._envelope, messages)] if truth.needs_envelopes(messages) else []
        judged = truth.judge_columns(values, timestamps, envelopes)
        if self._relayed and None in values:
            emptied = (row for row, value in enumerate(values) if value is None and self._is_emptied(messages[row]))
            needed = [row for row in emptied if not self._is_excluded(truth, messages[row])]
            take_out(judged, needed, RECORD_TOO_LARGE)
        return timestamps, judged

    def timestamps(self, runs: Sequence[Run]) -> list[int]:
        """The Kafka timestamps of some records. A replayed one has that of its original."""
        found: list[int] = []
        for (topic, _), messages in runs:
            found += map(original_ms, messages) if topic == self._replay else timestamps_of(messages)
        return found

    def origin(self, message: Message) -> Origin:
        """The origin of a record. One whose headers state none has its position."""
        topic, numbers = message.topic() or "", self._numbers
        pathway = self._pathways.get(topic, MAIN_PATHWAY)
        if topic == self._replay or topic in self._relayed:
            with suppress(MalformedError):
                headers = headers_of(message)
                number = numbers.stated(headers) if topic == self._replay else numbers.relayed(pathway, headers)
                return Origin(numbers.pathway(number), *numbers.partition(number), number % (1 << OFFSET_BITS))
        return Origin(pathway, topic, partition_of(message), offset_of(message))

    def positions(self, run: Run, numbers: PathwayPartitions) -> Origins:
        """Number records by their pathways, and by where the job has read them. Origins would repeat in replays."""
        topic, partition = run.topic_partition
        pathways = [self._pathways.get(topic, MAIN_PATHWAY)]
        if topic == self._replay:
            pathways = [self.origin(message).pathway for message in run.messages]
        firsts = np.array([numbers.first(pathway, topic, partition) for pathway in pathways], np.uint64)
        return firsts + offsets_of(run).view(np.uint64)

    def _envelope(self, message: Message) -> Envelope:
        _, topic, partition, _ = self.origin(message)
        return envelope_of(message)._replace(topic=topic, partition=partition)

    def _is_emptied(self, message: Message) -> bool:
        """Whether a relay has copied a record without its value, which was too large."""
        return message.topic() in self._relayed and f"{PREFIX}size" in headers_of(message)

    def _is_excluded(self, truth: Truth, message: Message) -> bool:
        """Whether a relay's copy has the whole envelope of its record, and is filtered for it."""
        return f"{PREFIX}omitted" not in headers_of(message) and truth.exclusions.excludes(self._envelope(message))


def offsets_of(run: Run) -> Ints:
    """The offsets of some records."""
    first, end = offset_of(run.messages[0]), offset_of(run.messages[-1]) + 1
    if end - first == len(run.messages):
        return np.arange(first, end, dtype=np.int64)
    return np.fromiter(map(Message.offset, run.messages), np.int64, len(run.messages))


def take_out(judged: Judged, records: list[int], reason: str) -> None:
    """Count some records nowhere, with all their events, and note the reason in ``judged.rejected``."""
    if records:
        counted = records if judged.events is None else np.flatnonzero(np.isin(judged.of_events, records)).tolist()
        judged.reject(counted, reason)
        judged.rejected |= dict.fromkeys(records, reason)


def original_ms(message: Message) -> int:
    """The original Kafka timestamp of a replayed record, or that of the replay if the original was not a valid time."""
    try:
        return header_ms(headers_of(message), "timestamp")
    except MalformedError:
        return message.timestamp()[1]
