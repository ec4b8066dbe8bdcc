"""Recognize a lost channel to a Python worker in the cause of a job's failure, and say what to do."""

from __future__ import annotations

import re

_OURS = re.compile(r"lost (?:a|the \w+) channel to the Python worker.*")
"""The text of ``ChannelWatch.java``."""

_WORKER_GONE = "CANCELLED: client cancelled"
_OF_BEAM = (
    _WORKER_GONE,
    "CANCELLED: call already cancelled",
    "IllegalStateException: Stream is already completed",
    "IllegalStateException: Stream was terminated by error",
    "IllegalStateException: call is closed",
    "IllegalStateException: Runner closed connection",
    "Python data RPC completed before the worker was closed",
    "Python data RPC was cancelled",
    "RuntimeError: Channel closed prematurely",
    "grpc._channel._MultiThreadedRendezvous",
)
"""What gRPC, Beam and PyFlink raise if a task uses a lost channel before the watch has seen the loss."""


def plain_cause(cause: str) -> str:
    """Return the cause of a failure, in plain words if it is a lost channel. Other causes stay as they are."""
    if ours := _OURS.search(cause):
        return ours[0]
    return f"lost a channel to the Python worker: {cause}" if any(text in cause for text in _OF_BEAM) else cause


def fix_of(cause: str) -> str:
    """Say what to do about a lost channel or a lack of direct memory; empty for other causes.

    ``cause`` is a text that contains a result of :func:`plain_cause`.
    """
    if re.search(r"direct (buffer )?memory", cause, re.IGNORECASE):
        return (
            "the TaskManager ran out of direct memory: raise taskmanager.memory.task.off-heap.size, or give it fewer "
            "slots"
        )
    if not _OURS.search(cause):
        return ""
    if "the worker has ended" in cause or _WORKER_GONE in cause:
        return (
            "a Python worker has ended, perhaps in a decode function or for lack of memory: see its TaskManager's log"
        )
    return (
        "Flink restarts the job from its last checkpoint, with a new worker; if this repeats, look in the "
        "TaskManager's log for a lack of memory, in the JVM or in the worker"
    )
