"""Sort more rows than fit into memory, with temporary files that have no name and so outlive no process."""

from __future__ import annotations

import heapq
import marshal
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from typing import IO, Any, Self

_ROW_BYTES = 300
_RUN_BYTES = 64 << 20
_BLOCKS = 256


class Sorted[R: tuple[Any, ...]]:
    """Tuples of numbers, texts and bytes, whose last member is the large one. It can be read several times."""

    def __init__(self, run_bytes: int = _RUN_BYTES) -> None:
        self._run_bytes = self._room = run_bytes
        self._rows: list[R] = []
        self._runs: list[tuple[IO[bytes], list[int]]] = []
        self._files = ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._files.close()

    def extend(self, rows: Iterable[R]) -> None:
        """Add rows."""
        for row in rows:
            self._rows.append(row)
            self._room -= _ROW_BYTES + len(row[-1])
            if self._room < 0:
                self._spill()

    def __iter__(self) -> Iterator[R]:
        self._rows.sort()
        return heapq.merge(self._rows, *(self._read(*run) for run in self._runs)) if self._runs else iter(self._rows)

    def _spill(self) -> None:
        rows, self._rows, self._room = self._rows, [], self._run_bytes
        rows.sort()
        file, step = self._files.enter_context(tempfile.TemporaryFile()), len(rows) // _BLOCKS + 1  # noqa: SIM115
        self._runs.append((file, [file.write(marshal.dumps(rows[at : at + step])) for at in range(0, len(rows), step)]))

    def _read(self, file: IO[bytes], sizes: list[int]) -> Iterator[R]:
        at = 0
        for size in sizes:
            file.seek(at)
            at += size
            yield from marshal.loads(file.read(size))
