"""Seeds that are new with each commit, and the same wherever that commit is tested."""

from __future__ import annotations

import hashlib
import subprocess
from functools import cache
from pathlib import Path


@cache
def of_commit() -> int:
    """A number from the id of the checked-out commit, above all fixed seeds."""
    asked = subprocess.run(["git", "rev-parse", "HEAD"], cwd=Path(__file__).parent, capture_output=True, check=False)
    return 1_000_000 + int.from_bytes(hashlib.sha256(asked.stdout).digest()[:4])
