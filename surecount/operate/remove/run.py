"""The steps of a removal, from its plan to the run ledger."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from surecount._util.waiting import wait_until
from surecount._util.wording import plural
from surecount.answers.view import places
from surecount.answers.view.dropping import ViewTables
from surecount.cluster.flink import transactions
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, FlinkJob
from surecount.cluster.kafka.admin import Admin
from surecount.errors import SurecountError
from surecount.history.journal import removals
from surecount.history.journal.entries import Dismiss, Replay
from surecount.history.journal.reading import read_decided
from surecount.history.journal.writing import take_over
from surecount.model.config import Pipeline
from surecount.operate.remove import activity, in_folders
from surecount.operate.remove.in_kafka import InKafka
from surecount.operate.remove.plan import RemovalPlan, ServiceNote
from surecount.operate.remove.traces import Traces

_ENDS_S = 240.0
"""Flink gives a task three minutes to cancel."""
_RETIRED_AT_ONCE = 8


@dataclass(frozen=True)
class Remover:
    """Removes the pipeline of a ``file``. ``directory`` is that of ``--dir``, and ``is_all`` stands for ``--all``.

    The methods raise SurecountError; a refusal has exit code 1.
    """

    pipeline: Pipeline
    file: Path
    flink: Flink
    environment: Mapping[str, str]
    directory: Path
    is_all: bool
    on_note: Callable[[str], object]

    def plan(self, on_step: Callable[[str], None]) -> RemovalPlan:
        """Find what is to go, and raise each refusal. It changes nothing."""
        traces = Traces(self.pipeline, self.flink, self.on_note)
        in_kafka = InKafka(traces, self.is_all)
        in_kafka.check_cluster()
        in_kafka.check_rights()
        activity.refuse_launched_jobs(traces)
        files = in_folders.audit_files(traces, self.directory)
        activity.refuse_audits(files)

        ask_transactions = partial(in_kafka.transactions, self.environment)
        by_job = ask_transactions()
        watched = activity.services(traces, with_spools=self.is_all)
        activity.refuse_living([*watched, *activity.jobs_elsewhere(traces, by_job, ask_transactions)], on_step)

        # Not in the folders above the file: a database there may be another project's.
        stores = places.stores_of(places.located(self.pipeline, self.file, above=False)).values()
        tables = [ViewTables(self.pipeline.name, store, traces.generations) for store in stores]
        snapshots, kept_snapshots = in_folders.snapshots(traces)
        return RemovalPlan(
            tables=[of_store for of_store in tables if of_store.exist()],
            jobs=_running(traces),
            transactional_ids=[transaction.id for of_job in by_job.values() for transaction in of_job],
            topics=in_kafka.topics,
            groups=in_kafka.groups,
            files=[*files, *in_folders.service_notes(traces, self.directory)],
            snapshots=snapshots,
            folders=in_folders.other_folders(traces),
            kept=[*in_kafka.kept_topics, *kept_snapshots],
            warnings=[*_warnings(traces, in_kafka)],
        )

    def carry_out(self, plan: RemovalPlan, on_step: Callable[[str], None]) -> None:
        """Delete what a plan has."""
        try:
            self._carry_out(plan, on_step)
        except SurecountError as error:
            error.hint = error.hint or "remove the cause, and run the same command again: it continues"
            raise error.saying(f"{error.message}\n{self.pipeline.name} is not completely removed") from error

    def _carry_out(self, plan: RemovalPlan, on_step: Callable[[str], None]) -> None:
        kafka = self.pipeline.kafka
        # 1. The tables come first, since only the attempt shows whether somebody's SQL still depends on them.
        for tables in plan.tables:
            on_step(f"dropping the tables in {tables}")
            tables.drop()

        # 2. The jobs. Until now they have made snapshots and taken transactional ids, so these are listed again.
        traces = Traces(self.pipeline, self.flink, lambda _: None)
        for job in _running(traces):
            on_step(f"cancelling {job.name}")
            self._cancel(job)
        on_step("ending the transactions of the jobs")
        by_job = InKafka(traces, self.is_all).transactions(self.environment)
        with ThreadPoolExecutor(_RETIRED_AT_ONCE) as pool:
            ids = [transaction.id for of_job in by_job.values() for transaction in of_job]
            for retiring in [pool.submit(transactions.retire, kafka, name) for name in ids]:
                retiring.result()

        # 3. A journal that stays has to say that its pipeline is removed, and not lost.
        journal, is_kept = traces.journal, self.pipeline.journal_topics.journal not in plan.topics
        if is_kept and journal and (journal.entries or journal.ended):
            take_over(self.pipeline)  # no recount or void that is under way may still commit
            removals.note(self.pipeline, read_decided(self.pipeline), traces.generations, traces.raw)

        # 4. Kafka. A published topic may be known only by its group. A job may have committed since the plan.
        admin = Admin(kafka)
        for topic in plan.topics:
            on_step(f"deleting {topic}")
            admin.delete(topic)
        for cluster, group in InKafka(traces, self.is_all).groups:
            on_step(f"deleting the group {group}")
            Admin(cluster).delete_group(group)

        # 5. The files. Only the run ledger knows which snapshots are this pipeline's.
        for path in plan.files:
            _delete(path)
        for folder in (*in_folders.snapshots(traces)[0], *in_folders.other_folders(traces)):
            on_step(f"deleting {folder.uri}")
            folder.remove()

    def _cancel(self, job: FlinkJob) -> None:
        def has_ended() -> bool:
            return self.flink.remembered(job.id) not in RUNNING_STATES

        try:
            self.flink.cancel(job.id)
        except SurecountError:
            if not has_ended():  # it may have ended meanwhile
                raise
        wait_until(has_ended, _ENDS_S, f"{job.name} to end")


def _running(traces: Traces) -> list[FlinkJob]:
    return sorted((job for job in traces.jobs if job.state in RUNNING_STATES), key=lambda job: job.name)


def _warnings(traces: Traces, in_kafka: InKafka) -> Iterator[str]:
    pipeline, journal = traces.pipeline, traces.journal
    if not traces.ledgers and pipeline.topics.results in in_kafka.topics:
        yield f"the run ledger at {traces.flink.url} does not know {pipeline.name}; snapshots on another cluster stay"
    if journal and pipeline.journal_topics.journal in in_kafka.topics:
        if journal.statements:
            yield f"{plural(len(journal.statements), 'statements')} of closed periods will be lost for good"
        if journal.voids or journal.earlier_voids or any(isinstance(entry, Dismiss) for entry in journal.entries):
            yield "a new pipeline on these raw topics will know no void and no dismissal, and may count those records"
        if any(isinstance(entry, Replay) for entry in journal.entries):
            yield "replayed rejects are in the raw topics twice, and a new pipeline that accepts them will count both"
    if in_kafka.has_readers and pipeline.outbox_topic in in_kafka.topics:
        yield "what the readers of outboxes were told will be lost, and a new reader may be told the same usage again"
    if pipeline.sent_files_topic in in_kafka.topics:
        yield "`surecount send` will no longer know which files the raw topics have, and will send them again"


def _delete(path: Path | ServiceNote) -> None:
    if isinstance(path, ServiceNote):
        path.folder.delete(path.name)
        return
    try:
        with suppress(FileNotFoundError):
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()
    except OSError as error:
        raise SurecountError(f"{error.filename} cannot be deleted: {error.strerror}") from error
