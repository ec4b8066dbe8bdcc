"""Refuse a job's own start while the run before it still runs, on whichever cluster.

A run that has ended without a savepoint leaves no word in the run ledger. So only a sign of life refuses a start, and
silence does not: the cluster of that run lists its job as running, or the job completes another checkpoint.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from surecount._util import clock
from surecount.cluster.flink.launchers import CLUSTER
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.flink.run_ledger import Run, TakenError
from surecount.cluster.flink.snapshots import Folders
from surecount.errors import SurecountError
from surecount.operate.lifecycle.restore import newest_snapshot

_CHECKPOINT_MS = 5_000
"""The time for a checkpoint itself, beside its interval."""
_LONGEST_SILENCE_MS = 30_000
"""A restart waits no longer, even if checkpoints are rarer."""
_ENDING_MS = 10_000
"""The time for a job that is being cancelled, or whose JobManager shuts down."""
_ENDING_STATES = ("CANCELLING", "FAILING", "SUSPENDED")
_POLL_S = 1.0


def refuse_beside_predecessor(
    name: str, runs: Sequence[Run], flink: Flink, folders: Folders, environment: Mapping[str, str]
) -> None:
    """Raise TakenError if the last of the ``runs`` still runs. ``flink`` is the cluster of the new job."""
    if not runs:
        return
    last = runs[-1]

    # 1. Most runs are known to have ended.
    if last.stopped_with or last.has_finished or last.adopted:
        return
    if flink.remembered(last.job_id) not in (None, *RUNNING_STATES):
        return
    checkpoint = folders.newest_checkpoint(last.job_id)
    newest = newest_snapshot(folders, runs, environment)
    alive_ms = last.started_ms
    if newest is not None and newest.run.number == last.number:
        if newest.is_final:
            return
        alive_ms = newest.at_ms

    # 2. Watch until it has missed two checkpoints. After a crash, most of that time has passed already.
    silence_ms = min(2 * last.pipeline().checkpoint.interval + _CHECKPOINT_MS, _LONGEST_SILENCE_MS)
    began_ms = clock.now_ms()
    silent_at_ms = min(alive_ms, began_ms) + silence_ms
    while True:
        state = _state_on_its_cluster(last)
        if state is not None and state not in RUNNING_STATES:
            return
        is_ending = state in _ENDING_STATES and clock.now_ms() < began_ms + _ENDING_MS
        if state is not None and not is_ending:
            raise _still_runs(name, last, f"{last.versions[CLUSTER]} lists job {last.job_id} as {state}")
        if not is_ending:
            later = folders.newest_checkpoint(last.job_id)
            if later is not None and later != checkpoint:
                raise _still_runs(name, last, f"job {last.job_id} has just completed {later.uri}")
            if clock.now_ms() >= silent_at_ms:
                return
        clock.sleep(_POLL_S)


def _state_on_its_cluster(run: Run) -> str | None:
    """The state of a run's job. None if its cluster is unknown, does not answer, or does not list the job."""
    if CLUSTER not in run.versions:
        return None
    try:
        return Flink(run.versions[CLUSTER]).remembered(run.job_id)
    except SurecountError:
        return None


def _still_runs(name: str, run: Run, sign: str) -> TakenError:
    return TakenError(
        f"run {run.number} of {name} still runs, and two jobs would write each result twice: {sign}",
        "stop it with a savepoint, and start this job from that; a blue/green deployment cannot do so",
    )
