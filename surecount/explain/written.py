"""The results, corrections and adjustments of the keys and windows of a question. Pure."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.times import NEVER, parse_rfc3339
from surecount.explain.prefilter import needles_of_outputs
from surecount.explain.records import Question
from surecount.explain.totals import Totals
from surecount.kafka.alignment import Run
from surecount.kafka.needles import sift
from surecount.kafka.reader import offset_of, where

Group = tuple[Key, int]
"""A key, and the start of a window."""
_MALFORMED = (ValueError, TypeError, LookupError, AttributeError, RecursionError)


class Output(NamedTuple):
    """A record of ``results`` or ``corrections``, its place there, and when it was written."""

    topic: str
    partition: int
    offset: int
    written_ms: int
    value: dict[str, Any]


@dataclass
class Written:
    """The outputs of one key and window."""

    results: list[Output] = field(default_factory=list)
    corrections: list[Output] = field(default_factory=list)
    adjustments: list[Output] = field(default_factory=list)

    @property
    def is_closed(self) -> bool:
        """Whether answers have it."""
        return bool(self.results or self.corrections) or any("total" in _about(one) for one in self.adjustments)

    def totals(self, plans: Sequence[AggregatePlan]) -> Totals:
        """The newest ``total`` of an adjustment, merged with the outputs that it does not replace."""
        totals, outputs = Totals(*plans), [*self.results, *self.corrections, *self.adjustments]
        whole = [about for about in map(_about, self.adjustments) if "total" in about]
        if newest := max(whole, key=_number, default=None):
            totals.add_output(newest["total"])
            outputs = [one for one in outputs if _about(one) is not newest and not _is_before(one, newest["as_of"])]
        for output in outputs:
            totals.add_output(output.value)
        # The job's set of values is not that of the adjustment, nor that of a window with another length.
        if len(self.results) > 1 or (newest and not all(map(_about, outputs))):
            totals.inexact |= {name for name in totals.fields if name[0] == "distinct"}
        return totals


def _about(output: Output) -> dict[str, Any]:
    about: dict[str, Any] = output.value.get("adjustment", {})
    return about


def _number(about: dict[str, Any]) -> int:
    return int(about["id"].rpartition("-")[2])


def _is_before(output: Output, as_of: dict[str, list[int]]) -> bool:
    offsets = as_of[output.topic]
    return output.partition < len(offsets) and output.offset < offsets[output.partition]


class Outputs:
    """Collects the outputs that a question asks for.

    ``closed_until`` is the latest end of a window that was seen closed. ``malformed`` names unreadable outputs.
    """

    def __init__(self, question: Question, plans: Sequence[AggregatePlan]) -> None:
        self._question, self._plans = question, plans
        self._needles = needles_of_outputs(question)
        self.groups: dict[Group, Written] = {}
        self.closed_until = NEVER
        self.malformed: list[str] = []

    def take(self, run: Run, topic: str) -> None:
        """Take records of ``results`` or of ``corrections``."""
        self.closed_until = max(self.closed_until, closed_end(run.messages[-1]) or NEVER)
        question = self._question
        for message in sift(run.messages, self._needles):
            key = message.key() or b""
            start = _time(key[key.rfind(b'"start":"') + 9 : -2])
            if start is None or question.begin <= start < question.end:
                try:
                    self._take(message, topic, run.topic_partition[1])
                except _MALFORMED:
                    self.malformed.append(where(message))

    def _take(self, message: Message, topic: str, partition: int) -> None:
        question, value = self._question, json.loads(message.value() or b"")
        start, key = parse_rfc3339(value["start"]), tuple(value["key"].values())
        if start is None:
            raise ValueError
        is_asked = value["aggregate"] == question.aggregate and question.begin <= start < question.end
        if not is_asked or not question.has_key([*value["key"]], key):
            return
        output, alone = Output(topic, partition, offset_of(message), message.timestamp()[1], value), Written()
        kind = "adjustments" if "adjustment" in value else topic
        getattr(alone, kind).append(output)
        alone.totals(self._plans)  # raises now, and not later, if it is malformed
        getattr(self.groups.setdefault((key, start), Written()), kind).append(output)


def closed_end(message: Message) -> int | None:
    """The end of an output's window, if the output shows that the watermark has passed it."""
    try:
        value = json.loads(message.value() or b"")
        return None if "partial" in value or "adjustment" in value else parse_rfc3339(value["end"])
    except _MALFORMED:
        return None


@lru_cache(maxsize=4096)
def _time(text: bytes) -> int | None:
    return parse_rfc3339(text.decode(errors="replace"))
