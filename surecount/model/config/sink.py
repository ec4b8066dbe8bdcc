"""The table ``[sink]`` of a pipeline file."""

from __future__ import annotations

from typing import Literal

from surecount.model.config.base import Model
from surecount.model.config.units import duration, size_between

LARGEST_RECORD = 64 << 20
"""The largest record that a job writes, in bytes before compression, with headers."""
SMALLEST_LIMIT = 128 << 10
"""The lowest limit of a record's size with which jobs work, in bytes."""


class Sink(Model):
    """How jobs write their output topics."""

    dumped_if_set = ("max_record",)

    transaction_timeout: duration("10 s", "7 d") = 900_000  # type: ignore[valid-type]
    """Time after which brokers abort an open transaction. Until then, that of a job that is down holds readers back.
    The job writes aborted records again. Brokers set an upper limit (`transaction.max.timeout.ms`)."""
    compression: Literal["none", "gzip", "snappy", "lz4", "zstd"] = "lz4"
    """Compression of the written records."""
    max_record: size_between("128 KiB", "64 MiB") | None = None  # type: ignore[valid-type]
    """Largest record that a job writes, before compression. Without it, a job takes what its topics allow, up to
    64 MiB. A larger record is rejected, and written with the digest of its value."""
