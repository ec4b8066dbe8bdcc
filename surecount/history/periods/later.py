"""Read from Kafka what came for a period's windows after its positions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Message

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import where
from surecount.errors import SurecountError
from surecount.history.journal.entries import Close, Rebuild, Span, offsets
from surecount.history.log import KafkaLog
from surecount.history.outputs.parsing import UNREADABLE, parse
from surecount.history.periods.rows import ms_of
from surecount.model.config import Pipeline


@dataclass(frozen=True)
class Since:
    """The offsets of the corrections topic since a period was closed: those that Kafka has ``kept`` and ``deleted``.

    If the topic ``is_another`` one than at that time, the period's positions mean nothing, and ``kept`` has all of it.
    """

    kept: Ranges
    deleted: Ranges
    topic_id: str | None
    is_another: bool


def since(pipeline: Pipeline, close: Close | Rebuild) -> Since:
    """Ask Kafka where the committed corrections since a period, or since a rebuild, are."""
    positions = close.positions if isinstance(close, Close) else close.cut.outputs
    topic, frozen = pipeline.topics.corrections, offsets(positions)
    bounds, topic_id = topics.offsets(pipeline.kafka, [topic]), topics.ids_of(pipeline.kafka, [topic]).get(topic)
    stable = KafkaLog(pipeline.kafka).stable(bounds)
    is_another = topic not in positions or close.cut.topic_ids.get(topic) != topic_id
    if is_another or any(frozen.get(at, 0) > high for at, (_, high) in bounds.items()):
        return Since({at: (low, stable[at]) for at, (low, _) in bounds.items()}, {}, topic_id, True)
    kept = {at: (max(low, frozen.get(at, 0)), stable[at]) for at, (low, _) in bounds.items()}
    deleted = {at: (frozen.get(at, 0), low) for at, (low, _) in bounds.items() if frozen.get(at, 0) < low}
    return Since(kept, deleted, topic_id, False)


def outputs(pipeline: Pipeline, ranges: Ranges, spans: Sequence[Span]) -> Iterator[tuple[Message, dict[str, Any]]]:
    """Yield the results, corrections and adjustments of some windows. Raises SurecountError."""
    for message in KafkaLog(pipeline.kafka).messages(ranges):
        try:
            output = parse(message.value() or b"")
            aggregate, start = output["aggregate"], ms_of(output["start"])
        except UNREADABLE:
            raise SurecountError(
                f"the record {where(message)} is no result of surecount",
                "only surecount may write to this topic; `surecount audit` lists such records",
                exit_code=1,
            ) from None
        if any(span.has(aggregate, start) for span in spans):
            yield message, output
