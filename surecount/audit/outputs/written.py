"""Report an output of ingest or of a relay that cannot be read."""

from __future__ import annotations

from confluent_kafka import Message

from surecount.audit.books.differences import Difference
from surecount.audit.outputs.results import MalformedError
from surecount.cluster.kafka.reader import where


def malformed(message: Message, error: MalformedError) -> Difference:
    """The difference for a record with missing or invalid headers."""
    return Difference("malformed", str(error), where(message))
