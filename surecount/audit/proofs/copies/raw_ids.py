"""The ids of raw records that no subtotal has: all behind an ingest job, and otherwise those of lost subtotals.

They are read from Kafka once, and kept beside the subtotals, in 24 bytes each. While Kafka has the records, the ids
only say where to look: records that seem to share an id are read and compared. A file outlives its records by a month,
as their retries may still come.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from itertools import chain, takewhile
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from xxhash import xxh3_64_hexdigest, xxh3_128_hexdigest

from surecount.audit.books.copy_books import RETRY_MS
from surecount.audit.dedup.arrivals import Arrivals, offsets_of
from surecount.audit.dedup.events import ID, ids_of
from surecount.audit.outputs.copies import timestamps_of
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints
from surecount.audit.scratch.spill import Rows, joined_rows, rows_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history import run_code
from surecount.history.log import KafkaLog
from surecount.history.stores import Folder
from surecount.history.versions import ConfigVersion, ConfigVersions
from surecount.model import loaded_code
from surecount.model.spec import DAY_MS

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Stretch = tuple[int, int]
"""The offsets of one partition, from the first to before the second."""

_FOLDER = "raw-ids"
_VERSION = 2
"""Raise it if the files or the digests of ids change. Version 1 lacks ``check`` and ``time``, and is read again."""
_NAME = re.compile(r"(\w+)-(\d+)-(\d+)-(\d+)-(\d+)-(\w+)\.ids")
_MOST_WAITING = 1_000_000
_FEW_OFFSETS = 50_000
"""A file of the same day with fewer offsets is continued. The continuous audit may add a few every ten seconds."""
_STORED = np.dtype([*ID.descr, ("time", "<i8"), ("after", "<u4")])
"""A file has these rows. Each record is so many offsets ``after`` the file's first one."""
_ROW = np.dtype([*ID.descr, ("time", "<i8"), ("offset", "<i8"), ("timestamp", "<i8")])
_EVENT = ("id", "check", "time")


class Block(NamedTuple):
    """Some accepted records, none of which has a Kafka timestamp before ``first_ms``.

    The rows have the columns ``id``, ``check``, ``time`` and ``offset``.
    """

    rows: Rows
    first_ms: int


class Stored(NamedTuple):
    """The offsets of a partition from ``begin`` to before ``end``. Their times are about those given, or 0."""

    begin: int
    end: int
    first_ms: int = 0
    last_ms: int = 0


