"""The rules of a start that only a job's own ``main()`` needs, and the options of each launcher. Pure.

The rules for the snapshot itself are those of every start: :mod:`surecount.operate.lifecycle.restore_rules`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from surecount.cluster.flink.launchers import APPLICATION, FLINK_RUN, launcher_of
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Snapshot, uid_prefix_of
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import NOT_NEWEST, UID, Refusal, Spelling, check_codes
from surecount.operate.lifecycle.restore import LATEST

LAST_STATE = "KUBERNETES_OPERATOR_LAST_STATE"
"""The operator's savepoint path for a job that is to restore a checkpoint from its data of high availability."""

_SNAPSHOT_FIELD = "spec.job.initialSavepointPath"


def wanted_snapshot(given: str | None, job_id: str | None, runs: Sequence[Run], checkpoint: str | None) -> str | None:
    """The path of the snapshot that a job is going to restore, LATEST, or None for a start from nothing.

    ``given`` is the savepoint path in Flink's settings. With high availability, Flink ignores it if the job id has
    checkpoints, and a launcher that keeps the id may repeat the path of an earlier start. ``checkpoint`` is the newest
    one of the id. Returns :data:`LAST_STATE` if Flink has a snapshot that cannot be found.
    """
    if runs and runs[-1].job_id == job_id:
        earlier_paths = {run.snapshot for run in runs if run.job_id == job_id}
        return LATEST if given in (None, LAST_STATE, *earlier_paths) else given
    if given in (None, LAST_STATE):
        return checkpoint or given
    return given


class Acceptance(NamedTuple):
    """The ``codes`` that count for a start. Those that are ``spent`` count only as ``CODE@number``."""

    codes: tuple[str, ...]
    spent: frozenset[str]
    number: int


def acceptance(arguments: Collection[str], earlier: Sequence[Run]) -> Acceptance:
    """Read the values of a job's ``--accept``. ``earlier`` are the runs before the first attempt of this start.

    Arguments stay in a manifest or a script. So ``CODE`` counts for one start only, and later ones need ``CODE@N``,
    with the number of their run. Raises SurecountError for an unknown code.
    """
    number = earlier[-1].number + 1 if earlier else 1
    spent = frozenset(code for run in earlier if launcher_of(run) for code in run.accepted)
    codes = []
    for argument in arguments:
        code, is_numbered, wanted_number = argument.partition("@")
        check_codes("start", [code])
        counts = wanted_number == str(number) if is_numbered else code not in spent
        if counts and code not in codes:
            codes.append(code)
    return Acceptance(tuple(codes), spent, number)


def of_no_state(name: str, written: Collection[str], newest: str | None) -> Iterator[Refusal]:
    """Refuse a start without state, if there are ``written`` output topics or the ``newest`` snapshot of a run."""
    if not (written or newest):
        return
    if written:
        why = f"{', '.join(sorted(written))} has records of an earlier run, which it would write again"
    else:
        why = "an earlier run has state, with records that Kafka may have deleted since"
    cure = f"start it from {newest or 'the newest savepoint or checkpoint of that run'}; to count again, {REBUILD}"
    yield Refusal(NOT_NEWEST, f"{name} is started without state, but {why}", cure)


def of_unrecorded(name: str, snapshot: Snapshot, runs: Sequence[Run]) -> Iterator[Refusal]:
    """Refuse a snapshot that none of the ``runs`` has made, if one of them began later."""
    if runs and snapshot.at_ms < runs[-1].started_ms:
        why = f"{snapshot.path} is of no run of {name} in the run ledger, and older than run {runs[-1].number}"
        yield Refusal(NOT_NEWEST, why)


def of_uids(snapshot: Snapshot, uid_prefix: str) -> Iterator[Refusal]:
    """Refuse a snapshot whose state has other uids. With --allowNonRestoredState, Flink would start from nothing."""
    was = uid_prefix_of(snapshot.run)
    if was != uid_prefix:
        maker = f'your own job, with uid="{was.removesuffix(".")}"' if was else "surecount's job"
        yield Refusal(UID, f"{snapshot.path} is of {maker}, and this job would not find its state")
    elif uid_prefix and snapshot.run.adopted and not snapshot.offsets:
        why = f'{snapshot.path} has no offsets of a read() with uid="{uid_prefix.removesuffix(".")}"'
        yield Refusal(UID, why, "pass the uid with which the snapshot was made")


def spelling_of(launcher: str, accepting: Acceptance) -> Spelling:
    """How a launcher spells the options of surecount's commands."""
    numbered = {code: f"{code}@{accepting.number}" for code in accepting.spent}
    if launcher == FLINK_RUN:
        return Spelling("with --fromSavepoint", "--parallelism", numbered)
    return Spelling(f"as {_SNAPSHOT_FIELD}", "spec.job.parallelism", numbered)


def where_options_go(launcher: str) -> str:
    """The last hint of a refusal."""
    if launcher == FLINK_RUN:
        return "`flink run` takes --fromSavepoint before -py, and --accept as the last argument"
    if launcher == APPLICATION:
        resource, otherwise = "FlinkDeployment", "with --fromSavepoint as the first option"
    else:
        resource, otherwise = "FlinkSessionJob", "as the request's savepointPath"
    return (
        f"in the {resource}, name the snapshot in {_SNAPSHOT_FIELD}, and change spec.job.savepointRedeployNonce; "
        f"--accept goes into spec.job.args\n"
        f"  → without Kubernetes, name the snapshot {otherwise}, and pass --accept last"
    )
