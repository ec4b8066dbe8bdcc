"""Tell the form of a file from its content and name, and read any form as lines with one record each."""

from __future__ import annotations

import io
import json
import re
import shlex
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from itertools import batched, chain, filterfalse, islice
from pathlib import PurePath
from typing import TYPE_CHECKING, BinaryIO

from surecount.errors import SurecountError
from surecount.feed.send import documents, logs, table_blocks, table_layout, unpack
from surecount.feed.send.reading import SAMPLE_BYTES, Format, Reading, UnreadableError
from surecount.feed.send.text_lines import TextLines, with_doubled_quotes

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_LINES_SUFFIXES = (".jsonl", ".ndjson")
_TABLE_SUFFIXES = (".csv", ".tsv", ".tab")
_PACKED_SUFFIXES = (".gz", ".gzip", ".zst", ".zstd", ".bz2", ".xz")
_PARQUET = rb"PAR1[\x00-\x1f]"
_AVRO = b"Obj\x01"
_FOREIGN = (
    (rb"PK\x03\x04", "a zip archive or a spreadsheet", "unpack it, or save the sheet as CSV"),
    (rb"\xd0\xcf\x11\xe0", "an Excel or Word file", "save the sheet as CSV"),
    (rb"(?s).{257}ustar[ \x00]", "a tar archive", "unpack it, and send its files"),
    (rb"ARROW1\x00|ORC[\x00-\x1f]", "an Arrow or ORC file", "convert it to Parquet"),
    (rb"SQLite format 3\x00", "a SQLite database", "export a table as CSV"),
    (rb"%PDF-", "a PDF file", "export its data as CSV"),
    (rb"\x04\x22\x4d\x18", "compressed with LZ4", "unpack it"),
    (rb"version https://git-lfs", "a pointer of Git LFS", "fetch the file itself with `git lfs pull`"),
)
_DECODER = json.JSONDecoder(parse_int=len, parse_float=len)
_ONLY_RETURNS = (
    "it has carriage returns and no line feed, so all of it is one record\n"
    "  → if its lines are records, replace each carriage return with a line feed; if not, give `--format lines`"
)
_JUDGED_LINES = 1_000
_BATCH_BYTES = 256 << 10
_CHECKED_LINES = 128
_RARE_DELIMITERS = " :~^\x01\x1f"


@dataclass(frozen=True)
class Expected:
    """What a pipeline tells about its records: it has its own ``decode`` function, or the path of a field in each."""

    has_decode: bool = False
    field: tuple[str | int, ...] | None = None

    @classmethod
    def of(cls, pipeline: Pipeline) -> Expected:
        """The field is the event time, or else the first that the pipeline needs."""
        data = pipeline.spec()
        # A transform may compute any of these fields.
        paths = [field.place.parts for field in data.fields if field.place.kind == "value" and not data.transform]
        return cls(pipeline.source.decode is not None, paths[0] if paths else None)


@dataclass(frozen=True)
class Form:
    """The form of a file.

    ``description`` is for people. ``convert`` reads the file from its start, and yields one or more whole lines at a
    time. If ``is_plain``, its lines are the file's own bytes.

    Once a table is converted, ``tally`` has the number of its lines of each kind, and ``doubts`` name
    the lines that may be something else. ``warnings`` are about an option that was given. ``utc_column`` has times
    that the format defines as UTC, without an offset. ``assumes_utf8`` is for JSON Lines of no named encoding.
    """

    name: str
    format: Format
    description: str
    convert: Callable[[], Iterator[bytes]]
    is_plain: bool = False
    tally: Counter[str] | None = None
    doubts: Sequence[str] = ()
    warnings: Sequence[str] = ()
    utc_column: str | None = None
    delimiter: str | None = None
    assumes_utf8: bool = False

    def lines(self) -> Iterator[bytes]:
        """Yield a line for each record; blank lines are no records. Raises SurecountError for what cannot be read."""
        with naming(self.name):
            for text in self.convert():
                yield from io.BytesIO(text)

    def texts(self) -> Iterator[bytes]:
        """Yield the same lines, many at a time."""
        parts: list[bytes] = []
        size = 0
        with naming(self.name):
            for text in self.convert():
                if len(text) >= _BATCH_BYTES and parts:  # a join would copy it
                    yield b"".join(parts)
                    parts, size = [], 0
                parts.append(text)
                size += len(text)
                if size >= _BATCH_BYTES:
                    yield b"".join(parts)
                    parts, size = [], 0
        if size:
            yield b"".join(parts)

    def refuse_doubts(self) -> None:
        """Raise SurecountError, with exit code 1, if the lines that were converted have left a doubt."""
        if self.doubts:
            *earlier, last = (f"{self.name}: {doubt}" for doubt in self.doubts)
            message, _, hint = last.partition("\n  → ")
            raise SurecountError("\n".join([*earlier, message]), hint, exit_code=1)

    def checking_encoding(self, lines: Iterable[bytes | None]) -> Iterator[bytes]:
        """Yield all its lines. After the last one, raise SurecountError if they are not the UTF-8 that was assumed."""
        batches = batched(filter(None, lines), _CHECKED_LINES, strict=False)
        return chain.from_iterable(self._checking_batches(batches))

    def _checking_batches(self, batches: Iterable[Sequence[bytes]]) -> Iterator[Sequence[bytes]]:
        with naming(self.name):
            yield from _checking_utf8(batches) if self.assumes_utf8 else batches


