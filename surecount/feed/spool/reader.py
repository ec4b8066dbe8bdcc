"""Read events in the order of their numbers, and find what is damaged or missing."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from surecount.feed.spool.events import Entry, Event, decode
from surecount.feed.spool.folder import HEAD_BYTES, Folder, Identity
from surecount.feed.spool.frames import Frame, Hole, frames

MOST_EVENTS = 20_000
MOST_BYTES = 8 << 20
_HEADER_BYTES = 100
"""The memory of an empty header."""


@dataclass(frozen=True)
class Segment:
    """Events ``first`` to ``end`` in the first ``size`` bytes of a file."""

    first: int
    end: int
    path: Path
    size: int


@dataclass(frozen=True)
class Chunk:
    """Events with the numbers from ``first`` on. The oldest was accepted ``at_ms``."""

    first: int
    events: Sequence[Event]
    at_ms: int

    @property
    def end(self) -> int:
        """The number after the last event."""
        return self.first + len(self.events)


@dataclass(frozen=True)
class Lost:
    """Events ``first`` to ``end`` cannot be read."""

    first: int
    end: int
    why: str

    def __str__(self) -> str:
        return f"events {self.first:,} to {self.end - 1:,} cannot be read: {self.why}"


class Reader:
    """Reads from the event ``position`` on. ``segments()`` returns what can be read now, in order.

    Unless it ``keeps_times``, all events have the time of their acceptance.
    """

    def __init__(
        self,
        folder: Folder,
        identity: Identity,
        segments: Callable[[], Sequence[Segment]],
        position: int,
        *,
        keeps_times: bool = True,
    ) -> None:
        self._keeps_times = keeps_times
        self._folder, self._secret, self._segments = folder, identity.secret, segments
        self.position = position
        """The number of the next event."""
        self._first = -1
        """The segment that is open."""
        self._file = -1
        self._offset = 0
        self._frames: Iterator[Frame | Hole] = iter(())
        self._damaged = b""
        self._next: tuple[int, Entry] | None = None
        """Events that are read, but not all returned, and the number of the first one."""

    def close(self) -> None:
        """Close the present file."""
        if self._file >= 0:
            os.close(self._file)
        self._file = self._first = -1

    def read(self, most: int = MOST_EVENTS) -> Chunk | Lost | None:
        """Return the next events, what is lost before them, or None if there is nothing to read."""
        segments = self._segments()
        if not segments or self.position >= segments[-1].end:
            return None
        segment = next((one for one in reversed(segments) if one.first <= self.position), None)
        if segment is None:
            return self._lost(segments[0].first)
        if self._first != segment.first:
            self._open(segment)
        chunk = self._chunk(segment, most)
        if not chunk.events:
            return self._lost(self._next[0] if self._next else segment.end)
        self.position = chunk.end
        return chunk

    def _open(self, segment: Segment) -> None:
        self.close()
        self._first, self._offset = segment.first, HEAD_BYTES
        self._frames, self._damaged, self._next = iter(()), b"", None
        with suppress(FileNotFoundError):
            self._file = os.open(segment.path, os.O_RDONLY)

    def _chunk(self, segment: Segment, most: int) -> Chunk:
        """Gather events up to the limits, the next gap, or the end of the segment. There may be none."""
        events: list[Event] = []
        at_ms = size = 0
        while len(events) < most and size < MOST_BYTES:
            self._next = self._next or self._next_entry(segment)
            end = self.position + len(events)
            if self._next is None or self._next[0] > end:
                break
            first, entry = self._next
            begin, shared = end - first, _shared_bytes(entry.events[0])
            more = entry.events[begin : begin + min(most - len(events), 1 + (MOST_BYTES - size) // max(1, shared))]
            events += more
            size += sum(len(event.value) for event in more) + shared * len(more)
            at_ms = at_ms or entry.at_ms
            if end + len(more) == first + len(entry.events):
                self._next = None
        return Chunk(self.position, events, at_ms)

    def _next_entry(self, segment: Segment) -> tuple[int, Entry] | None:
        """Read on to a frame with events at or after the position, and keep the damaged bytes before it."""
        while self._file >= 0:
            found = next(self._frames, None)
            if found is None:
                if self._offset >= segment.size:
                    break
                self._frames = frames(self._file, self._offset, segment.size, self._secret)
                continue
            self._offset = found.end
            if isinstance(found, Hole):
                self._damaged = os.pread(self._file, found.end - found.start, found.start)
            elif found.after > self.position:
                return found.first, decode(found.payload, keeps_times=self._keeps_times)
        return None

    def _lost(self, end: int) -> Lost:
        why = "a file is missing"
        if self._damaged:
            try:
                why = f"the damaged bytes are in {self._folder.set_aside(f'{self.position:020}.bytes', self._damaged)}"
            except OSError as error:
                why = f"{len(self._damaged):,} bytes are damaged, and cannot be copied: {error.strerror}"
        found = Lost(self.position, end, why)
        self.position, self._damaged = end, b""
        return found


def _shared_bytes(event: Event) -> int:
    """The memory of key and headers. A request names them once, but each of its records gets a copy."""
    headers = sum(len(name) + len(value) + _HEADER_BYTES for name, value in event.headers) if event.headers else 0
    return len(event.key or "") + headers
