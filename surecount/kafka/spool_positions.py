"""Read the committed position and counters of each spool.

A spool commits them with its events, as offsets of the consumer group ``surecount.PIPELINE.spool.ID``, on the first
topic of a pathway.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from surecount.config import Pipeline
from surecount.kafka.admin import Admin
from surecount.kafka.positioned_producer import OffsetAndMetadata, committed
from surecount.kafka.rights import raw_topics

HEADER = "surecount.spool"
"""The header of each record of a spool: the spool's id and the event's number."""
_GROUPS = "spool."


@dataclass(frozen=True)
class SpoolPosition:
    """The position and counters of a spool's last committed transaction.

    - ``spool``, ``run``: the ids of the spool and of its process
    - ``position``: events before this number are sent, except ``aside`` and ``lost`` ones
    - ``end``: the number after the last event that the spool had accepted
    - ``aside``, ``lost``: counts of events that Kafka refuses, and of damaged ones
    - ``at_ms``: the time, in ms since 1970
    """

    spool: str
    run: str
    position: int
    end: int
    aside: int
    lost: int
    at_ms: int

    @classmethod
    def of(cls, spool: str, stored: OffsetAndMetadata) -> SpoolPosition:
        """Read a committed position. Metadata that no spool has written counts as empty."""
        try:
            metadata = json.loads(stored.metadata)
            numbers = [int(metadata[name]) for name in ("end", "aside", "lost", "at")]
            return cls(spool, str(metadata["run"]), stored.offset, *numbers)
        except (ValueError, TypeError, KeyError):
            return cls(spool, "", stored.offset, stored.offset, 0, 0, 0)

    @property
    def offset_and_metadata(self) -> OffsetAndMetadata:
        """The position for Kafka."""
        metadata: dict[str, Any] = {"run": self.run, "end": self.end, "aside": self.aside, "lost": self.lost}
        return OffsetAndMetadata(self.position, json.dumps({**metadata, "at": self.at_ms}))


def group_of(pipeline: Pipeline, spool: str) -> str:
    """The consumer group and transactional id of a spool."""
    return pipeline.group_id(f"{_GROUPS}{spool}")


def positions(pipeline: Pipeline) -> dict[str, SpoolPosition]:
    """The newest position of each spool that has sent to the pipeline. Raises SurecountError."""
    prefix, found = group_of(pipeline, ""), dict[str, SpoolPosition]()
    for kafka, names in raw_topics(pipeline):
        for group in Admin(kafka).groups():
            if not group.startswith(prefix):
                continue
            spool = group.removeprefix(prefix)
            for stored in (committed(kafka, name, group) for name in names):
                if stored is not None and (spool not in found or stored.offset > found[spool].position):
                    found[spool] = SpoolPosition.of(spool, stored)
    return found