@contextmanager
def naming(name: str) -> Iterator[None]:
    """Put the name of an input before the message of an UnreadableError."""
    try:
        yield
    except UnreadableError as error:
        raise SurecountError(f"{name}: {error.message}", error.hint) from error


@contextmanager
def copied(name: str, blocks: Iterable[bytes | None]) -> Iterator[BinaryIO]:
    """Copy blocks to a temporary file, which has no name and so cannot be left behind."""
    with ExitStack() as stack:
        try:
            file = stack.enter_context(tempfile.TemporaryFile())
            file.writelines(block for block in blocks if block)
            file.flush()
        except OSError as error:
            raise SurecountError(
                f"{name} cannot be copied to {tempfile.gettempdir()}: {error.strerror}",
                "set TMPDIR to a folder with more room",
            ) from error
        yield file


def are_plain_lines(head: bytes, reading: Reading, expected: Expected) -> bool:
    """Whether the beginning of a stream shows already that its lines can be sent as they arrive.

    Raises UnreadableError if it shows that the stream needs ``--encoding``.
    """
    is_packed = unpack.compression_of(head) or unpack.encoding_of(head, reading.codec)
    if is_packed or re.match(_PARQUET, head) or head.startswith(_AVRO) or reading.stated_format not in (None, "lines"):
        return False
    if reading.format == "lines" or expected.has_decode:
        return b"\n" in head or len(head) >= SAMPLE_BYTES
    text = head[: head.rfind(b"\n") + 1].decode(errors="replace")
    if _json_format(text, is_whole=False) != "lines":
        return False
    _check_utf8(head)
    # A single line may be a document with the records in it.
    return "\n" in text.strip() or not documents.record_arrays([text], expected.field)


@contextmanager
def detected(file: BinaryIO, name: str, reading: Reading, expected: Expected) -> Iterator[Form]:
    """Tell the form of a file that can be read several times. Raises SurecountError if it is unknown or ambiguous."""
    with ExitStack() as stack:
        with naming(name):
            form = _Detection(file, name, reading, expected).form(stack)
        yield form


