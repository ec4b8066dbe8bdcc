"""Seeds that are new with each commit, and the same wherever that commit is tested."""

from __future__ import annotations

import hashlib
import subprocess
from functools import cache
from pathlib import Path


@cache
def of_commit() -> int:
    """A number from the id of the checked-out commit, above all fixed seeds."""
    return 1_000_000 + int.from_bytes(hashlib.sha256(_git("rev-parse", "HEAD")).digest()[:4])


def number_of_commit() -> int:
    """A number that rises by one with each commit. A clone without its history gets :func:`of_commit`."""
    has_history = _git("rev-parse", "--is-shallow-repository").strip() == b"false"
    return int(_git("rev-list", "--count", "HEAD")) if has_history else of_commit()


def _git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=Path(__file__).parent, capture_output=True, check=False).stdout
