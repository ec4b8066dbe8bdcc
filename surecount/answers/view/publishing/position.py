"""How far a topic is published, and by whom. It is the metadata of a consumer group's offset. Pure."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from surecount._util.versions import version_of
from surecount.cluster.kafka.positioned_producer import OffsetAndMetadata

_VERSION = 2


@dataclass(frozen=True)
class PublishedPosition:
    """What was committed with the last records.

    - ``version``: that of those records. It grows with each transaction.
    - ``holder``: identifies the database that publishes. Empty if it has finished, so that any other may.
    - ``source``: identifies the tables, the topic and all else on which the next ones depend.
    - ``mark``: the topic has each change before this ``updated_at``. Empty until it has got all rows.
    - ``whole_until``: for windows that start by this time, the topic has better rows than the tables.
    - ``lacks_until``: of windows that ended by this time, the topic may lack rows.
    - ``closed_until``: the tables had closed windows up to this time when they were published.
    - ``others_until``: the last end of the rows that the tables lack, but have no window for yet. Mostly empty.
    - ``span``: the windows that the tables had when those rows were left.
    - ``spreads``: see ``placement.py``.
    - ``aggregate``: whose rows it gets. Empty if `publish` no longer names it.
    - ``outputs``, ``corrections``: as in an origin. Windows that the tables lack have got all earlier corrections.
    """

    version: int = 0
    holder: str = ""
    source: str = ""
    mark: str = ""
    whole_until: str = ""
    lacks_until: str = ""
    closed_until: str = ""
    others_until: str = ""
    span: Sequence[str] = ()
    spreads: Sequence[int] = ()
    aggregate: str = ""
    outputs: str = ""
    corrections: Sequence[int] = ()

    @classmethod
    def of(cls, committed: OffsetAndMetadata | None, group: str) -> PublishedPosition:
        """Read a position. Raises SurecountError if a later release has written it."""
        if committed is None or not committed.metadata:  # a tool that resets offsets writes no metadata
            return cls()
        content = json.loads(committed.metadata)
        version_of(content, _VERSION, f"the position of {group}")
        content |= {name: tuple(value) for name, value in content.items() if isinstance(value, list)}
        return cls(**content | {"version": committed.offset})

    def stored(self) -> OffsetAndMetadata:
        """The offset is the version of the records, and the metadata has that of its own format."""
        return OffsetAndMetadata(self.version, json.dumps(asdict(self) | {"version": _VERSION}, separators=(",", ":")))
