"""The write-ahead log: accept events, and tell their senders when the disk has them.

A thread writes all requests that wait, and syncs the file once for them. While it does, further requests gather.
"""

from __future__ import annotations

import os
import shutil
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from errno import EDQUOT, EFBIG, EMFILE, ENFILE, ENOSPC
from typing import Literal

from surecount._util import clock
from surecount._util.durable import sync
from surecount.errors import SurecountError
from surecount.feed.spool.events import Entry, FilePosition, encode
from surecount.feed.spool.folder import HEAD, HEAD_BYTES, VERSION, Folder, moved
from surecount.feed.spool.frames import build
from surecount.feed.spool.reader import Reader, Segment
from surecount.feed.spool.recover import recover

SEGMENT_BYTES = 32 << 20
RESERVE_BYTES = 128 << 20
"""Space on the disk that is left to others."""
_LOOK_AGAIN_S = 1.0
_FULL = (ENOSPC, EDQUOT, EFBIG, EMFILE, ENFILE)

Answer = Literal["accepted", "known"] | SurecountError
"""What became of a request: its events are on disk, or they were before, or why they are not."""


class FullError(SurecountError):
    """There is no space for more events."""


@dataclass(frozen=True)
class _Waiting:
    """A request that waits for the disk. It does not keep its events, which take more memory than their payload."""

    count: int
    request: bytes
    file: FilePosition | None
    payload: bytes
    done: Callable[[Answer], object]


