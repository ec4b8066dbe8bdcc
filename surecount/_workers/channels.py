"""Tell the JVM when a thread dies that serves a gRPC channel of this worker.

The stream then stays open, and both sides would wait forever. ``ChannelWatch.java`` sees all other losses itself.
"""

from __future__ import annotations

import os
import re
import threading
import traceback
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from typing import Any

from surecount._util.private_parts import listed
from surecount.engine.decoding.memory import LIMIT

_LOOPS = {(part.owner, re.split("[.:]", part.member)[-1]) for part in listed("python", "threads")}
"""The functions in which threads read and write channels, with their modules."""
_SEEN_BY_JVM = ("CANCELLED", "UNAVAILABLE")
"""The status of a stream that has ended on both sides, as it also does when a job ends."""

_notes: set[Path] = set()


def report_dead_threads(context: Any) -> None:
    """Let the task of ``context`` fail if a channel's thread dies. Does nothing outside of a worker process."""
    if folder := os.environ.get("BOOT_LOG_DIR"):
        _notes.add(Path(folder, f"surecount-lost-{context.get_index_of_this_subtask()}-{context.get_attempt_number()}"))
        _install_hook()


@cache
def _install_hook() -> None:
    threading.excepthook = partial(_on_death, threading.excepthook)


def _on_death(earlier_hook: Callable[[threading.ExceptHookArgs], object], death: threading.ExceptHookArgs) -> None:
    with LIMIT.lifted():  # the thread has most likely died of the limit
        if _served_channel(death) and (why := _describe(death.exc_value)):
            for note in [*_notes]:
                _write(note, f"lost a channel to the Python worker: its thread in the worker died: {why}")
        earlier_hook(death)


def _served_channel(death: threading.ExceptHookArgs) -> bool:
    frames = (frame for frame, _ in traceback.walk_tb(death.exc_traceback))
    return any((frame.f_globals.get("__name__"), frame.f_code.co_name) in _LOOPS for frame in frames)


def _describe(error: BaseException | None) -> str | None:
    """Return the error in one line. None if the JVM knows it."""
    import grpc  # the client plans a job without it

    if isinstance(error, MemoryError):
        return str(LIMIT.reached())
    if isinstance(error, grpc.Call):
        return None if error.code().name in _SEEN_BY_JVM else f"{error.code().name}: {error.details()}"
    return repr(error)


def _write(note: Path, text: str) -> None:
    """Write the file at once, since the JVM may read it at any time."""
    draft = note.with_name(f"{note.name}.{threading.get_native_id()}")
    try:
        draft.write_text(text, encoding="utf-8")
        draft.replace(note)
    except FileNotFoundError:
        _notes.discard(note)  # on the mini-cluster, this process outlives jobs and their folders
