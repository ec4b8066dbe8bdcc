"""``PieceGatherer.java``, ``IdSenders.java`` and ``Placement.java``: what precedes a keyed function."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from itertools import groupby
from typing import NamedTuple, Self

from surecount.engine.dedup.id_pieces import WATERMARK
from surecount.udfs.rows import MORE
from surecount.udfs.windows import ENDED, RESTORED, SIGNAL
from tests.simulation.flink.operators import END_OF_TIME, NO_TIME, Attempt, JobFailureError, Operator

SENDER = struct.Struct("<iiq")
_LAST = 1


class Placement(NamedTuple):
    keys: Sequence[int]
    is_even: bool


class GathererState(NamedTuple):
    placement: Placement
    watermark: int


class IdSenders:
    def __init__(self) -> None:
        self.ms = NO_TIME
        self._of_senders: dict[int, int] = {}

    def note(self, piece: bytes) -> None:
        senders, sender, self._of_senders[sender] = SENDER.unpack(piece)
        if len(self._of_senders) == senders and (lowest := min(self._of_senders.values())) != END_OF_TIME:
            self.ms = max(self.ms, lowest)


class PieceGatherer(Operator):
    """Holds pieces until the end of a step, or a snapshot. As the first operator of a task, it combines watermarks."""

    follows_shuffle = True

    def __init__(self, placement: Placement, _most_ms: int) -> None:
        super().__init__()
        self._placement, self._is_of_ids = placement, False
        self._is_of_windows, self._finite_watermark = False, NO_TIME
        self._held: dict[int, list[bytes]] = {}
        self._senders, self._touched = IdSenders(), set()
        self._watermark = self._sent_watermark = self._id_watermark = NO_TIME

    def ofIds(self) -> Self:
        self._is_of_ids = True
        return self

    def closingAt(self, _closing_ms: int) -> Self:
        return self

    def ofWindows(self, _closing: str) -> Self:
        self._is_of_windows = True
        return self

    def open(self, attempt: Attempt, state: GathererState | None) -> None:
        super().open(attempt, state)
        if state is not None and state.placement.is_even != self._placement.is_even:
            raise JobFailureError("SuppressRestartsException: the snapshot has another placement")
        self._of_inputs = dict.fromkeys(self.inputs, NO_TIME)
        """The watermark of each input that is not idle."""
        self._finite_watermark = NO_TIME if state is None else state.watermark
        self._signal_all(RESTORED, self._finite_watermark)

    def _signal_all(self, kind: int, ms: int) -> None:
        for bucket, key in enumerate(self._placement.keys if self._is_of_windows else ()):
            if self.attempt.subtask_of(key) == self.attempt.subtask:
                self._held.setdefault(bucket, []).append(SIGNAL.pack(kind, ms))

    def subtask_for(self, row: tuple[int, bytes]) -> int:
        return self.attempt.subtask_of(self._placement.keys[row[0]])

    def snapshot(self) -> GathererState:
        self.tick()
        return GathererState(self._placement, self._finite_watermark)

    def on_element(self, row: tuple[int, bytes]) -> None:
        bucket, piece = row[0], bytes(row[1])
        if self._is_of_ids and len(piece) == SENDER.size:
            self._senders.note(piece)
            if bucket in self._touched:
                return
            self._touched.add(bucket)
            piece = b""
        if not self._held:
            self._id_watermark = self._senders.ms
        self._held.setdefault(bucket, []).append(piece)

    def tick(self) -> None:
        held, self._held = self._held, {}
        head = WATERMARK.pack(self._id_watermark) if self._is_of_ids else b""
        elements = [
            (self._placement.keys[bucket], head + run) for bucket in sorted(held) for run in _runs(held[bucket])
        ]
        for number, (key, value) in enumerate(elements, 1):
            self.emit((key, value, _LAST if number == len(elements) else MORE))
        self._send_watermark()

    def on_watermark(self, sender: Operator, ms: int) -> None:
        self._of_inputs[sender] = ms
        self._combine_watermarks()

    def on_idle(self, sender: Operator) -> None:
        if self._of_inputs.pop(sender, None) is not None:
            self._combine_watermarks()

    def _combine_watermarks(self) -> None:
        watermark = max(self._watermark, min(self._of_inputs.values(), default=NO_TIME))
        if watermark < END_OF_TIME:
            self._finite_watermark = max(self._finite_watermark, watermark)
        elif self._watermark < END_OF_TIME:
            self._signal_all(ENDED, _newest_seen_ms(self))
        self._watermark = watermark
        if self._watermark == END_OF_TIME or not self._held:
            self.tick()

    def _send_watermark(self) -> None:
        if self._watermark > self._sent_watermark:
            self._sent_watermark = self._watermark
            self.emit_watermark(self._watermark)


def _newest_seen_ms(operator: Operator) -> int:
    """``NewestTime.java``: the newest event time that any operator up to this one has seen."""
    return max([getattr(operator, "newest_seen_ms", NO_TIME), *map(_newest_seen_ms, operator.inputs)])


def _runs(pieces: Sequence[bytes]) -> list[bytes]:
    runs = []
    for are_signals, group in groupby(pieces, lambda piece: len(piece) == 8 or (len(piece) > 8 and piece[7] >= 0x80)):
        run = [*group]
        runs += run if are_signals else [b"".join(run)]
    return runs
