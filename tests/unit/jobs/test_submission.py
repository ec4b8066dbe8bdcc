"""The job graph that a client plans, without starting Beam."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from surecount.cluster.local.flink import flink_home, jars
from surecount.datastream.submission import default_name
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED

_PROGRAM = """
import sys

from surecount.jobs import aggregate, ingest, relay
from surecount.datastream import python_operators

python_operators.plan_without_beam()
from pyflink.fn_execution import flink_fn_execution_pb2

assert flink_fn_execution_pb2.UserDefinedDataStreamFunction.KEYED_PROCESS
print(*(name for name in sys.modules if name.partition(".")[0] in ("apache_beam", "pandas")))
"""


@full_suite_only
def test_planning_imports_no_beam() -> None:
    """Plan in a new process, because other tests may have imported Beam in this one."""
    done = subprocess.run([sys.executable, "-c", _PROGRAM], capture_output=True, text=True, check=True, timeout=60)
    assert done.stdout == "\n"


_STEPS = """
from pyflink.datastream import StreamExecutionEnvironment
from pyflink.java_gateway import get_gateway

from surecount.datastream.submission import Bundle, execute
from surecount.errors import SurecountError

def refused(uid, bundles):
    environment = StreamExecutionEnvironment.get_execution_environment()
    step = environment.from_collection([1]).map(str).name("decode")
    if uid:
        step.uid(uid)
    discard = get_gateway().jvm.org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink()
    step._j_data_stream.sinkTo(discard).uid("sink")
    try:
        execute(environment, "job", bundles)
    except SurecountError as error:
        print(error.message)

refused(None, {})
refused("decode", {"windows": Bundle(1, 1)})
"""


@full_suite_only
def test_an_operator_without_uid_and_a_bundle_without_operator_are_refused(tmp_path: Path) -> None:
    # PyFlink leaves a folder behind for each collection.
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    command = [sys.executable, "-c", _STEPS]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120, env=environment)
    assert done.returncode == 0, done.stderr
    without_uid, without_operator = done.stdout.splitlines()
    assert "has no uid: Flink could not restore its state" in without_uid
    assert without_operator == "the job has no operator with the name windows, for which a bundle is given"


_OPERATORS = """
import sys
from argparse import Namespace
from pathlib import Path

from pyflink.datastream import StreamExecutionEnvironment

from surecount.jobs import aggregate, ingest
from surecount.datastream.submission import _configure_operators, configuration, transformations
from surecount.model.config import parse

settings = {"replace_internals": sys.argv[1] == "true"}
aggregates = [{"name": "n", "key": ["k"], "window": "1 min"}]
pipeline = parse(
    {
        "name": "p",
        "kafka": {"bootstrap_servers": "127.0.0.1:1"},
        "source": {"topics": ["in"], "event_time": "kafka"},
        "aggregate": aggregates,
        "performance": settings,
    },
    "p.toml",
)
arguments = Namespace(bounded=False, recovery_number=0, moved=[], topic_ids={}, earlier=[], accepted=[])
for job in (ingest, aggregate):
    environment = StreamExecutionEnvironment.get_execution_environment(configuration(pipeline, {}))
    job.build(environment, pipeline, arguments)
    # Raises an error if an operator has the bundle of another one.
    _configure_operators(transformations(environment), job.bundles(pipeline))
for step in transformations(environment):
    if step.getName() == "decode":
        operator = step.getOperatorFactory().getOperator()
        print(operator.getClass().getSimpleName(), aggregate.bundles(pipeline)["decode"].elements)
        same = operator.copy(operator.getPythonFunctionInfo(), operator.getProducedType())
        print(same.getClass().getSimpleName(), same.getInputTypeInfo().toString())
"""


@full_suite_only
@pytest.mark.parametrize(
    ("replaced", "kind", "batches"), [("true", "BundledBatches", 8), ("false", "ExternalPythonProcessOperator", 1)]
)
def test_the_operator_for_decoding_depends_on_replace_internals(
    tmp_path: Path, replaced: str, kind: str, batches: int
) -> None:
    """Flink copies each operator, so the copy has to be of the same class."""
    for jar in jars():
        (tmp_path / jar.name).symlink_to(jar)
    command = [sys.executable, "-c", _OPERATORS, replaced]
    environment = os.environ | {"FLINK_HOME": str(flink_home()), "FLINK_LIB_DIR": str(tmp_path)}
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120, env=environment)
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [f"{kind} {batches}", f"{kind} byte[]"]


def test_a_relay_that_is_submitted_by_hand_is_named_after_its_pathway() -> None:
    assert default_name(RELAYED, "relay", "west") == "shop.relay.west"
    assert default_name(RELAYED, "ingest", None) == "shop.ingest"
