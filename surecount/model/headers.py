"""Names of the Kafka headers that surecount writes: all begin with ``surecount.``.

A job that reads a topic of other producers renames their headers that begin in the same way. ``surecount.x`` becomes
``producer.surecount.x``, and that becomes ``producer.producer.surecount.x``
(``java/src/main/java/surecount/records/ReservedHeaders.java``). So in the jobs' output, every header that begins with
``surecount.`` is surecount's own.
"""

from __future__ import annotations

import re

PREFIX = "surecount."
ORIGIN_HEADERS = ("surecount.pathway", "surecount.topic", "surecount.partition", "surecount.offset")
TIMESTAMP_HEADER = "surecount.timestamp"
REPLAYED_HEADER = "surecount.replayed"
"""On a replayed record: the position of its reject. In the replay topic, :func:`of_generation` follows it."""
RETURNED_HEADER = "surecount.returned"
"""On a clean record that the aggregate job rejected and that was replayed to the clean topic."""
RELAYED_HEADER = "surecount.relayed"
"""On a relay's copy, separated by spaces: the record's partition and offset on the pathway's cluster, the time of the
copy in s since 1970 (or 0), and the topic. It is one header, because Flink copies headers entry by entry."""
SIZE_HEADER = "surecount.size"
"""On a record that was too large to be written with its value: the value's length in bytes."""
OMITTED_HEADER = "surecount.omitted"
"""On a record that was written without some of its parts: their names."""
READ_AT_HEADER = "surecount.read_at"
"""On a reject of a job that deduplicates inline: where it has read the record, as TOPIC:PARTITION:OFFSET. For a relay's
copy and for a replay, that is not the origin."""
WITHHELD_HEADER = "surecount.withheld"
"""In a worker, in place of a key and headers that are too large to leave the JVM (``Withheld.java``). Rejects get them
back there."""
WATERMARK_HEADER = "surecount.watermark"
"""On clean records: the ingest job's watermark, in ms since 1970."""
DIFFERS_HEADER = "surecount.differs"
"""On a duplicate whose value differs from that of its event's clean record: ``true``."""
VOID_HEADER, ENTRY_HEADER = "surecount.void", "surecount.entry"
"""On a marker in the replay topic: a void event id, and the journal entry that has voided it. The second is also on
the rejects that a recount has written."""
TIME_HEADER = "surecount.time"
"""On the marker of a recount: the event time, in ms since 1970. The event is not void, but counts without ingest.
The rejects of a recount have it, too."""
GENERATION_HEADER = "surecount.generation"
"""On a marker: the generation of its entry, from 2 on."""
PUBLISHED_HEADER = "surecount.published"
"""On the records of ``aggregate.publish``: the name of the pipeline."""
PUBLISHED_OF_HEADER = "surecount.published_of"
"""On the same records: the aggregate, and the offsets up to which the row has its corrections, as JSON."""

_PRODUCER_PREFIX = "producer."
_RENAMED = re.compile(r"(?:producer\.)+surecount\.", re.DOTALL)


def as_sent(name: str) -> str:
    """Return the name under which a producer sent a header, given its name in the jobs' output."""
    return name.removeprefix(_PRODUCER_PREFIX) if _RENAMED.match(name) else name


def of_generation(generation: int) -> str:
    """Return the end of the header ``surecount.replayed`` for the rejects of a generation."""
    return "" if generation == 1 else f"/g{generation}"


def is_of_generation(replayed: bytes, generation: int) -> bool:
    """Return whether the value of that header names a reject of a generation."""
    _, slash, end = replayed.partition(b"/")
    return slash + end == of_generation(generation).encode()
