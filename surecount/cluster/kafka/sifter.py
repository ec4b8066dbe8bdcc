"""Sift ranges of offsets in a second process, since the client holds Python's lock while it makes messages.

The process only saves time. At any problem it ends, and the caller reads the ranges itself and learns the cause.
Questions and answers are pickled, on its standard input and output. So no secret is among its arguments.
"""

from __future__ import annotations

import gc
import os
import pickle
import select
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import IO, Any, NoReturn, cast

from confluent_kafka import Message

from surecount._util import clock
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.needles import Needle, sift
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import RangeCursor, read_ranges

Turns = Sequence[Mapping[TopicPartition, tuple[int, int]]]
"""Ranges that are read one after the other."""

_PATIENCE_S = 10.0
_POLL_S = 0.05
_MOST_BYTES = 16 << 20
"""Of an answer. If more records pass, sifting is the smaller part of the work."""
_RECORD_BYTES = 500


class Sifter:
    """A process with a consumer of these properties. It starts at once. Close it at the end."""

    def __init__(self, properties: Mapping[str, Any]) -> None:
        self.process: subprocess.Popen[bytes] | None = None
        self._is_asked = False
        with suppress(OSError):
            self.process = subprocess.Popen(
                [sys.executable, "-P", "-m", __name__], env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
            )  # fmt: skip
        self._send(properties)

    def ask(self, turns: Turns, needles: frozenset[Needle]) -> None:
        """Begin to sift some ranges."""
        if self._is_asked:  # the caller has failed meanwhile, and would get the answer to its earlier question
            self.close()
        self._is_asked = True
        self._send((turns, needles))

    def answer(self, on_poll: Callable[[], object]) -> list[Run] | None:
        """Wait for the records that have a needle. None if the process has ended, or takes too long."""
        deadline = clock.monotonic() + _PATIENCE_S
        while self.process and (answers := self.process.stdout) and clock.monotonic() < deadline:
            if _is_readable(answers, _POLL_S):
                try:
                    found = pickle.load(answers)
                except (EOFError, pickle.UnpicklingError):
                    break
                self._is_asked = False
                return [Run(one, cast(list[Message], [_Copy(one, *row) for row in rows])) for one, rows in found]
            on_poll()
        self.close()
        return None

    def _send(self, content: object) -> None:
        if self.process and (questions := self.process.stdin):
            try:
                pickle.dump(content, questions)
                questions.flush()
            except OSError:
                self.close()

    def close(self) -> None:
        """End the process."""
        if (process := self.process) is not None:
            self.process = None
            with suppress(OSError), process:
                process.kill()


class _Copy:
    """What a :class:`Message` tells. The client's own constructor is meant for tests only."""

    __slots__ = ("_headers", "_key", "_offset", "_partition", "_timestamp", "_value")

    def __init__(self, partition: TopicPartition, offset: int, timestamp: Any, key: Any, value: Any, headers: Any):
        self._partition, self._offset, self._timestamp = partition, offset, timestamp
        self._key, self._value, self._headers = key, value, headers

    def topic(self) -> str:
        return self._partition[0]

    def partition(self) -> int:
        return self._partition[1]

    def offset(self) -> int:
        return self._offset

    def timestamp(self) -> Any:
        return self._timestamp

    def key(self) -> Any:
        return self._key

    def value(self) -> Any:
        return self._value

    def headers(self) -> Any:
        return self._headers


def _is_readable(pipe: IO[bytes], timeout_s: float) -> bool:
    waiting = select.poll()
    waiting.register(pipe, select.POLLIN)
    return bool(waiting.poll(timeout_s * 1_000))


def _give_up(*_: object) -> NoReturn:
    os._exit(1)


def _check_caller(_cursor: RangeCursor) -> None:
    if _is_readable(sys.stdin.buffer, 0):  # it asks nothing meanwhile, so it is gone
        _give_up()


def _sifted(consumer: Consumer, turns: Turns, needles: frozenset[Needle]) -> list[tuple[TopicPartition, list[Any]]]:
    found: dict[TopicPartition, list[Any]] = {}
    size = 0
    for ranges in turns:
        for run in read_ranges(consumer, ranges, _check_caller, _give_up):
            for one in sift(run.messages, needles):
                row = one.offset(), one.timestamp(), one.key(), one.value(), one.headers()
                found.setdefault(run.topic_partition, []).append(row)
                if (size := size + len(one) + _RECORD_BYTES) > _MOST_BYTES:
                    _give_up()
    return [*found.items()]


def main() -> None:
    """Answer questions until standard input ends."""
    gc.disable()  # records make no cycles
    questions, answers = sys.stdin.buffer, sys.stdout.buffer
    try:
        consumer = clients.consumer(pickle.load(questions))
        while True:
            pickle.dump(_sifted(consumer, *pickle.load(questions)), answers)
            answers.flush()
    finally:
        _give_up()


if __name__ == "__main__":
    main()
