"""Append an entry to the journal, in one Kafka transaction with its adjustments.

All who change the numbers by hand use one transactional id, that of ``rejects replay``. Whoever connects ends the open
transaction of the others. So what a command finds after it has connected still holds if its commit succeeds.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain

from confluent_kafka import KafkaException

from surecount._util import clock
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.transactional_producer import FENCED, Offsets, Record, TransactionalProducer
from surecount.errors import SurecountError
from surecount.history.journal import receipts, topics
from surecount.history.journal.entries import END_KEY, Close, Entry, Rebuild, Recount, Void, encode, encode_end
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import end_of_journal, read_journal
from surecount.model.config import Pipeline

_PATIENCE_S = 50.0
"""Shorter than the timeout, since a broker fences the producer of a transaction that timed out."""
_GRACE_S = 5.0
_ATTEMPTS = 6
_TIMEOUT_MS = 60_000
_RECORDS_PER_MS = 5
_BATCH_BYTES = 256 << 10
_AGAIN = "run the same command again: it changes only what is still to be changed"


class OvertakenError(SurecountError):
    """Another command has changed, or is changing, what a plan rests on. Nothing was written."""

    def __init__(self, message: str, hint: str = _AGAIN, *, exit_code: int = 1) -> None:
        super().__init__(message, hint, exit_code=exit_code)


class InterruptedWriteError(SurecountError):
    """Kafka has failed while an entry was written. The journal may or may not have it."""


class _TimedOutError(SurecountError):
    """Kafka has aborted a transaction for its age. It fences the producer then, as if another one had taken over."""


def append(
    pipeline: Pipeline,
    seen: Journal,
    entry: Entry,
    records: Iterable[Record] = (),
    *,
    check: Callable[[], object] = lambda: None,
    on_produced: Callable[[], object] = lambda: None,
) -> None:
    """Commit an entry together with ``records``, if the journal still is as it was ``seen``.

    ``check`` is called when no other command can commit any more, and may raise OvertakenError. ``on_produced`` is
    called before the commit, for tests that end the process there. Raises OvertakenError and SurecountError.

    The transaction of a killed command hides later corrections until it times out. So its timeout is short, unless it
    has many records, or has been too short. ``records`` are then read again, if they are no iterator.
    """
    longest_ms: int = pipeline.sink.transaction_timeout
    timeout_ms = (
        _TIMEOUT_MS + (entry.adjustments.records if isinstance(entry, Recount | Void) else 0) // _RECORDS_PER_MS
    )
    while True:
        try:
            _append(pipeline, seen, [entry], records, check, on_produced, min(timeout_ms, longest_ms))
            break
        except _TimedOutError:
            if timeout_ms >= longest_ms or isinstance(records, Iterator):
                raise
            timeout_ms *= 4
    if isinstance(entry, Close | Rebuild):
        receipts.write(pipeline, entry.number)


def _append(
    pipeline: Pipeline,
    seen: Journal,
    entries: Sequence[Entry],
    records: Iterable[Record],
    check: Callable[[], object],
    on_produced: Callable[[], object],
    timeout_ms: int = _TIMEOUT_MS,
) -> None:
    """Commit ``records``, and after them some new entries."""
    topic, entry = pipeline.journal_topics.journal, entries[0]
    of_journal = [Record(topic, encode(one), one.id.encode(), partition=0) for one in entries]
    topics.ensure(pipeline, [topic])
    transaction = Transaction(pipeline, on_produced, timeout_ms)
    try:
        transaction.producer.connect()
        present = read_journal(pipeline, since=end_of_journal(pipeline))
        if len(present.entries) != len(seen.entries) or entry.number != len(present.entries) + 1:
            raise OvertakenError(f"another command has written entry {len(present.entries)} of the journal meanwhile")
        check()
        transaction.commit(chain(records, of_journal), [])
        # A broker confirms a commit before readers see it, and the next command has to.
        with suppress(SurecountError):
            read_journal(pipeline, since=end_of_journal(pipeline))
    except KafkaException as error:
        why, producer = clients.reason(error), transaction.producer
        if producer.refusal is not None:
            raise SurecountError(f"Kafka refuses a record of {entry.id}: {producer.refusal.str()}") from error
        if transaction.is_overdue and (error.args[0].code() in FENCED or not producer.is_undecided):
            raise _TimedOutError(
                f"writing {entry.id} took longer than the {timeout_ms / 1000:g} s that a transaction may last ({why})",
                f"take a shorter range or fewer events, or raise sink.transaction_timeout; then {_AGAIN}",
                exit_code=1,
            ) from error
        if error.args[0].code() in FENCED:
            # Even then the commit may have been made. The next attempt finds it in the journal.
            raise OvertakenError(f"another command has taken over ({why})") from error
        outcome = "may have been written" if producer.is_undecided else "was not written"
        raise InterruptedWriteError(f"{entry.id} {outcome}: {why}", _AGAIN, exit_code=1) from error


def take_over(pipeline: Pipeline) -> None:
    """Abort the open transaction of another command, if there is one. Raises SurecountError."""
    try:
        Transaction(pipeline).producer.connect()
    except KafkaException as error:
        raise SurecountError(f"the transaction of another command cannot be ended: {clients.reason(error)}") from error


def restore(pipeline: Pipeline, seen: Journal, entries: Sequence[Entry]) -> None:
    """Commit the entries of a backup after those that were ``seen``. Raises as :func:`append` does."""
    _append(pipeline, seen, entries, (), lambda: None, lambda: None)


def end_books(pipeline: Pipeline, seen: Journal) -> None:
    """Let no entry and no note so far hold any longer, if the journal is as it was ``seen``. Raises SurecountError."""
    names, head = pipeline.journal_topics, seen.next_head()
    records = [
        Record(names.periods, b"", END_KEY, partition=0, headers=receipts.headers(0)),
        Record(names.journal, encode_end(head["at"], head["by"]), END_KEY, partition=0),
    ]
    transaction = Transaction(pipeline)
    try:
        transaction.producer.connect()
        present = read_journal(pipeline, since=end_of_journal(pipeline))
        if (present.entries, present.ended) != (seen.entries, seen.ended):
            raise OvertakenError("another command has written to the journal meanwhile")
        transaction.commit(records, [])
    except KafkaException as error:
        problem = f"the books of the removed pipeline may not have ended: {clients.reason(error)}"
        raise SurecountError(problem, _AGAIN, exit_code=1) from error
    read_journal(pipeline, since=end_of_journal(pipeline))  # the first start has to see it


def retried[T](attempt: Callable[[], T], on_note: Callable[[str], object]) -> T:
    """Call a function that plans and appends, and again if it is overtaken. Random pauses part two such callers."""
    for number in range(1, _ATTEMPTS):
        try:
            return attempt()
        except OvertakenError as error:
            on_note(f"{error.message}; planning again")
            clock.sleep(random.uniform(0, number))
    return attempt()


class Transaction:
    """The producer of replays and amendments. It gives up when it has made no progress for a while."""

    def __init__(
        self,
        pipeline: Pipeline,
        on_produced: Callable[[], object] = lambda: None,
        timeout_ms: int = _TIMEOUT_MS,
        batch_bytes: int = _BATCH_BYTES,
    ) -> None:
        self._deadline = clock.monotonic() + _PATIENCE_S
        self._timeout_ms, self._due = min(timeout_ms, pipeline.sink.transaction_timeout), math.inf
        # The client checks the timeout of a call only when a request has ended, at the latest after this time.
        defaults = {"socket.timeout.ms": 20_000, "batch.size": batch_bytes}
        # No limit of the client: the topics have one.
        settings = {"message.max.bytes": 256 << 20, "transaction.timeout.ms": self._timeout_ms}
        self.producer = TransactionalProducer(
            pipeline.kafka, pipeline.group_id("replay"), self._check_deadline,
            defaults=defaults, settings=settings, stuck_s=_PATIENCE_S, on_produced=on_produced,
        )  # fmt: skip

    @property
    def is_overdue(self) -> bool:
        """Whether it has been open for longer than its timeout."""
        return clock.monotonic() >= self._due

    def commit(self, records: Iterable[Record], offsets: Offsets) -> None:
        """Commit records and the offsets of groups together. Raises KafkaException and SurecountError."""
        self._due = clock.monotonic() + self._timeout_ms / 1000
        try:
            self.producer.transact(self._paced(records), offsets)
        except BaseException:
            self._deadline = clock.monotonic() + _GRACE_S
            with suppress(SurecountError):
                self.producer.abort()
            raise

    def _paced(self, records: Iterable[Record]) -> Iterator[Record]:
        for record in records:
            self._deadline = clock.monotonic() + _PATIENCE_S
            yield record
        self._deadline = clock.monotonic() + _PATIENCE_S

    def _check_deadline(self, why: str) -> None:
        if clock.monotonic() >= self._deadline:
            raise InterruptedWriteError(f"gave up after {_PATIENCE_S:g} s: {why or 'no answer'}", _AGAIN, exit_code=1)
