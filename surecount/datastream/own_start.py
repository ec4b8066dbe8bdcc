"""The start of a job that ``surecount submit`` has not prepared: by ``flink run``, or on a JobManager.

Before such a job is built, surecount/operate/lifecycle/admission.py checks its start, and records its run in the
run ledger. If it cannot, the start is refused.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple, NoReturn

from py4j.protocol import Py4JJavaError
from pyflink.java_gateway import get_gateway

from surecount import __version__
from surecount._util.private_parts import java_class, java_member

_APPLICATION, _SESSION_JOB, _LOCAL = "EmbeddedExecutorFactory", "WebSubmissionExecutorFactory", "LocalExecutorFactory"
_TARGETS = {_APPLICATION: "embedded", _SESSION_JOB: "embedded", _LOCAL: "local"}
"""Flink's executors that run a job in the JVM of its ``main()``. Any other submits it to a session cluster."""

_EXACT = {"execution.checkpointing.mode": "EXACTLY_ONCE"}
"""With a cluster's AT_LEAST_ONCE, records would count twice after a failure."""

_NOT_INSTALLED = 3
_ADMISSION = f"""
import sys
try:
    import surecount.operate.lifecycle
except ImportError:
    sys.exit({_NOT_INSTALLED})
if surecount.__version__ != {__version__!r}:
    sys.exit({_NOT_INSTALLED})
from surecount.operate.lifecycle.admission import main
main()
"""


class Prepared(NamedTuple):
    """What a job is built with, besides environment variables: more ``arguments``, and Flink ``settings``.

    ``users_code`` is a folder with the user's functions and their files, unless the launcher provides them.
    """

    arguments: Sequence[str]
    settings: Mapping[str, str]
    users_code: str | None = None


@contextmanager
def prepared(job: str, arguments: Namespace, j_environment: Any = None, uid_prefix: str = "") -> Iterator[Prepared]:
    """Check and record the start of the job with this short name, and set its environment variables.

    These and the arguments name files that exist within the block. A refusal ends the process. A user's own job has an
    environment already, and a prefix before the uids of surecount's operators.
    """
    jvm = get_gateway().jvm
    if j_environment is None:
        j_environment = java_class(jvm, "StreamContextEnvironment").getExecutionEnvironment()
    j_settings = j_environment.getConfiguration()
    settings = dict(j_settings.toMap())
    parallelism = _parallelism(arguments.parallelism, settings)
    plain = ["--parallelism", str(parallelism)]
    if j_environment.getClass().getSimpleName() == "StreamPlanEnvironment":  # `flink info` starts nothing
        yield Prepared(plain, _EXACT)
        return
    executor = _executor(jvm, j_environment)
    if executor == _APPLICATION and _is_recovered(jvm, j_environment):
        yield Prepared(plain, _EXACT)
        return
    if executor == _SESSION_JOB:
        # The JobManager outlives an earlier refusal, and PyFlink would give it as the cause of any later failure.
        java_member(jvm, "PythonEnvUtils.capturedJavaException").set(None, None)
    cluster = None
    if executor in _TARGETS:
        settings["execution.target"] = _TARGETS[executor]
    else:
        cluster = _session_cluster(jvm, j_settings) + settings.get("rest.path", "")
    with TemporaryDirectory(prefix="surecount-start-") as folder:
        request = {
            "file": str(arguments.pipeline.absolute()),
            "job": job,
            "parallelism": parallelism,
            "settings": settings,
            "folder": folder,
            "snapshot": java_class(jvm, "SavepointRestoreSettings").fromConfiguration(j_settings).getRestorePath(),
            "accept": arguments.accept,
            "bounded": arguments.bounded,
            "recovery_number": arguments.recovery_number,
            "search_path": sys.path,
            "uid_prefix": uid_prefix,
            "python_path": _python_path(),
            "cluster": cluster,
            "is_session_job": executor == _SESSION_JOB,
        }
        answer = _ask(request, Path(folder))
        if refusal := answer.get("refusal"):
            _refuse(jvm, refusal, on_jobmanager=executor in (_APPLICATION, _SESSION_JOB))
        os.environ.update(answer["variables"])
        yield Prepared([*plain, *answer["arguments"]], _EXACT | answer["settings"], answer["users_code"])


