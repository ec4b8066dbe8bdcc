"""JVM options of a stack's processes."""

from __future__ import annotations

from pathlib import Path

# A JVM writes /tmp/hsperfdata_* whatever java.io.tmpdir says.
QUIET = ("-XX:-UsePerfData",)
# On few cores, the optimizing compiler keeps each broker and JobManager busy for minutes, while TaskManagers wait for a
# core. A submission takes 10 s with this option, 13 s without.
QUICK_COMPILER = "-XX:TieredStopAtLevel=1"
# Most methods that a start runs a few hundred times never run again, so to compile them costs more than it saves.
FRUGAL = ("-XX:+UseSerialGC", "-Xms64m", "-Xmn32m", "-XX:CompileThresholdScaling=3", QUICK_COMPILER)


def fatal_error_options(lib: Path) -> list[str]:
    """The JVM options that end a JobManager or TaskManager after a fatal error. ``lib`` has the process's jars."""
    # The agent is FatalErrors.java. Flink handles an OutOfMemoryError only in some threads: others would die alone.
    agents = [f"-javaagent:{jar}" for jar in lib.glob("surecount-flink-*.jar")]
    return [*agents, "-XX:+ExitOnOutOfMemoryError"]
