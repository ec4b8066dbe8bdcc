"""Back up a pipeline: everything that its jobs need to continue on another cluster, except the records.

A backup is a folder with:

- ``backup.json``, written last: topics with their settings, each job's input and output offsets, and the offsets of
  consumer groups. Offsets have fingerprints, so that they can be translated to those of a copied topic.
- ``pipeline/``: the pipeline file and the user's code beside it.
- ``savepoints/``: the savepoints of the jobs, and the run ledger.
- ``journal/``: the journal and the statements of closed periods, if there are any.
- ``outboxes/``: what the readers of outboxes were told, if there are any.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any

from pydantic import TypeAdapter

from surecount import __version__
from surecount._util.clock import now_ms
from surecount._util.versions import version_of
from surecount.answers.outbox.topic import OutboxTopic
from surecount.cluster.flink.code import kept_files
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.run_ledger import LEDGER, run_of
from surecount.cluster.flink.snapshots import Folders, is_complete, maker, read
from surecount.cluster.flink.steps import OnStep, ignore_step, noted
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.positioned_producer import committed
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import output_names
from surecount.errors import DeniedError, SurecountError
from surecount.history.journal.generations import check_current
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided
from surecount.model.config import Job, Pipeline
from surecount.operate.lifecycle import backup_journal, backup_outboxes
from surecount.operate.lifecycle.backup_journal import JournalBackup
from surecount.operate.lifecycle.backup_outboxes import OutboxBackup
from surecount.operate.lifecycle.life import Life, OnNote, log_note
from surecount.operate.lifecycle.offset_translation import Fingerprint, take_fingerprints
from surecount.operate.lifecycle.upgrade import Upgrade

VERSION = 3
"""Version 1 lacks ``journal``. Version 2 lacks ``outboxes``, and is still written for a pipeline without them."""
CONTENTS = "backup.json"
PIPELINE, SAVEPOINTS = "pipeline", "savepoints"


@dataclass(frozen=True)
class JobBackup:
    """A job's savepoint (the name of its folder), its input offsets ``reads``, and the end offsets of its outputs
    ``writes``."""

    savepoint: str
    reads: tuple[Fingerprint, ...]
    writes: tuple[Fingerprint, ...]


@dataclass(frozen=True)
class SendPosition:
    """How many bytes of its file a ``surecount send`` had sent."""

    group: str
    topic: str
    byte: int
    metadata: str


@dataclass(frozen=True)
class Backup:
    """The content of ``backup.json``.

    ``at_ms`` is in ms since 1970. ``files`` are the pipeline file and the user's code, relative to the pipeline file's
    folder. ``jobs`` are by short name. ``groups`` are consumer groups other than those of jobs and ``send``.
    """

    name: str
    files: tuple[str, ...]
    at_ms: int
    surecount: str
    topics: tuple[Topic, ...]
    jobs: Mapping[str, JobBackup]
    groups: Mapping[str, tuple[Fingerprint, ...]] = field(default_factory=dict)
    sendings: tuple[SendPosition, ...] = ()
    version: int = VERSION
    journal: JournalBackup | None = None
    outboxes: OutboxBackup | None = None


_CONTENT = TypeAdapter(Backup)


def folder_of(folder: Folder, name: str) -> Folder:
    """The folder of a backup that holds one of its ``files``."""
    for part in Path(PIPELINE, name).parts[:-1]:
        folder = folder.folder(part)
    return folder


def load(folder: Folder) -> Backup:
    """Read ``backup.json``. Raises SurecountError if it is missing, invalid, or of a later version."""
    if CONTENTS not in folder.files():
        raise SurecountError(f"{folder.uri}: no {CONTENTS}: this is not a backup, or it was interrupted")
    content = folder.read(CONTENTS)
    try:
        version_of(json.loads(content), VERSION, f"{folder.uri}/{CONTENTS}")
        found = _CONTENT.validate_json(content)
    except ValueError as error:
        raise SurecountError(f"{folder.uri}/{CONTENTS}: not a backup: {error}") from error
    _check_names(folder, found)
    return found


def _check_names(folder: Folder, backup: Backup) -> None:
    """Raise SurecountError if a name leads out of the backup's folder."""
    inside = all(_is_inside(name) for name in backup.files)
    if not backup.files or not inside or not all(_SAVEPOINT.fullmatch(one.savepoint) for one in backup.jobs.values()):
        raise SurecountError(
            f"{folder.uri}/{CONTENTS}: not made by surecount: it names files outside the backup's folder",
            "use another backup; nothing was written",
        )


