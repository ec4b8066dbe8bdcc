"""JVM options of a stack's processes, and archives of the classes that they load (class data sharing).

Reading and verifying classes takes a large part of a start's CPU time. ``make setup`` runs each kind of process once
and archives its classes. An archive fits only one class path, so all stacks link the same jars.
"""

from __future__ import annotations

import subprocess
from dataclasses import replace
from pathlib import Path

from surecount.cluster.local.layout import ARCHIVES
from surecount.cluster.local.prerequisites import find_java
from surecount.cluster.local.spec import ProcessSpec

# A JVM writes /tmp/hsperfdata_* whatever java.io.tmpdir says.
QUIET = ("-XX:-UsePerfData",)
# On few cores, the optimizing compiler keeps each broker and JobManager busy for minutes, while TaskManagers wait for a
# core. A submission takes 10 s with this option, 13 s without.
QUICK_COMPILER = "-XX:TieredStopAtLevel=1"
FRUGAL = ("-XX:+UseSerialGC", "-Xms128m", "-Xmn64m")

CLIENT = "client"
# Keep warnings about an archive that does not fit out of standard output, which others parse. The JVM starts without
# it.
_SILENT = "-Xlog:cds=off,cds+dynamic=off"
_AGENT = "-javaagent:"


def fatal_error_options(lib: Path) -> list[str]:
    """The JVM options that end a JobManager or TaskManager after a fatal error. ``lib`` has the process's jars."""
    # The agent is FatalErrors.java. Flink handles an OutOfMemoryError only in some threads: others would die alone.
    agents = [f"{_AGENT}{jar}" for jar in lib.glob("surecount-flink-*.jar")]
    return [*agents, "-XX:+ExitOnOutOfMemoryError"]


def archive(kind: str) -> Path:
    """The archive for a kind of process, such as ``kafka`` or ``client``."""
    return ARCHIVES / f"{kind}.jsa"


def archive_options(kind: str) -> list[str]:
    """The JVM options to use the archive of a kind of process, if it exists."""
    file = archive(kind)
    return [f"-XX:SharedArchiveFile={file}", _SILENT] if file.exists() else []


def archive_at_exit_options(kind: str) -> list[str]:
    """The JVM options to write the archive when the process exits."""
    return [f"-XX:ArchiveClassesAtExit={archive(kind)}", _SILENT]


def kind_of(name: str) -> str:
    """The kind of a process: ``kafka`` for ``kafka-1``."""
    return name.partition("-")[0]


def with_class_recording(process: ProcessSpec) -> ProcessSpec:
    """Add the JVM option that :func:`dump` needs, which records the loaded classes."""
    # A JVM with an agent writes no archive.
    java, *arguments = (word for word in process.argv if not word.startswith(_AGENT))
    return replace(process, argv=(java, "-XX:+RecordDynamicDumpInfo", _SILENT, *arguments))


def dump(name: str, pid: int) -> None:
    """Write the archive for the kind of a running process that records its classes.

    Raises OSError or subprocess.SubprocessError if ``jcmd`` is missing, fails or takes over 60 s. An archive written at
    exit could be incomplete, since Flink kills a TaskManager 5 s after SIGTERM.
    """
    beside_java = find_java().resolve().parent / "jcmd"
    jcmd = beside_java if beside_java.exists() else Path("jcmd")  # for a JRE, that of any JDK in PATH
    file = archive(kind_of(name))
    subprocess.run([jcmd, str(pid), "VM.cds", "dynamic_dump", file], stdout=subprocess.DEVNULL, timeout=60, check=True)
    # Java 25 may crash at its next lambda after a dump, before it has renamed the finished file.
    if (finished := file.with_name(f"{file.name}.temp")).exists():
        finished.replace(file)
