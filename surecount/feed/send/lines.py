"""Split an input into lines, records and chunks, and track the position in it.

Memory is bounded, also for long lines and slow inputs.
"""

from __future__ import annotations

import io
import json
import os
import select
import stat
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from hashlib import blake2b
from itertools import chain, islice, repeat, takewhile
from pathlib import Path

from surecount._util import clock
from surecount._util.versions import version_of
from surecount._util.wording import plural
from surecount.cluster.kafka.line_records import BLANK, key_of, value_of
from surecount.errors import SurecountError
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.send.content import Content, records_of
from surecount.feed.send.reading import LONGEST
from surecount.feed.send.sketch import Sketch

HEAD_BYTES = 64 << 10

_VERSION = 4
"""The version of a position. Version 3 lacks ``sketch``, 2 also ``content``, and 1 also ``converted_from``."""
_BLOCK = 256 << 10
_POLL_S = 0.1
# A chunk is one transaction: small enough to be sent again, large enough to be worth a commit.
_CHUNK_LINES = 20_000
_CHUNK_BYTES = 8 << 20
_CHUNK_S = 1.0


def _digest(data: bytes) -> str:
    return blake2b(data, digest_size=16).hexdigest()


@dataclass(frozen=True)
class Head:
    """Size and hash of the first bytes of an input, to recognise the input when it is resumed.

    ``data`` has the bytes themselves. It is None for a committed head, which does not grow any more.
    """

    size: int
    digest: str
    data: bytes | None = None

    @classmethod
    def of(cls, data: bytes) -> Head:
        return cls(len(data), _digest(data), data)

    def followed_by(self, lines: list[bytes]) -> Head:
        if self.data is None or self.size >= HEAD_BYTES:
            return self
        return Head.of((self.data + b"".join(lines))[:HEAD_BYTES])


@dataclass(frozen=True)
class Position:
    """A position in an input: the number of bytes and lines before it, and the input's head.

    With ``converted_from``, the name of a format, these describe the lines that the input was converted to.
    ``content`` describes the records before it. It is None if a release up to 0.5.0 has begun the input.
    ``sketch`` is a sample of these records. It lacks those that a release up to 0.6.0 has sent.
    """

    byte: int = 0
    line: int = 0
    head: Head = field(default_factory=lambda: Head.of(b""))
    converted_from: str | None = None
    content: Content | None = field(default_factory=Content)
    sketch: Sketch = field(default_factory=Sketch)

    def after(self, lines: list[bytes]) -> Position:
        """Return the position after further lines."""
        byte = self.byte + sum(map(len, lines))
        content, sketch = self.content, self.sketch
        if content is not None:
            records = [*records_of(lines)]
            content, sketch = content.with_records(records), sketch.followed_by(records)
        head = self.head.followed_by(lines)
        return Position(byte, self.line + len(lines), head, self.converted_from, content, sketch)

    @property
    def metadata(self) -> str:
        """The metadata of the committed offset; the offset itself is ``byte``."""
        content = {"version": _VERSION, "line": self.line, "head": self.head.size, "blake2b": self.head.digest}
        records = None if self.content is None else asdict(self.content)
        described = {"converted_from": self.converted_from, "content": records, "sketch": str(self.sketch)}
        return json.dumps(content | described)

    @classmethod
    def parse(cls, byte: int, metadata: str) -> Position:
        """Parse a committed offset and its metadata; raise SurecountError if `surecount send` did not write it."""
        try:
            content = json.loads(metadata)
            version_of(content, _VERSION, f"the committed position {byte}")
            line, head = int(content["line"]), int(content["head"])
            # An empty head would match any input.
            if not (0 <= line <= byte and min(byte, 1) <= head <= min(byte, HEAD_BYTES)):
                raise ValueError(f"{line} lines and a head of {head} bytes")
            records = None if content.get("content") is None else Content.parse(content["content"])
            sketch = Sketch.parse(content.get("sketch", ""))
            return cls(byte, line, Head(head, str(content["blake2b"])), content.get("converted_from"), records, sketch)
        except (ValueError, TypeError, KeyError) as error:
            raise SurecountError(
                f"the committed position {byte} was not written by `surecount send`: {metadata!r}",
                "choose another --id",
            ) from error


