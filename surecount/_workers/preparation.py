"""Preparation of a Python worker."""

from __future__ import annotations

import gc
import platform
from collections.abc import Callable, Iterator
from functools import wraps
from importlib import metadata
from typing import Any, Concatenate, ParamSpec

from pyflink.common import Row
from pyflink.datastream import RuntimeContext

from surecount._workers.pyflink_patches import SWITCH
from surecount.engine.decoding.memory import LIMIT

MEMORY = "surecount.worker-memory"
"""The job parameter with ``performance.worker_memory`` in bytes, if it is set."""

P = ParamSpec("P")
Process = Callable[Concatenate[Any, P], Iterator[Row]]


def freeze_loaded_objects(context: RuntimeContext | None = None) -> None:
    """Exclude all loaded objects from garbage collection, unless the ``context`` is that of a user's job.

    Libraries create more than 100,000 objects that are never freed. Scanning them again and again cost five times as
    much as making the rows.
    """
    if context is None or context.get_job_parameter(SWITCH, ""):
        gc.collect()
        gc.freeze()


def register_versions(metrics: Any) -> None:
    """Report this worker's versions to ``surecount doctor``, as the name of a metric.

    PyFlink sends it once per bundle, not per record.
    """
    if metrics is None:
        return  # python.metric.enabled is false
    group = metrics.add_group("surecount_worker")
    for name in ("apache-flink", "numpy", "pyarrow"):
        group = group.add_group(name, metadata.version(name))
    group.add_group("python", platform.python_version()).gauge("runs", lambda: 1)


def limit_memory(context: RuntimeContext) -> None:
    """Limit the memory of this worker, which all operators of a slot share. Call it when the libraries are loaded."""
    LIMIT.set(int(context.get_job_parameter(MEMORY, "0")))


def names_limit[**P](process: Process[P]) -> Process[P]:
    """Let a method that runs out of memory raise an error that names the limit.

    The error fails the job. ``surecount status`` and ``doctor`` show its text as the cause.
    """

    @wraps(process)
    def named(self: Any, /, *arguments: P.args, **named_arguments: P.kwargs) -> Iterator[Row]:
        try:
            yield from process(self, *arguments, **named_arguments)
        except MemoryError as error:
            raise LIMIT.reached() from error

    return named
