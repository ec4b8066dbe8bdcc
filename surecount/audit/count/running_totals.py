"""Prove the newest running totals against the count of the open windows.

A total is the state of its window at some moment before the checkpoint. So it has a part of the records that the audit
has counted. If it has as many, it has the same ones, and must agree in every measure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from functools import lru_cache
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from confluent_kafka import Message

from surecount.audit.books.differences import Difference, Differences
from surecount.audit.books.running_books import RunningBooks
from surecount.audit.count.running_count import RunningCount
from surecount.audit.count.verdicts import window_differences
from surecount.audit.records.times import parse_rfc3339
from surecount.audit.subtotals.subtotal import Rows
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import where
from surecount.history.log import KafkaLog, Offsets
from surecount.history.partitions import between

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_TAIL = re.compile(rb',"open":true,"as_of":"([^"]+)"\}\Z')
_BEFORE_END = b',"end":"'
_AT_ONCE = 20_000
_FOREIGN = "it is no running total; to remove it, write its key to that topic without a value"


class _Total(NamedTuple):
    """A running total, with the value that its result would have."""

    as_of_ms: int
    value: bytes
    message: Message


def topic_to_prove(pipeline: Pipeline) -> tuple[str | None, list[str]]:
    """The topic of running totals; or None, and a note if there is none. Raises SurecountError, such as DeniedError."""
    if not pipeline.has_running:
        return None, []
    topic = pipeline.running_topic
    if topics.existing(pipeline.kafka, [topic]):
        with closing(KafkaLog(pipeline.kafka)) as log:
            log.sample(log.bounds(topics.offsets(pipeline.kafka, [topic])))  # raises without the right to read
        return topic, []
    return None, [f"running totals are not checked: there is no topic {topic}"]


def prove(pipeline: Pipeline, count: RunningCount, ends: Offsets, timeout_s: float) -> tuple[RunningBooks, Differences]:
    """Compare the totals before ``ends`` with a count that is judged at their checkpoint. Raises SurecountError."""
    books, differences = RunningBooks(), Differences()
    log = KafkaLog(pipeline.kafka, timeout_s=timeout_s)
    # A start writes all open keys again. Earlier totals may be of other rules.
    newest = _newest(log, ends, count.versions[-1].began_ms or 0, differences)
    rows: dict[int, list[Rows]] = {}
    while part := [*islice(newest, _AT_ONCE)]:
        keys = [(total.message.key() or b"").rpartition(_BEFORE_END)[0] + b"}" for total in part]
        messages = [total.message for total in part]
        found, wrong = count.read_totals(keys, [total.value for total in part], messages)
        for index, its in found:
            rows.setdefault(index, []).append(its)
        for row, detail in wrong.items():
            differences.add(Difference("malformed", detail, where(messages[row])))
    names = {aggregate.name for aggregate in pipeline.aggregate if aggregate.running}
    for plan, its_books, verdict in count.judge_totals(names, rows):
        books += its_books
        for difference in window_differences(plan, verdict, is_whole=True):
            detail = f"its running total: {difference.detail}"
            differences.add(replace(difference, kind="running_differs", detail=detail))
        differences.count += len(verdict.uneven) - len(verdict.named)
    return books, differences


def _newest(log: KafkaLog, ends: Offsets, since_ms: int, differences: Differences) -> Iterator[_Total]:
    """The total of each key with the latest ``as_of``. A key changes its partition if the topic gets more."""
    newest: dict[bytes | None, _Total] = {}
    foreign: dict[bytes | None, str] = {}
    for message in log.messages(between(log.begins(ends), ends)):
        foreign.pop(message.key(), None)
        if (value := message.value()) is None:
            newest.pop(message.key(), None)
            continue
        tail = _TAIL.search(value, max(0, len(value) - 64))
        if tail is None or (as_of_ms := _time_of(tail[1])) is None:
            foreign[message.key()] = where(message)
        elif as_of_ms >= (known.as_of_ms if (known := newest.get(message.key())) else since_ms):
            newest[message.key()] = _Total(as_of_ms, value[: tail.start()] + b"}", message)
    for position in foreign.values():
        differences.add(Difference("malformed", _FOREIGN, position))
    return iter(newest.values())


@lru_cache(maxsize=256)
def _time_of(text: bytes) -> int | None:
    return parse_rfc3339(text.decode(errors="replace"))
