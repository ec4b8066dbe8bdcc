"""Recognize a lost channel to a Python worker in the cause of a job's failure, and say what to do."""

from __future__ import annotations

import re

_OURS = re.compile(r"lost (?:a|the \w+) channel to the Python worker.*")
"""The text of ``ChannelWatch.java``."""

_WORKER_GONE = (
    "CANCELLED: client cancelled",
    "CANCELLED: RPC cancelled",
    "CANCELLED: Python data RPC was cancelled",
)
_OF_BEAM = (
    *_WORKER_GONE,
    "CANCELLED: Multiplexer hanging up",
    "CANCELLED: call already cancelled",
    "IllegalStateException: Stream is already completed",
    "IllegalStateException: Stream was terminated by error",
    "IllegalStateException: call is closed",
    "IllegalStateException: Runner closed connection",
    "Python data RPC completed before the worker was closed",
    "RuntimeError: Channel closed prematurely",
    "grpc._channel._MultiThreadedRendezvous",
)
"""What gRPC, Beam and PyFlink raise if a task uses a lost channel before the watch has seen the loss."""


def plain_cause(cause: str, *concurrent: str) -> str:
    """Return the cause of a failure, in plain words if it is a lost channel. Other causes stay as they are.

    All tasks of a worker fail together, and Flink may list first one that knows less than a ``concurrent`` one.
    """
    if not (_OURS.search(cause) or any(text in cause for text in _OF_BEAM)):
        return cause
    ours = next(filter(None, map(_OURS.search, (cause, *concurrent))), None)
    return ours[0] if ours else f"lost a channel to the Python worker: {cause}"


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
    if any(text in cause for text in ("the worker has ended", *_WORKER_GONE)):
        return (
            "a Python worker has ended, perhaps in a decode function or for lack of memory: see its TaskManager's log"
        )
    return (
        "Flink restarts the job from its last checkpoint, with a new worker; if this repeats, look in the "
        "TaskManager's log for a lack of memory, in the JVM or in the worker"
    )
