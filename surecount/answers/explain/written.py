"""The results, corrections and adjustments of the keys and windows of a question. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.answers.explain.prefilter import needles_of_outputs
from surecount.answers.explain.records import Question
from surecount.answers.explain.totals import Totals
from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.times import parse_rfc3339
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.needles import sift
from surecount.cluster.kafka.reader import offset_of, where
from surecount.history.outputs.measures import KINDS
from surecount.history.outputs.merging import merge_parsed
from surecount.history.outputs.parsing import UNREADABLE, parse, read_output
from surecount.model.spec import FOREVER, NEVER

Group = tuple[Key, int]
"""A key, and the start of a window."""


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
        """Whether an output shows that its window has ended."""
        abouts = (output.value["adjustment"] for output in self.adjustments)
        return bool(self.results or self.corrections) or any("total" in one and "open" not in one for one in abouts)

    def totals(self, plans: Sequence[AggregatePlan]) -> Totals:
        """The newest ``total`` of an adjustment, merged with the outputs that it does not replace."""
        totals, outputs = Totals(*plans), [*self.results, *self.corrections, *self.adjustments]
        read = [(output.partition, output.offset, read_output(output.value)) for output in outputs]
        decimals = {name for (_, name), of in totals.fields.items() if of.type == "decimal"}
        totals.total = merge_parsed(read, FOREVER, decimals).total
        if len(self.results) > 1:  # the job's set of values is not that of a window with another length
            totals.unsure = {name for name in totals.fields if not KINDS[name[0]].is_mergeable}
        return totals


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
                except UNREADABLE:
                    self.malformed.append(where(message))

    def take_statement(self, lines: Iterable[bytes], entry: str, as_of: dict[str, list[int]]) -> None:
        """Take the rows of a closed period. Each replaces the outputs before ``as_of``, like a recount's total."""
        question, needles = self._question, self._needles
        prefix = b'{"aggregate":"%b",' % question.aggregate.encode()
        for line in lines:
            if line.startswith(prefix) and (
                needles is None or any(needle in line for needle in needles if isinstance(needle, bytes))
            ):
                row = parse(line)
                start, key = parse_rfc3339(row["start"]) or 0, tuple(row["key"].values())
                if question.begin <= start < question.end and question.has_key([*row["key"]], key):
                    about = {"id": entry, "reason": "", "total": row, "as_of": as_of}
                    value = {"count": 0, "sum": {}, "late_by_ms": 0, "adjustment": about}
                    self.groups.setdefault((key, start), Written()).adjustments.append(
                        Output("corrections", 0, -1, 0, value)
                    )

    def _take(self, message: Message, topic: str, partition: int) -> None:
        question, value = self._question, parse(message.value() or b"")
        start, key = parse_rfc3339(value["start"]), tuple(value["key"].values())
        if start is None:
            raise ValueError
        is_asked = value["aggregate"] == question.aggregate and question.begin <= start < question.end
        if not is_asked or not question.has_key([*value["key"]], key):
            return
        output, alone = Output(topic, partition, offset_of(message), message.timestamp()[1], value), Written()
        kind = "adjustments" if "adjustment" in value else topic
        getattr(alone, kind).append(output)
        alone.totals(self._plans).written()  # raises now, and not later, if it is malformed
        getattr(self.groups.setdefault((key, start), Written()), kind).append(output)


def closed_end(message: Message) -> int | None:
    """The end of an output's window, if the output shows that the watermark has passed it."""
    try:
        value = parse(message.value() or b"")
        return None if "partial" in value or "adjustment" in value else parse_rfc3339(value["end"])
    except UNREADABLE:
        return None


@lru_cache(maxsize=4096)
def _time(text: bytes) -> int | None:
    return parse_rfc3339(text.decode(errors="replace"))
