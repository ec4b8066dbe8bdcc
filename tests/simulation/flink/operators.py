"""What all operators of a job have in common, and the simplest ones. Each object is one subtask."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import TYPE_CHECKING, Any

from surecount.engine.state import placement
from surecount.udfs.rows import LIMIT, REFUSAL
from tests.simulation.flink.metrics import MetricGroup

if TYPE_CHECKING:
    from tests.simulation.world import World

MAIN = "main"
"""The output that is no side output."""
NO_TIME, END_OF_TIME = -(1 << 63), (1 << 63) - 1
_subtask_of = cache(placement.subtask_of)


class JobFailureError(Exception):
    """Something outside of the job makes it fail. Any other exception is a fault of the product, and ends the test."""


class FinalFailureError(JobFailureError):
    """A failure after which Flink does not restart the job."""


@dataclass
class Attempt:
    """What the operators of a subtask share from a start of their job until its next failure.

    ``restored_id`` is that of its snapshot. It ``is_from_origin`` if the job was submitted with that snapshot.
    """

    world: World
    subtask: int = 0
    parallelism: int = 1
    key_groups: int = 1
    restored_id: int | None = None
    is_from_origin: bool = False
    metrics: dict[str, Callable[[], float]] = field(default_factory=dict)

    def subtask_of(self, key: int) -> int:
        """The subtask that has the state of a Flink key, which may be negative."""
        return _subtask_of(key % (1 << 32), self.parallelism, self.key_groups)


class Operator:
    """Passes on all that it gets. An element goes through all operators within one call."""

    name = uid = ""
    follows_shuffle = False
    """If it does, ``subtask_for`` returns the subtask that gets an element."""
    subtasks: Sequence[Any] = ()
    """This operator in all subtasks."""

    def __init__(self) -> None:
        self.inputs: list[Operator] = []
        self._outputs: dict[str, list[Operator]] = {}

    def connect(self, output: str, receiver: Operator) -> None:
        self._outputs.setdefault(output, []).append(receiver)
        receiver.inputs.append(self)

    def redirect(self, receiver: Operator, to: Any) -> None:
        for receivers in self._outputs.values():
            receivers[:] = [to if other is receiver else other for other in receivers]

    def share_of(self, states: Sequence[Any], _attempt: Attempt) -> Any:
        """This subtask's part of what :meth:`snapshot` has returned in all subtasks, at any parallelism."""
        return states[0]

    def open(self, attempt: Attempt, _state: Any) -> None:
        """Begin with a part of a snapshot, or with None."""
        self.attempt, self.world = attempt, attempt.world
        self.metrics = MetricGroup(attempt.metrics, self.name)

    def snapshot(self) -> Any:
        """Return state that nothing changes afterwards. The inputs have taken their snapshots."""

    def close(self) -> None:
        """End, also after a failure."""

    def tick(self) -> None:
        """End a step of the job: time has passed, and bundles end."""

    def on_element(self, element: Any) -> None:
        self.emit(element)

    def on_watermark(self, _sender: Operator, ms: int) -> None:
        self.emit_watermark(ms)

    def on_idle(self, _sender: Operator) -> None:
        """The sender holds no watermark back, until it sends one."""
        self.emit_idle()

    def emit(self, element: Any, output: str = MAIN) -> None:
        for receiver in self._outputs.get(output, ()):
            receiver.on_element(element)

    def emit_watermark(self, ms: int) -> None:
        for receiver in self._outputs.get(MAIN, ()):
            receiver.on_watermark(self, ms)

    def emit_idle(self) -> None:
        for receiver in self._outputs.get(MAIN, ()):
            receiver.on_idle(self)

    def upstream(self, kind: type) -> Any:
        """The nearest operator of a kind in this one's chain."""
        [before] = self.inputs
        return before if isinstance(before, kind) else before.upstream(kind)


class NeverIdle(Operator):
    def on_idle(self, _sender: Operator) -> None:
        pass


class ClosingReporter(Operator):
    """Drops the limits for the watermark. It takes a million open rows to reach one."""

    def __init__(self, _name: str) -> None:
        super().__init__()

    def on_element(self, row: Any) -> None:
        if row[0] != LIMIT:
            self.emit(row)


class SplitBlocks(Operator):
    """Applies a function of ``blocks.py``."""

    def __init__(self, split: Callable[[int, bytes], Iterable[tuple[str, object]]]) -> None:
        super().__init__()
        self._split = split

    def on_element(self, row: Any) -> None:
        if row[0] == REFUSAL:
            raise JobFailureError(f"SuppressRestartsException: {bytes(row[1]).decode()}")
        for output, record in self._split(row[0], bytes(row[1])):
            self.emit(record, output)
