"""Submit the job of a recount or an audit, and wait for its end. It has no snapshots, and so is in no run ledger."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from surecount._util import clock
from surecount._util.clock import now_ms
from surecount._util.temporary import Folder
from surecount._util.wording import plural
from surecount.cluster.flink import job_jars
from surecount.cluster.flink.code import add_audit, package_for
from surecount.cluster.flink.launch import UnsettledError, launch, run_locally
from surecount.cluster.flink.launchers import is_application
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, NotThereError
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.kafka.record_limits import limits_of
from surecount.cluster.kafka.refusals import mend_of
from surecount.cluster.local import job_settings
from surecount.errors import DeniedError, SurecountError
from surecount.model.config import Job, JobKind, Pipeline
from surecount.model.config.kept_rules import KeptRules
from surecount.model.spec import EVEN

_KINDS = (".recount", ".audit")
_POLL_S = 0.25
_PROGRESS_S = 2.0
_SLOT_S = 60.0
"""How long the job may wait for a slot. A killed TaskManager is back by then, and one that starts on demand is up."""
_AWAY_S = 90.0
"""How long Flink may give no answer."""
_NO_SLOT = "NoResourceAvailableException"
_HAS_SLOT = ("DEPLOYING", "INITIALIZING", "RUNNING", "FINISHED")


class JobFailedError(SurecountError):
    """The job has ended without its results. Another one may succeed."""

    def __init__(self, message: str, hint: str = "", *, exit_code: int = 1) -> None:
        super().__init__(message, hint or "nothing was changed; see the TaskManager's log", exit_code=exit_code)


class Task(Protocol):
    """What a job is to do. ``mark`` is the job's id, and ``scratch`` the topic that it writes, if any."""

    @property
    def mark(self) -> str: ...

    @property
    def scratch(self) -> str: ...

    def encode(self) -> bytes:
        """The content of the file that $SURECOUNT_RECOUNT or $SURECOUNT_AUDIT names."""


