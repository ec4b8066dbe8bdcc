"""Take compression and text encoding off a file, block by block."""

from __future__ import annotations

import bz2
import codecs
import gzip
import io
import lzma
import re
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any, BinaryIO

from surecount._util import text_files
from surecount.feed.send.reading import LONGEST, UnreadableError, too_long

_BLOCK = 256 << 10
_MOST_EMPTY_LINES = 1_100_000
"""A spreadsheet may save all of its 1,048,576 rows."""
_EMPTY_PER_LINE = 10
_IN_EMPTY_LINES = b' \t\0,;|"'


def _zstd(file: BinaryIO) -> Any:
    # Not zstandard's reader, which takes a truncated file for a whole one.
    import pyarrow as pa

    return pa.CompressedInputStream(pa.PythonFile(_LeftOpen(file), "r"), "zstd")


class _LeftOpen:
    """A file for Arrow, which closes what it is given."""

    closed = False

    def __init__(self, file: BinaryIO) -> None:
        self.read = file.read

    def close(self) -> None:
        """Leave the file open."""


_COMPRESSIONS: dict[str, tuple[bytes, Callable[[BinaryIO], Any]]] = {
    "gzip": (rb"\x1f\x8b", lambda file: gzip.GzipFile(fileobj=file, mode="rb")),
    "zstd": (rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18", _zstd),
    "bzip2": (rb"BZh[1-9]1AY&SY", bz2.BZ2File),
    "xz": (rb"\xfd7zXZ\x00", lzma.LZMAFile),
}
OTHER_ENCODING = "if the whole file has another encoding, name it, such as --encoding cp1252"


def compression_of(head: bytes) -> str | None:
    """Return the name of the compression of a file that begins with ``head``."""
    return next((name for name, (magic, _) in _COMPRESSIONS.items() if re.match(magic, head)), None)


def encoding_of(head: bytes, named: str | None) -> str | None:
    """Return the codec of a byte order mark, or else the ``named`` one. Raises UnreadableError."""
    try:
        return text_files.encoding_of(head, named)
    except UnicodeError as error:
        raise UnreadableError(str(error), "name its encoding and byte order, such as --encoding utf-16-le") from error


def without_flood(content: Iterable[bytes]) -> Iterator[bytes]:
    """Yield decompressed text. Raises UnreadableError if it has so many empty lines that reading would run on."""
    empty = filled = 0
    for block in content:
        lines = block.translate(None, _IN_EMPTY_LINES).splitlines()
        empty += (count := lines.count(b""))
        filled += len(lines) - count
        if empty > _MOST_EMPTY_LINES + _EMPTY_PER_LINE * filled:
            raise UnreadableError(
                f"it has over {_MOST_EMPTY_LINES:,} empty lines, and over {_EMPTY_PER_LINE} for each other line",
                "unpack it, and remove them",
            )
        yield block


def blocks(file: BinaryIO, compression: str | None) -> Iterator[bytes]:
    """Yield the content of a file from its start, decompressed. Raises UnreadableError if it is damaged."""
    try:
        file.seek(0)
        content = _COMPRESSIONS[compression][1](file) if compression else file
        while block := content.read(_BLOCK):
            yield block
    except (OSError, EOFError, zlib.error, lzma.LZMAError) as error:
        if compression is None:
            raise UnreadableError(str(error)) from error
        message = f"its {compression} data is damaged or incomplete: {error}"
        raise UnreadableError(message, "copy or download the file again") from error


def texts(content: Iterable[bytes], encoding: str | None, errors: str = "strict") -> Iterator[str]:
    """Decode blocks, and drop a byte order mark. Raises UnreadableError with the line that has invalid bytes."""
    name = (encoding or "utf-8").removesuffix("-sig")
    decoder, line, is_first = codecs.getincrementaldecoder(name)(errors), 1, True
    try:
        for block in content:
            text = decoder.decode(block)
            # In UTF-8, deleting the line feeds is four times as fast as counting them.
            line += len(block) - len(block.replace(b"\n", b"")) if name == "utf-8" else text.count("\n")
            yield text.lstrip("\ufeff") if is_first else text
            is_first = is_first and not text
        yield decoder.decode(b"", final=True)
    except UnicodeError as error:
        what = str(error)
        if isinstance(error, UnicodeDecodeError):
            line += error.object.count(b"\n", 0, error.start)
            what = f"it has the byte 0x{error.object[error.start]:02x}"
        hint = f"{OTHER_ENCODING}; otherwise correct this line"
        raise UnreadableError(f"line {line:,} is not {name.upper()}: {what}", hint) from error


def utf8(content: Iterable[bytes], encoding: str | None) -> Iterator[bytes]:
    """Convert blocks to UTF-8 without a byte order mark. UTF-8 is not validated: a broken line becomes a reject."""
    if encoding in (None, "utf-8", "utf-8-sig"):
        for number, block in enumerate(content):
            yield block if number else block.removeprefix(codecs.BOM_UTF8)
    else:
        yield from (text.encode(errors="surrogatepass") for text in texts(content, encoding))


def lines(content: Iterable[bytes]) -> Iterator[bytes]:
    """Split blocks into lines, all with a line end. Raises UnreadableError for a line that is too long."""
    begun, count = b"", 0
    for block in content:
        if end := block.rfind(b"\n") + 1:
            whole = io.BytesIO(begun + block[:end]).readlines()
            begun, count = b"", count + len(whole)
            yield from whole
        begun += block[end:]
        if len(begun) > LONGEST:
            raise too_long(f"line {count + 1:,}")
    if begun:
        yield begun + b"\n"