class _Detection:
    """The layers of a file, from the outside: compression, encoding, format."""

    def __init__(self, file: BinaryIO, name: str, reading: Reading, expected: Expected) -> None:
        self._file, self._name, self._reading, self._expected = file, name, reading, expected
        path = PurePath(name.lower())
        self._suffix = PurePath(path.stem).suffix if path.suffix in _PACKED_SUFFIXES else path.suffix
        self._compression = unpack.compression_of(next(unpack.blocks(file, None), b""))
        self._head = b""
        for block in self._blocks():
            self._head += block
            if len(self._head) > SAMPLE_BYTES:
                break
        self._is_whole = len(self._head) <= SAMPLE_BYTES
        self._encoding = unpack.encoding_of(self._head, reading.codec)
        self._sample = self._head.decode(self._encoding or "utf-8", "replace").lstrip("\ufeff")

    def _blocks(self) -> Iterator[bytes]:
        return unpack.blocks(self._file, self._compression)

    def _text_blocks(self) -> Iterator[bytes]:
        # Without compression, reading takes no longer than the file's size lets one expect.
        return unpack.without_flood(self._blocks()) if self._compression else self._blocks()

    def _texts(self, errors: str = "strict") -> Iterator[str]:
        return unpack.texts(self._text_blocks(), self._encoding, errors)

    def _as_csv(self, texts: Iterable[str]) -> Iterable[str]:
        return with_doubled_quotes(texts) if self._reading.backslash_quotes else texts

    def form(self, stack: ExitStack) -> Form:
        """Return the form. ``stack`` gets what has to stay open while it is read."""
        stated = self._reading.stated_format
        if stated == "lines":
            return self._lines()
        for magic, what, hint in _FOREIGN:
            if re.match(magic, self._head):
                raise UnreadableError(f"it is {what}", hint)
        if stated == "parquet" or (stated is None and re.match(_PARQUET, self._head)):
            return self._binary("parquet", stack)
        if stated == "avro" or (stated is None and self._head.startswith(_AVRO)):
            return self._binary("avro", stack)
        if not self._sample.strip() or (stated is None and self._expected.has_decode):
            return self._lines()
        is_table = stated == "csv" or self._suffix in _TABLE_SUFFIXES
        found = stated or _json_format(self._sample, is_whole=self._is_whole, is_table=is_table)
        if found in ("lines", "json"):
            return self._json(found)
        return self._table(is_table=is_table) or self._unknown()

    def _made(self, kind: Format, words: list[str], convert: Callable[[], Iterator[bytes]]) -> Form:
        encoding = "a byte order mark" if self._encoding == "utf-8-sig" else (self._encoding or "").upper()
        packing = [word for word in (self._compression, encoding) if word]
        return Form(self._name, kind, ", ".join(words + packing), convert, kind == "lines" and not packing)

    def _lines(self) -> Form:
        assumes_utf8 = self._encoding is None and self._reading.format != "lines" and not self._expected.has_decode
        if assumes_utf8:
            _check_utf8(self._head)
        form = self._made("lines", ["lines"], lambda: unpack.lines(unpack.utf8(self._text_blocks(), self._encoding)))
        form = replace(form, assumes_utf8=assumes_utf8)
        text = self._sample.strip()
        is_one_line = "\r" in text and "\n" not in self._sample
        return replace(form, doubts=[_ONLY_RETURNS]) if is_one_line and self._reading.format is None else form

    def _binary(self, kind: Format, stack: ExitStack) -> Form:
        from surecount.feed.send import avro_files, parquet  # Arrow takes long to import

        if self._expected.has_decode and self._reading.format is None:
            raise UnreadableError(
                f"it is {kind.title()}, but the pipeline's decode function takes lines",
                f"give --format {kind} if the function reads JSON objects",
            )
        file = stack.enter_context(copied(self._name, self._blocks())) if self._compression else self._file
        return self._made(kind, [kind.title()], partial(parquet.texts if kind == "parquet" else avro_files.lines, file))

    def _json(self, found: Format) -> Form:
        each, text = self._reading.each, self._sample.strip()
        is_named_lines = self._suffix in _LINES_SUFFIXES and self._reading.format is None
        may_be_one_object = text.startswith("{") and (found == "json" or ("\n" not in text and not is_named_lines))
        if each is None and may_be_one_object:
            try:
                arrays = documents.record_arrays(self._texts(), self._expected.field)
            except UnreadableError:
                if is_named_lines or found == "lines":
                    return self._lines()
                raise
            if len(arrays) > 1:
                raise UnreadableError(
                    f"it is one JSON document with several arrays of objects: {', '.join(arrays)}",
                    f"name the one with the records, such as --each {shlex.quote(arrays[0])}",
                )
            each = arrays[0] if arrays else None
        if each is None and found == "lines" and (is_named_lines or not self._is_document_among_remarks()):
            return self._lines()
        words = ["JSON" if each is None else f"JSON, the array {each}"]
        return self._made("json", words, lambda: documents.lines(self._texts(), each))

    def _is_document_among_remarks(self) -> bool:
        """Whether the only line of JSON has the records in it. Sent line by line, all of them would be one reject."""
        objects = list(islice(filter(_is_object, map(str.rstrip, self._sample.split("\n"))), 2))
        return len(objects) == 1 and bool(documents.record_arrays(objects, self._expected.field))

    def _whole_lines(self) -> list[str]:
        lines = list(TextLines([self._sample]))
        return lines if self._is_whole or len(lines) == 1 else lines[:-1]

    def _table(self, *, is_table: bool) -> Form | None:
        lines, tally = self._whole_lines(), Counter[str]()
        if directives := logs.recognized(lines, self._reading):
            # A server writes the bytes of a request as they come.
            texts = partial(self._texts, "backslashreplace")
            form = self._made("csv", [directives.description], lambda: logs.lines(texts(), self._reading, tally))
            return replace(form, tally=tally, utc_column=None if directives.has_local_times else logs.JOINED_TIME)
        if not is_table and "\0" in self._sample[:1_000]:
            return None
        layout = self._layout([*self._as_csv(lines)], is_table=is_table)
        if layout is None:
            return None
        words = [f"CSV with {table_layout.DELIMITERS.get(layout.delimiter, repr(layout.delimiter))}"]
        words += [f"the header in line {layout.title + 1:,}"] if layout.title else []
        doubts: list[str] = []
        form = self._made(
            "csv", words, lambda: table_blocks.texts(self._as_csv(self._texts()), layout, self._reading, tally, doubts)
        )
        return replace(form, tally=tally, doubts=doubts, warnings=layout.warnings, delimiter=layout.delimiter)

    def _layout(self, lines: list[str], *, is_table: bool) -> table_layout.Layout | None:
        """Find the layout in the sample. Raises UnreadableError if the sample ends within the header."""
        find = partial(table_layout.find, reading=self._reading, suffix=self._suffix, is_table=is_table)
        *whole, begun = self._as_csv(TextLines([self._sample]))
        if self._is_whole or self._reading.columns or len(begun) < SAMPLE_BYTES // 8:
            return find(lines)
        layout = find(whole) if whole else None
        if layout is not None and len(layout.names) > 1:
            return layout
        if is_table or (not whole and _looks_like_names(begun) and self._suffix not in _LINES_SUFFIXES):
            raise UnreadableError(
                f"its header does not end within its first {SAMPLE_BYTES >> 20} MiB", "export fewer columns"
            )
        return None

    def _unknown(self) -> Form:
        # A first line that is longer than the sample tells nothing about the others.
        if self._suffix in _LINES_SUFFIXES or not (self._is_whole or "\n" in self._sample):
            return self._lines()
        hint = "for other lines, give the pipeline a decode function; --format lines sends them as they are"
        first_lines = self._whole_lines()[:_JUDGED_LINES]
        for delimiter in _RARE_DELIMITERS:
            if _splits_evenly(first_lines, replace(self._reading, delimiter=delimiter)):
                hint = f"if it is a table, give{Reading(delimiter=delimiter)}; {hint}"
                break
        if not table_layout.DELIMITERS.keys().isdisjoint(first_lines[0]):
            hint += "; --format csv names the line that does not fit a table"
        raise UnreadableError(f"it is not JSON, CSV or Parquet; it begins with {self._sample.strip()[:60]!r}", hint)


