"""The headers of many rejects by columns. Asking each reject for each header would take longer than to decode it."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from typing import Any

import pyarrow as pa
from confluent_kafka import Message

from surecount.fates.records.topics import Source
from surecount.fates.rejects.reading import Reject
from surecount.model.headers import PREFIX
from surecount.model.spec import MAIN_PATHWAY

_TOO_LARGE = 1 << 63
_NAMES = "entry", "job", "offset", "partition", "pathway", "read_at", "reason", "replayed", "size", "timestamp", "topic"
_HEADERS = [PREFIX + name for name in _NAMES]

type _Values = Sequence[bytes | None]


class RejectColumns:
    """Some records of one partition of the rejects topic. A column has what :class:`Reject` says of each."""

    def __init__(self, messages: Sequence[Message], values: Mapping[str, _Values], names: Collection[str]) -> None:
        self.messages, self._values = messages, values
        self.names = names
        """Of the headers that any of them may have."""
        self._texts: dict[str, list[str]] = {}

    @classmethod
    def of(cls, messages: Sequence[Message]) -> RejectColumns:
        """The headers of each record are dropped at once. To keep them all costs more than to read them."""
        names, values = set[str](), list[bytes | None]()
        for message in messages:
            headers: dict[str, Any] = dict(message.headers() or ())
            names.update(headers)
            values += map(headers.get, _HEADERS)
        return cls(messages, {name: values[at :: len(_NAMES)] for at, name in enumerate(_NAMES)}, names)

    def __len__(self) -> int:
        return len(self.messages)

    def only(self, rows: Sequence[int]) -> RejectColumns:
        """Some of them. ``rows`` ascend."""
        if len(rows) == len(self):
            return self
        values = {name: [column[row] for row in rows] for name, column in self._values.items()}
        return RejectColumns([self.messages[row] for row in rows], values, self.names)

    def reject(self, row: int) -> Reject:
        """One of them, for the questions that few need."""
        return Reject.of(self.messages[row])

    def texts(self, name: str) -> list[str]:
        """The header ``surecount.NAME``, or an empty text."""
        if name not in self._texts:
            values = self._values[name]
            decoded = {value: (value or b"").decode("utf-8", "backslashreplace") for value in {*values}}
            is_constant = len(decoded) == 1
            self._texts[name] = (
                [*decoded.values()] * len(values) if is_constant else [*map(decoded.__getitem__, values)]
            )
        return self._texts[name]

    def binary(self, name: str) -> pa.BinaryArray:
        """The header ``surecount.NAME``, for one that differs between most rejects."""
        return pa.array(self._values[name], pa.binary())

    def numbers(self, name: str, default: int) -> list[int]:
        """The header ``surecount.NAME`` as an integer of 0 or more that fits into 64 bits."""
        numbers = [int(value) if value and value.isdigit() else default for value in self._values[name]]
        if max(numbers, default=0) < _TOO_LARGE:
            return numbers
        return [number if number < _TOO_LARGE else default for number in numbers]

    @cached_property
    def offsets(self) -> list[int]:
        """In the rejects topic."""
        return [message.offset() or 0 for message in self.messages]

    @cached_property
    def values(self) -> list[bytes | None]:
        """The values of the rejected records."""
        return [*map(Message.value, self.messages)]

    @cached_property
    def written_ms(self) -> list[int]:
        """When each reject was written."""
        return [message.timestamp()[1] for message in self.messages]

    @cached_property
    def kafka_ms(self) -> list[int]:
        """The Kafka timestamps of the rejected records; -1 for an invalid one."""
        return self.numbers("timestamp", -1)

    @cached_property
    def sources(self) -> list[Source]:
        """The origins that they state, without their offsets."""
        pathways = [pathway or MAIN_PATHWAY for pathway in self.texts("pathway")]
        return [*zip(pathways, self.texts("topic"), self.numbers("partition", 0), strict=True)]

    @cached_property
    def stated_offsets(self) -> list[int]:
        """The offsets of those origins."""
        return self.numbers("offset", 0)

    @cached_property
    def recounts(self) -> list[int | None]:
        """The number of the recount that has written each. None if a job has."""
        return [self.reject(row).recount if entry else None for row, entry in enumerate(self.texts("entry"))]
