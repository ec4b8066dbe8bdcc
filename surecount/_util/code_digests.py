"""Digests of the user's code: the modules of a pipeline's functions, and ``source.files``.

surecount's own code is not part of them. So a new release changes no digest.
"""

from __future__ import annotations

import io
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from hashlib import sha256
from pathlib import Path

from surecount._util.shared_names import PACKAGES

_DIGITS = 32
_EMPTY = sha256(b"").hexdigest()[:_DIGITS]
_ADDED_INITS = {f"{package}/__init__.py" for package in PACKAGES}
"""A job's code has these, empty, even if the user's folders do not."""
_UNKNOWN = "unknown-"


@dataclass(frozen=True)
class Code:
    """The digest of each file, by its relative path. Of a run whose archive is lost, only its ``lost_hash`` is left."""

    files: Mapping[str, str] = field(default_factory=dict)
    lost_hash: str = ""

    @cached_property
    def digest(self) -> str:
        """One digest of all names and contents. It is empty without files."""
        if self.lost_hash:
            return _UNKNOWN + self.lost_hash
        lines = [f"{name}\0{digest}\n" for name, digest in sorted(self.files.items())]
        return _digest_of("".join(lines).encode(errors="surrogateescape")) if lines else ""

    def files_unlike(self, other: Code) -> list[str]:
        """The names of the files that differ, or that only one of both has."""
        names = sorted({*self.files, *other.files})
        return [name for name in names if self.files.get(name) != other.files.get(name)]


NO_CODE = Code()


def are_different(digest: str, other: str) -> bool:
    """Whether two digests show different code. That of a lost archive or of an installed package shows nothing."""
    are_known = all(side and not side.startswith(_UNKNOWN) for side in (digest, other))
    return are_known and digest != other


def of_files(paths: Mapping[str, Path]) -> Code:
    """The code in some files, which are given by their relative paths. Raises OSError."""
    return _code({name: _digest_of(path.read_bytes()) for name, path in paths.items()})


def of_archive(archive: bytes) -> Code:
    """The user's part of a run's code. Raises zipfile.BadZipFile."""
    with zipfile.ZipFile(io.BytesIO(archive)) as packed:
        names = packed.namelist()
        ours = {"surecount"}
        if "jobs/aggregate.py" in names and "surecount/jobs/aggregate.py" not in names:
            ours.update(PACKAGES)  # early releases had these at the top
        theirs = [name for name in names if name.partition("/")[0] not in ours]
        return _code({name: _digest_of(packed.read(name)) for name in theirs})


def _code(files: dict[str, str]) -> Code:
    for name in _ADDED_INITS:
        if files.get(name) == _EMPTY:
            del files[name]
    return Code(files)


def _digest_of(content: bytes) -> str:
    return sha256(content).hexdigest()[:_DIGITS]
