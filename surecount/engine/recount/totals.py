"""Merge the partials of a recount by key and window, and encode the results when all have arrived."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import numpy as np
import orjson
import pyarrow as pa

from surecount.engine.recount import failures
from surecount.engine.recount.scratch import Spill, Stores
from surecount.engine.recount.task import Receipt, decode_tallies, tally_bucket
from surecount.engine.windowing import result_blocks
from surecount.engine.windowing.bucket_windows import BucketWindows
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.model.spec import Spec

_END_OF_TIME = (1 << 63) - 1


class RecountedWindows:
    """The windows of some buckets, which are all open until the end."""

    def __init__(self, spec: Spec, mark: str) -> None:
        self._spec, self._mark = spec, mark
        self._stores = Stores()
        self._windows = BucketWindows(spec, self._stores)
        self._buckets: set[int] = set()
        self._tally = Counter[str]()
        self._failures = Spill()

    def add(self, bucket: int, pieces: bytes) -> None:
        """Take the partials of a bucket, or tallies."""
        self._buckets.add(bucket)
        if bucket == tally_bucket(self._spec):
            self._tally.update(decode_tallies(pieces))
            for line in failures.lines_in(pieces):
                self._failures.append(0, line)
            return
        self._stores.current = str(bucket)
        self._windows.append(pieces, NO_WATERMARK)

    def finish(self) -> Iterator[bytes]:
        """Return blocks of results with the mark after their keys, and then receipts whose key is the mark."""
        results = 0
        for name in self._stores.names():
            self._stores.current = name
            for emitted in self._windows.close_all(_END_OF_TIME):
                results += len(emitted.rows)
                yield from result_blocks.blocks(emitted, self._mark)
        for line in self._failures.read(0):
            yield self._block(Receipt([], 0, {}, orjson.loads(line)))
        yield self._block(Receipt(sorted(self._buckets), results, dict(self._tally)))

    def close(self) -> None:
        """Free the disk."""
        self._stores.close()
        self._failures.close()

    def _block(self, receipt: Receipt) -> bytes:
        texts = ("", self._mark, "", "", "", orjson.dumps(receipt).decode())
        return result_blocks.block(np.array([1]), [pa.array([text]) for text in texts])
