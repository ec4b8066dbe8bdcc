"""Inject the faults of a schedule into a running stack."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import psutil

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.spec import SUPERVISOR
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline
from surecount.operate.chaos.freezing import Victim, frozen
from surecount.operate.chaos.load import Load
from surecount.operate.chaos.long_faults import LongFaults
from surecount.operate.chaos.request import shortest_window_ms
from surecount.operate.chaos.schedule import Moment, Step, Target
from surecount.operate.chaos.seen import KILLS, EventKind
from surecount.operate.chaos.spool_process import SpoolProcess
from surecount.operate.lifecycle.life import Life

_MOMENT_S = 60.0
_MOMENT_POLL_S = 0.02
_LONGEST_QUIET_S = 90.0
# Far longer than a TaskManager needs to pre-commit. A frozen JobManager cannot be asked.
_PRE_COMMIT_S = 1.0


@dataclass
class Injector:
    """Inject faults; ``add_event`` gets each fault when it is injected, and notes. The load may go by a ``spool``."""

    stack: Stack
    pipeline: Pipeline
    flink: Flink
    life: Life
    load: Load
    add_event: Callable[[EventKind, str], None]
    spool: SpoolProcess | None = None

    def inject(self, step: Step) -> None:
        """Inject the fault of a step; return when a temporary fault is over."""
        fault = step.fault
        if fault.name in ("long-outage", "long-stall"):
            self._outlast_transactions(step)
        elif fault.moment is not None:
            self._kill_at(fault.moment, step)
        elif fault.action is None:
            self._disturb(step)
        else:
            victims = self._victims(fault.target, step)
            if fault.action == "freeze":
                self._freeze(victims, step.hold_s)
            else:
                self._signal(victims, signal.SIGKILL if fault.action == "kill" else signal.SIGTERM)

    def _outlast_transactions(self, step: Step) -> None:
        """Keep a job from committing its results or its clean records, until Kafka aborts them."""
        pipeline = self.pipeline
        jobs = [job for job in pipeline.jobs if not job.is_relay]
        job = jobs[step.pick_2 % len(jobs)]
        running = self.flink.running(job.name)
        if running is None:
            raise SurecountError(f"{job.name} has ended", exit_code=1)
        timeout_s = pipeline.sink.transaction_timeout / 1000
        window_s = shortest_window_ms(pipeline) / 1000
        faults = LongFaults(self.stack, pipeline.kafka, running.id, job.outputs[0], timeout_s, window_s)
        is_aborted = True
        if step.fault.name == "long-stall":
            is_aborted = faults.stall(partial(self.add_event, "fault"))
        else:
            faults.outage(partial(self.add_event, "fault"))
        self.add_event("note", f"Kafka has aborted {'records' if is_aborted else 'no records'} in {job.outputs[0]}")

    def _signal(self, victims: Sequence[Victim], number: signal.Signals) -> None:
        for name, pid in victims:
            with suppress(ProcessLookupError):  # another fault ended it
                os.kill(pid, number)
            self.add_event("fault", f"{KILLS[0] if number == signal.SIGKILL else number.name} {name}")

    def _freeze(self, victims: Sequence[Victim], seconds: float) -> None:
        self.add_event("fault", f"SIGSTOP for {seconds:g} s: {', '.join(name for name, _ in victims)}")
        with frozen(victims):
            clock.sleep(seconds)

    def _disturb(self, step: Step) -> None:
        """Disturb the load, the disk or the checkpoint folder for some time."""
        match step.fault.name:
            case "burst":
                self.add_event("fault", f"the load pauses for {step.hold_s:g} s, then sends its backlog")
                self.load.hold_back(step.hold_s)
            case "quiet":
                # Behind ingest, the aggregate job waits two checkpoints longer.
                idle_s = (self.pipeline.source.idle_after + 2 * self.pipeline.checkpoint.interval) / 1000
                seconds = min(idle_s + step.hold_s, _LONGEST_QUIET_S)
                self.add_event("fault", f"the load pauses for {seconds:g} s; partitions are idle after {idle_s:g} s")
                self.load.hold_back(seconds)
            case "full-disk":
                of_flink = [found for found in self._supervised() if found[0].startswith(("taskmanager", "jobmanager"))]
                names = ", ".join(name for name, _ in of_flink)
                self.add_event("fault", f"{names} cannot write files for {step.hold_s:g} s")
                with _unable_to_write(of_flink):
                    clock.sleep(step.hold_s)
            case _:
                self.add_event("fault", f"the checkpoint folder is missing for {step.hold_s:g} s")
                with missing(self.stack.checkpoints_dir):
                    clock.sleep(step.hold_s)

    def _kill_at(self, moment: Moment, step: Step) -> None:
        """Kill a process of a job at a moment, such as a commit; without such a moment, after a deadline."""
        jobs = [job for job in self.pipeline.jobs if not job.is_relay]
        # A long fault hits the first job: it writes all the time, and a loss would show in all outputs.
        job = jobs[0] if step.fault.loses else jobs[step.pick_2 % len(jobs)]
        running = self.flink.running(job.name)
        if running is None:
            raise SurecountError(f"{job.name} has ended", exit_code=1)

        if moment == "commit" and (step.fault.loses or step.pick % 2):
            self._in_commit(job, running.id, step)
            return
        of_job = self._candidates(job.short_name)
        victim = of_job[step.pick % len(of_job)]

        def kill(when: Callable[[], bool], what: str, over: Callable[[], bool] = lambda: False) -> None:
            try:
                wait_until(lambda: over() or _answer(when), _MOMENT_S, what, poll_s=_MOMENT_POLL_S)
            except WaitTimeoutError:
                self.add_event("note", f"{what} did not happen within {_MOMENT_S:g} s")
            if over():
                self.add_event("note", f"{what} was over before the kill")
            self._signal([victim], signal.SIGKILL)

        def latest() -> dict[str, Any]:
            found: dict[str, Any] = self.flink.checkpoints(running.id)["history"][0]
            return found

        def saving() -> bool:
            found = latest()
            return bool(found["is_savepoint"]) and found["status"] == "IN_PROGRESS"

        def restarting() -> bool:
            return self.flink.state(running.id) != "RUNNING" or self._deploying(running.id)

        def stopped() -> bool:
            return not self.flink.running(running.name)

        def again() -> bool:
            found = self.flink.running(running.name)
            return found is not None and found.id != running.id

        match moment:
            case "commit":
                before = latest()["id"]

                def committing() -> bool:
                    """Whether some subtasks have pre-committed."""
                    found = latest()
                    return bool(found["id"] != before and found["num_acknowledged_subtasks"] > 0)

                kill(committing, f"a commit of {job}")
            case "recovery":
                self._signal([victim], signal.SIGKILL)
                others = [
                    found for found in self._supervised() if found[0].startswith("taskmanager") and found != victim
                ]
                victim = (others or of_job)[step.pick_2 % len(others or of_job)]
                kill(restarting, f"the recovery of {job}")
            case "savepoint":
                work = partial(self.life.savepoint, [job])
                self._during(work, lambda over: kill(saving, f"a savepoint of {job}", over))
            case "rescale":
                to = self.life.ledger(job).runs()[-1].parallelism % 2 + 1
                when = (saving, stopped, again)[step.pick % 3]
                self.add_event("note", f"rescaling {job} to {to}")
                work = partial(self.life.rescale, [job], to)
                self._during(work, lambda over: kill(when, f"a rescale of {job}", over))

    def _in_commit(self, job: Job, job_id: str, step: Step) -> None:
        """Kill a job's TaskManagers after all subtasks have pre-committed, and before one gets the order to commit.

        1. Freeze the JobManager when the first subtask has pre-committed. The others pre-commit without it.
        2. Kill the TaskManagers, and the brokers too if the fault outlasts transactions.
        3. Let the JobManager continue.
        """

        def begun() -> int | None:
            found = self.flink.checkpoints(job_id)["history"][0]
            begun = found["status"] == "IN_PROGRESS" and found["num_acknowledged_subtasks"] > 0
            return int(found["id"]) if begun else None

        victims = self._candidates(job.short_name)
        leader = self._candidates("jobmanager")[:1]
        what = f"a checkpoint of {job}"
        checkpoint = None
        try:
            checkpoint = wait_until(lambda: _answer(begun), _MOMENT_S, what, poll_s=_MOMENT_POLL_S)
        except WaitTimeoutError:
            self.add_event("note", f"{what} did not begin within {_MOMENT_S:g} s")
        brokers = self._candidates("broker") if step.fault.loses else []
        with frozen(leader):
            clock.sleep(_PRE_COMMIT_S)
            self._signal([*victims, *brokers], signal.SIGKILL)
        if brokers:
            self._delay_restart(brokers, self.pipeline.sink.transaction_timeout / 1000 + step.hold_s)
        history = _answer(lambda: self.flink.checkpoints(job_id)["history"]) or ()
        ended = [one["status"] for one in history if one["id"] == checkpoint]
        self.add_event("note", f"checkpoint {checkpoint} of {job}: {', '.join(ended) or 'unknown'}")

    def _delay_restart(self, killed: Sequence[Victim], seconds: float) -> None:
        """Freeze killed processes for some seconds as soon as the supervisor has restarted them."""
        names, before = {name for name, _ in killed}, {pid for _, pid in killed}

        def successors() -> list[Victim]:
            found = [(name, pid) for name, pid in self._supervised() if name in names and pid not in before]
            return found if len(found) == len(names) else []

        with frozen(wait_until(successors, _MOMENT_S, "the brokers to be restarted", poll_s=_MOMENT_POLL_S)):
            self.add_event("note", f"{', '.join(sorted(names))}: unavailable for {seconds:g} s")
            clock.sleep(seconds)

    def _during(self, work: Callable[[], object], fault: Callable[[Callable[[], bool]], None]) -> None:
        """Inject a fault while an operation runs; the fault can ask whether the operation is over.

        The operation may fail because of the fault, but only with a SurecountError.
        """
        with ThreadPoolExecutor(1) as pool:
            working = pool.submit(work)
            fault(working.done)
            try:
                working.result()
            except SurecountError as error:
                self.add_event("note", f"the operation failed: {error.message.splitlines()[0]}")

    def _deploying(self, job_id: str) -> bool:
        return any(
            vertex["status"] in ("SCHEDULED", "DEPLOYING", "INITIALIZING") for vertex in self.flink.vertices(job_id)
        )

    def _victims(self, target: Target, step: Step) -> list[Victim]:
        """Return the processes that the step selects; raise SurecountError if there is none."""
        if target == "all":
            return self._supervised()
        if target == "two":
            found = self._candidates("two")
            first = found.pop(step.pick % len(found))
            return [first, found[step.pick_2 % len(found)]]
        found = self._candidates(target)
        return [found[step.pick % len(found)]]

    def _candidates(self, target: str) -> list[Victim]:
        """Wait for processes of a target, or for those that run subtasks of the job of that name, and return them."""
        job = next((job for job in self.pipeline.jobs if job.short_name == target), None)

        def find() -> list[Victim]:
            main = self._supervised()
            if job is not None:
                hosts = self._taskmanagers_of(job)
                return [found for found in main if found[0] in hosts]
            workers = [
                (name, child.pid) for name in sorted(self.stack.taskmanagers()) for child in self.stack.workers(name)
            ]
            busy = {name for name, _ in workers}
            match target:
                case "two":
                    return main
                case "worker":
                    return [(f"a Python worker of {name}", pid) for name, pid in workers]
                case "taskmanager":
                    return [found for found in main if found[0] in busy]
                case "jobmanager":
                    leader = self.stack.status().leader
                    return [found for found in main if found[0].startswith("jobmanager") and leader in (None, found[0])]
                case "broker":
                    return [found for found in main if found[0].startswith("kafka")]
            return [found for found in main if found[0].startswith(target)]

        def find_or_none() -> list[Victim]:
            with suppress(psutil.NoSuchProcess, SurecountError):  # processes may end meanwhile
                return find()
            return []

        return wait_until(find_or_none, _MOMENT_S, f"a {target}")

    def _supervised(self) -> list[Victim]:
        """Return all processes that are restarted."""
        found = {name: pid for name, pid in self.stack.processes().items() if name != SUPERVISOR}
        if self.spool is not None and self.spool.pid is not None:
            found["spool"] = self.spool.pid
        return sorted(found.items())

    def _taskmanagers_of(self, job: Job) -> set[str]:
        """Return the TaskManagers that run subtasks of a job."""
        running = self.flink.running(job.name)
        if running is None:
            return set()
        vertices = [self.flink.get(f"/jobs/{running.id}/vertices/{v['id']}") for v in self.flink.vertices(running.id)]
        return {subtask["taskmanager-id"] for vertex in vertices for subtask in vertex["subtasks"]}


@contextmanager
def missing(folder: Path) -> Iterator[None]:
    """Take a folder away, and bring it back afterwards. Meanwhile a file has its name, so that nobody creates it."""
    aside = folder.with_name(f"{folder.name}-away")
    folder.rename(aside)
    try:
        with suppress(FileExistsError):
            folder.touch(exist_ok=False)
        yield
    finally:
        if folder.is_dir():  # Flink was faster
            shutil.rmtree(folder)
        folder.unlink(missing_ok=True)
        aside.rename(folder)


@contextmanager
def _unable_to_write(victims: Sequence[Victim]) -> Iterator[None]:
    """Set the file size limit of processes to 0, so that writing fails as on a full disk. Linux only."""
    before: dict[int, tuple[int, int]] = {}
    try:
        for _, pid in victims:
            with suppress(psutil.NoSuchProcess):
                before[pid] = psutil.Process(pid).rlimit(psutil.RLIMIT_FSIZE)
                psutil.Process(pid).rlimit(psutil.RLIMIT_FSIZE, (0, before[pid][1]))
        yield
    finally:
        for pid, limits in before.items():
            with suppress(psutil.NoSuchProcess):  # it has ended; a restarted process has the supervisor's limits
                psutil.Process(pid).rlimit(psutil.RLIMIT_FSIZE, limits)


def _answer[T](ask: Callable[[], T]) -> T | None:
    """Ask Flink; return None if there is no answer, as while a JobManager takes over."""
    with suppress(SurecountError, IndexError):
        return ask()
    return None
