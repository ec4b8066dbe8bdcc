"""Tell the time of a clock that was reset from old history, by the event times in the raw topics.

Neither a replay nor a recount has a horizon. They would count such an event in a year that nobody bills, and so settle
its reject. The machine's clock cannot tell, since a team may load the history of any year.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from statistics import median_high

from confluent_kafka import Message

from surecount.cluster.kafka.patterns import reads, resolved
from surecount.fates.rejects.event_ids import batch_of_rejects, stated_ms
from surecount.fates.rejects.event_times import EventTimes
from surecount.fates.rejects.origins import as_rejected
from surecount.history.log import first_records, newest_records
from surecount.model.config import Pipeline
from surecount.model.spec import DAY_MS

RESET_CLOCK_MS = 400 * DAY_MS
"""An event that is so much older than the usage around it is taken to be of a clock that was reset."""
_SAMPLED = 100
_MOST_BYTES = 8 << 20
_PATIENCE_S = 10.0


def before_newest_ms(pipeline: Pipeline) -> int:
    """The earliest believable event time for a record that is sent now. Raises SurecountError."""
    messages = newest_records(
        *reads(pipeline.reading_job), most=_SAMPLED, most_bytes=_MOST_BYTES, patience_s=_PATIENCE_S
    )
    return max(_times(pipeline, messages), default=0) - RESET_CLOCK_MS


def before_first_ms(pipeline: Pipeline) -> int:
    """The earliest believable event time of any record. Raises SurecountError."""
    messages = islice(
        first_records(*reads(pipeline.reading_job), most_bytes=_MOST_BYTES, patience_s=_PATIENCE_S), _SAMPLED
    )
    return max(0, median_high(_times(pipeline, messages) or [0]) - RESET_CLOCK_MS)


def _times(pipeline: Pipeline, messages: Iterable[Message]) -> list[int]:
    pipeline = resolved(pipeline)
    records = [as_rejected(pipeline, message) for message in messages if message.topic() in pipeline.ingested_topics]
    spec, came_ms = pipeline.spec(), [*map(stated_ms, records)]
    read = EventTimes(pipeline).read(batch_of_rejects(records, came_ms, spec))
    return [max(own) for own, ms in zip(read, came_ms, strict=True) if own and max(own) <= ms + spec.max_ahead_ms]
