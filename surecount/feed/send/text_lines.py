"""Read a text line by line, and take a block of it in between."""

from __future__ import annotations

import io
import re
from collections import deque
from collections.abc import Iterable, Iterator

from surecount.feed.send.reading import LONGEST, too_long

_IN_QUOTES = re.compile(r'"((?:[^"\\]++|\\.?)*+)("?)', re.DOTALL)


class TextLines:
    """Yields the lines of ``texts``, each with its LF, CRLF or CR. Raises UnreadableError if one is too long.

    ``count`` is the number of lines that are read.
    """

    def __init__(self, texts: Iterable[str]) -> None:
        self._texts = iter(texts)
        self._whole = deque[str]()
        self._begun = ""
        self.count = 0

    def __iter__(self) -> Iterator[str]:
        while self._whole or self._read_more():
            self.count += 1
            yield self._whole.popleft()

    def _read_more(self) -> bool:
        for text in self._texts:
            if "\n" in text or "\r" in text:
                self._split(self._begun + text)
            else:
                self._begun += text
            if self._whole:
                return True
            if len(self._begun) > LONGEST:
                raise too_long(f"line {self.count + 1:,}")
        self._whole.extend(io.StringIO(self._begun, newline=""))
        self._begun = ""
        return bool(self._whole)

    def _split(self, text: str) -> None:
        # The last line may continue, even after a CR.
        self._whole.extend(io.StringIO(text, newline=""))
        self._begun = self._whole.pop() if self._whole else ""

    def take_block(self, size: int) -> str:
        """Take at least ``size`` characters, or all that are left. Call :meth:`put_back` before reading on."""
        parts = [*self._whole, self._begun]
        self._whole.clear()
        missing = size - sum(map(len, parts))
        while missing > 0 and (text := next(self._texts, None)) is not None:
            parts.append(text)
            missing -= len(text)
        return "".join(parts)

    def put_back(self, rest: str, read_lines: int) -> int:
        """Return the rest of a block, after ``read_lines`` of it. Gives the number of its last whole line."""
        self.count += read_lines
        self._split(rest)
        return self.count + len(self._whole)


def with_doubled_quotes(texts: Iterable[str]) -> Iterator[str]:
    """Rewrite a table that has backslashes before the quotes and backslashes within quotes, as ordinary CSV."""
    is_open = False

    def doubled(cell: re.Match[str]) -> str:
        nonlocal is_open
        is_open = not cell[2]
        parts = (part.replace('\\"', '""') for part in cell[1].split("\\\\"))
        return '"' + "\\".join(parts) + cell[2]

    for line in TextLines(texts):
        yield _IN_QUOTES.sub(doubled, f'"{line}')[1:] if is_open else _IN_QUOTES.sub(doubled, line)
