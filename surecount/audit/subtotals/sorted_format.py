"""A file of rows in the order of their ids' hashes, of which a reader takes a range. Pure.

- The *directory* has two sample rows, and for each block of rows its first hash and two checksums.
- The hashes of all rows follow. A search reads only these, and the rest of a block only if it finds an id there.
- The rest of each row comes last, without the bytes that all rows share.

So a range costs three reads at most, whatever the size of the file.
"""

from __future__ import annotations

from typing import IO, NamedTuple

import numpy as np
from xxhash import xxh3_64_intdigest

from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.scratch.narrow_rows import Narrowing
from surecount.audit.scratch.spill import Rows, hashed, unhashed
from surecount.audit.subtotals.id_rows import ID_ROW
from surecount.audit.subtotals.id_set import IdSet

BLOCK_ROWS = 2_048
_BLOCK = np.dtype([("first", "<u8"), ("of_hashes", "<u8"), ("of_rest", "<u8")])
_HASH = np.dtype("<u8")
_SAMPLE_BYTES = 2 * ID_ROW.itemsize


class Summary(NamedTuple):
    """What a reader must know of a file: its ``first`` and its ``last`` hash, and the ``checksum`` of its directory."""

    first: int
    last: int
    rows: int
    block_rows: int
    checksum: int


def encode(rows: Rows) -> tuple[Summary, bytes]:
    """The file of one or more rows that are in order. It lacks their watermarks, which no verdict needs."""
    hashes = hashed(rows["id"]).astype(_HASH)
    rest = rows.view(np.uint8).reshape(len(rows), -1).copy()
    for name in ("id", "watermark"):
        rest.reshape(-1).view(ID_ROW)[name] = 0
    narrowing = Narrowing(rest)

    blocks = []
    narrowed = []
    for begin in range(0, len(rows), BLOCK_ROWS):
        own_hashes = hashes[begin : begin + BLOCK_ROWS]
        narrowed.append(narrowing.narrowed(rest[begin : begin + BLOCK_ROWS]))
        blocks.append((own_hashes[0], xxh3_64_intdigest(own_hashes.data), xxh3_64_intdigest(narrowed[-1])))
    directory = narrowing.sample.tobytes() + np.array(blocks, _BLOCK).tobytes()
    summary = Summary(int(hashes[0]), int(hashes[-1]), len(rows), BLOCK_ROWS, xxh3_64_intdigest(directory))
    return summary, b"".join([directory, hashes.tobytes(), *narrowed])


class SortedFile:
    """Reads a file. It raises one of :data:`.archive.DAMAGE` if what it reads is not what the summary tells of."""

    def __init__(self, stream: IO[bytes], summary: Summary) -> None:
        self._stream = stream
        self._summary = summary
        blocks = -(-summary.rows // summary.block_rows)
        directory = stream.read(_SAMPLE_BYTES + blocks * _BLOCK.itemsize)
        _check(directory, summary.checksum)
        self._sample = np.frombuffer(directory, np.uint8, _SAMPLE_BYTES).reshape(2, -1)
        self._blocks = np.frombuffer(directory, _BLOCK, offset=_SAMPLE_BYTES)
        self._hashes_at = len(directory)
        self._rest_at = len(directory) + summary.rows * _HASH.itemsize

    def between(self, first: int, last: int) -> Rows:
        """The rows from one hash to another, both included."""
        blocks = self._blocks_between(first, last)
        if not blocks:
            return np.zeros(0, ID_ROW)
        hashes = self._hashes(blocks)
        begin = hashes.searchsorted(np.uint64(first))
        end = hashes.searchsorted(np.uint64(last), "right")
        narrowing = Narrowing(self._sample)
        rest = self._read(blocks, self._rest_at, narrowing.width, "of_rest")
        return _rows(hashes[begin:end], rest[begin * narrowing.width : end * narrowing.width], narrowing)

    def with_ids(self, sought: IdSet) -> Rows:
        """The rows with some ids. It reads all hashes between theirs."""
        blocks = self._blocks_between(*sought.bounds)
        if not blocks:
            return np.zeros(0, ID_ROW)
        hashes = self._hashes(blocks)
        found = sought.find(hashes)
        if not len(found):
            return np.zeros(0, ID_ROW)

        # One read takes all blocks with a find, and those between them. A request costs more than their bytes.
        block_rows = self._summary.block_rows
        needed = blocks[found[0] // block_rows : found[-1] // block_rows + 1]
        narrowing = Narrowing(self._sample)
        rest = self._read(needed, self._rest_at, narrowing.width, "of_rest")
        skipped_rows = (needed.start - blocks.start) * block_rows
        read_rows = min(needed.stop * block_rows, self._summary.rows) - needed.start * block_rows
        lines = np.frombuffer(rest, np.uint8).reshape(read_rows, narrowing.width)
        return _rows(hashes[found], lines[found - skipped_rows].tobytes(), narrowing)

    def _blocks_between(self, first: int, last: int) -> range:
        """The rows of one hash may begin in the block before the first one that begins with it."""
        firsts = self._blocks["first"]
        begin = int(firsts.searchsorted(np.uint64(first))) - 1
        return range(max(begin, 0), int(firsts.searchsorted(np.uint64(last), "right")))

    def _hashes(self, blocks: range) -> U64:
        return np.frombuffer(self._read(blocks, self._hashes_at, _HASH.itemsize, "of_hashes"), _HASH)

    def _read(self, blocks: range, position: int, width: int, checksums: str) -> bytes:
        """Some blocks of the column at a ``position``, which has ``width`` bytes for a row."""
        block_bytes = self._summary.block_rows * width
        begin = blocks.start * block_bytes
        end = min(blocks.stop * block_bytes, self._summary.rows * width)
        self._stream.seek(position + begin)
        content = self._stream.read(end - begin)
        whole = memoryview(content)
        for number, checksum in enumerate(self._blocks[checksums][blocks.start : blocks.stop].tolist()):
            _check(whole[number * block_bytes : (number + 1) * block_bytes], checksum)
        return content


def _rows(hashes: U64, rest: bytes, narrowing: Narrowing) -> Rows:
    if not len(hashes):
        return np.zeros(0, ID_ROW)
    rows: Rows = narrowing.widened(rest, len(hashes)).reshape(-1).view(ID_ROW)
    rows["id"] = unhashed(hashes)
    return rows


def _check(content: bytes | memoryview, checksum: int) -> None:
    if xxh3_64_intdigest(content) != checksum:
        raise ValueError("a checksum differs")
