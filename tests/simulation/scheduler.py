"""Virtual time, and threads that run one at a time and hand over only when they wait.

Each thread is a greenlet. The test's own thread runs the others, and moves the time, whenever it waits.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from math import inf

from greenlet import greenlet

from tests.simulation.errors import Killed, Unsupported
from tests.simulation.process import Process

# Jobs finish their work in the first steps of a long wait, and react to time-outs in the last ones.
_FIRST_STEPS_MS = (1_000, 10_000, 100_000)
_LAST_STEPS_MS = (10_000, 1_000, 0)
_FOREVER_MS = 3_600_000


def never() -> bool:
    return False


@dataclass(eq=False)
class Task:
    """A thread. It continues when ``until`` returns true, or at ``wake_ms``."""

    stack: greenlet
    process: Process | None
    until: Callable[[], object] = never
    wake_ms: float = 0

    @property
    def is_paused(self) -> bool:
        return self.process is not None and self.process.paused_at_ms is not None

    @property
    def is_killed(self) -> bool:
        return self.process is not None and self.process.killed


class Scheduler:
    """Owns the time. ``step`` is called whenever a wait has moved it."""

    def __init__(self, now_ms: int, step: Callable[[], None]) -> None:
        self.now_ms = now_ms
        self._step = step
        self.current = self._main = Task(greenlet.getcurrent(), None)
        self._others: list[Task] = []

    def start(self, work: Callable[[], object]) -> Task:
        """Start a thread in the present process. It begins at the next wait."""

        def run() -> None:
            with suppress(Killed):
                work()

        self._others.append(task := Task(greenlet(run, self._main.stack), self.current.process))
        return task

    def end_threads(self, process: Process | None = None) -> None:
        """End the threads that a process has left, or all threads."""
        for task in [task for task in self._others if process in (None, task.process) and task is not self.current]:
            self._others.remove(task)
            task.process = Process("a thread of an ended process", killed=True)
            caller, self.current = self.current, task
            task.stack.parent = caller.stack
            with suppress(Killed):
                task.stack.throw(Killed)
            self.current = caller

    def wait(self, ms: float, until: Callable[[], object] = never, *, jumps: bool = False) -> bool:
        """Let others run for ``ms``, which may be infinite, or until a condition holds. Returns whether it does.

        If it ``jumps``, other threads wake only at the few steps of this wait, however short their own waits are.
        """
        task = self.current
        if not task.is_killed:
            task.until, task.wake_ms = until, self.now_ms + ms
            if task is self._main:
                self._run_others(jumps)
            else:
                self._main.stack.switch()
        if task.process is not None:
            task.process.check_alive()
        return bool(until())

    def _is_due(self, task: Task) -> bool:
        return not task.is_paused and (task.wake_ms <= self.now_ms or task.is_killed or bool(task.until()))

    def _run_others(self, jumps: bool) -> None:
        main, began_ms = self._main, self.now_ms
        while True:
            has_run = self._run_due()
            if self._is_due(main):
                return
            if has_run and any(map(self._is_due, self._others)):
                continue
            if main.wake_ms == inf and not main.is_paused and self.now_ms - began_ms > _FOREVER_MS:
                raise Unsupported("a wait without a time-out has not ended in an hour")
            waiting = [main] if jumps else [task for task in (main, *self._others) if not task.is_paused]
            self.now_ms = self._next_step_ms(began_ms, min(task.wake_ms for task in waiting))
            self._step()

    def _run_due(self) -> bool:
        has_run = False
        for task in [*self._others]:
            if task in self._others and self._is_due(task):
                self.current, has_run = task, True
                try:
                    task.stack.switch()
                finally:
                    self.current = self._main
                    if task.stack.dead:
                        self._others.remove(task)
        return has_run

    def _next_step_ms(self, began_ms: int, end_ms: float) -> int:
        if end_ms == inf:
            return self.now_ms + _FIRST_STEPS_MS[1]
        steps = [began_ms + ms for ms in _FIRST_STEPS_MS]
        steps += [end_ms - ms for ms in _LAST_STEPS_MS if end_ms - ms > steps[-1]]
        return int(min([end_ms, *(step for step in steps if step > self.now_ms)]))
