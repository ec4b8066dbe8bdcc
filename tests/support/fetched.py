"""Install packages that only some tests need, each set in its own folder beside the environment."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

CACHE = Path(__file__).parents[2] / ".cache"


def packages(name: str, *arguments: str) -> Path:
    """Return a folder with what pip installs for these arguments. It does so once for each name."""
    folder = CACHE / f"{name}-{sys.implementation.cache_tag}"
    if not folder.exists():
        CACHE.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as draft:
            pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", f"--target={draft}/packages"]
            done = subprocess.run(
                [*pip, *arguments], env={**os.environ, "PYTHONPATH": ""}, capture_output=True, text=True, check=False
            )
            assert done.returncode == 0, done.stdout + done.stderr
            with suppress(OSError):  # another test was faster
                Path(draft, "packages").rename(folder)
    return folder
