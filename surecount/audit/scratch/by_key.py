"""Collect what belongs to each key, of more keys than fit into memory. The rest waits in a temporary file."""

from __future__ import annotations

import os
import pickle
from collections.abc import Callable, Hashable, Iterator
from typing import IO, Protocol, Self

from surecount.audit.scratch.spill import writing

_PARTS = 256


class Joinable(Protocol):
    """What is collected for one key."""

    def join(self, other: Self) -> None:
        """Add all that a later one has."""


class ByKey[K: Hashable, V: Joinable]:
    """Holds about ``most`` items, and then a 256th of the keys at a time. Its methods raise SurecountError.

    A given ``file`` must be private. Others may append to it, too.
    """

    def __init__(self, new: Callable[[], V], most: int, file: IO[bytes] | None = None) -> None:
        self._new = new
        self._most = most
        self._file = file
        self._held: dict[K, V] = {}
        self._items = 0
        self._positions: dict[int, list[int]] = {}
        """Where each part is in the file."""

    def close(self) -> None:
        """Delete the file."""
        if self._file is not None:
            self._file.close()

    def of(self, window: K, size: int = 1) -> V:
        """What to add ``size`` items of a key to, at once."""
        if self._items >= self._most:
            self._store()
        self._items += size
        if (collected := self._held.get(window)) is None:
            collected = self._held[window] = self._new()
        return collected

    def __iter__(self) -> Iterator[tuple[K, V]]:
        if not self._positions:
            yield from self._held.items()
            return
        self._store()
        for positions in self._positions.values():
            yield from self._part(positions).items()

    def _part(self, positions: list[int]) -> dict[K, V]:
        assert self._file is not None
        joined: dict[K, V] = {}
        for position in positions:
            self._file.seek(position)
            # The file has no name, and only this process has written it.
            for key, collected in pickle.load(self._file):
                if (known := joined.setdefault(key, collected)) is not collected:
                    known.join(collected)
        return joined

    def _store(self) -> None:
        parts: dict[int, list[tuple[K, V]]] = {}
        for pair in self._held.items():
            parts.setdefault(hash(pair[0]) % _PARTS, []).append(pair)
        with writing(self._file) as file:
            self._file = file
            file.seek(0, os.SEEK_END)
            for number, pairs in parts.items():
                self._positions.setdefault(number, []).append(file.tell())
                pickle.dump(pairs, file)
        self._held = {}
        self._items = 0