@dataclass(frozen=True)
class BoundedJob:
    """Where and with which pipeline the jobs of one command run. ``zones`` are the rules of the run ledger."""

    pipeline: Pipeline
    pipeline_file: Path
    flink: Flink
    environment: dict[str, str]
    zones: KeptRules
    parallelism: int
    on_note: Callable[[str], object]
    limits: Mapping[str, int] | None = None
    """The size limits of records, if not those that the topics have now."""
    kind: JobKind = "recount"

    def run(self, task: Task, on_read: Callable[[int], object]) -> float:
        """Run a job whose id is the task's mark, and return the seconds that Flink took.

        Raises JobFailedError and SurecountError. Then, and after Ctrl-C, the job is cancelled.
        """
        if is_application(self.flink.settings()):
            return self._run_locally(task)
        try:
            self._submit(task)
            return self._wait(task.mark, on_read)
        except BaseException:
            with suppress(SurecountError):
                if self.flink.remembered(task.mark) in RUNNING_STATES:
                    self.flink.cancel(task.mark)
            raise

    def _submit(self, task: Task) -> None:
        flink = self.flink
        environment = job_jars.choose(flink, self.environment).environment
        settings = job_settings.to_add(flink.settings(), self.environment)
        with self._packaged(task) as (job, run, folder, variables):
            try:
                launch(self.pipeline, flink, environment | variables, job, run, folder, moved=False, settings=settings)
            except UnsettledError as error:
                raise JobFailedError("Flink's command line was killed, or got no answer") from error

    def _run_locally(self, task: Task) -> float:
        self.on_note(f"an application's cluster takes no other job, so the {self.kind}'s job runs on this machine")
        began = clock.monotonic()
        with self._packaged(task) as (job, run, folder, variables):
            try:
                run_locally(self.pipeline, self.environment | variables, job, run, folder)
            except SurecountError as error:
                raise JobFailedError(error.message, mend_of(error.message) or "nothing was changed") from error
        return clock.monotonic() - began

    @contextmanager
    def _packaged(self, task: Task) -> Iterator[tuple[Job, Run, Path, dict[str, str]]]:
        """The job of a task, its run, a temporary folder with its code, and the variable that names the task."""
        pipeline = self.pipeline
        kind = self.kind
        job = Job(kind, kind, f"{pipeline.name}.{kind}", "", pipeline.kafka, [], [*filter(None, [task.scratch])], [])
        run = Run(
            number=1, job_id=task.mark, started_ms=now_ms(), snapshot=None, parallelism=self.parallelism, bounded=True,
            config={}, config_hash="", code_hash="", versions={}, transactional_id_prefix="",
            limits=limits_of(pipeline) if self.limits is None else {**self.limits}, zones=self.zones,
            placement=pipeline.state.placement or EVEN,
        )  # fmt: skip
        with Folder(kind) as folder:
            package_for(folder / "code", self.pipeline_file, pipeline)
            if kind == "audit":
                add_audit(folder / "code")
            (file := folder / f"{kind} task").write_bytes(task.encode())
            yield job, run, folder, {f"SURECOUNT_{kind.upper()}": str(file)}

    def _wait(self, job_id: str, on_read: Callable[[int], object]) -> float:
        waits_since = reported_at = clock.monotonic()
        has_noted = False
        while True:
            job, now = self._asked(lambda: self.flink.get(f"/jobs/{job_id}")), clock.monotonic()
            if job["state"] == "FINISHED":
                return float(job["duration"]) / 1000
            if job["state"] == "FAILED":
                cause = self._asked(lambda: self.flink.cause(job_id))
                if _NO_SLOT in cause:  # a cluster that cannot grow says so at once
                    self._wait_for_slots(job_id)
                raise JobFailedError(cause, mend_of(cause))
            if job["state"] == "CANCELED":
                raise SurecountError(f"another command has cancelled the {self.kind}'s job, {job_id}", exit_code=1)
            if job["state"] not in ("CREATED", "RUNNING") or _has_slots(job["vertices"]):
                waits_since = now
                if now - reported_at >= _PROGRESS_S:
                    reported_at = now
                    with suppress(SurecountError):
                        on_read(self.flink.records_read(job_id))
            elif now - waits_since > _PROGRESS_S and self._asked(self.flink.free_slots) < self.parallelism:
                if not has_noted:
                    self._note_wait()
                has_noted = True
                if self._asked(lambda: self._is_behind_another(job_id)):
                    waits_since = now
                elif now - waits_since > _SLOT_S:
                    raise self._too_few_slots()
            clock.sleep(_POLL_S)

    def _wait_for_slots(self, job_id: str) -> None:
        self._note_wait()
        waits_since = clock.monotonic()
        while self._asked(self.flink.free_slots) < self.parallelism:
            if self._asked(lambda: self._is_behind_another(job_id)):
                waits_since = clock.monotonic()
            elif clock.monotonic() - waits_since > _SLOT_S:
                raise self._too_few_slots()
            clock.sleep(_POLL_S)

    def _note_wait(self) -> None:
        self.on_note(f"the {self.kind}'s job waits for a free slot in Flink")

    def _too_few_slots(self) -> SurecountError:
        return SurecountError(
            f"the {self.kind} needs {plural(self.parallelism, 'slots')} beside the running jobs, and Flink has too few",
            "add a TaskManager or slots; a local stack gets more with `surecount up --slots N`",
            exit_code=1,
        )

    def _is_behind_another(self, job_id: str) -> bool:
        """Whether another such job has slots, which it is going to free."""
        others = [job for job in self.flink.jobs() if job.name.endswith(_KINDS) and job.id != job_id]
        return any(job.state == "RUNNING" and _has_slots(self.flink.vertices(job.id)) for job in others)

    def _asked(self, question: Callable[[], Any]) -> Any:
        """Ask Flink, also while a JobManager restarts. Without high availability, it has forgotten the job by then."""
        deadline = clock.monotonic() + _AWAY_S
        while True:
            try:
                return question()
            except NotThereError as error:
                raise JobFailedError("Flink no longer knows it") from error
            except SurecountError as error:
                if isinstance(error, DeniedError) or clock.monotonic() >= deadline:
                    raise
            clock.sleep(_POLL_S)


def _has_slots(vertices: list[dict[str, Any]]) -> bool:
    return any(vertex["tasks"].get(state) for vertex in vertices for state in _HAS_SLOT)
