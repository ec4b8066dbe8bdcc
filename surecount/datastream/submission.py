"""Submission of the jobs: command-line arguments, Flink's settings, and the bundles of Python operators."""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any

from pyflink.common import Configuration
from pyflink.datastream import StreamExecutionEnvironment
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_class, java_of
from surecount._workers.preparation import MEMORY
from surecount._workers.pyflink_patches import SWITCH
from surecount.datastream import own_start
from surecount.datastream.python_operators import plan_without_beam
from surecount.engine.state.stored_rules import JobRules
from surecount.errors import SurecountError
from surecount.model.config import Job, JobKind, Pipeline, load, parse
from surecount.model.config.kept_rules import following
from surecount.model.config.rules_of_state import rules_of


@dataclass(frozen=True)
class Bundle:
    """How much a Python operator gets before the JVM waits for its answers: a number of elements, or a time."""

    elements: int
    ms: int

    @property
    def settings(self) -> dict[str, str]:
        """The same as Flink settings."""
        return {_BUNDLE_SIZE: str(self.elements), _BUNDLE_TIME: str(self.ms)}


Build = Callable[[StreamExecutionEnvironment, Pipeline, argparse.Namespace], None]


def run(
    kind: JobKind,
    description: str | None,
    build: Build,
    bundles: Callable[[Pipeline], Mapping[str, Bundle]] = lambda _: {},
    settings: Mapping[str, str] = MappingProxyType({}),
) -> None:
    """Parse the command line, call ``build(environment, pipeline, arguments)``, and submit the job to Flink.

    ``bundles`` returns the bundle of each Python operator by name. ``settings`` are Flink settings of this job alone.
    """
    arguments = _arguments(description)
    if arguments.placement is None:  # no command has prepared this job
        with own_start.prepared(f"{kind}.{arguments.pathway}" if arguments.pathway else kind, arguments) as start:
            arguments = _arguments(description, start.arguments)
            _run(kind, build, bundles, {**settings, **start.settings}, arguments, start.users_code)
    else:
        _run(kind, build, bundles, settings, arguments)


def _run(
    kind: JobKind,
    build: Build,
    bundles: Callable[[Pipeline], Mapping[str, Bundle]],
    settings: Mapping[str, str],
    arguments: argparse.Namespace,
    users_code: str | None = None,
) -> None:
    pipeline = pipeline_to_run(arguments)
    name = arguments.name or default_name(pipeline, kind, arguments.pathway)
    if pipeline.performance.replace_internals:
        plan_without_beam()
    environment = StreamExecutionEnvironment.get_execution_environment(configuration(pipeline, settings))
    environment.set_parallelism(arguments.parallelism or 1)
    if users_code is not None:
        environment.add_python_file(users_code)
    keep_rocksdb_logs_in_place(java_of(environment))
    build(environment, pipeline, arguments)
    execute(environment, name, bundles(pipeline), awaits_savepoint=arguments.await_savepoint)


def keep_rocksdb_logs_in_place(j_environment: Any) -> None:
    """See RocksDbLogs.java. A job has only one factory of options, so that of the user goes first."""
    if not Configuration(j_configuration=j_environment.getConfiguration()).contains_key(_OPTIONS_FACTORY):
        j_environment.configure(java_of(_configuration({_OPTIONS_FACTORY: "surecount.buckets.RocksDbLogs"})))


def pipeline_to_run(arguments: argparse.Namespace) -> Pipeline:
    """Load the pipeline file, with the time zone rules and the placement that the run has in the ledger."""
    pipeline = following(load(arguments.pipeline), arguments.zones)
    if arguments.placement is None:  # the job has no run ledger
        return pipeline
    state = pipeline.state.model_copy(update={"placement": arguments.placement})
    return pipeline.model_copy(update={"state": state})


def job_rules(pipeline: Pipeline, job: Job, arguments: argparse.Namespace) -> JobRules:
    """Return the rules that a job checks its snapshot against."""
    return JobRules(rules_of(pipeline, job), [rules_of(earlier, job) for earlier in arguments.earlier])


def known_void_ids(arguments: argparse.Namespace) -> list[list[str]]:
    """Return the ids that were void when ``surecount rebuild`` began this generation."""
    return getattr(arguments, "void_ids", [])  # a user's own job may have other arguments


def default_name(pipeline: Pipeline, kind: JobKind, pathway: str | None) -> str:
    """Return the name by which surecount's commands find the job. Raises SurecountError if there is no such job."""
    return pipeline.job(f"{kind}.{pathway}" if pathway else kind).name