class Values:
    """The values of a chunk's records, to be read any number of times.

    Most stay in the text of their lines until they are read. An object for each would cost more than all other work on
    a chunk, since Python gives their memory back after each chunk.
    """

    def __init__(self) -> None:
        self._parts: list[bytes | list[bytes]] = []
        self._count = 0

    def add(self, values: list[bytes]) -> None:
        self._parts.append(values)
        self._count += len(values)

    def add_text(self, text: bytes, lines: int) -> None:
        """Add this many lines, each of which is a value and a line feed."""
        self._parts.append(text)
        self._count += lines

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(map(self._values_of, self._parts))

    @staticmethod
    def _values_of(part: bytes | list[bytes]) -> Iterable[bytes]:
        if isinstance(part, list):
            return part
        return map(bytes.removesuffix, io.BytesIO(part).readlines(), repeat(b"\n"))


class Chunk:
    """Whole lines of an input from ``start`` to ``end``, and the ``values`` and ``keys`` of their records.

    ``keys`` is empty if no field has the key. ``unsent`` are the lines that were read beyond the chunk, which is then
    the last one: the first of them is too large to send, and may be a piece of a line. With ``misfit``, that line is
    whole, but does not fit the pipeline's schema.
    """

    def __init__(self, start: Position) -> None:
        self.start = start
        self.end = start
        self.texts: list[bytes] = []
        """The bytes of its lines, in parts."""
        self.values = Values()
        self.keys: list[bytes | None] = []
        self.unsent: list[bytes] = []
        self.misfit = ""

    def add_lines(self, lines: list[bytes]) -> bytes:
        """Add lines without their values, and return their text."""
        self.end = self.end.after(lines)
        self.texts.append(b"".join(lines))
        return self.texts[-1]

    @property
    def line_count(self) -> int:
        return self.end.line - self.start.line

    @property
    def size(self) -> int:
        """The size of its lines, in bytes."""
        return self.end.byte - self.start.byte

    @property
    def blank(self) -> int:
        """The number of lines that are no records."""
        return self.line_count - len(self.values)

    @property
    def without_key(self) -> int:
        """The number of records that lack the key's field."""
        return self.keys.count(None)

    @property
    def is_full(self) -> bool:
        return self.line_count >= _CHUNK_LINES or self.size >= _CHUNK_BYTES


class Input:
    """A file or standard input, to be read once. ``size`` is None for standard input."""

    def __init__(self, name: str, fd: int, size: int | None) -> None:
        self.name, self.fd, self.size = name, fd, size
        self._peeked = b""

    def peek(self, is_enough: Callable[[bytes], bool], most: int) -> bool:
        """Read ahead until the bytes so far are enough. Return False if the input ends, or passes ``most``, before."""
        while len(self._peeked) <= most and (block := os.read(self.fd, _BLOCK)):
            self._peeked += block
            if is_enough(self._peeked):
                return True
        return False

    def first_records(self, count: int) -> list[bytes]:
        """Read ahead until this many records have arrived, or the input has ended, and return them."""

        def are_there(head: bytes) -> bool:
            *whole, _begun = head.split(b"\n")
            return len([*islice(records_of(whole), count)]) == count

        if not are_there(self._peeked):
            self.peek(are_there, LONGEST)
        return [*islice(records_of(self._peeked.split(b"\n")), count)]

    def _take(self, count: int) -> bytes:
        """Return up to ``count`` bytes; none at the end."""
        if not self._peeked:
            return os.read(self.fd, count)
        taken, self._peeked = self._peeked[:count], self._peeked[count:]
        return taken

    def lines(self, longest: int) -> Iterator[bytes | None]:
        """Yield each line with its line end, and None after the lines that have arrived together.

        A line of more than ``longest`` bytes is yielded in pieces, to bound memory.
        """
        return _with_pauses(batches_of(self.blocks(), longest))

    def blocks(self) -> Iterator[bytes | None]:
        """Yield the bytes that are left, or None when no data came for a moment."""
        while True:
            if not self._peeked and not select.select([self.fd], [], [], _POLL_S)[0]:
                yield None
            elif block := self._take(_BLOCK):
                yield block
            else:
                return

    def skip_to(self, known: Position, starts_at: int) -> Position:
        """Skip to a committed position by its bytes, and return it.

        This input begins at byte ``starts_at`` of the original one. Raise SurecountError if it is not the input that
        was sent.
        """
        ahead = known.byte - starts_at
        if ahead < 0:
            raise SurecountError(
                f"--starts-at {starts_at} leaves a gap: only {known.byte} bytes were sent",
                "give the --starts-at of the message that named this file",
            )
        if self.size is not None and self.size < ahead:
            raise self._shorter(known)
        seen = b""
        if not starts_at:
            seen = self._read(known.head.size, known)
            if Head.of(seen).digest != known.head.digest:
                raise SurecountError(
                    f"{self.name} is a different input: its first {len(seen):,} bytes are not those that were sent",
                    "resume with the input that was sent, or choose another --id",
                )
        last = seen[-1:]
        if ahead > len(seen):
            self._skip(ahead - len(seen) - 1, known)
            last = self._read(1, known)
        if last not in (b"", b"\n"):
            self._peeked = self._peeked or os.read(self.fd, _BLOCK)
            if not (self._peeked or b"\n").startswith((b"\n", b"\r\n")):
                raise SurecountError(
                    f"{self.name}, line {known.line:,} was sent when it ended at byte {known.byte:,}, and has grown",
                    "only the first part of this line was sent; send the lines after it with another --id",
                )
        return known if starts_at else replace(known, head=Head.of(seen))

    def _read(self, count: int, known: Position) -> bytes:
        data = b""
        while len(data) < count:
            block = self._take(count - len(data))
            if not block:
                raise self._shorter(known)
            data += block
        return data

    def _skip(self, count: int, known: Position) -> None:
        if self.size is not None:
            os.lseek(self.fd, count, os.SEEK_CUR)
            return
        while count:
            count -= len(self._read(min(count, _BLOCK), known))

    def _shorter(self, known: Position) -> SurecountError:
        return SurecountError(
            f"{self.name} ends before byte {known.byte:,}, the position up to which it was sent",
            "resume with the whole input that was sent, or choose another --id",
        )


