"""The interface of a compared program.

A program states the guarantee that its results really have, and is configured as its documentation recommends for this
work.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

import orjson

from benchmarks.peers.work import Work

Result = tuple[int, str, int, int, int, float, tuple[int, ...]]
"""The result of a window and key: number of the aggregate, key, start in ms since 1970, count, sum, float sum or
average, and minimum and maximum or the distinct count, if the work has them."""
EVERYTHING = frozenset({"slots", "event_time", "aggregates", "shape"})
"""The fields of :class:`Work` that cases vary."""
DEFAULTS, SURECOUNTS = "defaults", "surecount's"
"""The settings that a program's Kafka consumers may have."""


@dataclass(frozen=True)
class About:
    """Describes a program.

    - ``guarantee``: ``exactly-once``, ``at-least-once`` or ``none``, for its results.
    - ``reason``: its limits.
    - ``supports``: the fields of :class:`Work` that it supports.
    """

    name: str
    version: str
    guarantee: str
    reason: str = ""
    supports: frozenset[str] = EVERYTHING - {"shape"}


class Running(Protocol):
    """A program at work."""

    def processes(self) -> Iterable[int]:
        """Return the pids of the processes that it has started. Their children are measured, too."""

    def began(self) -> float:
        """Return when its work began, in seconds since 1970."""

    def commit(self) -> None:
        """Ask it to commit its results now, if it has a way to do so. They are all written by then."""

    def check(self) -> None:
        """Raise SurecountError with the end of its log if it has failed."""

    def stop(self) -> None:
        """Stop it, and wait until all its processes have ended. Does nothing if it has ended."""


class Peer(ABC):
    """A program that can be started on given work."""

    @property
    @abstractmethod
    def about(self) -> About:
        """The program's description."""

    def variants(self) -> Mapping[str, Peer]:
        """Return the program with each choice of consumer settings that it has, by the name of that choice."""
        return {DEFAULTS: self}

    def prepare(self) -> None:  # noqa: B027  # nothing, for most
        """Install and build the program in its folder, if it is not up to date."""

    def close(self) -> None:  # noqa: B027  # nothing, for most
        """End what it has kept between runs."""

    def cluster(self) -> Iterable[int]:
        """Return the pids of processes that run before its start, and that do its work. Brokers do not count."""
        return ()

    @abstractmethod
    def start(self, work: Work) -> Running:
        """Start a run. Raises SurecountError if it does not start."""

    def parse(self, value: bytes) -> Result:
        """Parse a record of the results topic. Raises ValueError or KeyError if it is invalid."""
        found = orjson.loads(value)
        return (
            found.get("aggregate", 0),
            found["key"],
            found["start"],
            found["count"],
            found["sum"],
            found.get("seconds", found.get("avg", 0.0)),
            tuple(found[name] for name in ("min", "max", "distinct") if name in found),
        )

    def leftovers(self, work: Work) -> Iterable[str]:  # noqa: ARG002
        """Return the topics that a run creates besides its results topic."""
        return ()