def _executor(jvm: Any, j_environment: Any) -> str:
    """The class that is going to make the job's executor.

    ``execution.target`` does not tell: a JobManager ignores it, and the operator passes that of its own client.
    """
    loader = java_member(jvm, "StreamExecutionEnvironment.executorServiceLoader").get(j_environment)
    return str(loader.getExecutorFactory(j_environment.getConfiguration()).getClass().getSimpleName())


def _session_cluster(jvm: Any, j_settings: Any) -> str:
    """Find the URL of the target's REST API as Flink's client does: by the settings, or from Kubernetes or YARN."""
    try:
        factory = java_class(jvm, "DefaultClusterClientServiceLoader")().getClusterClientFactory(j_settings)
        with closing(factory.createClusterDescriptor(j_settings)) as descriptor:
            provider = descriptor.retrieve(factory.getClusterId(j_settings))
            with closing(provider.getClusterClient()) as client:
                return str(client.getWebInterfaceURL())
    except Py4JJavaError as error:
        raise SystemExit(
            f"error: the job cannot keep its run ledger: Flink's client finds no cluster: {error.java_exception}\n"
            "  → correct --target and the cluster's id, or name its REST API with --jobmanager"
        ) from None


def _parallelism(argument: int | None, settings: Mapping[str, str]) -> int:
    """The operator passes ``spec.job.parallelism`` as ``parallelism.default``, and ``flink run`` its ``-p``."""
    default = max(1, int(settings.get("parallelism.default", 1)))
    if argument is not None and default not in (1, argument):
        print(f"--parallelism {argument} overrides the launcher's parallelism, {default}: remove it", flush=True)
    return default if argument is None else argument


def _is_recovered(jvm: Any, j_environment: Any) -> bool:
    """Whether a JobManager takes the job over from another one.

    Flink then runs ``main()`` again, but continues the job as it was first built, whatever the file says by now.
    """
    job_ids = java_member(jvm, "StreamContextEnvironment.jobIdManager").get(j_environment)
    if job_ids.getClass().getSimpleName() != "JobNameBasedJobIdManager":  # the job has no fixed id
        return False
    return java_member(jvm, "JobNameBasedJobIdManager.getFirstJobName()").invoke(job_ids, None) is not None


def _ask(request: Mapping[str, object], folder: Path) -> dict[str, Any]:
    """Run the admission with the installed package. The one that travels with a job, if any, has no commands."""
    search_path = os.pathsep.join(entry for entry in _python_path() if not _has_only_job_code(Path(entry)))
    # With the port, its JVMs would be this one.
    environment = {name: value for name, value in os.environ.items() if name != "PYFLINK_GATEWAY_PORT"}
    done = subprocess.run(
        [sys.executable, "-P", "-c", _ADMISSION], env=environment | {"PYTHONPATH": search_path},
        input=json.dumps(request), text=True, check=False,
    )  # fmt: skip
    if done.returncode == _NOT_INSTALLED:
        return {
            "refusal": f"the job cannot keep its run ledger: {sys.executable} does not have surecount {__version__}\n"
            "  → install that version there, or name a Python that has it in python.client.executable"
        }
    if done.returncode != 0:
        return {"refusal": f"the check of this start ended with exit code {done.returncode}; see the log above it"}
    answer: dict[str, Any] = json.loads((folder / "answer.json").read_bytes())
    return answer


def _python_path() -> list[str]:
    return [entry for entry in os.environ.get("PYTHONPATH", "").split(os.pathsep) if entry]


def _has_only_job_code(folder: Path) -> bool:
    return (folder / "surecount").is_dir() and not (folder / "surecount" / "operate").is_dir()


def _refuse(jvm: Any, refusal: str, *, on_jobmanager: bool) -> NoReturn:
    """End ``main()``. On a JobManager, the refusal becomes the cause of the failure, which its launcher shows."""
    if on_jobmanager:
        cause = jvm.java.lang.IllegalStateException(" ".join(refusal.split()))
        failed = java_class(jvm, "JobStatus").FAILED
        # PyFlink passes on no other exception. Without it, the cause is only the exit code.
        error = java_class(jvm, "UnsuccessfulExecutionException")(None, failed, "surecount refused the start", cause)
        java_class(jvm, "PythonEnvUtils").setPythonException(error)
    raise SystemExit(f"error: {refusal}")
