"""Make the ahead-of-time caches that are missing. `make setup` and the image run it as a program."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

from surecount._util.free_memory import free_bytes
from surecount._util.places import PROJECT
from surecount.cluster.local import flink, kafka
from surecount.cluster.local.aot_cache import AotCache
from surecount.cluster.local.layout import CACHES, FLINK_LIB
from surecount.cluster.local.prerequisites import check_prerequisites
from surecount.cluster.local.processes import environment_without_stack

_SPARE_BYTES = 1 << 30
"""Making a cache takes 700 MB of memory, and both take 250 MB of disk."""


def start(java: Path, *, has_kafka: bool, has_flink: bool) -> None:
    """Make the missing caches of a stack in a process that ends by itself. They serve its next start.

    A start that waited for them would lose more time than they save it.
    """
    wanted = {"broker": has_kafka, "flink": has_flink}
    names = [cache.name for cache in _caches(java) if wanted[cache.name] and cache.is_missing]
    if not names or not FLINK_LIB.exists() or not os.access(CACHES, os.W_OK):
        return
    if free_bytes() < _SPARE_BYTES or shutil.disk_usage(CACHES).free < _SPARE_BYTES:
        return
    # The shell leaves it in the background, so nobody has to wait for its end.
    command = ["/bin/sh", "-c", 'nice -n 19 "$@" &', "sh", sys.executable, "-m", __name__, *names]
    nothing = subprocess.DEVNULL
    subprocess.call(
        command, cwd=PROJECT, env=environment_without_stack(), stdin=nothing, stdout=nothing, stderr=nothing
    )


def _caches(java: Path) -> list[AotCache]:
    return [flink.aot_cache(java), kafka.aot_cache(java)]


def main(names: list[str]) -> None:
    """Make the caches with these names, or else all."""
    java = check_prerequisites()
    flink.link_shared_jars()
    lock = os.open(CACHES, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)  # several stacks may have started
    for draft in CACHES.glob(".draft-cache-*"):  # of a maker that was killed
        shutil.rmtree(draft, ignore_errors=True)
    for cache in _caches(java):
        if not names or cache.name in names:
            cache.make()


if __name__ == "__main__":
    main(sys.argv[1:])
