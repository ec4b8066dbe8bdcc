"""Java's ahead-of-time caches: classes that are read, verified and linked once, and not at each start (decision 0011).

A cache is made from a list of class names that comes with surecount, so no job has to run for it. It fits only one JDK,
one class path and one set of module options. A JVM that finds no fitting cache starts without one.
"""

from __future__ import annotations

import hashlib
import lzma
import os
import subprocess
import zipfile
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from surecount.cluster.local.layout import CACHES

LISTS = Path(__file__).with_name("classes")
"""`make classes` records these lists."""
RPC_JAR = "flink-rpc-akka.jar"
"""Flink unpacks this jar from its own at each start. The list names it as the source of its classes."""

_OPTIONS = (
    "-XX:+UseCompactObjectHeaders",
    # An agent adds this module, and a cache fits only the modules that it was made with.
    "--add-modules=java.instrument",
    "-XX:+UnlockDiagnosticVMOptions",
    # At a random address, each JVM would rewrite the cache's pages, and so keep a copy of its own.
    "-XX:ArchiveRelocationMode=0",
    # Machine code in the cache would be that of the processor which has built the image.
    "-XX:-AOTAdapterCaching",
    # Others parse the standard output, where the JVM would report a cache that does not fit.
    "-Xlog:cds=off,aot=off",
)


@dataclass(frozen=True)
class AotCache:
    """The cache of the list ``name``, for JVMs with these ``jars`` in this order and these ``module_options``."""

    name: str
    java: Path
    jars: Sequence[Path]
    module_options: Sequence[str] = ()

    def options(self) -> list[str]:
        """The JVM options that use the cache, if it was made."""
        file = self._file()
        is_made = file.exists() and file.stat().st_size > 0
        return [*_OPTIONS, *([f"-XX:SharedArchiveFile={file}"] if is_made else [])]

    @property
    def is_missing(self) -> bool:
        """Whether :meth:`make` has work."""
        return not self._file().exists()

    def make(self) -> None:
        """Make the cache unless it exists, which takes up to half a minute. Without room or rights, there is none."""
        file = self._file()
        if file.exists():
            return
        with suppress(OSError), TemporaryDirectory(prefix=".draft-cache-", dir=CACHES) as folder:
            draft = Path(folder, file.name)
            if not self._dump(draft):
                draft.write_bytes(b"")  # so that later starts do not repeat the failure
            for outdated in CACHES.glob(f"{self.name}-*.aot"):
                outdated.unlink(missing_ok=True)
            draft.chmod(0o644)
            draft.replace(file)

    def _dump(self, draft: Path) -> bool:
        classes = lzma.decompress(self._list.read_bytes())
        if RPC_JAR.encode() in classes:
            with zipfile.ZipFile(self.jars[-1]) as flink:
                flink.extract(RPC_JAR, draft.parent)
        draft.with_name("classes").write_bytes(classes)
        command = [
            str(self.java), "-Xshare:dump", "-XX:+AOTClassLinking", "-XX:SharedClassListFile=classes",
            f"-XX:SharedArchiveFile={draft}", "-Xmx256m", "-XX:-UsePerfData", *_OPTIONS, *self.module_options,
            "-cp", os.pathsep.join(map(str, self.jars)),
        ]  # fmt: skip
        try:
            subprocess.run(command, cwd=draft.parent, capture_output=True, check=True)
        except subprocess.CalledProcessError as error:
            if error.returncode < 0:
                raise InterruptedError from error  # it was killed, so the next start tries again
            return False
        return True

    @property
    def _list(self) -> Path:
        return LISTS / f"{self.name}.xz"

    def _file(self) -> Path:
        """The name changes with all that the cache depends on, so an upgrade of Java or surecount makes a new one."""
        facts: list[object] = [_OPTIONS, tuple(self.module_options)]
        for path in (self.java.resolve(), self._list, *self.jars):
            with suppress(OSError):
                status = path.stat()
                facts.append((str(path), status.st_size, int(status.st_mtime)))  # an image keeps whole seconds
        return CACHES / f"{self.name}-{hashlib.sha256(repr(facts).encode()).hexdigest()[:16]}.aot"