_SAVEPOINT = re.compile(r"savepoint-[0-9a-f]{6}-[0-9a-f]+")


def _is_inside(name: str) -> bool:
    parts = PurePosixPath(name).parts
    return bool(parts) and parts[0] != "/" and ".." not in parts and "\\" not in name and "\0" not in name


@dataclass(frozen=True)
class BackupRun:
    """Back up a pipeline's jobs on a cluster into the folder ``target``. ``on_step`` is called before each step."""

    pipeline: Pipeline
    file: Path
    flink: Flink
    environment: dict[str, str]
    target: Folder
    on_step: OnStep = ignore_step
    on_note: OnNote = log_note

    def run(self) -> Backup:
        """Stop the running jobs, read all offsets, and start the jobs again.

        Jobs stop in reverse order of the data flow. Raises SurecountError, if possible before any job is stopped. If a
        job cannot be started again, the error names it.
        """
        with noted("no job was stopped"):
            self._check_target()
            self._check_journal()
            OutboxTopic(self.pipeline).exists()  # raises if this user may not see it
        life = Life(self.pipeline, self.file, self.flink, self.environment, self.on_step)
        running = life.running(self.pipeline.jobs)
        savepoints = self._savepoints_of_stopped(life, running)
        self._check_restartable(life, running)
        with noted("no job was stopped"):
            life.prove_restart(list(running))
        groups = Admin(self.pipeline.kafka).groups()
        try:
            for job in reversed(self.pipeline.jobs):
                if job in running:
                    savepoints |= life.stop([job])
            self.on_step("reading the offsets of topics and groups")
            at_ms = now_ms()
            journal, ends = self._journal_and_ends()
            known = topics.offsets(self.pipeline.kafka, self._in_the_books(self._existing_topics()))
            others = filter(self._is_foreign, groups)
            committed = {group: consumer_groups.committed(self.pipeline.kafka, group, known) for group in others}
            sendings = self._send_positions(groups)
            # Copy the ledgers before the restart: the next runs are not part of the backup.
            self._copy_ledgers()
        except BaseException as error:
            self._restart(life, list(running), f"after {error}" if isinstance(error, SurecountError) else "")
            raise
        self._restart(life, list(running))
        return self._write(life, savepoints, at_ms, ends, committed, sendings, journal)

    def _check_target(self) -> None:
        if CONTENTS in self.target.files():
            raise SurecountError(f"{self.target.uri} already holds a backup", "choose another folder")
        self.target.prove_writable()

    def _check_journal(self) -> None:
        """Raise SurecountError if the journal is damaged, or if this user may not read it."""
        check_current(self.pipeline, journal := read_decided(self.pipeline))
        if journal.is_hidden:
            raise DeniedError(
                f"this user may not read {self.pipeline.journal_topics.journal}, so the backup would lack any "
                "recounts, voids and closed periods",
                "`surecount acls PIPELINE` prints the rights",
            )

    def _journal_and_ends(self) -> tuple[Journal, dict[Job, dict[TopicPartition, int]]]:
        """The journal, and end offsets before which are the adjustments of its entries and of no others."""
        journal = read_decided(self.pipeline)
        while True:
            ends = {job: self._end_offsets(self._in_the_books(job.outputs)) for job in self.pipeline.jobs}
            if (again := read_decided(self.pipeline)) == journal:
                return journal, ends
            journal = again

    def _savepoints_of_stopped(self, life: Life, running: Collection[Job]) -> dict[Job, str]:
        """The savepoint of each job that does not run."""
        found = {}
        for job in self.pipeline.jobs:
            if job in running:
                continue
            runs = life.ledger(job).runs()
            if not runs or runs[-1].stopped_with is None:
                raise SurecountError(
                    f"{job.name} does not run, and was not stopped with a savepoint",
                    "run `surecount start` first: a checkpoint cannot be moved to another cluster",
                    exit_code=1,
                )
            path = found[job] = runs[-1].stopped_with
            if not is_complete(Folder(path)):
                raise SurecountError(f"{path}, the savepoint of {job.name}, is missing", exit_code=1)
        return found

    def _check_restartable(self, life: Life, running: Mapping[Job, FlinkJob]) -> None:
        """Raise SurecountError if a running job could not be restarted unchanged."""
        for job, one in running.items():
            run = run_of(life.ledger(job).runs(), one.id)
            if run is not None and run.bounded:
                raise SurecountError(
                    f"{one.name} is a bounded run, which leaves no savepoint to back up",
                    "copy its topics, or repeat the run elsewhere",
                    exit_code=1,
                )
            topics.offsets(*patterns.reads(job))
        if running:
            plans = Upgrade(self.pipeline, self.file, self.flink, self.environment).plans(list(running))
            if changed := [plan.job.name for plan in plans if plan.changes]:
                raise SurecountError(
                    f"the pipeline file or the code has changed since {', '.join(changed)} was started",
                    "run `surecount deploy` first, or back up with the old file and code",
                    exit_code=1,
                )

    def _restart(self, life: Life, jobs: Sequence[Job], why: str = "") -> None:
        failed = []
        for job in jobs:
            try:
                life.start([job])
            except SurecountError as error:
                failed.append(f"{job.name}: {error.message}")
        if failed:
            raise SurecountError(
                "\n".join(["stopped for the backup, but could not be started again:", *failed, *filter(None, [why])]),
                "`surecount start` starts the stopped jobs",
                exit_code=1,
            )

    def _is_foreign(self, group: str) -> bool:
        """Whether a group belongs neither to a job, nor to ``send``, a spool or an outbox, nor to another pipeline."""
        if not group.startswith("surecount."):
            return not group.startswith(self.pipeline.outbox_id)
        jobs = [job.group_id for job in self.pipeline.jobs]
        positions = (self.pipeline.group_id("send."), self.pipeline.group_id("spool."))
        return group.startswith(self.pipeline.group_id("")) and not group.startswith(positions) and group not in jobs

    def _copy_ledgers(self) -> None:
        ledgers = Folders.of(self.flink).savepoints.folder(LEDGER)
        for job in self.pipeline.jobs:
            ledgers.folder(job.name).copy(self.target.folder(SAVEPOINTS).folder(LEDGER).folder(job.name), private=True)

    def _in_the_books(self, names: Iterable[str]) -> list[str]:
        """Running totals are compacted, so their offsets cannot be found again. The job replaces them."""
        return [name for name in names if name != self.pipeline.topics.running]

    def _end_offsets(self, names: Sequence[str]) -> dict[TopicPartition, int]:
        return {
            topic_partition: high for topic_partition, (_, high) in topics.offsets(self.pipeline.kafka, names).items()
        }

    def _send_positions(self, groups: Iterable[str]) -> list[SendPosition]:
        """The position of each ``send``."""
        kafka, found = self.pipeline.kafka, []
        for group in groups:
            if group.startswith(self.pipeline.group_id("send.")):
                sent = {topic: committed(kafka, topic, group) for topic in self._raw_topics()}
                found += [SendPosition(group, topic, at.offset, at.metadata) for topic, at in sent.items() if at]
        return found

    def _raw_topics(self) -> list[str]:
        """The raw topics on the pipeline's own cluster."""
        pathways = patterns.resolved(self.pipeline).pathways
        own = (pathway for pathway in pathways if not self.pipeline.is_relayed(pathway))
        return [name for pathway in own for name in pathway.topics]

    def _existing_topics(self) -> list[str]:
        """The pipeline's topics that exist on its own cluster."""
        names = [*self._raw_topics(), *output_names(self.pipeline)]
        known = Admin(self.pipeline.kafka).metadata().topics
        return [name for name in dict.fromkeys(names) if name in known]

    def _write(
        self,
        life: Life,
        savepoints: Mapping[Job, str],
        at_ms: int,
        ends: Mapping[Job, Mapping[TopicPartition, int]],
        groups: Mapping[str, Mapping[TopicPartition, int]],
        sendings: Iterable[SendPosition],
        journal: Journal,
    ) -> Backup:
        """Write the backup, while the jobs run again."""
        pipeline = self.pipeline
        self.on_step("reading the records before each offset")
        runs = {job: life.ledger(job).runs() for job in pipeline.jobs}
        made = {path: maker(path, runs[job]) for job, path in savepoints.items()}
        snapshots = {snapshot.path: snapshot for snapshot in read(lambda: made, self.environment)}
        jobs = {}
        for job, path in savepoints.items():
            kafka, names = patterns.reads(job)
            held = topics.offsets(kafka, names)
            # A negative offset is Flink's marker for the earliest one: nothing was read yet.
            wanted = {
                topic_partition: offset if offset >= 0 else held[topic_partition][0]
                for topic_partition, offset in snapshots[path].offsets.items()
            }
            jobs[job.short_name] = JobBackup(
                savepoint=Folder(path).name,
                reads=tuple(take_fingerprints(kafka, wanted).values()),
                writes=tuple(take_fingerprints(pipeline.kafka, ends[job]).values()),
            )
        files = self._pipeline_files()
        cluster = topics.describe(Admin(pipeline.kafka), self._existing_topics(), only_own=True)
        outboxes = backup_outboxes.keep(pipeline, self.target)
        backup = Backup(
            name=pipeline.name,
            files=tuple(files),
            at_ms=at_ms,
            surecount=__version__,
            topics=tuple(cluster.topics.values()),
            jobs=jobs,
            groups={
                group: tuple(take_fingerprints(pipeline.kafka, topic_partitions).values())
                for group, topic_partitions in groups.items()
            },
            sendings=tuple(sendings),
            journal=backup_journal.keep(pipeline, journal, self.target),
            outboxes=outboxes,
            version=VERSION if outboxes else 2,
        )
        self.on_step("copying savepoints")
        for job, path in savepoints.items():
            Folder(path).copy(self.target.folder(SAVEPOINTS).folder(jobs[job.short_name].savepoint), private=True)
        for name, content in files.items():
            folder_of(self.target, name).write(Path(name).name, content)
        self.target.write(CONTENTS, _CONTENT.dump_json(backup, indent=2) + b"\n")
        return backup

    def _pipeline_files(self) -> dict[str, bytes]:
        return {name: path.read_bytes() for name, path in kept_files(self.file, self.pipeline).items()}


NOT_HELD = {
    "records": "mirror the topics, or copy the brokers' disks",
    "the view's databases": "dump them; a new view gets only the outputs that Kafka still has",
    "the files of `audit --follow`": "copy its --state folder; it proves windows whose records Kafka has deleted",
}
"""What a backup lacks, and how to keep it."""


def to_dict(backup: Backup, folder: Folder) -> dict[str, Any]:
    """Summarise a backup as JSON."""
    return {
        "folder": folder.uri,
        "at_ms": backup.at_ms,
        "topics": [topic.name for topic in backup.topics],
        "not_held": [*NOT_HELD],
        "groups": sorted([*backup.groups, *{sending.group for sending in backup.sendings}]),
        "jobs": {job: asdict(one) for job, one in backup.jobs.items()},
        "journal_entries": backup.journal.entries if backup.journal else 0,
        "outbox_readers": len(backup.outboxes.states) if backup.outboxes else 0,
    }
