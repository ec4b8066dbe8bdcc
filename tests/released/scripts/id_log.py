"""Write the state of a bucket with ids of each kind. The argument is a zip file.

The jobs of the samples have too few ids to seal a sheet, and none that ``source.remember`` keeps beyond the horizon.
The tests import this file, to ask the present code about the same ids.
"""

from __future__ import annotations

import sys
import zipfile

import numpy as np

from surecount.engine.dedup.id_log import Admitted, PagedIdLog

HOUR = 3_600_000
NOW = 1_790_000_100_000
OLD = range(100)
SEALED = range(100, 100 + 16_384)
RECENT = range(17_000, 17_100)
VOID = range(18_000, 18_010)
OLD_TIME = NOW - 12 * HOUR


class Bucket(dict[str, bytes]):
    """A store. The manifest is among its segments."""

    def read_manifest(self) -> bytes | None:
        return self.get("manifest")

    def write_manifest(self, data: bytes) -> None:
        self["manifest"] = data

    read_segment, write_segment, remove_segment = dict.__getitem__, dict.__setitem__, dict.__delitem__


def log_of(bucket: Bucket) -> PagedIdLog:
    return PagedIdLog(bucket, HOUR, 24 * HOUR)


def ids(numbers: range) -> np.ndarray:
    """Words that are spread over all pages, and still compress well."""
    return np.array(numbers, np.uint64)[:, None] * np.array([7 << 47, 1], np.uint64)


def admit(log: PagedIdLog, numbers: range, time_ms: int, digest: int = 1) -> Admitted:
    size = len(numbers)
    return log.admit(ids(numbers), np.full(size, time_ms), NOW, np.zeros(size, bool), np.full(size, digest, np.uint32))


if __name__ == "__main__":
    bucket = Bucket()
    log = log_of(bucket)
    admit(log, OLD, OLD_TIME)
    admit(log, SEALED, NOW)
    admit(log, RECENT, NOW)
    log.void(ids(VOID))
    with zipfile.ZipFile(sys.argv[1], "w", zipfile.ZIP_LZMA) as archive:
        for name, data in bucket.items():
            archive.writestr(name, data)