class Converted:
    """The lines that a file of another form is converted to, with the methods of :class:`Input`.

    ``size`` is that of all lines, in bytes.
    """

    def __init__(self, name: str, batches: Iterator[list[bytes]], size: int) -> None:
        self.name, self._lines, self.size = name, _with_pauses(batches), size

    def lines(self, _longest: int) -> Iterator[bytes | None]:
        """Yield the lines that are left. The conversion bounds their length."""
        return self._lines

    def skip_to(self, known: Position, _starts_at: int) -> Position:
        """Convert the lines before a committed position again. Raise SurecountError unless they end there."""
        at = Position(converted_from=known.converted_from, content=None)
        for line in islice(filter(None, self._lines), known.line):
            at = at.after([line])
        head = Head.of((at.head.data or b"")[: known.head.size])
        if (at.byte, at.line, head.digest) != (known.byte, known.line, known.head.digest):
            raise SurecountError(
                f"{self.name} is a different input: "
                f"its first {plural(known.line, 'records are')} not those that were sent",
                "resume with the input that was sent and the same options, or choose another --id",
            )
        return replace(known, head=at.head)


def batches_of(blocks: Iterable[bytes | None], longest: int) -> Iterator[list[bytes]]:
    """Yield the lines that end in each block. Those of more than ``longest`` bytes come in pieces."""
    begun = b""
    for block in blocks:
        if block is None:
            yield []
            continue
        lines = io.BytesIO(begun + block).readlines()
        begun = b""
        if not lines[-1].endswith(b"\n") and len(lines[-1]) <= longest:
            begun = lines.pop()
        yield lines
    if begun:
        yield [begun]


def _with_pauses(batches: Iterable[list[bytes]]) -> Iterator[bytes | None]:
    return chain.from_iterable([*lines, None] for lines in batches)


def lines_after(name: str, lines: Iterator[bytes | None], known: Position) -> Iterator[bytes | None]:
    """Skip the records before a committed position, and return the other lines.

    Raise SurecountError unless they are the records that were sent. Their bytes may differ, such as their line ends.
    """
    sent, arrived, skipped = known.content or Content(), filter(None, lines), 0

    def counted() -> Iterator[bytes]:
        nonlocal skipped
        for line in arrived:
            skipped += 1
            yield line

    if Content().followed_by(islice(records_of(counted()), sent.records)) != sent:
        raise SurecountError(
            f"{name} is a different input: its first {plural(sent.records, 'records are')} not those that were sent",
            "resume with the whole input that was sent and the same options; its last line must not have grown",
        )
    # The position may be behind blank lines, too.
    for line in islice(arrived, max(0, known.line - skipped)):
        if line.strip(BLANK):
            return chain([line], lines)
    return lines


