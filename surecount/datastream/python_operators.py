"""Patches of PyFlink's client: a quicker plan, and Python operators with their own settings and bundles.

With ``performance.replace_internals = false``, a job has PyFlink's own operators.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib.util import find_spec, module_from_spec
from types import MappingProxyType
from typing import Any

from pyflink.common import TypeInformation
from pyflink.datastream import DataStream, KeyedStream
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_class, java_of, listed, load
from surecount._workers.pyflink_patches import SWITCH

_NO_SETTINGS: Mapping[str, str] = MappingProxyType({})


def plan_without_beam() -> None:
    """Let the client plan a job without importing Beam, which takes 0.7 s.

    The client needs one enumeration from PyFlink's package for workers, whose ``__init__`` imports Beam. Registering
    the package without running its ``__init__`` avoids that.
    """
    package = next(part for part in listed("python", "planning") if not part.member)
    if (spec := find_spec(package.owner)) is None:
        raise package.missing()
    sys.modules.setdefault(package.owner, module_from_spec(spec))


def bundled(
    batches: DataStream, function: Any, output: TypeInformation, settings: Mapping[str, str] = _NO_SETTINGS
) -> DataStream:
    """Like :func:`configured`, and it can end a bundle early: ``BundledBatches.java``, or ``BundledPieces.java``."""
    return _process(batches, function, output, settings, ends_bundles=True)


def configured(stream: DataStream, function: Any, output: TypeInformation, settings: Mapping[str, str]) -> DataStream:
    """Return ``stream.process(function, output)``, with Flink settings that hold for this operator alone.

    PyFlink gives one configuration to all operators of a job, so they would also share one bundle size. It has no
    public way to give an operator a copy, or to choose its class.
    """
    return _process(stream, function, output, settings, ends_bundles=False)


def _process(
    stream: DataStream, function: Any, output: TypeInformation, settings: Mapping[str, str], *, ends_bundles: bool
) -> DataStream:
    j_stream = java_of(stream)
    j_environment = j_stream.getExecutionEnvironment()
    is_off = j_environment.getConfig().getGlobalJobParameters().toMap().get(SWITCH) == "false"
    configuration = j_environment.getConfiguration() if is_off else j_environment.getConfiguration().clone()
    for name, value in settings.items():
        configuration.setString(name, value)
    if is_off:
        return stream.process(function, output)
    jvm, is_keyed = get_gateway().jvm, isinstance(stream, KeyedStream)
    theirs = java_class(jvm, "ExternalPythonKeyedProcessOperator" if is_keyed else "ExternalPythonProcessOperator")
    ending = jvm.surecount.workers.BundledPieces if is_keyed else jvm.surecount.workers.BundledBatches
    operator = ending if ends_bundles else theirs
    kind = load("UserDefinedDataStreamFunction.KEYED_PROCESS" if is_keyed else "UserDefinedDataStreamFunction.PROCESS")
    j_function = load("_create_j_data_stream_python_function_info")(function, kind)
    j_output = output.get_java_type_info()
    ours = operator(configuration, j_function, j_stream.getType(), j_output)
    return DataStream(j_stream.transform("process", j_output, ours))
