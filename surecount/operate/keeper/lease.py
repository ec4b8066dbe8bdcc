"""Let one process at a time use a folder, on any storage and without comparing clocks.

The holder has created the file with the highest number, and rewrites it every few seconds. Another process creates the
next file if it sees no change for a while. A holder that was only paused or cut off finds that file, and has to end.

On one machine, nobody has to wait: the holder also locks a local folder, which the kernel frees when it dies.
"""

from __future__ import annotations

import fcntl
import json
import os
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import unquote, urlsplit
from uuid import uuid4

from surecount._util import clock
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError

RENEW_S = 2.0
SILENCE_S = 12.0
_LOOK_S = 0.5
_RELEASED = b"{}"
_SUFFIX = ".json"
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class Lease:
    """The lease in a folder. The methods raise SurecountError if the storage cannot be reached."""

    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self._name = ""
        self._lock = _LocalLock(folder)
        self.is_lost = False

    def take(self, on_wait: Callable[[str], object]) -> None:
        """Wait until the lease is free, and take it. ``on_wait`` is told once of each holder."""
        seen, seen_s, told = b"", clock.monotonic(), ""
        while True:
            newest = self._newest()
            content = self._read(newest)
            if content != seen:
                seen, seen_s = content, clock.monotonic()
            if content == _RELEASED or self._lock.proves_death(content) or clock.monotonic() > seen_s + SILENCE_S:
                self._lock.take()
                if self._create(_after(newest)):
                    return
            elif newest != told:
                told = newest
                on_wait(_holder(content))
            self._lock.release()
            clock.sleep(_LOOK_S)

    def sign(self) -> bytes | None:
        """What its holder has last written, which changes every few seconds while that lives. None if it is free."""
        content = self._read(self._newest())
        return None if content == _RELEASED else content

    def renew(self) -> None:
        """Show that this process lives, or set :attr:`is_lost`."""
        if self._newest() > self._name:
            self.is_lost = True
        else:
            self._folder.write(self._name, _sign(self._lock.name))

    def release(self) -> None:
        """Let the next process begin at once."""
        try:
            if not self.is_lost:
                self._folder.write(self._name, _RELEASED)
        finally:
            self._lock.release()

    @contextmanager
    def renewed(self) -> Iterator[None]:
        """Renew the lease in a thread, and release it after the block."""
        ended = threading.Event()

        def keep() -> None:
            while not (clock.wait(ended, RENEW_S) or self.is_lost):
                with suppress(SurecountError):  # without the storage, no job completes a checkpoint either
                    self.renew()

        thread = threading.Thread(target=keep, name="lease", daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join(RENEW_S)
            with suppress(SurecountError):  # it then ends by silence
                self.release()

    def _create(self, name: str) -> bool:
        # A slow process may create a file that a later holder has deleted.
        if not self._folder.create(name, _sign(self._lock.name)) or self._newest() != name:
            return False
        self._name = name
        for other in self._names():
            if other < name:
                self._folder.delete(other)
        return True

    def _read(self, name: str) -> bytes:
        try:
            return self._folder.read(name) if name else _RELEASED
        except SurecountError:
            if name == self._newest():
                raise
            return _sign()  # a new holder has deleted it

    def _newest(self) -> str:
        return max(self._names(), default="")

    def _names(self) -> list[str]:
        return [name for name in self._folder.files() if name.removesuffix(_SUFFIX).isdecimal()]


class _LocalLock:
    """A lock on a local folder. While it is held, ``name`` tells this kernel and this folder from all others."""

    def __init__(self, folder: Folder) -> None:
        address = urlsplit(folder.uri)
        self._path = Path(unquote(address.path)) if address.scheme == "file" else None
        self._file: int | None = None
        self.name: str | None = None

    def take(self) -> None:
        """Take it if that is possible at once."""
        if self._path is None or self.name is not None:
            return
        try:
            self._path.mkdir(parents=True, exist_ok=True)
            self._file = os.open(self._path, os.O_RDONLY)
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            status = os.fstat(self._file)
            # On a network file system, a lock may hold only on this machine, or only through this mount.
            self.name = f"{_BOOT_ID.read_text(encoding='ascii').strip()} {status.st_dev} {status.st_ino}"
        except OSError:
            self.release()

    def proves_death(self, content: bytes) -> bool:
        """Whether the holder that has written ``content`` had this very lock, which is free now."""
        self.take()
        return self.name is not None and json.dumps(self.name).encode() in content

    def release(self) -> None:
        if self._file is not None:
            os.close(self._file)
        self._file = self.name = None


def _after(name: str) -> str:
    return f"{int(name.removesuffix(_SUFFIX) or 0) + 1:09}{_SUFFIX}"


def _sign(lock: str | None = None) -> bytes:
    """A content that differs at each call."""
    return json.dumps({"host": socket.gethostname(), "pid": os.getpid(), "lock": lock, "sign": uuid4().hex}).encode()


def _holder(content: bytes) -> str:
    try:
        found = json.loads(content)
        return f"process {found['pid']} on {found['host']}"
    except (ValueError, KeyError, TypeError):
        return "another process"
