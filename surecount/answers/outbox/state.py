"""What an outbox remembers of one reader, beside its items. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from hashlib import sha256
from typing import Any

from surecount._util.versions import version_of
from surecount.errors import SurecountError

_VERSION = 1
"""It covers the items, too."""
_READER = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,39}")
_BATCH = re.compile(r"([0-9]{1,15})-[0-9a-f]{20}")


@dataclass(frozen=True)
class ReaderState:
    """A reader of an aggregate. Times are as the view's tables have them, or in ms since 1970.

    - ``seed``: a random text, which makes its ids unique.
    - ``since``: the start of its first window.
    - ``shape``: the key and the windows of the aggregate when it began.
    - ``rows``: the number of keys and windows that it was told of.
    - ``batch_ms``, ``items``, ``acked``: when its newest batch was made, its size, and how much of it is acknowledged.
    - ``compared_ms``: the view had all outputs up to this time at the last comparison.

    The others describe the view at that comparison:

    - ``source``, ``mark``: all changes of these tables before this ``updated_at`` are compared.
    - ``generation``, ``positions``: a view that has not come as far is behind the reader.
    - ``closed_until``: the reader has got the results of the windows that end by then.
    - ``revisit_at``: a row was left for later, and can be compared when windows are closed up to this time.
    - ``settled``: the last generation of which no row is left for later.
    """

    aggregate: str
    reader: str
    seed: str
    since: str
    shape: Mapping[str, Any]
    rows: int = 0
    batch_ms: int = 0
    items: int = 0
    acked: int = 0
    compared_ms: int = 0
    source: str = ""
    mark: str = ""
    generation: int = 1
    positions: Mapping[str, int] = field(default_factory=dict)
    closed_until: str = ""
    revisit_at: str = ""
    settled: int = 1

    @property
    def name(self) -> str:
        """What identifies it within the pipeline."""
        return name_of(self.aggregate, self.reader)

    @property
    def pending(self) -> int:
        """The number of items that are not acknowledged."""
        return self.items - self.acked

    @property
    def batch(self) -> str:
        """The id of the newest batch."""
        return self.batch_id(self.batch_ms)

    def batch_id(self, at_ms: int) -> str:
        """An id has a time and no serial number. So none comes again, even if Kafka has lost the newest batches."""
        return f"{at_ms}-{sha256(f'{self.seed} {at_ms}'.encode()).hexdigest()[:20]}"

    def has_made(self, batch: str) -> bool:
        """Whether a text is the id of one of this reader's batches."""
        match = _BATCH.fullmatch(batch)
        return match is not None and int(match[1]) <= self.batch_ms and batch == self.batch_id(int(match[1]))

    def stored(self) -> bytes:
        """The value of its record."""
        return json.dumps({"version": _VERSION, **asdict(self)}, separators=(",", ":")).encode()

    @classmethod
    def of(cls, stored: bytes, where: str) -> ReaderState:
        """Undo :meth:`stored`. Raises SurecountError, which names the record by ``where``."""
        try:
            content = json.loads(stored)
            version_of(content, _VERSION, where)
            del content["version"]
            return cls(**content)
        except (ValueError, TypeError, KeyError):
            raise SurecountError(
                f"{where} was not written by an outbox", "only `surecount outbox` may write to this topic"
            ) from None


def name_of(aggregate: str, reader: str) -> str:
    """Join the names of an aggregate and its reader. Neither has a dot."""
    return f"{aggregate}.{reader}"


def check_reader(reader: str) -> None:
    """Raise SurecountError unless a name can be part of Kafka's names."""
    if not _READER.fullmatch(reader):
        raise SurecountError(f"reader {reader!r}: not a valid name", "use up to 40 letters, digits, - and _")
