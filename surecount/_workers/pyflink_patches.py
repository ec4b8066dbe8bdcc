"""Patches of PyFlink and Beam, for a faster exchange with Python workers.

With ``performance.replace_internals = false``, a job runs without these patches.
"""

from __future__ import annotations

import ctypes
import threading
from collections.abc import Callable
from functools import cache, partial
from typing import Any

from surecount._util.private_parts import load, replace, require
from surecount._workers.channels import report_dead_threads

SWITCH = "surecount.replace-internals"
"""The job parameter that disables the patches if it is "false".

A user's job lacks it. Its workers are not patched either, since they also run the user's operators.
"""


def prepare_worker(context: Any) -> None:
    """Let this Python worker report lost channels. Apply the patches to it, if the job parameter enables them.

    Raises SurecountError if PyFlink or Beam then lacks a private part, as another version may.
    """
    report_dead_threads(context)
    if context.get_job_parameter(SWITCH, "") == "true":
        _replace_all()


@cache
def _replace_all() -> None:
    require("threads")
    require("patches")
    _disable_state_sampler()
    _commit_state_in_one_round_trip()
    _keep_freed_memory()
    _forget_removed_segments()
    _copy_segments_at_once()
    _wake_less_often()


def _wake_less_often() -> None:
    """Let the threads that wait for gRPC wake once a second, not ten times. A message wakes them in any case."""
    replace("MAXIMUM_WAIT_TIMEOUT", 1.0)


def _copy_segments_at_once() -> None:
    """Encode the values of map state, which are bytes in all our jobs, without PyFlink's loop over each byte."""
    append: Callable[[Any, Any, Any, Any, Any], Any] = load("CachingMapStateHandler._append_raw")

    def encode(segment: bytes, stream: Any) -> None:
        stream.write_bigendian_int32(len(segment))
        stream.write(bytes(segment))

    def append_at_once(self: Any, state_key: Any, items: Any, encode_key: Any, _encode_value: Any) -> Any:
        return append(self, state_key, items, encode_key, encode)

    replace("CachingMapStateHandler._append_raw", append_at_once)


def _forget_removed_segments() -> None:
    """Let PyFlink's cache of map state drop the key of a removed entry.

    It keeps the key forever if the entry was cached. Each segment has a new name, so a worker would grow with each
    batch.
    """
    put: Callable[[Any, Any, tuple[bool, Any]], None] = load("CachedMapState.put")

    def put_or_forget(self: Any, key: Any, exists_and_value: tuple[bool, Any]) -> None:
        if not exists_and_value[0]:
            self.get_cached_keys().discard(key)
        put(self, key, exists_and_value)

    replace("CachedMapState.put", put_or_forget)


def _keep_freed_memory() -> None:
    """Let glibc keep freed memory for the next batch.

    By default it returns large blocks to the kernel. Getting them back page by page took a third of the time of a
    batch.
    """
    libc = ctypes.CDLL(None)
    if hasattr(libc, "mallopt"):
        for parameter, megabytes in {_M_MMAP_THRESHOLD: 32, _M_TRIM_THRESHOLD: 256, _M_TOP_PAD: 16}.items():
            libc.mallopt(parameter, megabytes << 20)


# From glibc's malloc.h.
_M_TRIM_THRESHOLD, _M_TOP_PAD, _M_MMAP_THRESHOLD = -1, -2, -3


def _commit_state_in_one_round_trip() -> None:
    """Send all state writes at the end of a bundle, then wait for the answers.

    PyFlink waits for the JVM's answer after the writes of each key and state. With 16 buckets, that took longer than
    the work of a small bundle. The JVM answers requests in order either way.
    """
    thread_local = threading.local()
    commit: Callable[[Any], None] = load("RemoteKeyedStateBackend.commit")

    def commit_at_once(self: Any) -> None:
        thread_local.pending = pending = list[Callable[[], Any]]()
        try:
            commit(self)
        finally:
            del thread_local.pending
        for wait in pending:
            # PyFlink ignores errors in these answers.
            if error := getattr(wait(), "error", ""):
                raise RuntimeError(f"the JVM did not take a bundle's state: {error}")

    def later(get: Callable[[Any, Any], Any]) -> Callable[..., Any]:
        def get_later(self: Any, timeout: float | None = None) -> Any:
            pending = getattr(thread_local, "pending", None)
            # During the commit, no code uses the result of a request.
            return get(self, timeout) if pending is None else pending.append(partial(get, self, timeout))

        return get_later

    replace("RemoteKeyedStateBackend.commit", commit_at_once)
    for name in ("_Future.get", "_DeferredCall.get"):
        replace(name, later(load(name)))


def _disable_state_sampler() -> None:
    """Disable Beam's state sampler, whose figures Flink does not show.

    Its thread sleeps for up to 200 ms. The end of each bundle waits until it wakes, and the job waits for that.
    """
    track: Callable[[Any], None] = load("set_current_tracker")

    def start(self: Any) -> None:
        self.tracked_thread = threading.current_thread()
        track(self)
        self.started = True

    def stop(self: Any) -> None:
        track(None)
        self.finished = True

    replace("StateSampler.start", start)
    replace("StateSampler.stop", stop)
