"""Input read as lines and chunks, from any committed position."""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, BinaryIO

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.errors import SurecountError
from surecount.feed.send import lines
from surecount.feed.send.lines import Chunk, Head, Input, Position, chunks, opened
from tests.support.examples import examples, full_suite_only

LARGEST = 1_000


# Many line ends, blanks and bytes that are not UTF-8.
PIECES = [b"\n", b"\r\n", b"\r", b" ", b"\n\n", b"a", b'{"k":1}', b"\xff", b"\0"]


CONTENT = st.lists(st.sampled_from(PIECES)).map(b"".join)


@pytest.fixture
def pipe() -> Iterator[tuple[Input, BinaryIO]]:
    """An input that waits for more, and the end of the pipe that writes to it."""
    read, write = os.pipe()
    with open(read, "rb", buffering=0) as reader, open(write, "wb", buffering=0) as writer:  # noqa: PTH123
        yield Input("pipe", reader.fileno(), None), writer


def records_of(content: bytes) -> list[bytes]:
    """The expected values, found in another way than by the code: without bytes.split and removesuffix."""
    found, line = [], bytearray()
    for byte in content:
        line.append(byte)
        if byte == 10:
            found.append(bytes(line[: -2 if line[-2:] == b"\r\n" else -1]))
            line.clear()
    found.append(bytes(line))
    return [value for value in found if set(value) - set(b" \t\r\n")]


def cut(source: Input, start: Position, **options: Any) -> list[Chunk]:
    settings = {"key": None, "largest": LARGEST, "stopped": lambda: False, **options}
    return list(chunks(source.lines(settings["largest"] + 1), start, **settings))


def values(found: list[Chunk]) -> list[bytes]:
    return [value for chunk in found for value in chunk.values]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("send")


@settings(max_examples=examples(300), deadline=None)
@given(content=CONTENT, block=st.integers(1, 7), size=st.integers(1, 4))
def test_sending_can_continue_from_every_position(folder: Path, content: bytes, block: int, size: int) -> None:
    file = folder / "input"
    file.write_bytes(content)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(lines, "_BLOCK", block)
        patch.setattr(lines, "_CHUNK_LINES", size)
        with opened(file) as source:
            found = cut(source, Position())
        assert values(found) == records_of(content)
        assert b"".join(text for chunk in found for text in chunk.texts) == content
        assert values(found) == records_of(content), "a transaction that is repeated reads them again"
        assert sum(len(chunk.values) for chunk in found) == len(records_of(content))
        assert all(chunk.line_count <= size for chunk in found)
        for number, chunk in enumerate(found, start=1):
            committed = Position.parse(chunk.end.byte, chunk.end.metadata)
            with opened(file) as source:
                start = source.skip_to(committed, 0)
                assert start == chunk.end
                assert values(cut(source, start)) == values(found[number:])
            rest = folder / "rest"
            rest.write_bytes(content[chunk.start.byte :])
            with opened(rest) as source:
                start = source.skip_to(committed, chunk.start.byte)
                assert (start.byte, start.line) == (chunk.end.byte, chunk.end.line)
                assert values(cut(source, start)) == values(found[number:])


def test_chunks_are_bounded_by_bytes_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lines, "_CHUNK_BYTES", 10)
    monkeypatch.setattr(lines, "_BLOCK", 6)
    file = tmp_path / "input"
    file.write_bytes(b"12345\n" * 5)
    with opened(file) as source:
        found = cut(source, Position())
    assert [chunk.size for chunk in found] == [12, 12, 6]
    assert [(chunk.end.byte, chunk.end.line) for chunk in found] == [(12, 2), (24, 4), (30, 5)]


def waiting(source: Input, stop: Callable[[], bool]) -> Iterator[Chunk]:
    return chunks(source.lines(LARGEST + 1), Position(), key=None, largest=LARGEST, stopped=stop)


@full_suite_only
def test_lines_are_sent_without_waiting_for_more(pipe: tuple[Input, BinaryIO]) -> None:
    source, feed = pipe
    found = waiting(source, lambda: False)
    feed.write(b"one\ntwo\nhalf")
    watchdog = threading.Timer(30, feed.close)  # so that a failure does not wait without end
    watchdog.start()
    assert values([next(found)]) == [b"one", b"two"]
    watchdog.cancel()
    assert not feed.closed
    feed.write(b" done\n")
    feed.close()
    assert values(list(found)) == [b"half done"]


def test_a_stop_still_sends_the_lines_that_were_read(
    pipe: tuple[Input, BinaryIO], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lines, "_CHUNK_S", 3_600.0)
    source, feed = pipe
    feed.write(b"one\ntwo\nhalf")
    answers = iter([False] * 4)
    assert values(list(waiting(source, lambda: next(answers, True)))) == [b"one", b"two"]
    assert not feed.closed


@pytest.mark.parametrize("ending", [b"\n", b"\r\n", b""])
@pytest.mark.parametrize("filler", [b"x", b" "])
def test_sending_stops_before_a_line_that_is_too_large(tmp_path: Path, ending: bytes, filler: bytes) -> None:
    file = tmp_path / "input"
    whole, large = b"x" * LARGEST, filler * (LARGEST + 1)
    file.write_bytes(b"first\n\n" + whole + b"\r\n" + large + ending + b"last\n")
    with opened(file) as source:
        lines = source.lines(LARGEST + 1)
        (found,) = chunks(lines, Position(), key=None, largest=LARGEST, stopped=lambda: False)
        rest = [*found.unsent, *lines]
    assert values([found]) == [b"first", whole]
    assert found.end.line == 3
    assert b"".join(piece for piece in rest if piece) == file.read_bytes()[found.end.byte :]


