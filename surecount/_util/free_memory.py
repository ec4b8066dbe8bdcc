"""How much memory a further process may take."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import psutil


def free_bytes() -> int:
    """A container sees the memory of its host, but is killed at its own limit."""
    free: int = psutil.virtual_memory().available
    for name in ("memory.max", "memory/memory.limit_in_bytes"):
        with suppress(OSError, ValueError):
            free = min(free, int(Path("/sys/fs/cgroup", name).read_bytes()) // 2)  # other processes share it
    return free
