"""The ids of raw records that no subtotal has: all behind an ingest job, and otherwise those of lost subtotals.

They are read from Kafka once, and kept beside the subtotals, in 12 bytes each. They only say where to look: records
that seem to share an id are read and compared. A store that fails costs only time.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from xxhash import xxh3_64_hexdigest

from surecount.audit.dedup.arrivals import Arrivals, offsets_of
from surecount.audit.dedup.events import ids_of
from surecount.audit.outputs.copies import timestamps_of
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.records.truth import Truth
from surecount.audit.scratch.spill import Rows, joined_rows, rows_of
from surecount.audit.subtotals.rules import digest_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history import run_code
from surecount.history.log import KafkaLog
from surecount.history.stores import Folder
from surecount.history.versions import ConfigVersion, ConfigVersions
from surecount.model import loaded_code

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Stretch = tuple[int, int]
"""The offsets of one partition, from the first to before the second."""

_FOLDER = "raw-ids"
_VERSION = 1
_NAME = re.compile(r"(\w+)-(\d+)-(\d+)-(\d+)-(\w+)\.ids")
_MOST_WAITING = 1_000_000
_STORED = np.dtype([("id", "<u8"), ("after", "<u4")])
"""A file has these rows. Each record is so many offsets ``after`` the file's first one."""
_ROW = np.dtype([("id", "<u8"), ("offset", "<i8"), ("timestamp", "<i8")])


class Block(NamedTuple):
    """The ids of some accepted records, none of which has a Kafka timestamp before ``first_ms``."""

    ids: U64
    first_ms: int


class _File(NamedTuple):
    name: str
    stretch: Stretch
    first_ms: int
    checksum: str


