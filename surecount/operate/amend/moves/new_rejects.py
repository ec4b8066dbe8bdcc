"""The rejects that a recount writes, in its own transaction. They wait on disk until then."""

from __future__ import annotations

import pickle
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256

from surecount import __version__
from surecount.cluster.kafka.transactional_producer import Record
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.headers import ENTRY_HEADER, ORIGIN_HEADERS, PREFIX, TIME_HEADER, TIMESTAMP_HEADER

_HEAD_BYTES = 1_000
_SPARE_BYTES = 4_000
"""Room for our own headers, and for Kafka's."""


class NewRejects:
    """``limit`` is the size limit of the rejects topic, in bytes. Close it after the commit."""

    def __init__(self, pipeline: Pipeline, entry_id: str, limit: int | None) -> None:
        self._topic = pipeline.topics.rejects
        self._room = None if limit is None else limit - limit // 32 - _SPARE_BYTES
        self._signature = (
            (f"{PREFIX}job", f"{pipeline.name}.recount".encode()),
            (f"{PREFIX}version", __version__.encode()),
            (ENTRY_HEADER, entry_id.encode()),
        )
        self._file = tempfile.TemporaryFile()  # noqa: SIM115  # see close()

    def close(self) -> None:
        """Free the disk."""
        self._file.close()

    def add(self, record: Reject, reason: str, detail: str, time_ms: int) -> None:
        """Add a record whose headers state its origin and its Kafka timestamp.

        The event time is stored, too, since the rules that have rejected the record may be unable to read it.
        """
        kept = (*ORIGIN_HEADERS, TIMESTAMP_HEADER)
        headers = [(name, value) for name, value in record.headers if name in kept or not name.startswith(PREFIX)]
        headers += [(f"{PREFIX}reason", reason.encode()), (f"{PREFIX}detail", detail.encode())]
        headers += [(TIME_HEADER, b"%d" % time_ms), *self._signature]
        pickle.dump(self._fitting(replace(record, headers=tuple(headers))), self._file)

    def rejects(self) -> Iterator[Reject]:
        """All that were added."""
        self._file.seek(0)
        with suppress(EOFError):
            while True:
                yield pickle.load(self._file)

    def __iter__(self) -> Iterator[Record]:
        for reject in self.rejects():
            yield Record(self._topic, reject.value, reject.key, headers=[*reject.headers])

    def _fitting(self, reject: Reject) -> Reject:
        """Like a job, leave out what would make Kafka refuse the whole transaction."""
        value = reject.value or b""
        size = len(reject.key or b"") + len(value) + sum(len(name) + len(text or b"") for name, text in reject.headers)
        if self._room is None or size <= self._room:
            return reject
        headers = [header for header in reject.headers if header[0].startswith(PREFIX)]
        described = {
            "size": b"%d" % len(value),
            "sha256": sha256(value).hexdigest().encode(),
            "head": value[:_HEAD_BYTES],
            "omitted": b"key, headers",
        }
        headers += [(PREFIX + name, text) for name, text in described.items()]
        return replace(reject, key=None, value=None, headers=tuple(headers))
