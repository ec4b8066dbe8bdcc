"""Read what one generation has written for a period since it was closed, from Kafka and from the view.

Each row is a record of the corrections topic, with its ``partition``, its ``offset``, and the ``id`` for billing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from surecount.answers.view.period_source import Source
from surecount.answers.view.period_store import key_of
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.history.evidence import continuous
from surecount.history.journal.entries import Span
from surecount.history.outputs.values import format_ms
from surecount.history.periods import later, rows
from surecount.model.config import Pipeline

Row = dict[str, Any]


def cause_of(row: rows.Row) -> str:
    """The id of the entry that has written a row, or ``late``."""
    return str(row["adjustment"]["id"]) if "adjustment" in row else continuous.LATE


def with_id(row: Row, generation: int) -> Row:
    """Add the id of a row. It is the same whether the row is from Kafka, from the view, or stored by a switch.

    An entry has one adjustment for a key and window, wherever a recovery may copy it. A late correction has only its
    position, and Kafka may give that again after it has lost records.
    """
    key = [*key_of(row["key"]).items()]
    identity = [row["aggregate"], key, rows.ms_of(row["start"]), rows.ms_of(row["end"])]
    if "adjustment" not in row:
        identity += [generation, row["partition"], row["offset"], row["count"], row["late_by_ms"]]
    return {"id": continuous.row_id(cause_of(row), rows.dumps(identity))} | row


def from_kafka(pipeline: Pipeline, since: later.Since, after: int, spans: Sequence[Span]) -> Iterator[Row]:
    """The rows that Kafka has kept, each with its time. Raises SurecountError.

    In another topic, only the adjustments of entries with a number above ``after`` are known to be later.
    """
    for message, output in later.outputs(pipeline, since.kept, spans):
        number = int(output["adjustment"]["id"].rpartition("-")[2]) if "adjustment" in output else 0
        if not since.is_another or number > after:
            at = format_ms(message.timestamp()[1])
            position = {"at": at, "partition": partition_of(message), "offset": offset_of(message)}
            yield with_id(output | position, pipeline.generation)


def has_read(source: Source, topic: str, topic_id: str | None) -> bool:
    """Whether a database has its corrections from this very topic."""
    ids = {position.topic_id or None for (name, _), position in source.positions.items() if name == topic}
    return ids == {topic_id or None}


def has_deleted_ones(source: Source, spans: Iterable[Span], since: later.Since) -> bool:
    """Whether a database has all corrections that Kafka has deleted, of the windows in some spans."""
    is_kept = all(source.kept_since.get(span.aggregate, 0) <= span.begin for span in spans)
    return is_kept and all(
        at in source.positions
        and source.positions[at].next_offset >= high
        and not any(gap.is_of(at) and gap.first_offset < high and gap.last_offset >= low for gap in source.missing)
        for at, (low, high) in since.deleted.items()
    )
