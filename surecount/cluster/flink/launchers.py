"""Who has started a run, and what follows for commands.

A job that ``surecount submit`` has not prepared records its own run (:mod:`surecount.operate.lifecycle.admission`). Its
launcher is ``flink run``, or whatever runs its ``main()`` on a JobManager, such as Flink's Kubernetes operator. A
session job is run through the REST API of a session cluster. An application has a cluster of its own, which takes no
other job. So the jobs of one run ledger may be on several clusters.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import Folders, uid_prefix_of
from surecount.errors import SurecountError

APPLICATION, FLINK_RUN, SESSION_JOB = "application", "flink run", "session job"
LAUNCHER = "launcher"
"""The key in a run's ``versions`` for one of those three. A run that a command has started has none."""
CLUSTER = "cluster"
"""The key in a run's ``versions`` for the URL of its cluster's REST API, without a login. Absent if it is unknown."""

IN_DEPLOYMENT = {
    "start": "set spec.job.state to running in the FlinkDeployment",
    "stop": "set spec.job.state to suspended in the FlinkDeployment",
    "upgrade": "apply the new pipeline file or image, and change spec.restartNonce in the FlinkDeployment",
    "rescale": "change spec.job.parallelism in the FlinkDeployment",
}
"""What takes the place of each command that starts or stops a job."""

_IN_ADVICE = {
    "submit": "the job's first start",
    "start": "resume the FlinkDeployment",
    "stop": "suspend",
    "upgrade": "a change of spec.restartNonce in the FlinkDeployment",
    "rescale": IN_DEPLOYMENT["rescale"],
}
_COMMAND = re.compile(rf"`surecount ({'|'.join(_IN_ADVICE)})\b[^`]*`")


def for_application(advice: str) -> str:
    """Replace the commands that an application's cluster refuses by what its owner does instead."""
    return _COMMAND.sub(lambda match: _IN_ADVICE[match[1]], advice)


def launcher_of(run: Run) -> str | None:
    """:data:`APPLICATION`, :data:`FLINK_RUN` or :data:`SESSION_JOB`. None if a command has started the run."""
    return run.versions.get(LAUNCHER)


def is_application(settings: Mapping[str, str]) -> bool:
    """Whether these are the settings of an application's cluster, or of a ``main()`` that runs on a JobManager."""
    return settings.get("execution.target") == "embedded"


def refuse_on_application(flink: Flink) -> None:
    """Raise SurecountError if commands must neither start nor stop jobs on this cluster."""
    if not is_application(flink.settings()):
        return
    cures = [f"to {verb} it, {cure}" for verb, cure in IN_DEPLOYMENT.items()]
    cures.append("without Kubernetes, `flink stop JOB_ID` stops it, and its next start takes --fromSavepoint")
    cures.append("for a backup or a recovery, suspend it, and `surecount start PIPELINE` it on a session cluster")
    raise SurecountError(
        f"{flink.url} is the cluster of an application: it takes no other job, and only its launcher starts and stops "
        "this one; nothing was changed",
        "\n  → ".join(cures),
        exit_code=1,
    )


def refuse_own_jobs(names: Iterable[str], flink: Flink) -> None:
    """Raise SurecountError if the last run of a job with one of these names is a user's own job.

    A command would start surecount's job in its place, without the user's operators.
    """
    folders = Folders.of(flink)
    for name in names:
        runs = folders.begun(Ledger(folders.savepoints, name).runs())
        if runs and uid_prefix_of(runs[-1]):
            raise SurecountError(
                f"run {runs[-1].number} of {name} is your own job, which no command can start; nothing was changed",
                "`surecount stop PIPELINE` stops it with a savepoint, and `flink run --fromSavepoint` starts it; "
                "--job selects another job of the pipeline",
                exit_code=1,
            )


def run_elsewhere(name: str, flink: Flink) -> Run | None:
    """The last run of the job with this name, if it may be running on another cluster. Raises SurecountError."""
    folders = Folders.of(flink)
    runs = folders.begun(Ledger(folders.savepoints, name).runs())
    if not runs or runs[-1].stopped_with or runs[-1].has_finished:
        return None
    last = runs[-1]
    if launcher_of(last) != APPLICATION and not is_application(flink.settings()):
        return None
    return last if flink.remembered(last.job_id) is None else None


def may_run(name: str, flink: Flink) -> bool:
    """Whether the job with this name runs on this cluster, or may on another one. Raises SurecountError."""
    return flink.running(name) is not None or run_elsewhere(name, flink) is not None