def _await_savepoint(environment: StreamExecutionEnvironment, graph: Any) -> None:
    """Report that the job is built, and read the path of its savepoint. Exit if the input ends without one."""
    print("waiting for the savepoint", flush=True)
    # Flink's command line does not pass its standard input on to Python.
    java = get_gateway().jvm.java
    line = java.io.BufferedReader(java.io.InputStreamReader(getattr(java.lang.System, "in"))).readLine()
    if line is None:
        raise SystemExit("no savepoint was given, so the job is not submitted")
    environment.configure(_configuration({"execution.state-recovery.path": json.loads(line)}))
    restore = java_class(get_gateway().jvm, "SavepointRestoreSettings")
    graph.setSavepointRestoreSettings(restore.fromConfiguration(java_of(environment).getConfiguration()))


def execute(
    environment: StreamExecutionEnvironment, name: str, bundles: Mapping[str, Bundle], *, awaits_savepoint: bool = False
) -> None:
    """Submit the job like ``environment.execute(name)``, with a bundle size for each Python operator."""
    j_environment = java_of(environment)
    # By default, PyFlink uploads flink-python.jar, 40 MB, with every job. cluster/flink/job_jars.py chooses instead.
    jars = json.loads(os.environ.get("SURECOUNT_JARS", "[]"))
    j_environment.configure(java_of(_configuration({"pipeline.jars": json.dumps(jars) if jars else ""})))
    java_class(get_gateway().jvm, "PythonConfigUtil").configPythonOperator(j_environment)
    _configure_operators(transformations(environment), bundles)
    graph = j_environment.getStreamGraph(True)
    graph.setJobName(name)
    if awaits_savepoint:
        _await_savepoint(environment, graph)
    j_environment.execute(graph)


def transformations(environment: StreamExecutionEnvironment) -> Iterator[Any]:
    """Return all operators of a job, as Flink's ``Transformation`` objects, without repetition."""
    waiting = [*java_of(environment).getTransformations()]
    seen: set[int] = set()
    while waiting:
        operator = waiting.pop()
        if operator.getId() not in seen:
            seen.add(operator.getId())
            waiting.extend(operator.getInputs())
            yield operator


def _configure_operators(operators: Iterator[Any], bundles: Mapping[str, Bundle]) -> None:
    """Set the bundles of the Python operators, and check that each operator that may keep state has a uid.

    Raises SurecountError for an operator without uid, for a bundle without operator, and for operators that share a
    configuration but not a bundle.
    """
    left = dict(bundles)
    configured: list[tuple[str, Bundle, Any]] = []
    for operator in operators:
        kind = operator.getClass().getSimpleName()
        if kind in _STATEFUL and operator.getUid() is None:
            raise SurecountError(
                f"the operator {operator.getName()} ({kind}) has no uid: Flink could not restore its state"
            )
        if (bundle := left.pop(operator.getName(), None)) is not None:
            configuration = operator.getOperatorFactory().getOperator().getConfiguration()
            configuration.setString(_BUNDLE_SIZE, str(bundle.elements))
            configuration.setString(_BUNDLE_TIME, str(bundle.ms))
            configured.append((operator.getName(), bundle, configuration))
    if left:
        raise SurecountError(f"the job has no operator with the name {', '.join(left)}, for which a bundle is given")
    for name, bundle, configuration in configured:
        found = Bundle(int(configuration.getString(_BUNDLE_SIZE, "0")), int(configuration.getString(_BUNDLE_TIME, "0")))
        if found != bundle:
            raise SurecountError(f"the operator {name} has {found}, set for another one, and not {bundle}")


_BUNDLE_SIZE, _BUNDLE_TIME = "python.fn-execution.bundle.size", "python.fn-execution.bundle.time"

_OPTIONS_FACTORY = "state.backend.rocksdb.options-factory"

_STATEFUL = ("SourceTransformation", "SinkTransformation", "OneInputTransformation")


UNALIGNED = "execution.checkpointing.unaligned.enabled"
"""Such a checkpoint could come between the pieces of a batch, which inline deduplication holds outside of state."""

_PATIENT = {"execution.checkpointing.tolerable-failed-checkpoints": str((1 << 31) - 1)}
"""Checkpoints expire while decoding waits."""

_ENDLESS_RESTARTS = {
    "restart-strategy.type": "exponential-delay",
    "restart-strategy.exponential-delay.attempts-before-reset-backoff": str((1 << 31) - 1),
}
"""A job restarts for as long as it takes. Unless the job names the type, Flink takes the cluster's whole strategy."""