class RawIds:
    """Those of the job that deduplicates, which had these ``versions``. Its methods raise SurecountError.

    ``kept`` are the ranges that Kafka has. Unless it ``may_store``, the ``store`` is only read.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion],
        kept: Ranges,
        store: Folder | None,
        *,
        may_store: bool,
    ) -> None:
        self._pipeline = pipeline
        self._versions = versions
        self._folder = store and store.folder(_FOLDER)
        self._may_store = may_store
        with closing(KafkaLog(pipeline.kafka)) as log:
            topic_ids = log.ids({topic for topic, _ in kept})
        codes = [*dict.fromkeys(map(run_code.digest_of, versions))] or [loaded_code.digest_of(pipeline.source)]
        # Without its id, nothing would tell that a topic was recreated.
        self._keys = {at: digest_of(_VERSION, topic_ids[at[0]], at[1], *codes) for at in kept if topic_ids.get(at[0])}
        self._files: defaultdict[TopicPartition, list[_File]] = defaultdict(list)
        with suppress(SurecountError):
            self._list_files(kept)

    def blocks(self, ranges: Ranges) -> Iterator[Block]:
        """The ids of some ranges."""
        for at, (begin, end) in ranges.items():
            for file in [file for file in self._files[at] if file.stretch[0] < end and begin < file.stretch[1]]:
                if (stored := self._read_file(at, file)) is not None:
                    offsets = stored["after"].astype(np.int64) + file.stretch[0]
                    yield Block(stored["id"][(begin <= offsets) & (offsets < end)], file.first_ms)
            for stretch in uncovered((begin, end), (file.stretch for file in self._files[at])):
                yield from self._read_kafka(at, stretch)

    def keep(self, at: TopicPartition, stretch: Stretch, rows: Rows) -> None:
        """Store the accepted records of a stretch, as far as no file has them."""
        if self._folder is None or not self._may_store or at not in self._keys:
            return
        if loaded_code.has_changed(self._pipeline.source):
            return
        for begin, end in uncovered(stretch, (file.stretch for file in self._files[at])):
            own = rows[(begin <= rows["offset"]) & (rows["offset"] < end)]
            block = _block_of(own)
            content = rows_of(_STORED, len(own), id=own["id"], after=own["offset"] - begin).tobytes()
            checksum = xxh3_64_hexdigest(content)
            name = f"{self._keys[at]}-{begin}-{end}-{block.first_ms}-{checksum}.ids"
            with suppress(SurecountError):
                self._folder.write(name, content)
                self._files[at].append(_File(name, (begin, end), block.first_ms, checksum))

    def _list_files(self, kept: Ranges) -> None:
        """Also delete the files of records that Kafka no longer has, and those of other code."""
        partitions = {key: at for at, key in self._keys.items()}
        for name in self._folder.files() if self._folder else ():
            if (match := _NAME.fullmatch(name)) is None:
                continue
            key, begin, end, first_ms, checksum = match.groups()
            at = partitions.get(key)
            if at is not None and int(end) > kept[at][0]:
                self._files[at].append(_File(name, (int(begin), int(end)), int(first_ms), checksum))
            else:
                self._delete(name)

    def _read_file(self, at: TopicPartition, file: _File) -> Rows | None:
        """None if the file is lost or damaged."""
        assert self._folder is not None
        with suppress(SurecountError):
            content = self._folder.read(file.name)
            if xxh3_64_hexdigest(content) == file.checksum:
                return np.frombuffer(content, _STORED)
            self._delete(file.name)
        self._files[at].remove(file)
        return None

    def _delete(self, name: str) -> None:
        if self._folder is not None and self._may_store:
            with suppress(SurecountError):
                self._folder.delete(name)

    def _read_kafka(self, at: TopicPartition, stretch: Stretch) -> Iterator[Block]:
        """Judge each record by the rules with which the job has read it."""
        arrivals, versions = Arrivals(self._pipeline), ConfigVersions(self._versions)
        truths = [Truth(self._pipeline, spec=run_code.spec_of(version)) for version in self._versions]
        collector = Collector(self, {at: stretch})
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            for runs in log.scan({at: stretch}):
                for version, run in chain.from_iterable(map(versions.split, arrivals.records(runs))):
                    _, judged = arrivals.judge(truths[version], [run], run.messages)
                    ids = ids_of(truths[version].spec.event_id, judged, offsets_of(run).view(np.uint64))
                    yield _block_of(collector.take(run, ids["id"]))
        collector.finish()


class Collector:
    """Passes the ids of one reading of some ``ranges`` on to their ``files``. Its methods raise SurecountError."""

    def __init__(self, files: RawIds, ranges: Ranges) -> None:
        self._files = files
        self._ends = {at: end for at, (_, end) in ranges.items()}
        self._stored = {at: begin for at, (begin, _) in ranges.items()}
        self._reached = {**self._stored}
        self._waiting: defaultdict[TopicPartition, list[Rows]] = defaultdict(list)
        self._size = 0

    def take(self, run: Run, ids: U64) -> Rows:
        """Add the next records of a partition. One that is not accepted has the id 0. Returns the others."""
        offsets = offsets_of(run)
        rows = rows_of(_ROW, len(ids), id=ids, offset=offsets, timestamp=timestamps_of(run.messages))
        accepted = rows.compress(ids != 0)
        self._waiting[run.topic_partition].append(accepted)
        self._reached[run.topic_partition] = int(offsets[-1]) + 1
        self._size += len(accepted)
        if self._size > _MOST_WAITING:
            self._store(self._reached)
        return accepted

    def finish(self) -> None:
        """All ranges are read."""
        self._store(self._ends)

    def _store(self, ends: dict[TopicPartition, int]) -> None:
        for at, end in ends.items():
            rows = joined_rows([np.zeros(0, _ROW), *self._waiting.pop(at, ())])
            self._files.keep(at, (self._stored[at], end), rows)
        self._stored = {**ends}
        self._size = 0


def uncovered(stretch: Stretch, covering: Iterable[Stretch]) -> list[Stretch]:
    """The parts of a stretch that none of some others has. Pure."""
    reached, end = stretch
    parts = []
    for first, after in [*sorted(covering), (end, end)]:
        if reached < min(first, end):
            parts.append((reached, min(first, end)))
        reached = max(reached, after)
    return parts


def _block_of(rows: Rows) -> Block:
    first_ms = max(0, int(rows["timestamp"].min())) if len(rows) else 0
    return Block(np.ascontiguousarray(rows["id"]), first_ms)
