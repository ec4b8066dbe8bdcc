"""Give a user's job what ``surecount submit`` gives its own: jars, code and output topics."""

from __future__ import annotations

import atexit
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

from py4j.protocol import Py4JJavaError
from pyflink.common import Configuration
from pyflink.datastream import StreamExecutionEnvironment
from pyflink.java_gateway import get_gateway
from pyflink.util.java_utils import is_local_deployment

from surecount._util.private_parts import java_attribute
from surecount.cluster.flink.code import check_decode, package_for
from surecount.cluster.flink.job_jars import CONNECTOR, OURS, SURECOUNT_JAR, ZSTD
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.record_limits import limits_of
from surecount.cluster.local.layout import FLINK_JARS, how_to_install
from surecount.datastream.submission import UNALIGNED
from surecount.errors import SurecountError
from surecount.model.config import LARGEST_RECORD, Pipeline
from surecount.model.config.units import format_size

_PYTHON = Path(sys.executable)
_CLASSES = {
    OURS: "surecount/Connectors.class",
    CONNECTOR: "org/apache/flink/kafka/shaded/org/apache/kafka/clients/consumer/ConsumerRecord.class",
    ZSTD: "com/github/luben/zstd/Zstd.class",
}
"""A class of each jar."""


def add_jars(j_environment: Any) -> None:
    """Add each jar that neither Flink's ``lib`` folder nor the user provides. Two copies of a class would be mixed."""
    java = get_gateway().jvm.java.lang
    added = Configuration.parse_list_value(_settings(j_environment).get_string("pipeline.jars", ""))
    for kind, name in _CLASSES.items():
        jar = next(FLINK_JARS.glob(SURECOUNT_JAR if kind == OURS else f"{kind}*.jar"), None)
        if jar is None:
            raise SurecountError(f"{FLINK_JARS} lacks {kind}*.jar", how_to_install())
        uri, found = jar.resolve().as_uri(), java.Thread.currentThread().getContextClassLoader().getResource(name)
        # An earlier job of this process has left our jars in the class loader, but the next job needs them, too.
        is_users = found is not None and not found.toString().startswith(f"jar:{uri.replace('///', '/', 1)}!")
        if not is_users and uri not in added and java.ClassLoader.getSystemResource(name) is None:
            _python_side(j_environment).add_jars(uri)
    try:
        java.Thread.currentThread().getContextClassLoader().loadClass("surecount.batches.StreamRecords")
    except Py4JJavaError as error:
        raise SurecountError(
            "Flink has the jar of another version of surecount", f"replace it by {FLINK_JARS / SURECOUNT_JAR}"
        ) from error


def add_code(j_environment: Any, file: Path, pipeline: Pipeline) -> None:
    """Send our code and the user's functions to the workers. Raises SurecountError if one cannot be imported."""
    check_decode(file, pipeline)
    folder = Path(tempfile.mkdtemp(prefix="surecount-code-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    package_for(folder, file, pipeline)
    _python_side(j_environment).add_python_file(str(folder))
    if pipeline.source.requirements is not None:
        _add_requirements(j_environment, folder / pipeline.source.requirements)
    # On the mini-cluster, Flink calls `python`. In a virtual environment that is not activated, that lacks PyFlink.
    settings, on_path = _settings(j_environment), Path(shutil.which("python") or "")
    is_unset = not settings.contains_key("python.executable")
    if is_local_deployment(j_environment.getConfiguration()) and is_unset and on_path.parent != _PYTHON.parent:
        settings.set_string("python.executable", str(_PYTHON))


def _add_requirements(j_environment: Any, file: Path) -> None:
    """Let PyFlink install the packages in a file. Raises SurecountError if the job has other ones already."""
    earlier = _settings(j_environment).get_string("python.requirements", "").partition("#")[0]
    if not earlier:
        _python_side(j_environment).set_python_requirements(str(file))
    elif not Path(earlier).is_file() or Path(earlier).read_bytes() != file.read_bytes():
        raise SurecountError(
            f"the job has the requirements of {earlier}, and PyFlink takes only one such file",
            "name the same file in source.requirements",
        )


def check_settings(j_environment: Any) -> None:
    """Raise SurecountError if the job has a setting with which the operators cannot work."""
    if _settings(j_environment).get_string("execution.runtime-mode", "STREAMING").upper() != "STREAMING":
        raise SurecountError(
            "surecount's operators need the runtime mode STREAMING",
            "leave out set_runtime_mode: a bounded input ends in that mode, too",
        )
    if not j_environment.isChainingEnabled():
        raise SurecountError(
            "surecount's operators need operator chaining",
            "in place of disable_operator_chaining(), call disable_chaining() on your own operators",
        )


def check_aligned(j_environment: Any) -> None:
    """Raise SurecountError unless checkpoints are aligned, which inline deduplication needs."""
    settings = _settings(j_environment)
    is_loose = settings.get_string("execution.checkpointing.mode", "").upper() == "AT_LEAST_ONCE"
    if is_loose or j_environment.getCheckpointConfig().isUnalignedCheckpointsEnabled():
        raise SurecountError(
            'deduplicate = "inline" needs aligned checkpoints', f"use the mode EXACTLY_ONCE, without {UNALIGNED}"
        )


def prepare_sinks(j_environment: Any, pipeline: Pipeline) -> None:
    """Create missing output topics. Raises SurecountError if the sinks could not commit, or not write each record."""
    checkpoints = j_environment.getCheckpointConfig()
    if not checkpoints.isCheckpointingEnabled():
        raise SurecountError(
            "the job has no checkpoints, and Kafka's transactions are committed at checkpoints",
            "call environment.enable_checkpointing(10_000) before write()",
        )
    if _settings(j_environment).get_string("execution.checkpointing.mode", "").upper() == "AT_LEAST_ONCE":
        raise SurecountError("the checkpointing mode AT_LEAST_ONCE counts records twice", "use EXACTLY_ONCE")
    if checkpoints.getCheckpointInterval() >= pipeline.sink.transaction_timeout:
        raise SurecountError(
            "the job's checkpoint interval is not below sink.transaction_timeout, so Kafka would abort transactions",
            "take checkpoints more often",
        )
    topics.ensure_outputs(pipeline)
    for topic, limit in limits_of(pipeline, pipeline.aggregate_job).items():
        if topic != pipeline.dropped_topic and limit < (pipeline.sink.max_record or LARGEST_RECORD):
            raise SurecountError(
                f"{topic} takes records of up to {limit:,} bytes, so a larger one would stop the job",
                f'set sink.max_record = "{format_size(limit >> 10 << 10)}"',
            )


def _settings(j_environment: Any) -> Configuration:
    return Configuration(j_configuration=j_environment.getConfiguration())


def _python_side(j_environment: Any) -> StreamExecutionEnvironment:
    """Wrap an environment without PyFlink's constructor, which would start another pool of workers."""
    environment = object.__new__(StreamExecutionEnvironment)
    setattr(environment, java_attribute(StreamExecutionEnvironment), j_environment)
    return environment
