"""Ask Flink, a job's newest snapshot and Kafka whether the output of its last checkpoint is committed."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping, Sequence
from functools import partial

from surecount.cluster.flink.launchers import run_elsewhere
from surecount.cluster.flink.rest import Flink, NotThereError
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import Committable, Folders, Snapshot, latest, read, with_translated_offsets
from surecount.cluster.flink.transactions import ask
from surecount.cluster.local.own_client import environment_for
from surecount.history.cuts.aborted_results import WaitingOutputError
from surecount.history.cuts.waiting_output import OutputState
from surecount.history.ledger import finished_run
from surecount.model.config import Job, Pipeline

_NOT_WRITTEN = ("OPEN", "ABORTED", "LOST")


class CheckpointedOutput:
    """The :class:`surecount.history.cuts.waiting_output.AskFlink` of a cluster. A healthy job takes three requests."""

    def __init__(self, pipeline: Pipeline, flink: Flink | None) -> None:
        self._pipeline, self._flink = pipeline, flink
        self._asked: dict[str, tuple[set[str], str]] = {}
        """The snapshots that each job had at the last question to Kafka, and the answer. It takes two JVMs."""

    def __call__(self, job: Job, *, is_patient: bool) -> OutputState | None:
        if (flink := self._flink) is None:
            return None
        attempt = None
        if (running := flink.running(job.name)) is not None:
            attempt, is_fresh = self._of_running(flink, running.id)
            if is_fresh:
                return OutputState(attempt)
        elif run_elsewhere(job.name, flink) is not None:
            return None
        elif finished_run(job, flink) is not None:
            return OutputState()
        runs, paths = last_snapshots(job, flink)
        # A job that stops with a savepoint commits all before it ends.
        if not paths or any(run.stopped_with for run in paths.values()):
            return OutputState(attempt)
        if job.name not in self._asked or self._asked[job.name][0] != paths.keys():
            if running is not None and is_patient:
                return OutputState(waiting="it has no new checkpoint", may_run=True)
            self._asked[job.name] = {*paths}, self._not_written(job, flink, runs, paths)
        return OutputState(frozenset(paths), self._asked[job.name][1], may_run=running is not None)

    def _of_running(self, flink: Flink, job_id: str) -> tuple[Hashable, bool]:
        """A job's attempt, and whether that has a checkpoint whose transactions are too young for their timeout."""
        try:
            checkpoints = flink.checkpoints(job_id)["history"]
        except NotThereError:  # it is still being created
            checkpoints = []
        details = flink.get(f"/jobs/{job_id}")
        since_ms = details["timestamps"].get("RUNNING", 0)
        completed = (one for one in checkpoints if one["status"] == "COMPLETED" and not one.get("is_savepoint"))
        barriers_ms = sorted(one["trigger_timestamp"] for one in completed if one["trigger_timestamp"] >= since_ms)
        if details["state"] != "RUNNING" or not barriers_ms:
            return (job_id, since_ms), False
        # The transactions of the last checkpoint have begun after the one before.
        began_ms = [since_ms, *barriers_ms][-2]
        return (job_id, since_ms), details["now"] - began_ms < self._pipeline.sink.transaction_timeout

    def _not_written(self, job: Job, flink: Flink, runs: Sequence[Run], paths: Mapping[str, Run]) -> str:
        """The transactions of a job's newest snapshot that are not committed, for people."""
        snapshot = newest_of(runs, paths, flink)
        if snapshot is None or not (written := topics_of(snapshot.committables, self._pipeline, job)):
            return ""
        outcomes = ask(self._pipeline.kafka, environment_for(flink), written=written).outcomes
        topics = sorted({topic for one, topic in written.items() if outcomes.get(one) in _NOT_WRITTEN})
        return f"checkpoint {snapshot.id} has records for {', '.join(topics)} that are not committed" if topics else ""


def left_unwritten(pipeline: Pipeline, job: Job, flink: Flink) -> WaitingOutputError | None:
    """The error if a job has ended before it has committed its last checkpoint. Raises SurecountError."""
    if flink.running(job.name) is not None:
        return None
    state = CheckpointedOutput(pipeline, flink)(job, is_patient=False)
    if state is None or not state.waiting:
        return None
    return WaitingOutputError(f"output of {job.name} is waiting to be written again: {state.waiting}", may_run=False)


def last_snapshots(job: Job, flink: Flink) -> tuple[Sequence[Run], dict[str, Run]]:
    """A job's runs, and the paths of the last run's snapshots. If it has none, that of the one that it started from."""
    folders = Folders.of(flink)
    runs = folders.begun(Ledger(folders.savepoints, job.name).runs())
    if paths := folders.paths(runs[-1:]):
        return runs, paths
    started_from = [run.snapshot for run in runs[-1:] if run.snapshot]
    earlier = folders.paths(runs) if started_from else {}
    return runs, {path: run for path, run in earlier.items() if path in started_from}


def newest_of(runs: Sequence[Run], paths: Mapping[str, Run], flink: Flink) -> Snapshot | None:
    """Read the newest of the :func:`last_snapshots`."""
    newest = latest(runs, read(partial(dict, paths), environment_for(flink))) if paths else None
    return newest and with_translated_offsets(newest, runs)


def topics_of(committables: Collection[Committable], pipeline: Pipeline, job: Job) -> dict[Committable, str]:
    """The topic of each transaction, by the kind of sink in its id. Running totals are written again anyway."""
    by_kind = {
        "results": pipeline.topics.results,
        "corrections": pipeline.topics.corrections,
        "rejects": pipeline.topics.rejects,
        "clean": pipeline.topics.clean,
        "duplicate": pipeline.topics.duplicates,
        "dropped": pipeline.dropped_topic,
        "copy": pipeline.relay_topic(job.pathway) if job.pathway else None,
    }
    return {
        committable: topic
        for committable in committables
        for kind, topic in by_kind.items()
        if topic and committable[0].startswith(job.transactional_id_prefix(kind))
    }