class _File(NamedTuple):
    """``first_ms`` is its first Kafka timestamp, and ``last_ms`` its last event time. Both are 0 without records."""

    name: str
    stretch: Stretch
    first_ms: int
    last_ms: int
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
        known = [at for at in kept if topic_ids.get(at[0])]
        self._keys = {at: _key_of(topic_ids[at[0]], at[1], codes) for at in known}
        # Each record has the id that the code of its run gave it. So later code does not outdate a file.
        self._partitions = {
            _key_of(topic_ids[at[0]], at[1], codes[: number + 1]): at for at in known for number in range(len(codes))
        }
        self._begins = {at: begin for at, (begin, _) in kept.items()}
        self._files: defaultdict[TopicPartition, list[_File]] = defaultdict(list)
        with suppress(SurecountError):
            self._list_files()

    def stored(self) -> dict[TopicPartition, list[Stored]]:
        """The offsets of the files, and those whose ids have expired."""
        return {
            at: [Stored(*file.stretch, file.first_ms, file.last_ms) for file in files]
            for at, files in self._files.items()
        }

    def blocks(self, ranges: Ranges) -> Iterator[Block]:
        """The ids of some ranges, as far as a file or Kafka has them."""
        for at, (begin, end) in ranges.items():
            for file in [file for file in self._files[at] if file.stretch[0] < end and begin < file.stretch[1]]:
                if (rows := self._read_file(at, file)) is not None:
                    yield Block(rows.compress((begin <= rows["offset"]) & (rows["offset"] < end)), file.first_ms)
            for stretch in uncovered((max(begin, self._begins[at]), end), (file.stretch for file in self._files[at])):
                yield from self._read_kafka(at, stretch)

    def keep(self, at: TopicPartition, stretch: Stretch, rows: Rows) -> None:
        """Store the accepted records of a stretch, as far as no file has them."""
        if self._folder is None or not self._may_store or at not in self._keys:
            return
        if loaded_code.has_changed(self._pipeline.source):
            return
        for begin, end in uncovered(stretch, (file.stretch for file in self._files[at])):
            own = rows[(begin <= rows["offset"]) & (rows["offset"] < end)]
            small = self._small_file(at, begin, _block_of(own).first_ms)
            before = None if small is None else self._read_file(at, small)
            with suppress(SurecountError):
                if small is None or before is None:
                    self._write(at, (begin, end), own)
                else:
                    self._write(at, (small.stretch[0], end), joined_rows([before, own]))
                    self._remove(at, small)

    def _small_file(self, at: TopicPartition, end: int, next_ms: int) -> _File | None:
        """A small file that ends at an offset, unless it is a day older than the next record."""
        for file in self._files[at]:
            is_recent = not next_ms or abs(next_ms - file.first_ms) < DAY_MS
            if file.stretch[1] == end and end - file.stretch[0] < _FEW_OFFSETS and is_recent:
                return file
        return None

    def _write(self, at: TopicPartition, stretch: Stretch, rows: Rows) -> None:
        assert self._folder is not None
        begin, end = stretch
        first_ms, last_ms = _block_of(rows).first_ms, int(rows["time"].max(initial=0))
        columns = {name: rows[name] for name in _EVENT}
        content = rows_of(_STORED, len(rows), after=rows["offset"] - begin, **columns).tobytes()
        checksum = xxh3_64_hexdigest(content)
        name = f"{self._keys[at]}-{begin}-{end}-{first_ms}-{last_ms}-{checksum}.ids"
        self._folder.write(name, content)
        self._files[at].append(_File(name, stretch, first_ms, last_ms, checksum))

    def _list_files(self) -> None:
        """Also delete the files that have expired, and those of other topics, code or versions."""
        for name in self._folder.files() if self._folder else ():
            match = _NAME.fullmatch(name)
            if match and (at := self._partitions.get(match[1])) is not None:
                begin, end, first_ms, last_ms = map(int, match.groups()[1:5])
                self._files[at].append(_File(name, (begin, end), first_ms, last_ms, match[6]))
            elif name.endswith(".ids"):
                self._delete(name)
        if self._may_store:
            for at in [*self._files]:
                self._expire(at)

    def _expire(self, at: TopicPartition) -> None:
        """Replace the files that are a month older than the records in Kafka by an empty one for all their offsets."""
        deleted = [file for file in self._files[at] if file.stretch[1] <= self._begins[at]]
        deleted.sort(key=lambda file: file.stretch[1])
        needed_ms = max((file.last_ms for file in deleted), default=0) - RETRY_MS
        expired = [*takewhile(lambda file: file.last_ms < needed_ms, deleted)]
        if any(file.last_ms for file in expired):
            self._write(at, (0, expired[-1].stretch[1]), np.zeros(0, _ROW))
            empty = self._files[at][-1]
            for file in expired:
                if file.name != empty.name:
                    self._remove(at, file)

    def _remove(self, at: TopicPartition, file: _File) -> None:
        self._delete(file.name)
        self._files[at].remove(file)

    def _read_file(self, at: TopicPartition, file: _File) -> Rows | None:
        """None if the file is lost or damaged."""
        assert self._folder is not None
        with suppress(SurecountError):
            content = self._folder.read(file.name)
            if xxh3_64_hexdigest(content) == file.checksum:
                stored = np.frombuffer(content, _STORED)
                offsets = stored["after"].astype(np.int64) + file.stretch[0]
                columns = {name: stored[name] for name in _EVENT}
                return rows_of(_ROW, len(stored), offset=offsets, timestamp=file.first_ms, **columns)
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
                    yield _block_of(collector.take(run, ids, judged.times))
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

    def take(self, run: Run, ids: Rows, times: Ints) -> Rows:
        """Add the next records of a partition. One that is not accepted has the id 0. Returns the others."""
        offsets = offsets_of(run)
        places = {"offset": offsets, "timestamp": timestamps_of(run.messages)}
        rows = rows_of(_ROW, len(ids), id=ids["id"], check=ids["check"], time=times, **places)
        accepted = rows.compress(ids["id"] != 0)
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
    return Block(rows, first_ms)


def _key_of(topic_id: str, partition: int, codes: Sequence[str]) -> str:
    return xxh3_128_hexdigest(repr((_VERSION, topic_id, partition, *codes)).encode())
