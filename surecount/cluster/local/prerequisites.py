"""Check the machine for what a stack needs: Linux, Java, the jars, disk space, and Prometheus with --monitoring.

The build backend imports this module before any package is installed.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

from surecount.cluster.local.layout import BROKER_JARS, FLINK_JARS, NEEDED_JARS, how_to_install
from surecount.cluster.local.spec import ALERTMANAGER, PROMETHEUS
from surecount.errors import SurecountError

JAVA_VERSION = 25
"""The version that builds the jars, runs a local stack and Flink's client, and that the image has."""
MIN_FREE_BYTES = 1024**3
MIN_FREE_BYTES_OF_FLINK = 256 * 1024**2
"""Flink unpacks jars and RocksDB's library at each start."""

_INSTALL_JAVA = f"install a JDK {JAVA_VERSION} (Debian 13: openjdk-{JAVA_VERSION}-jdk) and point JAVA_HOME at it"


def check_prerequisites(*, fetching: bool = False) -> Path:
    """Check the machine, and return the path of ``java``.

    With ``fetching`` check for Maven and a compiler, which make the jars, otherwise for the jars. Raises SurecountError
    for the first thing that is missing.
    """
    java = find_java()
    if fetching:
        if shutil.which("mvn") is None:
            raise SurecountError("Maven is not installed", "install it (Debian: apt install maven)")
        if not java.resolve().with_name("javac").exists():
            raise SurecountError(f"{java} has no compiler", _INSTALL_JAVA)
    else:
        check_jars()
    return java


def check_system() -> str | None:
    """Raise SurecountError for an operating system that cannot work. Returns a warning for an untested one."""
    hint = "use Linux, also in WSL 2 or in a container (docs/guides/applications.md)"
    if sys.platform in ("win32", "cygwin"):
        raise SurecountError("Windows is not supported", hint)
    return None if sys.platform == "linux" else f"surecount is not tested on {sys.platform}; {hint}"


def check_path(path: Path, hint: str) -> None:
    """Raise SurecountError for a path that Flink cannot use."""
    # Flink's scripts split paths at blanks, Java's class paths and Flink's io.tmp.dirs at colons and commas.
    if any(character in str(path) for character in " \t\n:,"):
        raise SurecountError(f"{path} has a blank, a colon or a comma, which Flink's scripts cannot handle", hint)


def find_java() -> Path:
    """Find ``java`` in JAVA_HOME, or else in PATH. Raises SurecountError if its version is not supported."""
    home = os.environ.get("JAVA_HOME")
    if home:
        java = Path(home) / "bin" / "java"
        if not java.is_file():
            raise SurecountError(f"JAVA_HOME is {home}, which has no bin/java", _INSTALL_JAVA)
    else:
        found = shutil.which("java")
        if found is None:
            raise SurecountError("Java is not installed", _INSTALL_JAVA)
        java = Path(found)
    version = _version_of(java)
    if version != JAVA_VERSION:
        is_now = "of an unknown version" if version is None else f"Java {version}"
        raise SurecountError(f"{java} is {is_now}; Java {JAVA_VERSION} is needed", _INSTALL_JAVA)
    return java


@cache
def _version_of(java: Path) -> int | None:
    done = subprocess.run([java, "-version"], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SurecountError(
            f"{java} does not start:\n{(done.stdout + done.stderr).strip()}",
            "check the options in JAVA_TOOL_OPTIONS and JDK_JAVA_OPTIONS",
        )
    return parse_java_version(done.stderr)


def parse_java_version(printed: str) -> int | None:
    """The major version from the output of ``java -version``: 17 for "17.0.15", 8 for "1.8.0_392"."""
    found = re.search(r'version "(\d+)(?:\.(\d+))?', printed)
    if found is None:
        return None
    major, minor = found.groups()
    return int(minor) if major == "1" and minor else int(major)


def check_jars() -> None:
    """Raise SurecountError if a jar is missing."""
    for folder, jar in ((BROKER_JARS, "kafka_"), *((FLINK_JARS, f"{jar}-") for jar in NEEDED_JARS)):
        if not any(folder.glob(f"{jar}*.jar")):
            raise SurecountError(f"{jar}*.jar is not in {folder}", how_to_install())


def find_monitoring() -> dict[str, Path]:
    """Find Prometheus and Alertmanager in PATH, by name. Raises SurecountError that names their packages."""
    # Debian's Alertmanager has the name of its package.
    commands = {PROMETHEUS: ("prometheus",), ALERTMANAGER: ("alertmanager", "prometheus-alertmanager")}
    found = {name: next(filter(None, map(shutil.which, known)), None) for name, known in commands.items()}
    if missing := [name.capitalize() for name, path in found.items() if path is None]:
        raise SurecountError(
            f"--monitoring needs {' and '.join(missing)}, not found in PATH",
            "install them (Debian: apt install prometheus prometheus-alertmanager), or start the stack without "
            "--monitoring",
        )
    return {name: Path(path) for name, path in found.items() if path is not None}


def check_disk(directory: Path, *, has_kafka: bool = True) -> None:
    """Raise SurecountError if too little is free. A full disk stops a broker in the middle of a write."""
    needed = MIN_FREE_BYTES if has_kafka else MIN_FREE_BYTES_OF_FLINK
    free = shutil.disk_usage(directory).free
    if free < needed:
        raise SurecountError(
            f"only {free / 1024**2:.0f} MiB are free in {directory}",
            f"free {needed >> 20:,} MiB, or choose a folder on another disk with --dir",
        )