def configuration(pipeline: Pipeline, settings: Mapping[str, str]) -> Configuration:
    """Return the job's Flink settings. Flink's command line has those of ``flink-conf/``."""
    return _configuration(
        {
            # Records travel in batches already. With a timeout, each shuffle has a thread that wakes also in silence.
            "execution.buffer-timeout.interval": "0 ms",
            "execution.checkpointing.interval": f"{pipeline.checkpoint.interval} ms",
            "execution.checkpointing.timeout": f"{pipeline.checkpoint.timeout} ms",
            # Sources make no watermarks, so they need no timer for them.
            "pipeline.auto-watermark-interval": "0 ms",
            "pipeline.max-parallelism": str(pipeline.state.max_parallelism),
            "pipeline.object-reuse": "true",
            "pipeline.global-job-parameters": ",".join(f"{name}:{value}" for name, value in _parameters(pipeline)),
            "python.execution-mode": "process",
            **_ENDLESS_RESTARTS,
            **(_PATIENT if pipeline.spec().may_wait else {}),
            **({UNALIGNED: "false"} if pipeline.is_inline else {}),
            **settings,
        }
    )


def _parameters(pipeline: Pipeline) -> Iterator[tuple[str, str]]:
    """Return the job parameters, which Python workers read."""
    yield SWITCH, str(pipeline.performance.replace_internals).lower()
    if pipeline.performance.worker_memory is not None:
        yield MEMORY, str(pipeline.performance.worker_memory)


def _configuration(settings: Mapping[str, str]) -> Configuration:
    result = Configuration()
    for name, value in settings.items():
        result.set_string(name, value)
    return result


def _pipelines(path: str) -> list[Pipeline]:
    return [parse(settings, path, stored=True) for settings in json.loads(Path(path).read_bytes())]


def _arguments(description: str | None, more: Sequence[str] = ()) -> argparse.Namespace:
    """Parse the command line. ``more`` arguments follow it, and so override it."""
    return parse_arguments([*sys.argv[1:], *more], description)


def parse_arguments(words: Sequence[str], description: str | None = None) -> argparse.Namespace:
    """Parse the arguments of a job. Some defaults are in environment variables."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pipeline", type=Path, required=True)
    parser.add_argument("--parallelism", type=int, help="the default is Flink's parallelism.default")
    parser.add_argument(
        "--accept", action="append", default=[], metavar="CODE",
        help="start despite this refusal, like `surecount start --accept`; it counts for one start",
    )  # fmt: skip
    parser.add_argument(
        "--bounded", action="store_true", help="read to the present end of the topics, close all windows, end"
    )
    parser.add_argument(
        "--generation", dest="recovery_number", type=int, default=0, metavar="GENERATION",
        help="recovery number: how often the topics were restored from a backup",
    )  # fmt: skip
    parser.add_argument(
        "--moved", action="append", default=[], metavar="TOPIC:PARTITION:OFFSET:TO",
        help="begin a partition at TO instead of the snapshot's OFFSET, which Kafka has deleted",
    )  # fmt: skip
    parser.add_argument(
        "--topic-ids", type=json.loads, default=os.environ.get("SURECOUNT_TOPIC_IDS", "{}"), metavar="JSON",
        help="fail if an input topic gets another id than these, by name; the default is $SURECOUNT_TOPIC_IDS",
    )  # fmt: skip
    parser.add_argument(
        "--earlier", type=_pipelines, default=os.environ.get("SURECOUNT_EARLIER", []), metavar="FILE",
        help="a JSON list of the settings of the runs that the snapshot descends from, the oldest first; "
        "the default is $SURECOUNT_EARLIER",
    )  # fmt: skip
    parser.add_argument(
        "--zones", type=lambda path: json.loads(Path(path).read_bytes()), default=os.environ.get("SURECOUNT_ZONES", {}),
        metavar="FILE", help="follow the time zone rules that a run has in the ledger, and not the installed tzdata; "
        "the default is $SURECOUNT_ZONES",
    )  # fmt: skip
    parser.add_argument(
        "--await-savepoint", action="store_true",
        help="build the job, then read the path of its savepoint from standard input, as a JSON string",
    )  # fmt: skip
    parser.add_argument("--name", help="set the job's name; the default is PIPELINE.JOB")
    parser.add_argument("--pathway", help="copy the topics of this pathway (relay only)")
    # No flag: a job without a run ledger takes state.placement from the file.
    parser.set_defaults(placement=os.environ.get("SURECOUNT_PLACEMENT"))
    # Of the codes of --accept, those that count for this start. The job's own checks follow them.
    parser.set_defaults(accepted=json.loads(os.environ.get("SURECOUNT_ACCEPTED", "[]")))
    # Whether the user's code differs from that of the run whose snapshot the job restores.
    parser.set_defaults(has_other_code=json.loads(os.environ.get("SURECOUNT_OTHER_CODE", "false")))
    # Whether a deploy starts the job. It restates the open windows, or leaves them on purpose.
    parser.set_defaults(is_deployed=json.loads(os.environ.get("SURECOUNT_DEPLOYED", "false")))
    void_ids = os.environ.get("SURECOUNT_VOID_IDS")
    parser.set_defaults(void_ids=json.loads(Path(void_ids).read_bytes()) if void_ids else [])
    return parser.parse_args(words)
