"""Recognize the many errors by which Python and libraries say that a command got no more memory."""

from __future__ import annotations

import ctypes
import errno
import mmap
import os
import re
import resource
import signal

from surecount.errors import SurecountError

_REPORT = (
    "error: the command has run out of memory\n"
    "  → raise the limit of its container or shell (ulimit), or give it fewer records or a shorter time range\n"
).encode()
_MESSAGES = re.compile(
    r"failed to map segment from shared object|cannot map zero-fill pages"  # the loader, at an import
    r"|can't start new thread|Failed to launch worker thread|Failed to create \w+ thread"  # no room for a stack
    r"|std::bad_alloc|Cannot allocate memory"
)
_NUMPY_BYTES = 144 << 20
_NUMPY_BYTES_A_CORE = 40 << 20
_NUMPY_MAX_CORES = 64


def report() -> None:
    """Print the error. A console would need memory to lay it out."""
    os.write(2, _REPORT)


def handle_aborts() -> None:
    """Exit with 2 if a library aborts because an allocation has failed, as Arrow does in some places."""
    # Without a limit, allocations do not fail: the kernel kills the process. Other aborts need no handler then.
    if any(
        resource.getrlimit(kind)[0] != resource.RLIM_INFINITY for kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA)
    ):
        ctypes.CDLL(None).signal(signal.SIGABRT, _ABORT_HANDLER)  # a handler of the module `signal` would run too late


def _on_abort(_number: int) -> None:
    if ctypes.get_errno() == errno.ENOMEM:
        report()
        os._exit(2)


_ABORT_HANDLER = ctypes.CFUNCTYPE(None, ctypes.c_int, use_errno=True)(_on_abort)


def require_room_for_numpy() -> None:
    """Raise OSError if the limits of this process leave no room to import numpy. It takes no memory.

    numpy's BLAS raises nothing then: it exits with code 1, or sends SIGINT.
    """
    cores = min(os.process_cpu_count() or 1, _NUMPY_MAX_CORES)
    mmap.mmap(-1, _NUMPY_BYTES + cores * _NUMPY_BYTES_A_CORE, flags=mmap.MAP_PRIVATE).close()


def is_out_of_memory(error: BaseException | None) -> bool:
    """Whether an error, or one that it was raised from, is a lack of memory."""
    while error is not None:
        if isinstance(error, MemoryError) or (isinstance(error, OSError) and error.errno == errno.ENOMEM):
            return True
        # Our own errors may quote a server that has run out of memory.
        if not isinstance(error, SurecountError) and _MESSAGES.search(str(error)):
            return True
        error = error.__cause__
    return False
