"""A subtotal as an :mod:`.archive`: a JSON head, and tables."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import IO, Any

import numpy as np
import pyarrow as pa

from surecount.audit.outputs.rejects import Reject
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.scratch.spill import Rows
from surecount.audit.subtotals import timeline
from surecount.audit.subtotals.archive import Archive, packed, parquet
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.id_table import IdTable, id_members
from surecount.audit.subtotals.spool_numbers import SpoolNumbers
from surecount.audit.subtotals.subtotal import Rows as WindowRows
from surecount.audit.subtotals.subtotal import Subtotal, rows_in, table_of
from surecount.audit.subtotals.times import Times, as_times
from surecount.cluster.kafka.ranges import Ranges

_HEAD = "head.json"
_REJECTS = "rejects.parquet"
_SPOOLED = "spooled.parquet"
_TIMELINE = "timeline.parquet"
_AMOUNTS = ("filtered", "more_events", "newest_ms", "duplicates", "forgotten", "forgotten_ms")
_ENCODINGS = {pa.binary(): "DELTA_BYTE_ARRAY", pa.int64(): "BYTE_STREAM_SPLIT"}
_WINDOWS_LEVEL = 6
"""That of zstd. It saves a twentieth."""
_REJECT_TYPES = {
    "topic": pa.string(),
    "partition": pa.int64(),
    "offset": pa.int64(),
    "reason": pa.string(),
    "content": pa.uint64(),
    "timestamp": pa.int64(),
}


@dataclass(frozen=True)
class File:
    """What the manifest knows of a file.

    - ``rules``: the digest of the configuration and of the count
    - ``ranges``, ``topic_ids``: the offsets of all the job's partitions, and the ids of the topics that they rest on
    - ``records``: their number; ``uncounted`` of them count nowhere, and are no copies
    - ``times``: those of the events that count; ``newest_ms`` also knows the other records
    - ``accepted``: the times of all but the uncounted records
    - ``level``: how often it was merged; ``at_ms``: when it was counted
    - ``has_untimed``: whether a record may have an invalid Kafka timestamp
    """

    name: str
    rules: str
    ranges: Ranges
    topic_ids: Mapping[str, str]
    records: int
    uncounted: int
    has_forgotten: bool
    times: Times
    newest_ms: int
    level: int
    at_ms: int
    has_untimed: bool
    accepted: Times

    def to_json(self) -> dict[str, Any]:
        """The JSON object."""
        return vars(self) | {"ranges": [[*at, *ends] for at, ends in self.ranges.items()]}

    @classmethod
    def of_json(cls, content: Mapping[str, Any]) -> File:
        """Read that object."""
        ranges = {(topic, partition): (begin, end) for topic, partition, begin, end in content["ranges"]}
        times = {name: as_times(content[name]) for name in ("times", "accepted")}
        return cls(**{**content, "ranges": ranges, **times})


def encode(file: File, subtotal: Subtotal) -> bytes:
    """The content of a file."""
    head = {name: getattr(subtotal, name) for name in _AMOUNTS}
    head |= {"file": file.to_json(), "records": subtotal.records, "rejects": len(subtotal.rejects)}
    members = {}
    for number, rows in enumerate(subtotal.windows):
        members[f"windows-{number}.parquet"] = _windows_member(rows)
    if subtotal.rejects:
        columns = zip(*((*reject, timestamp) for reject, timestamp in subtotal.rejects), strict=True)
        members[_REJECTS] = parquet(pa.table([*map(list, columns)], schema=pa.schema(_REJECT_TYPES)))
    if subtotal.spooled:
        head["spooled"] = [[spool, *at, len(numbers)] for (spool, at), numbers in subtotal.spooled.items()]
        table = pa.table({"number": np.concatenate([*subtotal.spooled.values()])})
        members[_SPOOLED] = parquet(table, use_dictionary=False, column_encoding="DELTA_BINARY_PACKED")
    if subtotal.timeline is not None:
        head["timeline"] = timeline.VERSION
        members[_TIMELINE] = parquet(subtotal.timeline)
    if subtotal.ids is not None:
        head |= {"partitions": subtotal.ids.partitions, "ids": len(subtotal.ids.rows)}
        members |= id_members(subtotal.ids.rows)
    return packed({_HEAD: json.dumps(head).encode(), **members})


def _windows_member(rows: WindowRows) -> bytes:
    """Keys are in order within a window, so texts share their beginnings. The upper bytes of most numbers are 0."""
    table = table_of(rows)
    encodings = {field.name: _ENCODINGS[field.type] for field in table.schema if field.type in _ENCODINGS}
    others = [name for name in table.column_names if name not in encodings]
    return parquet(table, use_dictionary=others, column_encoding=encodings, compression_level=_WINDOWS_LEVEL)


class Opened:
    """Reads a file. It raises one of :data:`.archive.DAMAGE` if what it reads is not what was written."""

    def __init__(self, stream: IO[bytes], name: str) -> None:
        self._archive = Archive(stream)
        self._head = json.loads(self._archive.read(_HEAD))
        self.file = File.of_json(self._head["file"])
        if self.file.name != name:
            raise ValueError(f"it has the content of {self.file.name}")

    def subtotal(self, version: int, plans: Sequence[AggregatePlan], *, with_ids: bool) -> Subtotal:
        """All of it, as the count of a version with these aggregates."""
        head = self._head
        rejects = []
        if head["rejects"]:
            columns = self._archive.table(_REJECTS).to_pydict().values()
            rejects = [(Reject(*reject), timestamp) for *reject, timestamp in zip(*columns, strict=True)]
        ids = None
        if with_ids and "ids" in head:
            ids = self._numbered(self._id_table().all())
        return Subtotal(
            version=version,
            records=Counter(head["records"]),
            windows=[rows_in(self._archive.table(f"windows-{plan.number}.parquet"), plan) for plan in plans],
            rejects=rejects,
            times=self.file.times,
            accepted=self.file.accepted,
            uncounted=self.file.uncounted,
            has_untimed=self.file.has_untimed,
            spooled=self.spooled(),
            ids=ids,
            timeline=self._archive.table(_TIMELINE) if head.get("timeline") == timeline.VERSION else None,
            **{name: head[name] for name in _AMOUNTS},
        )

    def spooled(self) -> SpoolNumbers:
        """The numbers of spools alone."""
        if not (parts := self._head.get("spooled")):
            return {}
        ends = np.cumsum([size for *_, size in parts])
        numbers = np.split(self._archive.table(_SPOOLED)["number"].to_numpy(), ends[:-1])
        return {(spool, (topic, number)): its for (spool, topic, number, _), its in zip(parts, numbers, strict=True)}

    def with_ids(self, ids: IdSet) -> IdRows:
        """The rows with some ids."""
        if "ids" not in self._head:
            return IdRows(np.zeros(0, ID_ROW), ())
        return self._numbered(self._id_table().with_ids(ids))

    def in_part(self, number: int, parts: int) -> IdRows:
        """The rows of one of so many parts of the ids."""
        if "ids" not in self._head:
            return IdRows(np.zeros(0, ID_ROW), ())
        return self._numbered(self._id_table().in_part(number, parts))

    def _id_table(self) -> IdTable:
        return IdTable(self._archive, ID_ROW, self._head["ids"])

    def _numbered(self, rows: Rows) -> IdRows:
        return IdRows(rows, [(pathway, topic, number) for pathway, topic, number in self._head["partitions"]])
