"""The jars that travel with a job, and their copies in the run ledger.

A cluster that has surecount's jar in its ``lib`` folder, such as a local stack, gets no jar. Any other gets surecount's
jar, the Kafka connector and zstd-jni. It gets flink-python only if it has none: Flink loads the classes of
``org.apache.flink`` from ``lib`` first, and Beam's classes from the job first, which would mix two copies.
"""

from __future__ import annotations

import hashlib
import io
import json
import shutil
import zipfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from surecount.cluster.flink.launch import RefusedError
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.engine.fields import record_batches

OURS, CONNECTOR, ZSTD, PYTHON = "surecount-flink-", "flink-sql-connector-kafka-", "zstd-jni-", "flink-python-"
"""How the names of the jars begin."""

_REVISION = 5  # as in java/pom.xml
SURECOUNT_JAR = f"{OURS}{record_batches.LAYOUT}.{_REVISION}.jar"

SHIPPED = "shipped jars"
"""The key in a run's ``versions`` for the jars that travelled with it, each as NAME=HASH."""

_OF_CODE = (OURS, CONNECTOR, ZSTD)
"""The jars that belong to a version of surecount. flink-python belongs to the version of Flink."""
_IN_ARCHIVE = ".jars"
_VARIABLE = "SURECOUNT_JARS"  # read by surecount/datastream/submission.py


def has(jars: Iterable[str], kind: str) -> bool:
    """Whether one of the names or paths is a jar of that kind, such as :data:`OURS`."""
    return any(jar.rpartition("/")[2].startswith(kind) for jar in jars)


@dataclass(frozen=True)
class JobJars:
    """The jars of one submission.

    - ``environment``: that of Flink's command line, which builds the job with these jars and uploads them.
    - ``shipped``: the jars to keep with the run, with their hashes. Empty if the cluster has them.
    - ``are_missing``: the cluster needs jars, and the code is that of a run that had none.
    """

    environment: dict[str, str]
    shipped: Mapping[Path, str]
    are_missing: bool = False

    def versions(self) -> dict[str, str]:
        """The entry for a run's ``versions``, if jars travel."""
        listed = " ".join(f"{jar.name}={digest}" for jar, digest in self.shipped.items())
        return {SHIPPED: listed} if listed else {}

    def keep(self, ledger: Ledger) -> None:
        """Store the jars beside the code of the runs. Each is stored once."""
        for jar, digest in self.shipped.items():
            ledger.keep_code(_key(digest), jar.read_bytes())

    def check(self) -> None:
        """Raise RefusedError if the job would lack classes on the cluster."""
        if self.are_missing:
            raise RefusedError(
                "the code of this run needs its jars in Flink's lib folder, and the cluster no longer has them",
                "`surecount start` continues with the present code, which brings its jars",
                exit_code=1,
            )


def choose(flink: Flink, environment: Mapping[str, str], archived: Path | None = None) -> JobJars:
    """Choose the jars for a cluster, from the client's ``lib`` folder.

    ``archived`` is the folder with the unpacked :func:`archive` of an earlier run. Its jars are moved beside it, and
    replace the client's.
    """
    on_cluster = flink.get("/jobmanager/environment")["classpath"]
    if has(on_cluster, OURS):
        if archived is not None:
            shutil.rmtree(archived / _IN_ARCHIVE, ignore_errors=True)
        return JobJars({**environment, _VARIABLE: "[]"}, {})
    lib = Path(environment["FLINK_LIB_DIR"])
    if archived is not None:
        if not (archived / _IN_ARCHIVE).exists():
            return JobJars(dict(environment), {}, are_missing=True)
        lib = _completed((archived / _IN_ARCHIVE).rename(archived.with_name("lib")), lib)
    own = _find(lib, _OF_CODE)
    uploaded = [*own, *(() if has(on_cluster, PYTHON) else _find(lib, (PYTHON,)))]
    variables = {"FLINK_LIB_DIR": str(lib), _VARIABLE: json.dumps([jar.resolve().as_uri() for jar in uploaded])}
    return JobJars({**environment, **variables}, {jar: _hash(jar) for jar in own})


def archive(ledger: Ledger, run: Run) -> bytes:
    """The zip archive of a run's code, with the jars that it brought. Raises SurecountError if one is missing."""
    content = io.BytesIO(ledger.code(run.code_hash))
    with zipfile.ZipFile(content, "a") as packed:
        for name, digest in hashes(run.versions).items():
            packed.writestr(f"{_IN_ARCHIVE}/{name}", ledger.code(_key(digest)))
    return content.getvalue()


def hashes(versions: Mapping[str, str]) -> dict[str, str]:
    """The hashes of the jars that travelled with a run, by name."""
    return {name: digest for name, _, digest in (jar.rpartition("=") for jar in versions.get(SHIPPED, "").split())}


def _completed(earlier: Path, lib: Path) -> Path:
    """Link Flink's own jars from ``lib`` into the folder with the jars of an earlier run, and return that folder."""
    for jar in lib.glob("*.jar"):
        if not jar.name.startswith(_OF_CODE):
            (earlier / jar.name).symlink_to(jar.resolve())
    return earlier


def _find(lib: Path, kinds: tuple[str, ...]) -> list[Path]:
    return sorted(jar for jar in lib.glob("*.jar") if jar.name.startswith(kinds))


def _hash(jar: Path) -> str:
    return hashlib.sha256(jar.read_bytes()).hexdigest()[:16]


def _key(digest: str) -> str:
    return f"jar-{digest}"
