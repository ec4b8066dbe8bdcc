"""Suspend processes for the time of a block."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

import psutil

Victim = tuple[str, int]
"""Name and pid of a process."""


@contextmanager
def frozen(victims: Sequence[Victim]) -> Iterator[None]:
    """Suspend processes with SIGSTOP, and resume them afterwards."""
    try:
        for _, pid in victims:
            with suppress(psutil.NoSuchProcess):  # it has ended
                psutil.Process(pid).suspend()
        yield
    finally:
        for _, pid in victims:
            with suppress(psutil.NoSuchProcess):  # Flink or the supervisor has killed it
                psutil.Process(pid).resume()
