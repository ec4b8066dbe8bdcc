"""The exactly-once Kafka sinks of the jobs. Their Java classes are in ``java/src/main/java/surecount``."""

from __future__ import annotations

import json
import os
from argparse import Namespace
from typing import Any

from pyflink.java_gateway import get_gateway

from surecount.cluster.kafka.security import for_java
from surecount.datastream.uids import start_properties, with_recovery_number
from surecount.engine.decoding.sizes import room, room_of_results
from surecount.model.config import LARGEST_RECORD, Job, Pipeline


def sink(
    outgoing: Any,
    pipeline: Pipeline,
    job: Job,
    kind: str,
    topic: str,
    uid: str,
    arguments: Namespace,
    *,
    may_end: bool = False,
) -> None:
    """Write a Java stream of records to a topic, exactly once. ``kind`` is part of the transactional id.

    ``may_end`` says that the input may be bounded, although ``arguments`` do not.
    """
    prefix = job.transactional_id_prefix(kind)
    # Windows may have keys from before sink.max_record was lowered. Write their results whole, if the topic takes them.
    limit = _allowed(topic) if kind in _SINKS_OF_RESULTS else largest_record(pipeline, topic) or LARGEST_RECORD
    properties = producer_properties(pipeline, limit) | start_properties(arguments) | {"surecount.group": job.group_id}
    # Takeover.java refuses a sink without state whose topic has records, unless these are expected.
    may_finish_early = (may_end or arguments.bounded) and kind in _SINKS_OF_SOURCES
    if arguments.recovery_number or kind in _OPTIONAL_SINKS or may_finish_early:
        properties["surecount.continues"] = "true"
    if kind == "corrections" or (kind == "rejects" and pipeline.has_ingest):
        properties["surecount.shared"] = "true"
    if kind == "running":
        properties["surecount.rewrites"] = "true"
    if kind == "dropped":
        properties["surecount.partition"] = "0"  # readers search the list by its order
    if stated := os.environ.get("SURECOUNT_TRANSACTIONS"):  # see Settlement.java
        properties["surecount.transactions"] = stated
    largest = room_of_results(limit) if kind in _SINKS_OF_RESULTS else room(limit)
    written = get_gateway().jvm.surecount.Connectors.sink(properties, topic, prefix, _GUARANTEE, largest)
    outgoing.sinkTo(written).name(kind).uid(with_recovery_number(uid, arguments))


def largest_record(pipeline: Pipeline, *topics: str | None) -> int | None:
    """Return the size limit of records for all of these topics, in bytes. None if nothing restricts the job."""
    limits = [pipeline.sink.max_record, *(_limits().get(topic) for topic in topics if topic)]
    return min((limit for limit in limits if limit is not None), default=None)


def _allowed(topic: str) -> int:
    return _limits().get(topic, LARGEST_RECORD)


def _limits() -> dict[str, int]:
    """Return the limits of topics that ``surecount submit`` has found and recorded in the run ledger."""
    limits: dict[str, int] = json.loads(os.environ.get("SURECOUNT_LIMITS", "{}"))
    return limits


def producer_properties(pipeline: Pipeline, limit: int = LARGEST_RECORD) -> dict[str, str]:
    """Return the properties of a producer whose topic takes batches of up to ``limit`` bytes."""
    return {
        **_QUICK_START,
        **for_java(pipeline.kafka),
        "transaction.timeout.ms": str(pipeline.sink.transaction_timeout),
        # The producer refuses records that are larger than either.
        "max.request.size": str(limit),
        "buffer.memory": str(LARGEST_RECORD),
        "linger.ms": "20",
        # The producer guesses how well a batch compresses. If the broker refuses it, it is split into batches of this
        # size before compression, which have to fit.
        "batch.size": str(min(256 << 10, limit // 2)),
        "compression.type": pipeline.sink.compression,
    }


_GUARANTEE = "EXACTLY_ONCE"

_QUICK_START = {"retry.backoff.ms": "20", "enable.metrics.push": "false", "metric.reporters": ""}
"""A task starts the producers of its sinks one after the other. Flink has their metrics without JMX or telemetry."""

_OPTIONAL_SINKS = ("running", "duplicate")
"""An upgrade may remove these, and a later one add them again."""

_SINKS_OF_SOURCES = ("rejects", "copy")
"""No shuffle precedes these. So one subtask may finish before the others, and later checkpoints lack its state."""

_SINKS_OF_RESULTS = ("results", "corrections", "running")
