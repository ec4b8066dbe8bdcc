"""What a published row was made of. Each record has that in a header. Pure."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.model.headers import PUBLISHED_OF_HEADER


class Origin(NamedTuple):
    """A row has the corrections before the offsets ``corrections``, one for each partition, and no later one.

    ``outputs`` identifies their topic, so each generation has its own.
    """

    aggregate: str
    outputs: str
    corrections: Sequence[int]

    def stored(self) -> bytes:
        """The value of the header."""
        return json.dumps(self._asdict(), separators=(",", ":")).encode()

    @classmethod
    def of(cls, stored: bytes | None) -> Origin | None:
        """Read the header. A record of 0.6.0 has none."""
        with suppress(TypeError, ValueError):
            return cls(**json.loads(stored or b""))
        return None

    def has(self, partition: int, offset: int) -> bool:
        """Whether the row has a correction."""
        return partition < len(self.corrections) and offset < self.corrections[partition]

    def is_behind(self, offsets: Sequence[int]) -> bool:
        """Whether the row lacks one of the offsets before these."""
        return any(offset and not self.has(partition, offset - 1) for partition, offset in enumerate(offsets))


def header_of(message: Message) -> bytes | None:
    """The stored origin of a record."""
    headers: Any = message.headers() or ()
    stored: bytes | None = dict(headers).get(PUBLISHED_OF_HEADER)
    return stored
