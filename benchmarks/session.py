"""One stack, and its prepared and warmed-up programs, for several measurements."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from pathlib import Path
from types import MappingProxyType

from benchmarks.peers.catalog import PEERS
from benchmarks.peers.ours.released import Released
from benchmarks.peers.peer import Peer
from benchmarks.stage import Stage, borrowed, stage
from surecount.cli.console import err
from surecount.errors import SurecountError

RELEASED = "released"
"""The name of the program in the checkout ``Session.released``."""


class Session:
    """Starts a stack when it is first needed, and keeps it until :meth:`close`.

    - ``running``: the folder of a running stack to use instead, with the slots and settings that it has.
    - ``released``: another checkout, whose surecount is compared, too.
    """

    def __init__(self, running: Path | None = None, released: Path | None = None) -> None:
        self._running, self.released = running, released
        self._open = ExitStack()
        self._stage: Stage | None = None
        self._wanted: tuple[int, dict[str, str]] | None = None
        self._peers: dict[str, Peer] = {}
        self.warm: set[str] = set()
        """The programs that have run on the stack, so that its JVMs have compiled their code."""

    def stage(self, slots: int, settings: Mapping[str, str] = MappingProxyType({})) -> Stage:
        """Return the stack. It is replaced if it has other slots or Flink settings."""
        if self._stage is None or self._wanted != (slots, dict(settings)):
            self.close()
            opening = borrowed(self._running) if self._running else stage(slots, settings)
            self._stage, self._wanted = self._open.enter_context(opening), (slots, dict(settings))
        return self._stage

    def peer(self, name: str) -> Peer:
        """Return a program that is ready to start on the stack that :meth:`stage` returned last."""
        assert self._stage is not None
        if name not in self._peers:
            peer = (
                Released(self._stage, self.released) if self.released and name == RELEASED else PEERS[name](self._stage)
            )
            self._peers[name] = peer
            self._open.callback(peer.close)
            with err.status(f"preparing {name}"):
                peer.prepare()
        return self._peers[name]

    def close(self) -> None:
        """End the programs, and remove the stack."""
        self._stage, self._peers, self.warm = None, {}, set()
        self._open.close()


def check_names(given: Iterable[str], known: Iterable[str]) -> None:
    """Raise SurecountError for an unknown name."""
    if unknown := sorted({*given} - {*known}):
        raise SurecountError(f"unknown name: {unknown[0]}", f"use one of {', '.join(known)}")