@contextmanager
def opened(file: Path | None) -> Iterator[Input]:
    """Open a file, or standard input for None; raise SurecountError if it cannot be read."""
    if file is None:
        yield Input("standard input", sys.stdin.fileno(), None)
        return
    try:
        fd = os.open(file, os.O_RDONLY)
    except OSError as error:
        raise SurecountError(f"{file}: {error.strerror}") from error
    try:
        found = os.fstat(fd)
        if stat.S_ISDIR(found.st_mode):
            raise SurecountError(f"{file} is not a regular file, but a folder", "name a file in it")
        if not stat.S_ISREG(found.st_mode):
            raise SurecountError(f"{file} is not a regular file", "pipe it into standard input, with - for FILE")
        yield Input(str(file), fd, found.st_size)
    finally:
        os.close(fd)


def chunks(
    lines: Iterator[bytes | None],
    start: Position,
    *,
    key: tuple[str, ...] | None,
    largest: int,
    stopped: Callable[[], bool],
    encode: Callable[[bytes], bytes] | None = None,
) -> Iterator[Chunk]:
    """Group lines into chunks that are full or about a second old, until the input ends or ``stopped()`` is true.

    ``key`` is the path of the JSON field with the record's key. A record of more than ``largest`` bytes ends the last
    chunk, and so does one that ``encode`` refuses. The time and the size are checked at each None among the lines.
    """
    chunk = Chunk(start)
    due = 0.0
    for first in lines:
        if first is not None:
            if not chunk.line_count:
                due = clock.monotonic() + _CHUNK_S
            room = _CHUNK_LINES - chunk.line_count - 1
            arrived = [first, *filter(None, takewhile(bool, islice(lines, room)))]
            if key is None and encode is None and max(map(len, arrived)) <= largest:
                _add_as_they_are(chunk, arrived)
            else:
                _add_one_by_one(chunk, arrived, key, largest, encode)
            if chunk.unsent:
                yield chunk
                return
        is_stopped = stopped()
        if chunk.line_count and (chunk.is_full or is_stopped or clock.monotonic() >= due):
            yield chunk
            chunk = Chunk(chunk.end)
            is_stopped = stopped()
        if is_stopped:
            return
    if chunk.line_count:
        yield chunk


def _add_as_they_are(chunk: Chunk, lines: list[bytes]) -> None:
    """Add lines that need no key, no encoding and no check of their size."""
    text = chunk.add_lines(lines)
    has_blank_lines = any(map(bytes.isspace, lines))
    if not has_blank_lines and b"\r" not in text:
        chunk.values.add_text(text, len(lines))
        return
    values = [*map(bytes.removesuffix, lines, repeat(b"\n"))]
    if has_blank_lines:
        values = [value for value in values if value.strip(BLANK)]
    values = [*map(bytes.removesuffix, values, repeat(b"\r"))]
    if lines[-1].endswith(b"\r") and lines[-1].strip(BLANK):
        values[-1] = lines[-1]  # at the end of the input, it is no line end
    chunk.values.add(values)


def _add_one_by_one(
    chunk: Chunk, lines: list[bytes], key: tuple[str, ...] | None, largest: int, encode: Callable[[bytes], bytes] | None
) -> None:
    """Add lines, up to the first one that cannot be sent."""
    values = []
    for at, line in enumerate(lines):
        value = value_of(line)
        found = key_of(value, key) if key else None
        is_blank = not value.strip(BLANK)
        try:
            value = value if encode is None or is_blank or len(value) > largest else encode(value)
        except MisfitError as error:
            chunk.misfit = error.message
        # Before the check for blank lines, since this may be a piece of a line.
        if chunk.misfit or len(value) + len(found or b"") > largest:
            chunk.unsent = lines[at:]
            break
        if not is_blank:
            values.append(value)
            if key is not None:
                chunk.keys.append(found)
    chunk.add_lines(lines[: len(lines) - len(chunk.unsent)])
    chunk.values.add(values)
