"""Recover a pipeline from a backup on an empty stack, after its topics were restored or mirrored."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from surecount.cluster.flink.access import prove_ledgers
from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import LEDGER, Ledger, Moved
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.flink.steps import OnStep, Step, ignore_step
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.errors import SurecountError
from surecount.history import modes
from surecount.history.journal import topics as journal_topics
from surecount.history.journal.reading import read_decided
from surecount.model.config import Job, Pipeline
from surecount.model.refusals import JOURNAL_MOVED, Refusal, check_codes, refuse
from surecount.operate.lifecycle import backup_journal, backup_outboxes, control, recover_journal
from surecount.operate.lifecycle.backup import SAVEPOINTS, Backup, JobBackup, folder_of
from surecount.operate.lifecycle.life import OnNote, log_note
from surecount.operate.lifecycle.offset_translation import translate
from surecount.operate.lifecycle.recover_plan import Plan, Translations, plan
from surecount.operate.lifecycle.start_plan import Start, plan_start


def bring_files(folder: Folder, backup: Backup, to: Path) -> list[Path]:
    """Write a backup's pipeline file as ``to``, and the user's code beside it. Returns the files written.

    An existing pipeline file is kept. Raises SurecountError if an existing code file differs, or if a link leads out of
    the folder of ``to``.
    """
    pipeline, *code = backup.files
    wanted = {to.parent / name: name for name in code}
    if outside := [path for path in wanted if not path.resolve().is_relative_to(to.parent.resolve())]:
        raise SurecountError(
            f"{outside[0]} links to {outside[0].resolve()}, outside {to.parent}",
            "choose another folder for the pipeline file",
        )
    if not to.exists():
        if pipeline.endswith(".py") != (to.suffix == ".py"):
            raise SurecountError(f"the backup has {pipeline}, which cannot be read as {to.name}", f"name it {pipeline}")
        wanted[to] = pipeline
    contents = {path: folder_of(folder, name).read(Path(name).name) for path, name in wanted.items()}
    for path, content in contents.items():
        if path.exists() and path.read_bytes() != content:
            raise SurecountError(
                f"{path} differs from the file in the backup", "choose another folder for the pipeline file"
            )
    written = [path for path in contents if not path.exists()]
    for path in written:
        Folder(uri_of(str(path.parent.resolve()))).write(path.name, contents[path])
    return written


@dataclass(frozen=True)
class Recovery:
    """Recover a ``backup``, kept in ``folder``, to a cluster. ``on_step`` is called before each step."""

    folder: Folder
    backup: Backup
    pipeline: Pipeline
    flink: Flink
    on_step: OnStep = ignore_step

    def prepare(self) -> tuple[Plan, list[str]]:
        """Create missing topics, and translate offsets. Returns the plan and the names of the created topics.

        Raises SurecountError if the pipeline runs here, or has runs that the backup does not know, or if Flink's
        savepoint folder cannot be written.
        """
        if self.pipeline.name != self.backup.name:
            raise SurecountError(f"the backup is of {self.backup.name}, but the file describes {self.pipeline.name}")
        if "ingest" in self.backup.jobs and modes.is_inline_by_default(self.pipeline):
            raise modes.lacks_ingest(self.pipeline)
        if missing := set(self.backup.jobs) ^ {job.short_name for job in self.pipeline.jobs}:
            raise SurecountError(f"the backup and the file do not have the same jobs: {', '.join(sorted(missing))}")
        self._check_empty()
        folders = Folders.of(self.flink)
        folders.savepoints.prove_writable()
        prove_ledgers(folders, [job.name for job in self.pipeline.jobs])
        self.on_step(Step.TOPICS.of(self.pipeline.name))
        kafka = self.pipeline.kafka
        admin = Admin(kafka)
        names = [topic.name for topic in self.backup.topics]
        cluster = topics.with_defaults(admin, topics.describe(admin, names, only_own=True))
        created = admin.create(
            [
                replace(topic, replicas=max(min(topic.replicas, cluster.brokers), cluster.replicas))
                for topic in self.backup.topics
                if topic.name not in cluster.topics
            ]
        )
        there = topics.describe(admin, names, only_own=True).topics
        return self._plan(there), created

    def _plan(self, there: Mapping[str, Topic]) -> Plan:
        """Plan the recovery of the jobs, and that of the journal."""
        pipeline, kept = self.pipeline, backup_journal.load(self.folder, self.backup.journal)
        found = self._translate()
        outputs = {
            one: now for one, now in found.writes["aggregate"].items() if one.topic == pipeline.topics.corrections
        }
        ends = {one.topic_partition: now.at[0] for one, now in outputs.items() if len(now.at) == 1 and now.after}
        later = backup_journal.later_adjustments(pipeline, ends) if ends else Counter()
        # No job writes adjustments again.
        for one, now in outputs.items():
            adjustments = sum(number for (_, partition), number in later.items() if partition == one.partition)
            outputs[one] = replace(now, after=max(0, now.after - adjustments))
        writes = {**found.writes, "aggregate": {**found.writes["aggregate"], **outputs}}
        made = plan(pipeline, self.backup, there, replace(found, writes=writes))
        made.refusals += backup_outboxes.refusals(pipeline, self.backup.outboxes)
        if isinstance(journal := recover_journal.present(pipeline, kept), Refusal):
            made.refusals.append(journal)
            return made
        if kept.entries:
            names = pipeline.journal_topics
            journal_topics.ensure(pipeline, [names.journal, *([names.periods] if kept.stored else [])])
        places = {
            fingerprint: translated[name].get(fingerprint)
            for name, one in self.backup.jobs.items()
            for fingerprints, translated in ((one.reads, found.reads), (one.writes, found.writes))
            for fingerprint in fingerprints
        }
        made.refusals += recover_journal.ahead(pipeline, kept, journal, {entry for entry, _ in later})
        made.refusals += recover_journal.moved(pipeline, kept, places)
        made.notes += recover_journal.notes(kept, journal)
        if any(refusal.code == JOURNAL_MOVED for refusal in made.refusals):
            made.notes += (f"after the recovery, run `{one}`" for one in recover_journal.recounts(pipeline, kept))
        return made

    def rehearse(
        self,
        made: Plan,
        file: Path,
        environment: Mapping[str, str],
        accepted: Collection[str] = (),
        on_note: OnNote = log_note,
    ) -> None:
        """Raise the SurecountError that :meth:`bring`, or the start after it, would raise. Nothing is restored.

        ``file`` is the pipeline file, ``environment`` that of Flink's command line.
        """
        problems: list[SurecountError] = []

        @contextmanager
        def collected() -> Iterator[None]:
            try:
                yield
            except SurecountError as error:
                problems.append(error)

        self._check_plan(made, accepted)
        here, there = self.folder.folder(SAVEPOINTS), Folders.of(self.flink).savepoints
        for job in self.pipeline.jobs:
            Ledger(there, job.name).check_recoverable(self.folder.uri)
        check_decode(file, self.pipeline)
        self.on_step(Step.CHECKING.of(self.pipeline.name))
        # Without jobs: their slots and their past follow from the run ledger, which is still in the backup.
        with collected():
            control.prepare(self.pipeline, self.flink, environment, (), None, accepted, on_note)
        runs = {job: Ledger(here, job.name).runs() for job in self.pipeline.jobs}
        for job, one in self._jobs().items():
            self.on_step(Step.CHECKING.of(job.name))
            *earlier, last = runs[job]
            restored = [*earlier, replace(last, moved=_moved(made, job, one))]
            path = here.folder(one.savepoint).uri
            start = Start(self.pipeline, job, last.parallelism, False, path, accepted)
            with collected():
                plan_start(start, Folders(here, here), restored, environment).check()
        if len(problems) > 1:  # each may have a code of its own
            raise SurecountError("\n".join(map(str, problems)), exit_code=1)
        if problems:
            raise problems[0]
        needed, free = sum(of_job[-1].parallelism for of_job in runs.values()), self.flink.free_slots()
        if needed > free:
            raise SurecountError(
                f"slots: the jobs had {needed} at the backup, but {free} are free",
                "add TaskManagers or slots first, unless the cluster adds them itself",
                exit_code=1,
            )

    def bring(self, made: Plan, accepted: Collection[str] = ()) -> None:
        """Restore the journal, savepoints, the run ledger and the offsets of groups. The jobs can then be started.

        Raises SurecountError, before anything is changed, if the plan has refusals whose codes are not ``accepted``.
        """
        self._check_plan(made, accepted)
        name, here, there = self.pipeline.name, self.folder.folder(SAVEPOINTS), Folders.of(self.flink).savepoints
        with ExitStack() as bringing:
            # Lock the ledgers first: no job may start from half a recovery, and no second recovery may begin.
            for job in self._jobs():
                bringing.enter_context(Ledger(there, job.name).recovering(self.folder.uri))
            if self.backup.journal is not None:
                journal = backup_journal.load(self.folder, self.backup.journal)
                backup_journal.restore(self.pipeline, self.folder, journal, read_decided(self.pipeline))
            backup_outboxes.restore(self.pipeline, self.folder, self.backup.outboxes)
            self.on_step(Step.GROUPS.of(name))
            for group, offsets in made.groups.items():
                consumer_groups.commit(self.pipeline.kafka, group, offsets)
            for sending in self.backup.sendings:
                consumer_groups.commit(
                    self.pipeline.kafka, sending.group, {(sending.topic, 0): sending.byte}, sending.metadata
                )
            self.on_step(Step.COPYING.of(name))
            for one in self.backup.jobs.values():
                here.folder(one.savepoint).copy(there.folder(one.savepoint))
            for job, one in self._jobs().items():
                self.on_step(Step.LEDGER.of(job.name))
                kept, ledger = Ledger(here, job.name), Ledger(there, job.name)
                ledger.moved(kept.runs()[-1], _moved(made, job, one))
                kept.copy_events(ledger)

    def _check_plan(self, made: Plan, accepted: Collection[str]) -> None:
        check_codes("recover", accepted)
        refuse(made.refusals, accepted, f"recovering {self.pipeline.name} would lose records or count them twice:")

    def _jobs(self) -> dict[Job, JobBackup]:
        return {self.pipeline.job(short_name): one for short_name, one in self.backup.jobs.items()}

    def _check_empty(self) -> None:
        """Raise SurecountError if the pipeline has run here since the backup. An interrupted recovery can be
        repeated."""
        here, there = Folders.of(self.flink).savepoints, self.folder.folder(SAVEPOINTS)
        for job in self.pipeline.jobs:
            kept = Ledger(there, job.name).known()
            if not kept:
                raise SurecountError(f"{there.uri}/{LEDGER} has no run of {job.name}", "use a complete backup")
            more = Ledger(here, job.name).known() - kept
            if self.flink.running(job.name) or more:
                raise SurecountError(
                    f"{job.name} runs, or {here.uri}/{LEDGER} has runs that the backup does not know",
                    "a recovery needs an empty stack; `surecount start` restores the newest snapshots here",
                    exit_code=1,
                )

    def _translate(self) -> Translations:
        """Translate the offsets of jobs, outputs and groups."""
        reads, writes, groups = {}, {}, {}
        for job, one in self._jobs().items():
            self.on_step(Step.TRANSLATING.of(job.name))
            reads[job.short_name] = translate(job.source, one.reads, count_after=False)
            writes[job.short_name] = translate(self.pipeline.kafka, one.writes, count_after=True)
        for group, fingerprints in self.backup.groups.items():
            self.on_step(Step.TRANSLATING.of(f"group {group}"))
            groups[group] = translate(self.pipeline.kafka, fingerprints, count_after=False)
        return Translations(reads, writes, groups)


def _moved(made: Plan, job: Job, kept: JobBackup) -> Moved:
    return Moved(kept.savepoint, tuple((*at, offset) for at, offset in made.moved[job.short_name].items()))
