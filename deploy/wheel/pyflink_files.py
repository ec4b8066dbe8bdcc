"""Bring in PyFlink where pip could not: on Python 3.14, for which apache-flink has no wheel (decision 0097).

pip would compile it from source, with an old pandas and pemja that its metadata pins and no job imports. pip has no way
to leave a pin out. So the build takes the Python files from the wheel for 3.13, by its hash, without the optional
compiled modules. `pyproject.toml` requires what these files import.

As a script, it unpacks them into the running Python's environment.
"""

from __future__ import annotations

import base64
import csv
import hashlib
import io
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

VERSION = "2.4.0"
SHA256 = "4970db24668136be78a4fb286f6a1237b54267faf30e8953a3bc0d97bcccfa83"
IS_NEEDED = sys.version_info >= (3, 14)

_WHEEL = ("--python-version=3.13", "--platform=manylinux_2_28_x86_64", "--only-binary=:all:")
_COMPILED = (".so", ".c", ".pyx", ".pxd")
# Tools and the code of earlier runs ask for PyFlink's version, and a wheel may have only one folder .dist-info.
_METADATA = f"apache_flink-{VERSION}.egg-info/PKG-INFO"


def add_to(wheel: Path, *, is_needed: bool = IS_NEEDED) -> Path:
    """Replace a wheel by one for this version of Python only, with PyFlink if that needs it. Returns the new path."""
    tag = f"cp{sys.version_info.major}{sys.version_info.minor}-none-any"
    target = wheel.with_name(wheel.name.replace("py3-none-any", tag))
    with zipfile.ZipFile(wheel) as plain:
        files = [(entry, plain.read(entry)) for entry in plain.infolist()]
    record = next(entry for entry, _ in files if entry.filename.endswith(".dist-info/RECORD"))
    listed = io.StringIO()
    rows = csv.writer(listed, lineterminator="\n")

    with zipfile.ZipFile(target, "w") as packed:
        for entry, content in [*(_files() if is_needed else ()), *files]:
            if entry is record:
                continue
            if entry.filename.endswith(".dist-info/WHEEL"):
                content = content.replace(b"py3-none-any", tag.encode())
            # Jars are compressed already.
            packed.writestr(
                entry, content, zipfile.ZIP_STORED if entry.filename.endswith(".jar") else zipfile.ZIP_DEFLATED
            )
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
            rows.writerow((entry.filename, f"sha256={digest}", len(content)))
        rows.writerow((record.filename, "", ""))
        packed.writestr(record, listed.getvalue())
    wheel.unlink()
    return target


def _files() -> Iterator[tuple[zipfile.ZipInfo, bytes]]:
    with tempfile.TemporaryDirectory(prefix="surecount-pyflink-") as folder:
        wanted = Path(folder, "requirements.txt")
        wanted.write_text(f"apache-flink=={VERSION} --hash=sha256:{SHA256}\n", encoding="utf-8")
        command = [sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check", "--no-deps"]
        if subprocess.call([*command, *_WHEEL, "--require-hashes", "-r", wanted, "--dest", folder]) != 0:
            sys.exit(f"surecount cannot fetch apache-flink {VERSION}: name your package index in PIP_INDEX_URL.")
        (wheel,) = Path(folder).glob("*.whl")
        with zipfile.ZipFile(wheel) as theirs:
            for entry in theirs.infolist():
                content = theirs.read(entry)
                if ".dist-info/licenses/" in entry.filename and not entry.is_dir():
                    yield _entry(f"pyflink/{Path(entry.filename).name}"), content
                elif entry.filename.startswith("pyflink/") and not entry.filename.endswith((*_COMPILED, "/")):
                    yield entry, content
    yield _entry(_METADATA), f"Metadata-Version: 2.1\nName: apache-flink\nVersion: {VERSION}\n".encode()


def _entry(name: str) -> zipfile.ZipInfo:
    entry = zipfile.ZipInfo(name)
    entry.external_attr = 0o100644 << 16
    return entry


def _unpack(folder: Path) -> None:
    for entry, content in _files():
        file = folder / entry.filename
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)
        file.chmod(0o755 if entry.external_attr >> 16 & 0o100 else 0o644)


if __name__ == "__main__":
    _unpack(Path(sysconfig.get_path("purelib")))
