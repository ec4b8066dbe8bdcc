"""Read a pipeline's journal from Kafka."""

from __future__ import annotations

from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import kept
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.reader import TopicReader, where  # noqa: TID251  # the journal is below history
from surecount.cluster.kafka.topics import existing
from surecount.errors import DeniedError, SurecountError
from surecount.history.journal.entries import END_KEY, Entry, decode
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline

_TIMEOUT_S = 60.0
_RESTORE = (
    "`surecount journal PIPELINE --restore BACKUP` restores it; only surecount may write to the topic, and it has to "
    "keep its records forever"
)


def read_journal(pipeline: Pipeline, *, if_allowed: bool = False, since: int | None = None) -> Journal:
    """Return the committed entries, seen from the pipeline's generation. A pipeline without the topic has none.

    Raises SurecountError if the journal is damaged, and DeniedError if this user may not read it. With ``if_allowed``,
    the journal ``is_hidden`` instead: rights that were granted for an earlier release do not include it.

    An entry that was committed a moment ago may be missing. With ``since``, this waits for the records before that
    offset to be decided.
    """
    try:
        return _journal(pipeline, since or 0).of_generation(pipeline.generation)
    except DeniedError:
        if if_allowed:
            return Journal(is_hidden=True, seen_from=pipeline.generation)
        raise


def read_decided(pipeline: Pipeline) -> Journal:
    """Like ``read_journal(…, if_allowed=True)``, after waiting for an entry that is being committed."""
    try:
        exists = existing(pipeline.kafka, [pipeline.journal_topics.journal])
        nothing = Journal(seen_from=pipeline.generation)
        return read_journal(pipeline, since=end_of_journal(pipeline)) if exists else nothing
    except DeniedError:
        return Journal(is_hidden=True, seen_from=pipeline.generation)


def end_of_journal(pipeline: Pipeline) -> int:
    """The offset after the last record of the journal, whether that is committed or not. The topic has to exist."""
    return _offset(Admin(pipeline.kafka), pipeline.journal_topics.journal, OffsetSpec.latest())  # type: ignore[no-untyped-call]


def _offset(admin: Admin, topic: str, spec: OffsetSpec, *, committed: bool = False) -> int:
    return admin.offsets([ClientPartition(topic, 0)], spec, committed=committed)[topic, 0]


def _journal(pipeline: Pipeline, since: int) -> Journal:
    admin, topic = Admin(pipeline.kafka), pipeline.journal_topics.journal
    if "journal" not in pipeline.own_journal_topics or topic not in admin.topics([topic]):
        return Journal()

    def stable() -> list[int]:
        end = _offset(admin, topic, OffsetSpec.latest(), committed=True)  # type: ignore[no-untyped-call]
        return [end] if end >= since else []

    [end] = wait_until(stable, _TIMEOUT_S, f"the end of a transaction in {topic}")
    begin = _offset(admin, topic, OffsetSpec.earliest())  # type: ignore[no-untyped-call]
    shelf = kept.shelf
    topic_id = admin.ids([topic]).get(topic) if shelf.is_open else None
    if topic_id is None:
        return _read(admin, topic, begin, end)
    # A service reads the journal again only when it has changed.
    key, bounds = ("journal", topic_id), (begin, end)
    thing = shelf.take(key)
    if thing is None or thing.value[0] != bounds:
        thing = kept.Thing(key, (bounds, _read(admin, topic, begin, end)), clock.monotonic())
    shelf.put(thing)
    journal: Journal = thing.value[1]
    return journal


def _read(admin: Admin, topic: str, begin: int, end: int) -> Journal:
    entries: list[Entry] = []
    ended: list[tuple[Entry, ...]] = []
    with TopicReader(admin.current(), {(topic, 0): (begin, end)}, spread_ms=0, timeout_s=_TIMEOUT_S) as reader:
        while not reader.done:
            for message in (message for run in reader.poll() for message in run.messages):
                if message.key() == END_KEY:
                    ended.append(tuple(entries))
                    entries.clear()
                    continue
                try:
                    entries.append(decode(message.value() or b"", f"the record {where(message)}"))
                except ValueError:
                    raise DamagedError(f"the record {where(message)} is no entry of the journal") from None
                if (number := entries[-1].number) != len(entries):
                    raise DamagedError(f"the record {where(message)} is entry {number}, but {len(entries)} is due")
    if begin and not (entries or ended):
        raise DamagedError(f"Kafka has deleted the records of {topic}")
    return Journal(tuple(entries), ended=tuple(ended))


class DamagedError(SurecountError):
    """The journal lacks entries, or has a record that is none."""

    def __init__(self, message: str, hint: str = _RESTORE, *, exit_code: int = 1) -> None:
        super().__init__(message, hint, exit_code=exit_code)