class Log:
    """The log in a folder, which is locked until :meth:`close`.

    - ``max_bytes``: the limit of the segments with events that are not sent.
    - ``sent``: events before this number are known to be sent.
    - ``on_problem``: called with a line about anything that is damaged or missing.
    - ``on_failure``: called when the disk fails. The process has to end then, since nobody knows what the disk has.
    - ``on_step``: called with the name of each step, for tests that end the process there.

    Raises SurecountError if the folder cannot be used.
    """

    def __init__(
        self,
        folder: Folder,
        *,
        max_bytes: int,
        sent: int = 0,
        on_problem: Callable[[str], object] = lambda _: None,
        on_failure: Callable[[SurecountError], object] = lambda _: None,
        on_step: Callable[[str], object] = lambda _: None,
    ) -> None:
        self.folder = folder
        self._max_bytes, self._segment_bytes = max_bytes, min(SEGMENT_BYTES, max_bytes // 4)
        self._on_failure, self._step = on_failure, on_step
        folder.create()
        folder.lock()
        try:
            found = recover(folder, sent, on_problem)
        except BaseException:
            folder.unlock()
            raise
        self.identity = found.identity
        self.end = found.end
        """The number after the last event on disk."""
        self.requests = 0
        """How many requests this process has accepted."""
        self.syncs = 0
        """How often the disk was asked to keep what was written."""
        self._segments, self._files, self._keys = found.segments, found.files, found.keys
        self._sent = sent
        # The file of the newest segment; -1 if the next write has to begin one. That is so at the start: what an fsync
        # failed to write before may still be in memory, and looks well.
        self._file = -1
        self._changed = threading.Condition()
        self._waiting: list[_Waiting] = []
        self._waiting_bytes = 0
        self._unsent_bytes = self._size_of_unsent()
        self._is_closed = False
        self._full_until_s = 0.0
        self._thread = threading.Thread(target=self._run, name="spool log", daemon=True)
        self._thread.start()

    def append(self, entry: Entry, done: Callable[[Answer], object]) -> None:
        """Accept a request with at least one event. ``done`` is called in another thread when its fate is known.

        Raises FullError at once if there is no space.
        """
        payload = encode(entry)
        with self._changed:
            if self._is_closed:
                raise SurecountError("the spool stops")
            if self._unsent_bytes + self._waiting_bytes + len(payload) > self._max_bytes:
                raise FullError(f"the spool has reached its limit of {self._max_bytes:,} bytes")
            if clock.monotonic() < self._full_until_s:
                raise FullError("the disk is full")
            self._waiting.append(_Waiting(len(entry.events), entry.request, entry.file, payload, done))
            self._waiting_bytes += len(payload)
            self._changed.notify_all()

    @property
    def first(self) -> int:
        """The number of the first event on disk."""
        return self._segments[0].first if self._segments else self.end

    @property
    def size(self) -> int:
        """Size of the segments in bytes."""
        return sum(segment.size for segment in self._segments)

    def _size_of_unsent(self) -> int:
        return sum(segment.size for segment in self._segments if segment.end > self._sent)

    def file_position(self, path: str) -> FilePosition | None:
        """The position up to which the log has a followed file."""
        return self._files.get(path)

    def reader(self, position: int, *, keeps_times: bool = True) -> Reader:
        """Read from an event on."""
        return Reader(self.folder, self.identity, lambda: self._segments, position, keeps_times=keeps_times)

    def forget(self, position: int) -> None:
        """Delete the segments whose events are all before a position. The newest one stays."""
        with self._changed:
            self._sent = position
            gone = [one for one in self._segments[:-1] if one.end <= position]
            self._segments = self._segments[len(gone) :]
            self._unsent_bytes = self._size_of_unsent()
        for segment in gone:
            segment.path.unlink(missing_ok=True)
            self._step("truncated")

    def close(self) -> None:
        """Write what waits, then end. Later requests are refused."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
        self._thread.join()
        self._close_file()
        self.folder.unlock()

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._waiting or self._is_closed)
                waiting, self._waiting, self._waiting_bytes = self._waiting, [], 0
            if not waiting:
                return
            try:
                answers = self._write(waiting)
            except Exception as error:  # noqa: BLE001  # whatever it is, nobody knows what the disk has
                failure = SurecountError(f"{self.folder.path} failed: {error}", "check the disk, then start again")
                with self._changed:
                    self._is_closed = True
                    waiting, self._waiting = waiting + self._waiting, []
                answers = [failure] * len(waiting)
                self._on_failure(failure)
            for one, answer in zip(waiting, answers, strict=True):
                one.done(answer)
            self._step("acknowledged")

    def _write(self, waiting: list[_Waiting]) -> list[Answer]:
        """Write the requests that are new, and sync them. Raises OSError if the disk fails."""
        self._step("before write")
        known = self._keys.known({one.request for one in waiting if one.request})
        new: list[_Waiting] = []
        answers: list[Answer] = []
        for one in waiting:
            is_known = one.request in known
            answers.append("known" if is_known else "accepted")
            if not is_known:
                new.append(one)
                known |= {one.request} - {b""}
        try:
            if new:
                self._write_new(new)
        except FullError as full:
            # A copy of a request in this group is not on disk either.
            self._full_until_s = clock.monotonic() + _LOOK_AGAIN_S
            lost = {one.request for one in new}
            return [full if one.request in lost else "known" for one in waiting]
        return answers

    def _write_new(self, waiting: list[_Waiting]) -> None:
        """Write and sync requests. Raises FullError, after which nothing of them is left, or OSError."""
        if self._file < 0 or self._segments[-1].size >= self._segment_bytes:
            self._begin_segment()
        segment, end, parts = self._segments[-1], self.end, list[bytes]()
        for one in waiting:
            parts.append(build(end, one.count, one.payload, self.identity.secret))
            end += one.count
        data = b"".join(parts)
        try:
            if shutil.disk_usage(self.folder.path).free < RESERVE_BYTES + len(data):
                raise OSError(ENOSPC, f"the disk is nearly full, and the spool leaves {RESERVE_BYTES >> 20} MiB free")
            _write_all(self._file, data)
        except OSError as error:
            os.ftruncate(self._file, segment.size)
            # The file may have its own limit. And a segment is deleted only if a newer one exists.
            if segment.end > segment.first:
                self._close_file()
            raise _full(error) from error
        self._step("written")
        os.fdatasync(self._file)
        self._step("synced")
        self.syncs += 1
        self.requests += len(waiting)
        self._keys.add([one.request for one in waiting if one.request])
        self._files |= {one.file.path: one.file for one in waiting if one.file is not None}
        with self._changed:
            self._segments = (*self._segments[:-1], replace(segment, end=end, size=segment.size + len(data)))
            self._unsent_bytes = self._size_of_unsent()
            self.end = end
            self._changed.notify_all()

    def _begin_segment(self) -> None:
        """Save what only the newest segment tells, and begin another one. Raises FullError if there is no space."""
        path = self.folder.segment(self.end)
        try:
            if self._segments:
                self.folder.save_keys(self._segments[-1].first, self._keys.recent())
            if self._files != self.identity.files:  # as soon as the new file exists, a start reads only that one
                self.folder.save_identity(moved(self.identity, self.identity.newest, self._files))
            file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self._close_file()
            self._file = file
            _write_all(file, (HEAD % (VERSION, self.identity.id)).encode())
            os.fsync(file)
            sync(path.parent)
            self.identity = moved(self.identity, self.end, self._files)
            self.folder.save_identity(self.identity)
        except OSError as error:
            self._close_file()
            raise _full(error) from error
        self._keys.finish()
        with self._changed:
            older = [replace(one, end=max(one.end, self.end)) for one in self._segments[-1:] if one.path != path]
            self._segments = (*self._segments[:-1], *older, Segment(self.end, self.end, path, HEAD_BYTES))

    def _close_file(self) -> None:
        if self._file >= 0:
            os.close(self._file)
            self._file = -1


def _full(error: OSError) -> FullError:
    """The error for a disk that takes no more. Any other error of a disk is raised as it is."""
    if error.errno not in _FULL:
        raise error
    return FullError(f"the disk takes no more events: {error.strerror}")


def _write_all(file: int, data: bytes) -> None:
    """Write all of the data. A disk that becomes full may take a part of it."""
    rest = memoryview(data)
    while rest:
        rest = rest[os.write(file, rest) :]