def _looks_like_names(line: str) -> bool:
    return not table_layout.DELIMITERS.keys().isdisjoint(line[:1_000])


def _check_utf8(head: bytes) -> None:
    for _lines in _checking_utf8([head.split(b"\n")]):
        pass


def _checking_utf8(batches: Iterable[Sequence[bytes]]) -> Iterator[Sequence[bytes]]:
    """Yield JSON Lines, and then refuse them if most of their objects with letters beyond ASCII are not UTF-8.

    Other lines that are not UTF-8 are broken records, and become rejects.
    """
    first_invalid, invalid, valid, before = 0, 0, 0, 0
    for lines in batches:
        yield lines
        beyond_ascii = [*filterfalse(bytes.isascii, lines)]
        if _is_utf8(b"\n".join(beyond_ascii)):
            valid += len(beyond_ascii)
        else:
            for line in beyond_ascii:
                if _is_utf8(line):
                    valid += 1
                elif _is_object(line.decode(errors="replace").rstrip()):
                    first_invalid = first_invalid or before + lines.index(line) + 1
                    invalid += 1
        before += len(lines)
    if invalid > valid:
        hint = f"{unpack.OTHER_ENCODING}; with --encoding utf-8, such lines become rejects"
        raise UnreadableError(f"line {first_invalid:,} is not UTF-8", hint)


def _is_utf8(text: bytes) -> bool:
    try:
        text.decode()
    except UnicodeDecodeError:
        return False
    return True


def _splits_evenly(lines: list[str], reading: Reading) -> bool:
    """Try a delimiter: whether lines are a table with it, or become one once their columns are named."""
    try:
        layout = table_layout.find(lines, reading, "", is_table=True)
    except UnreadableError:
        counts = {line.count(reading.delimiter or "") for line in lines if line.strip()}
        return len(counts) == 1 and 0 not in counts
    if layout is None or len(layout.names) < 2:
        return False
    try:
        has_rows = any([*map(bytes.strip, table_blocks.texts(lines, layout, reading))])
    except UnreadableError:
        return layout.short_rows.has_marker
    return has_rows


def _json_format(text: str, *, is_whole: bool, is_table: bool = False) -> Format | None:
    """Tell JSON Lines, of which some may be broken, from JSON documents and from other text."""
    lines = [line.rstrip() for line in text.lstrip().split("\n", _JUDGED_LINES)[:_JUDGED_LINES] if line.strip()]
    if not lines:
        return None
    if _is_object(lines[0]):
        return "lines"
    has_objects = any(map(_is_object, lines))
    if not lines[0].startswith(("{", "[")):
        return "lines" if has_objects and not is_table else None
    try:
        _, end = _DECODER.raw_decode(text.lstrip())
    except RecursionError:
        return "lines" if has_objects else "json"
    except json.JSONDecodeError as error:
        if documents.is_cut_off(error) and not is_whole:
            return "json"
        # The elements of a broken array end with commas.
        if has_objects and lines[0] != "[" and not any(line.endswith("},") for line in lines):
            return "lines"
        return None if is_table else "json"
    return "lines" if has_objects and end <= len(lines[0]) else "json"


def _is_object(line: str) -> bool:
    try:
        return line.startswith("{") and _DECODER.raw_decode(line)[1] == len(line)
    except (ValueError, RecursionError):
        return False
