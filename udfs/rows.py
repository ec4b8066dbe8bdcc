"""Rows that Python functions send to Java: a number, and bytes.

The Java classes are in ``java/src/main/java/surecount``.
"""

from __future__ import annotations

from pyflink.common import Types

BYTES = Types.PRIMITIVE_ARRAY(Types.BYTE())
DECODED = Types.ROW([Types.INT(), BYTES])
"""From :mod:`udfs.decode`. The number is a bucket, and the bytes are records for it; or it is :data:`REJECTS` or
:data:`END`."""
REJECTS, END = -1, -2
"""REJECTS: a block of rejected records. END: the end of a batch, with its event times."""

REFUSAL = -4
"""From any function with state, in place of its number: the bytes say why the job ends (``WatchingProcess.java``)."""

MORE = 0
"""The timestamp of an element from ``PieceGatherer.java`` that is not the last of its flush."""

MERGED = Types.ROW([Types.INT(), BYTES])
"""From :mod:`udfs.windows`. RESULT, CORRECTION or RUNNING, and a block of :mod:`.result_blocks`."""
RESULT, CORRECTION, RUNNING = 0, 1, 3
LIMIT = 2
"""In place of these: the bytes are the subtask's limit for the watermark (``ClosingReporter.java``)."""

ADMITTED = Types.ROW([Types.INT(), BYTES])
"""From :mod:`udfs.deduplicate`. CLEAN, DUPLICATE or TOO_OLD, and a block of records."""
CLEAN, DUPLICATE, TOO_OLD = 0, 1, 2
