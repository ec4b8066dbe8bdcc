"""Let the topic of periods remember how long the journal was, so that a lost journal cannot reopen a period.

The parts of a statement do not tell: a killed command leaves them, too. So each record of that topic says in a header
how many entries the journal had when it was written, and a *receipt* follows each entry that names parts.

The topic is mirrored with the raw topics. So it also takes a *note* of each raw record that Kafka is seen to have lost,
of the first run, and of the pipeline's removal. Notes end with the books that they belong to.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from confluent_kafka import KafkaError, KafkaException, Message

from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.reader import TopicReader, where  # noqa: TID251  # the journal is below history
from surecount.cluster.kafka.refusals import check_allowed
from surecount.cluster.kafka.rights import Right
from surecount.errors import SurecountError
from surecount.history.journal.entries import END_KEY
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.history.journal.topics import ensure
from surecount.model.config import Pipeline

HEADER = "surecount.entries"
_KEY, _LOST_KEY, _START_KEY, _REMOVED_KEY = b"receipt", b"lost", b"start", b"removed"
_TIMEOUT_S = 30


class Remembered(NamedTuple):
    """The record at ``where`` shows that the journal had at least so many ``entries``."""

    entries: int
    where: str


def headers(entries: int) -> list[tuple[str, Any]]:
    """The headers of a record that is written while the journal has so many entries."""
    return [(HEADER, b"%d" % entries)]


def write(pipeline: Pipeline, entries: int) -> None:
    """Write a receipt, if there is a topic of periods. The entry is committed, so a failure here is none."""
    with suppress(SurecountError):
        if topics.existing(pipeline.kafka, [pipeline.journal_topics.periods]):
            _produce(pipeline, _KEY, b"", entries)


def note_loss(pipeline: Pipeline, note: bytes) -> None:
    """Write a note. Raises SurecountError."""
    _note(pipeline, _LOST_KEY, note)


def note_start(pipeline: Pipeline, note: bytes) -> None:
    """Write the note of the first run. Raises SurecountError."""
    _note(pipeline, _START_KEY, note)


def note_removal(pipeline: Pipeline, note: bytes) -> None:
    """Write the note of a removal. Raises SurecountError."""
    _note(pipeline, _REMOVED_KEY, note)


def end_notes(pipeline: Pipeline) -> None:
    """Let no note so far hold for the next pipeline, if the journal has no entries. Raises SurecountError."""
    last = _last_record(pipeline)
    if last is not None and last.key() != END_KEY:
        _produce(pipeline, END_KEY, b"", 0)


def noted_removals(pipeline: Pipeline) -> list[bytes]:
    """The notes of removals, the oldest first. This reads the whole topic. Raises SurecountError."""
    return _notes(pipeline, _REMOVED_KEY)


def noted_start(pipeline: Pipeline) -> bytes | None:
    """The note of the first run, which comes before all else in the topic. Raises SurecountError."""
    low, end = _bounds(pipeline)
    if low < end and _has_ended_books(pipeline):
        return next(iter(_notes(pipeline, _START_KEY)), None)
    for message in _messages(pipeline, low, min(end, low + 1)):
        if message.key() == _START_KEY:
            return message.value()
    return None


def _note(pipeline: Pipeline, key: bytes, note: bytes) -> None:
    ensure(pipeline, [pipeline.journal_topics.periods])
    known = remembered(pipeline)
    _produce(pipeline, key, note, known.entries if known else 0)


def noted_losses(pipeline: Pipeline) -> list[bytes]:
    """All notes. This reads the whole topic. Raises SurecountError."""
    return _notes(pipeline, _LOST_KEY)


def _notes(pipeline: Pipeline, key: bytes) -> list[bytes]:
    notes: list[bytes] = []
    for message in _messages(pipeline, *_bounds(pipeline)):
        if message.key() == END_KEY:
            notes.clear()
        elif message.key() == key:
            notes.append(message.value() or b"")
    return notes


def _has_ended_books(pipeline: Pipeline) -> bool:
    try:
        return bool(read_journal(pipeline, if_allowed=True).ended)
    except DamagedError:  # those who need the journal say so
        return False


def _produce(pipeline: Pipeline, key: bytes, value: bytes, entries: int) -> None:
    """Raises SurecountError unless Kafka confirms the record."""
    topic = pipeline.journal_topics.periods
    reports: list[KafkaError | None] = []
    settings = {
        "acks": "all",
        "delivery.timeout.ms": _TIMEOUT_S * 1000,
        "delivery.report.only.error": False,
        "on_delivery": lambda error, _: reports.append(error),
    }
    try:
        producer = clients.producer({**clients.properties(Admin(pipeline.kafka).current()), **settings})
        producer.produce(topic, value, key, 0, headers=headers(entries))
        producer.flush(_TIMEOUT_S)
    except KafkaException as refusal:
        reports.append(refusal.args[0])
    error = reports[0] if reports else KafkaError(KafkaError._MSG_TIMED_OUT)
    if error is not None:
        failure = "Kafka has not taken the record"
        check_allowed(pipeline.kafka, error, failure, [Right("topic", topic, ("Write",))])
        raise SurecountError(f"{failure}: {error.str()}")


def remembered(pipeline: Pipeline) -> Remembered | None:
    """What the last record of the topic of periods says. None without one. Raises SurecountError."""
    last = _last_record(pipeline)
    if last is None:
        return None
    sent: Any = last.headers() or ()
    count = dict(sent).get(HEADER)
    if count is not None and count.isdigit():
        return Remembered(int(count), where(last))
    return Remembered(1, where(last))  # a part that a release up to 0.4.0 has written


def complete(pipeline: Pipeline, journal: Journal) -> None:
    """Write the receipt that a killed command, or an earlier release, has left out. Raises SurecountError."""
    known = remembered(pipeline)
    if known is not None and known.entries < max((close.number for close in journal.periods.values()), default=0):
        write(pipeline, len(journal.entries))


def _last_record(pipeline: Pipeline) -> Message | None:
    low, end = _bounds(pipeline)
    size = 1
    while low < end:  # in a mirror, the last offsets may be markers of transactions
        begin = max(low, end - size)
        if last := deque(_messages(pipeline, begin, end), maxlen=1):
            return last[0]
        end, size = begin, 2 * size
    return None


def _bounds(pipeline: Pipeline) -> tuple[int, int]:
    topic = pipeline.journal_topics.periods
    if "periods" not in pipeline.own_journal_topics or not topics.existing(pipeline.kafka, [topic]):
        return 0, 0
    return topics.offsets(pipeline.kafka, [topic])[topic, 0]


def _messages(pipeline: Pipeline, begin: int, end: int) -> Iterator[Message]:
    if begin >= end:
        return
    ranges = {(pipeline.journal_topics.periods, 0): (begin, end)}
    with TopicReader(Admin(pipeline.kafka).current(), ranges, spread_ms=0, timeout_s=_TIMEOUT_S) as reader:
        while not reader.done:
            for run in reader.poll():
                yield from run.messages
