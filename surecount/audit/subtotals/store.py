"""The stored subtotals of one job, as far as they fit its configurations and its present topics."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from confluent_kafka import Message

from surecount._util import clock
from surecount.audit.subtotals import choice, volumes
from surecount.audit.subtotals.choice import Piece
from surecount.audit.subtotals.day_files import DayFiles
from surecount.audit.subtotals.days import Day
from surecount.audit.subtotals.entries import ProvenEntries
from surecount.audit.subtotals.file_format import File, Opened, encode
from surecount.audit.subtotals.id_rows import IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.manifest import SUFFIX, LostFileError, Manifest
from surecount.audit.subtotals.rules import Rules, digest_of
from surecount.audit.subtotals.sorted_ids import SortedIds
from surecount.audit.subtotals.spool_numbers import SpoolNumbers
from surecount.audit.subtotals.subtotal import Subtotal, with_totals_once
from surecount.audit.subtotals.volumes import Series, index_of, volume_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.topics import ids_of
from surecount.errors import SurecountError
from surecount.history.evidence.input.landmarks import Landmark, Landmarks
from surecount.history.versions import ConfigVersion, Past
from surecount.model.spec import FOREVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

TopicIds = Callable[[Collection[str]], Mapping[str, str]]
Matters = Callable[[File], bool]
T = TypeVar("T")


class Subtotals:
    """Reads and writes the files of a manifest. A store that fails costs only time, and ``problem`` says why."""

    def __init__(
        self,
        manifest: Manifest,
        versions: Sequence[ConfigVersion],
        topic_ids: TopicIds,
        landmarks: Landmarks | None = None,
    ) -> None:
        self.manifest = manifest
        self.rules = Rules(versions)
        self.entries = ProvenEntries(manifest.folder.folder("entries"), self.rules)
        self.days = DayFiles(manifest.folder.folder("days"), self.rules)
        self.sorted_ids = SortedIds(manifest.folder.folder("sorted-ids"))
        self.problem = ""
        self.used: set[str] = set()
        """The files of other processes whose amounts were read."""
        self.missed: list[Landmark] = []
        """The landmarks that this process was the first to miss."""
        self._landmarks = landmarks
        self._ask_ids = topic_ids
        self._topic_ids: dict[str, str | None] = {}
        self._holding: dict[str, File | None] = {}
        self._written: set[str] = set()
        pipeline = versions[-1].pipeline
        self._lists = [pipeline.dropped_topic] if pipeline.is_inline else []

    @classmethod
    def of(cls, pipeline: Pipeline, past: Past) -> Subtotals | None:
        """Those of a pipeline's aggregate job. None without a run ledger, which knows the rules of each record."""
        if past.store is None or not past.versions:
            return None
        landmarks = Landmarks(past.store, pipeline.kafka)
        subtotals = cls(Manifest(past.store), past.versions, partial(ids_of, pipeline.kafka), landmarks)
        subtotals.refresh()
        return subtotals

    def refresh(self, *, verifies: bool = False) -> None:
        """Take in what other processes have written and removed. It may also look into a few sealed volumes."""
        try:
            self.manifest.refresh()
            if verifies:
                self.manifest.verify()
        except SurecountError as error:
            self.problem = error.message

    def heads(self) -> list[File]:
        """The files and series that hold. Raises SurecountError if Kafka does not answer."""
        known = self.manifest.heads()
        self._look_up({topic for head in known.values() for topic in head.topic_ids})
        self._holding = {name: self._holding.get(name) or self._held(head) for name, head in known.items()}
        unfit = (known[name] for name, held in self._holding.items() if held is None)
        if mixed := [head for head in unfit if isinstance(head, Series) and head.rules in self.rules.digests]:
            try:
                for series in mixed:  # some of its files may hold
                    self.manifest.unseal(volume_of(series.name))
            except SurecountError as error:
                self.problem = error.message
            else:
                return self.heads()
        return [head for head in self._holding.values() if head is not None]

    def foreign(self) -> list[File]:
        """The files and series of the present topics that other rules, or another release, have counted."""
        heads = [head for head in self.manifest.heads().values() if head.rules not in self.rules.digests]
        self._look_up({topic for head in heads for topic in head.topic_ids})
        return [*filter(None, map(self._in_present_topics, heads))]

    def files(self, ranges: Ranges, matters: Matters = lambda _: True) -> list[File]:
        """The files that hold, and have some of the ranges. A series that does not matter stands for its files."""
        while True:
            with suppress(LostFileError):  # an index, without which the manifest has its files
                heads = [head for head in self.heads() if choice.overlap(ranges, head.ranges)]
                files = (file for head in heads for file in (self._files_of(head) if matters(head) else [head]))
                return [file for file in files if choice.overlap(ranges, file.ranges)]

    def _files_of(self, head: File) -> list[File]:
        if not isinstance(head, Series):
            return [head]
        try:
            with self.manifest.index(index_of(head.name)) as index:
                files = index.files(head.name)
        except LostFileError:
            raise
        except SurecountError as error:
            self.problem = error.message
            return []
        return [*filter(None, map(self._held, files))]

    def pieces(self, ranges: Ranges, open_ended: Collection[TopicPartition] = ()) -> list[Piece]:
        """Divide ranges as :func:`~.choice.pieces` does."""
        return choice.pieces(self.files(ranges), ranges, open_ended)

    def around(self, ranges: Ranges, matters: Matters = lambda _: True) -> list[Piece]:
        """Like :meth:`pieces`, but a file may reach beyond the ranges at both ends. See :meth:`files` for series."""

        def is_needed(series: File) -> bool:
            return matters(series) or any(begin < end for at, (begin, end) in series.ranges.items() if at not in ranges)

        found = []
        endless = {at: (begin, FOREVER) for at, (begin, _) in ranges.items()}
        for own, file in choice.pieces(self.files(ranges, is_needed), endless, ranges):
            inside = {at: (min(begin, ranges[at][1]), min(end, ranges[at][1])) for at, (begin, end) in own.items()}
            if choice.size(inside):
                found.append(Piece(inside, file))
        return found

    def version_of(self, file: File) -> int:
        """The number of the configuration by which a file that holds was counted."""
        version = self.rules.version_of(file.rules, file.ranges)
        assert version is not None
        return version

    def read(self, file: File, *, with_ids: bool) -> Subtotal | None:
        """The content of a file, or None if it is lost."""
        version = self.version_of(file)
        return self._read(file, lambda opened: opened.subtotal(version, self.rules.plans(version), with_ids=with_ids))

    def merged(self, stretch: Day) -> Subtotal | None:
        """The sum of a stretch's files without their ids, if a task has stored it."""
        if len(stretch.files) < 2:
            return None
        subtotal = self.days.totals(stretch, self.version_of(stretch.files[0]))
        for file in stretch.files if subtotal else ():
            self._note_use(file)
        return subtotal

    def spooled(self, file: File) -> SpoolNumbers | None:
        """The numbers of spools in a file, or None if it is lost."""
        return self._read(file, Opened.spooled)

    def _read(self, file: File, take: Callable[[Opened], T]) -> T | None:
        try:
            with self.manifest.opened(file.name) as opened:
                content = take(opened)
        except LostFileError:
            return None
        except SurecountError as error:
            self.problem = error.message
            return None
        self._note_use(file)
        return content

    def with_ids(self, file: File, ids: IdSet) -> tuple[int, IdRows]:
        """The version of a file, and its rows with some ids. Raises SurecountError, such as LostFileError."""
        version = self.version_of(file)
        with self.manifest.opened(file.name) as opened:
            rows = opened.with_ids(ids)
        self._note_use(file)
        return version, rows

    def keep_landmarks(self, records: Collection[Message]) -> bool:
        """Note the last records of a count, before it is written. Returns whether that has worked."""
        if self._landmarks is None:
            return True
        try:
            self._look_up(record.topic() or "" for record in records)
            with_ids = ((record, self._topic_ids[record.topic() or ""]) for record in records)
            read = [Landmark.of(record, topic_id) for record, topic_id in with_ids if topic_id]
            self.missed += self._landmarks.advance(read)
        except SurecountError as error:
            self.problem = error.message
            return False
        return True

    def look_for_missed(self, since_ms: int) -> None:
        """Add the landmarks to ``missed`` that were first missed since a time. Tasks do not report theirs."""
        try:
            missed = self._landmarks.missed() if self._landmarks else []
        except SurecountError as error:
            self.problem = error.message
            return
        self.missed += [landmark for landmark in missed if (landmark.missed_ms or 0) >= since_ms]

    def write(self, subtotal: Subtotal, ranges: Ranges, *, level: int = 0, at_ms: int | None = None) -> bool:
        """Keep the count of some ranges. Returns whether that has worked."""
        if self.rules.has_lost_its_code:
            self.problem = "your code or its files have changed since this audit has loaded them"
            return False
        try:
            topics = {*(topic for topic, _ in ranges), *self._lists}
            self._look_up(topics)
            topic_ids = {topic: known for topic in sorted(topics) if (known := self._topic_ids[topic])}
            if topic_ids.keys() != topics:  # nothing would tell that a topic was recreated
                return False
            rules = self.rules.digests[subtotal.version]
            file = File(
                name=volumes.placed(digest_of(rules, ranges, topic_ids) + SUFFIX, ranges),
                rules=rules,
                ranges=dict(sorted(ranges.items())),
                topic_ids=topic_ids,
                records=subtotal.records.total(),
                uncounted=subtotal.uncounted,
                has_forgotten=subtotal.forgotten > 0,
                times=subtotal.times,
                newest_ms=subtotal.newest_ms,
                level=level,
                at_ms=clock.now_ms() if at_ms is None else at_ms,
                has_untimed=subtotal.has_untimed,
                accepted=subtotal.accepted,
            )
            windows = [*map(with_totals_once, subtotal.windows, self.rules.plans(subtotal.version))]
            self.manifest.add(file, encode(file, replace(subtotal, windows=windows)))
        except SurecountError as error:
            self.problem = error.message
            return False
        self._written.add(file.name)
        return True

    def note_written(self, files: Iterable[File]) -> None:
        """Note files that the tasks of this process have counted."""
        self._written.update(file.name for file in files)

    def is_written(self, file: File) -> bool:
        """Whether this process or its tasks have counted a file."""
        return file.name in self._written

    @property
    def is_used(self) -> bool:
        """Whether anything was read that another process has stored."""
        return bool(self.used or self.entries.used or self.days.is_used)

    def discard_used(self) -> None:
        """Delete what was used, since the topics tell otherwise."""
        with suppress(SurecountError):
            self.entries.discard_used()
            self.days.discard_all()
            self.sorted_ids.discard_all()
            self.manifest.remove(self.used)

    def discard(self, ranges: Ranges) -> bool:
        """Delete all proofs and days, and the files with some of these ranges. Returns whether there were any.

        Raises SurecountError.
        """
        proofs = self.entries.discard_all() + self.days.discard_all() + self.sorted_ids.discard_all()
        names = [file.name for file in self.files(ranges)]
        self.manifest.remove(names)
        if self.problem:
            raise SurecountError(self.problem)
        return bool(proofs or names)

    def reset(self) -> None:
        """Forget the problem, and what was used and written, which would pile up in a long run."""
        self.problem = ""
        self.used.clear()
        self.entries.used.clear()
        self.days.written.clear()
        self._written.clear()

    def _note_use(self, file: File) -> None:
        if file.name not in self._written:
            self.used.add(file.name)

    def _look_up(self, topics: Iterable[str]) -> None:
        if new := sorted({*topics} - self._topic_ids.keys()):
            found = self._ask_ids(new)
            self._topic_ids |= {topic: found.get(topic) for topic in new}

    def _held(self, file: File) -> File | None:
        present = self._in_present_topics(file)
        return None if present is None or self.rules.version_of(file.rules, present.ranges) is None else present

    def _in_present_topics(self, file: File) -> File | None:
        """A file does not hold once a topic of its records is deleted or recreated."""
        gone = {topic for topic, was in file.topic_ids.items() if self._topic_ids[topic] != was}
        ranges = {at: ends for at, ends in file.ranges.items() if at[0] not in gone}
        if gone.intersection(self._lists) or choice.size(ranges) < choice.size(file.ranges):
            return None
        return replace(file, ranges=ranges)
