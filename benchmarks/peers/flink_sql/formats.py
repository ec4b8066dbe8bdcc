"""Fetch Flink's formats for Avro and Protobuf, and build the Java classes of the Protobuf schema."""

from __future__ import annotations

import platform
import tempfile
from pathlib import Path
from zipfile import ZipFile

from benchmarks.binary_layouts import SCHEMAS
from benchmarks.peers.programs import run, stale

_CACHE = Path(__file__).parents[3] / ".cache" / "flink-formats"
_FORMATS = "2.3.0"
"""The version of Flink's jars for formats, like ``flink.extras.version`` in java/pom.xml."""
_PROTOBUF = "4.32.1"
"""The version that Flink's format is built with."""


def jars(shape: str) -> list[Path]:
    """Return the jars that a job needs for a shape. Raises SurecountError."""
    if shape == "avro":
        return [_fetched("org.apache.flink", "flink-sql-avro", _FORMATS)]
    if shape != "protobuf":
        return []
    # flink-sql-protobuf renames Google's packages, so that generated classes do not fit it.
    library = _fetched("com.google.protobuf", "protobuf-java", _PROTOBUF)
    return [_fetched("org.apache.flink", "flink-protobuf", _FORMATS), library, _messages(library)]


def _fetched(group: str, name: str, version: str, kind: str = "jar", classifier: str = "") -> Path:
    file = _CACHE / f"{'-'.join(filter(None, (name, version, classifier)))}.{kind}"
    if not file.exists():
        artifact = ":".join(filter(None, (group, name, version, kind, classifier)))
        run(["mvn", "--batch-mode", "-q", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={_CACHE}"])
    return file


def _messages(library: Path) -> Path:
    jar, schema = _CACHE / "usage.jar", SCHEMAS["protobuf"]
    if stale(jar, schema):
        system = "osx" if platform.system() == "Darwin" else "linux"
        machine = "x86_64" if platform.machine() == "x86_64" else "aarch_64"
        protoc = _fetched("com.google.protobuf", "protoc", _PROTOBUF, "exe", f"{system}-{machine}")
        protoc.chmod(0o755)
        with tempfile.TemporaryDirectory() as folder, ZipFile(library) as archive:
            archive.extract("google/protobuf/timestamp.proto", folder)
            run([str(protoc), f"-I{schema.parent}", f"-I{folder}", f"--java_out={folder}", schema.name])
            run(["javac", "-cp", str(library), *map(str, Path(folder).rglob("*.java"))])
            run(["jar", "--create", "--file", str(jar), "-C", folder, "peer"])
    return jar
