"""Settings that save CPU time in the processes that tests start. `make demo` and `make chaos` run without them."""

from __future__ import annotations

from surecount.local import jvm

_JVM_OPTIONS = (
    # These JVMs end before the optimizing compiler pays off.
    jvm.QUICK_COMPILER,
    # Hundreds of JVMs would verify the same classes.
    "-XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote",
    # Each Flink process has two timer threads, which wake every 10 ms by default.
    "-Dpekko.scheduler.tick-duration=50ms",
)

LESS_CPU = {
    "JAVA_TOOL_OPTIONS": " ".join(_JVM_OPTIONS),
    # Further threads spin when numpy is imported, and get no work from us.
    "OPENBLAS_NUM_THREADS": "1",
}

QUIET_FLINK = {"heartbeat.interval": "2 s"}

QUIET_BROKER = {"metadata.max.idle.interval.ms": "0", "num.io.threads": "2", "num.network.threads": "1"}
"""Settings with which an idle broker writes nothing to its metadata log, and has fewer threads that wake."""
