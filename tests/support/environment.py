"""Settings that save CPU time in the processes that tests start. `make demo` runs without them."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from surecount.cluster.local import jvm

_HUGE_PAGES = Path("/sys/kernel/mm/transparent_hugepage/enabled")

_JVM_OPTIONS = (
    # These JVMs end before the optimizing compiler pays off.
    jvm.QUICK_COMPILER,
    # Hundreds of JVMs would verify the same classes.
    "-XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote",
    # Each Flink process has two timer threads, which wake every 10 ms by default.
    "-Dpekko.scheduler.tick-duration=50ms",
    # Each start would move the archived classes, register its loggers, and collect garbage while it loads classes.
    "-XX:ArchiveRelocationMode=0 -Dlog4j2.disable.jmx=true -XX:MetaspaceSize=128m",
    # A JVM warns or fails if the system has no such pages.
    *(["-XX:+UseTransparentHugePages"] if _HUGE_PAGES.exists() and "[madvise]" in _HUGE_PAGES.read_text() else []),
)

LESS_CPU = {
    "JAVA_TOOL_OPTIONS": " ".join(_JVM_OPTIONS),
    # Further threads spin when numpy is imported, and get no work from us.
    "OPENBLAS_NUM_THREADS": "1",
}

FEW_EXAMPLES = "SURECOUNT_FAST_TESTS"
"""The variable that shortens the unit tests."""

QUIET_FLINK = {"heartbeat.interval": "2 s"}

QUIET_BROKER = {"metadata.max.idle.interval.ms": "0", "num.io.threads": "2", "num.network.threads": "1"}
"""Settings with which an idle broker writes nothing to its metadata log, and has fewer threads that wake."""


def switch_threads_less() -> None:
    """On Linux, let no thread of this process and its children interrupt another when it wakes.

    The threads of idle jobs wake thousands of times a second.
    """
    if hasattr(os, "SCHED_BATCH"):
        with suppress(OSError):  # a container may refuse it
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
