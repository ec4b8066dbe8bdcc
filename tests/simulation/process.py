"""A simulated process, which counts its writes and can be killed between any two."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from tests.simulation.errors import Killed


@dataclass(eq=False)
class Process:
    """A command that runs in ``World.process``. Its first write has the number 1."""

    name: str
    kill_at: int | None = None
    writes: int = 0
    killed: bool = False
    paused_at_ms: int | None = None
    """Since when all its threads stand still, as after SIGSTOP."""
    callbacks: dict[int, list[Callable[[], object]]] = field(default_factory=dict)

    def at_write(self, number: int, callback: Callable[[], object]) -> None:
        """Pause the process before a write, and call ``callback`` outside of it. It may run other processes."""
        self.callbacks.setdefault(number, []).append(callback)

    def kill(self) -> None:
        """From now on each of its client calls, waits and writes raises Killed, without any effect."""
        self.killed = True

    def check_alive(self) -> None:
        if self.killed:
            raise Killed(self.name)
