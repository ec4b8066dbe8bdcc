"""A subtotal as a file: a ZIP archive of a JSON head and Parquet tables. Each member has ZIP's checksum."""

from __future__ import annotations

import io
import json
import zipfile
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import IO, Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from surecount.audit.offsets.matching import U64, among
from surecount.audit.outputs.rejects import Reject
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.spill import Rows, leading_bits
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.spool_numbers import SpoolNumbers
from surecount.audit.subtotals.subtotal import Subtotal, rows_in, table_of
from surecount.audit.subtotals.times import Times, as_times
from surecount.kafka.reader import Ranges

DAMAGE = (zipfile.BadZipFile, pa.ArrowException, ValueError, KeyError, TypeError, EOFError, RuntimeError, OSError)
"""What reading a damaged file may raise."""

_HEAD = "head.json"
_REJECTS = "rejects.parquet"
_SPOOLED = "spooled.parquet"
_PART_ROWS = 20_000
"""The ids are in parts of at most about so many rows, by a hash. A look-up reads one of them."""
_RISING = ("position", "time", "watermark", "content", "value")
"""Differences need fewer bits than these columns have."""
_AMOUNTS = ("filtered", "more_events", "newest_ms", "duplicates", "forgotten", "forgotten_ms")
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
    - ``level``: how often it was merged; ``at_ms``: when it was counted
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

    def to_json(self) -> dict[str, Any]:
        """The JSON object."""
        return asdict(self) | {"ranges": [[*at, *ends] for at, ends in self.ranges.items()]}

    @classmethod
    def of_json(cls, content: Mapping[str, Any]) -> File:
        """Read that object."""
        ranges = {(topic, partition): (begin, end) for topic, partition, begin, end in content["ranges"]}
        return cls(**{**content, "ranges": ranges, "times": as_times(content["times"])})


def encode(file: File, subtotal: Subtotal) -> bytes:
    """The content of a file."""
    head = {name: getattr(subtotal, name) for name in _AMOUNTS}
    head |= {"file": file.to_json(), "records": subtotal.records, "rejects": len(subtotal.rejects)}
    members = {}
    for number, rows in enumerate(subtotal.windows):
        members[f"windows-{number}.parquet"] = _parquet(table_of(rows))
    if subtotal.rejects:
        columns = zip(*((*reject, timestamp) for reject, timestamp in subtotal.rejects), strict=True)
        members[_REJECTS] = _parquet(pa.table([*map(list, columns)], schema=pa.schema(_REJECT_TYPES)))
    if subtotal.spooled:
        head["spooled"] = [[spool, *at, len(numbers)] for (spool, at), numbers in subtotal.spooled.items()]
        table = pa.table({"number": np.concatenate([*subtotal.spooled.values()])})
        members[_SPOOLED] = _parquet(table, use_dictionary=False, column_encoding="DELTA_BINARY_PACKED")
    if subtotal.ids is not None:
        bits = (len(subtotal.ids.rows) // _PART_ROWS).bit_length()
        head |= {"partitions": subtotal.ids.partitions, "id_bits": bits}
        for number, part in enumerate(_parts(subtotal.ids.rows, bits)):
            members[f"ids-{number}.parquet"] = _id_parquet(part)
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, member in {_HEAD: json.dumps(head).encode(), **members}.items():
            archive.writestr(zipfile.ZipInfo(name), member)
    return content.getvalue()


class Opened:
    """Reads a file. It raises one of :data:`DAMAGE` if what it reads is not what was written."""

    def __init__(self, stream: IO[bytes], name: str) -> None:
        self._archive = zipfile.ZipFile(stream)
        self._head = json.loads(self._archive.read(_HEAD))
        self.file = File.of_json(self._head["file"])
        if self.file.name != name:
            raise ValueError(f"it has the content of {self.file.name}")

    def subtotal(self, version: int, plans: Sequence[AggregatePlan], *, with_ids: bool) -> Subtotal:
        """All of it, as the count of a version with these aggregates."""
        head = self._head
        rejects = []
        if head["rejects"]:
            columns = self._table(_REJECTS).to_pydict().values()
            rejects = [(Reject(*reject), timestamp) for *reject, timestamp in zip(*columns, strict=True)]
        ids = None
        if with_ids and "id_bits" in head:
            parts = [self._table(f"ids-{number}.parquet") for number in range(1 << head["id_bits"])]
            ids = self._id_rows(pa.concat_tables(parts))
        return Subtotal(
            version=version,
            records=Counter(head["records"]),
            windows=[rows_in(self._table(f"windows-{plan.number}.parquet"), plan) for plan in plans],
            rejects=rejects,
            times=self.file.times,
            spooled=self.spooled(),
            ids=ids,
            **{name: head[name] for name in _AMOUNTS},
        )

    def spooled(self) -> SpoolNumbers:
        """The numbers of spools alone."""
        if not (parts := self._head.get("spooled")):
            return {}
        ends = np.cumsum([size for *_, size in parts])
        numbers = np.split(self._table(_SPOOLED)["number"].to_numpy(), ends[:-1])
        return {(spool, (topic, number)): its for (spool, topic, number, _), its in zip(parts, numbers, strict=True)}

    def with_ids(self, ascending: U64) -> IdRows:
        """The rows with some ids."""
        bits = self._head.get("id_bits")
        found = [self._id_rows(None).rows]
        for number in () if bits is None else np.unique(leading_bits(ascending, bits)).tolist():
            part = pq.ParquetFile(pa.BufferReader(self._archive.read(f"ids-{number}.parquet")))
            is_wanted = among(part.read(["id"], use_threads=False)["id"].to_numpy(), ascending)
            if is_wanted.any():
                found.append(self._id_rows(part.read(use_threads=False).filter(pa.array(is_wanted))).rows)
        return self._id_rows(None)._replace(rows=np.concatenate(found))

    def _table(self, name: str) -> pa.Table:
        return pq.ParquetFile(pa.BufferReader(self._archive.read(name))).read(use_threads=False)

    def _id_rows(self, table: pa.Table | None) -> IdRows:
        rows = np.zeros(0 if table is None else len(table), ID_ROW)
        for name in table.column_names if table is not None else ():
            rows[name] = table[name].to_numpy()  # type: ignore[index]
        return IdRows(rows, [(pathway, topic, number) for pathway, topic, number in self._head.get("partitions", ())])


def _parts(rows: Rows, bits: int) -> list[Rows]:
    """Divide rows by their ids. Each part is in the order of the positions."""
    numbers = leading_bits(rows["id"], bits)
    order = np.argsort(rows["position"], kind="stable")
    order = order[np.argsort(numbers[order].astype(np.uint16), kind="stable")]
    ends = np.cumsum(np.bincount(numbers, minlength=1 << bits))
    return np.split(rows.view(f"V{ID_ROW.itemsize}").take(order).view(ID_ROW), ends[:-1])


def _id_parquet(rows: Rows) -> bytes:
    columns = {name: np.ascontiguousarray(rows[name]) for name in ID_ROW.names or ()}
    table = pa.table(columns, pa.schema(pa.field(name, pa.from_numpy_dtype(ID_ROW[name]), False) for name in columns))
    encodings = dict.fromkeys(_RISING, "DELTA_BINARY_PACKED")
    return _parquet(table, use_dictionary=["fate", "verdict"], column_encoding=encodings)


def _parquet(table: pa.Table, **options: Any) -> bytes:
    sink = pa.BufferOutputStream()
    pq.write_table(table, sink, compression="zstd", write_statistics=False, **options)
    return bytes(sink.getvalue())
