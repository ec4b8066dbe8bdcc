"""Join the copies of a job's operators into subtasks, with channels where the job shuffles."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from tests.simulation.flink.operators import Operator


class Channels:
    """Stands in for the subtasks of an operator. An element goes to one of them, and a watermark to all."""

    def __init__(self, receivers: Sequence[Operator]) -> None:
        self._receivers = receivers

    def on_element(self, element: Any) -> None:
        self._receivers[self._receivers[0].subtask_for(element)].on_element(element)

    def on_watermark(self, sender: Operator, ms: int) -> None:
        for receiver in self._receivers:
            receiver.on_watermark(sender, ms)

    def on_idle(self, sender: Operator) -> None:
        for receiver in self._receivers:
            receiver.on_idle(sender)


def joined(copies: Sequence[Sequence[Operator]]) -> list[Operator]:
    """Return the operators of all copies, each after all subtasks of its inputs. So barriers are aligned."""
    operators = []
    for subtasks in zip(*copies, strict=True):
        for operator in subtasks:
            operator.subtasks = subtasks
        if subtasks[0].follows_shuffle:
            _shuffle_to(subtasks)
        operators += subtasks
    return operators


def _shuffle_to(receivers: Sequence[Operator]) -> None:
    channels = Channels(receivers)
    senders = [sender for receiver in receivers for sender in receiver.inputs]
    for receiver in receivers:
        for sender in receiver.inputs:
            sender.redirect(receiver, channels)
        receiver.inputs = senders