def test_a_line_without_an_end_is_read_in_pieces(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lines, "_BLOCK", 100)
    file = tmp_path / "input"
    file.write_bytes(b"x" * 100_000)
    with opened(file) as source:
        pieces = list(source.lines(LARGEST))
    assert max(len(piece) for piece in pieces if piece) <= LARGEST + 100
    assert b"".join(piece for piece in pieces if piece) == file.read_bytes()


def test_the_size_of_a_record_includes_its_key(tmp_path: Path) -> None:
    file = tmp_path / "input"
    file.write_bytes(b'{"k":"' + b"x" * 600 + b'"}\n')
    with opened(file) as source:
        (found,) = cut(source, Position(), key=("k",))
    assert found.unsent and not found.values
    with opened(file) as source:
        assert len(values(cut(source, Position()))) == 1


def test_records_without_key_are_sent_and_counted(tmp_path: Path) -> None:
    file = tmp_path / "input"
    file.write_bytes(b'{"k":"a"}\n\nno json\n{"k":1}\n')
    with opened(file) as source:
        (found,) = cut(source, Position(), key=("k",))
    assert found.keys == [b"a", None, b"1"]
    assert (found.without_key, found.blank) == (1, 1)
    with opened(file) as source:
        (found,) = cut(source, Position())
    assert found.without_key == 0


def sent(content: bytes) -> Position:
    return Position().after(content.splitlines(keepends=True))


@pytest.fixture(params=["file", "stream"])
def whole(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Callable[[bytes], Input]]:
    """Creates an input from bytes. A file can skip to a position, a stream has to be read up to it."""
    with ExitStack() as files:

        def make(content: bytes) -> Input:
            path = tmp_path / "whole"
            path.write_bytes(content)
            file = files.enter_context(path.open("rb"))
            return Input("whole", file.fileno(), len(content) if request.param == "file" else None)

        yield make


def test_another_input_is_refused(whole: Callable[[bytes], Input]) -> None:
    known = sent(b"one\ntwo\n")
    with pytest.raises(SurecountError, match="its first 8 bytes are not those that were sent"):
        whole(b"one\nTwo\nthree\n").skip_to(Position.parse(known.byte, known.metadata), 0)


def test_a_shorter_input_is_refused(whole: Callable[[bytes], Input]) -> None:
    with pytest.raises(SurecountError, match="ends before byte 8"):
        whole(b"one\ntwo").skip_to(sent(b"one\ntwo\n"), 0)


def test_only_the_first_64_kib_are_compared(whole: Callable[[bytes], Input]) -> None:
    known = sent(b"0123456\n" * 9_000)
    assert known.head.size == lines.HEAD_BYTES == 65_536
    source = whole(b"0123456\n" * 8_500 + b"7654321\n" * 501)
    assert source.skip_to(known, 0).byte == 72_000
    assert [value for value in source.lines(LARGEST) if value] == [b"7654321\n"]


def test_a_last_line_that_has_grown_is_refused(whole: Callable[[bytes], Input]) -> None:
    with pytest.raises(SurecountError, match=r"line 2 was sent when it ended at byte 7, and has grown"):
        whole(b"one\ntwo!\n").skip_to(sent(b"one\ntwo"), 0)


@pytest.mark.parametrize("more", [b"", b"\n", b"\r\n", b"\nthree\n"])
def test_a_last_line_may_get_its_line_end_later(whole: Callable[[bytes], Input], more: bytes) -> None:
    source = whole(b"one\ntwo" + more)
    assert values(cut(source, source.skip_to(sent(b"one\ntwo"), 0))) == ([b"three"] if b"three" in more else [])


def test_a_rest_file_that_would_leave_a_gap_is_refused(whole: Callable[[bytes], Input]) -> None:
    with pytest.raises(SurecountError, match="only 4 bytes were sent"):
        whole(b"three\n").skip_to(sent(b"one\n"), 8)


def test_a_rest_file_keeps_the_head_of_the_whole_input(whole: Callable[[bytes], Input]) -> None:
    known = Position.parse(4, sent(b"one\n").metadata)
    start = whole(b"two\n").skip_to(known, 4)
    assert start.after([b"two\n"]).head == known.head
    assert known.head == Head(4, Head.of(b"one\n").digest)


def test_positions_that_surecount_did_not_write_are_refused() -> None:
    nothing = Head.of(b"").digest
    # An empty head would fit any input, and a head of a terabyte would be read into memory.
    forged = [
        {"line": line, "head": head, "blake2b": nothing}
        for line, head in ((1, 0), (-1, 7), (1, 8), (8, 7), (1, 1 << 40))
    ]
    for metadata in ("", "[]", "{}", '{"line": 1}', "flink", *map(json.dumps, forged)):
        with pytest.raises(SurecountError, match="was not written by `surecount send`"):
            Position.parse(7, metadata)
