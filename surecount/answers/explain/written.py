"""The results, corrections and adjustments of the keys and windows of a question."""

from __future__ import annotations

import pickle
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.answers.explain.totals import Totals
from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.times import parse_rfc3339
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.needles import sift
from surecount.cluster.kafka.reader import offset_of, where
from surecount.fates.records.events import Question
from surecount.fates.records.prefilter import needles_of_outputs
from surecount.fates.table.database import Database, packed
from surecount.history.outputs.measures import KINDS
from surecount.history.outputs.merging import merge_parsed
from surecount.history.outputs.parsing import UNREADABLE, parse, read_output
from surecount.model.spec import FOREVER, NEVER

Group = tuple[Key, int]
"""A key, and the start of a window."""

_TABLE = """
CREATE TABLE outputs (key BLOB, start_ms BIGINT, kind TEXT, count BIGINT, written_ms BIGINT, output BLOB)
"""


class Output(NamedTuple):
    """A record of ``results`` or ``corrections``, its place there, and when it was written."""

    topic: str
    partition: int
    offset: int
    written_ms: int
    value: dict[str, Any]

    @property
    def kind(self) -> str:
        """The member of :class:`Written` that it belongs to."""
        return "adjustments" if "adjustment" in self.value else self.topic


@dataclass
class Written:
    """The outputs of one key and window."""

    results: list[Output] = field(default_factory=list)
    corrections: list[Output] = field(default_factory=list)
    adjustments: list[Output] = field(default_factory=list)

    @classmethod
    def of(cls, stored: Iterable[bytes]) -> Written:
        """Read the column ``output``."""
        written = cls()
        for output in map(pickle.loads, stored):
            getattr(written, output.kind).append(output)
        return written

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
    """Collects the outputs that a question asks for, in the table ``outputs``.

    ``closed_until`` is the latest end of a window that was seen closed. ``malformed`` names unreadable outputs.
    ``kinds`` has their numbers.
    """

    def __init__(self, database: Database, question: Question, plans: Sequence[AggregatePlan]) -> None:
        self._database, self._question, self._plans = database, question, plans
        database.run(_TABLE)
        self._needles = needles_of_outputs(question)
        self.kinds: Counter[str] = Counter()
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
                    self._add((key, start), Output("corrections", 0, -1, 0, value))

    def corrections(self) -> Iterator[tuple[int, Output]]:
        """The corrections of late records, each after the start of its window."""
        for start, output in self._database.rows("SELECT start_ms, output FROM outputs WHERE kind = 'corrections'"):
            yield start, pickle.loads(output)

    def _add(self, group: Group, output: Output) -> None:
        [key], count = packed([group[0]]), min(max(NEVER, output.value["count"]), FOREVER)
        self._database.append("outputs", [(key, group[1], output.kind, count, output.written_ms, pickle.dumps(output))])
        self.kinds[output.kind] += 1

    def _take(self, message: Message, topic: str, partition: int) -> None:
        question, value = self._question, parse(message.value() or b"")
        start, key = parse_rfc3339(value["start"]), tuple(value["key"].values())
        if start is None:
            raise ValueError
        is_asked = value["aggregate"] == question.aggregate and question.begin <= start < question.end
        if not is_asked or not question.has_key([*value["key"]], key):
            return
        output, alone = Output(topic, partition, offset_of(message), message.timestamp()[1], value), Written()
        getattr(alone, output.kind).append(output)
        alone.totals(self._plans).written()  # raises now, and not later, if it is malformed
        self._add((key, start), output)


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
