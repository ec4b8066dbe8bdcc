"""What the audit notes about retries, beside its subtotals.

Here, a *retry* is a record that counts although its id has counted with another event time. Kafka may delete it before
its period is closed. Unlike a subtotal, a note cannot be made again then.
"""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any, NamedTuple

from confluent_kafka import Message
from xxhash import xxh3_64_hexdigest

from surecount._util.versions import version_of
from surecount.audit.subtotals.manifest import checked_json, parse_checked
from surecount.audit.subtotals.times import Times, as_times
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.errors import SurecountError
from surecount.history.journal.entries import Origin, offsets, positions
from surecount.history.log import KafkaLog, Offsets
from surecount.history.stores import Folder

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

VERSION = 1
_FOLDER = "retries"
_PROGRESS = "searched.json"
_REFUSED = "refused.json"
_FOUND = re.compile(r"found-(\d+)-(\d+)-\w+\.json")
"""The name has the first and the last event time of the file's records."""


class Place(NamedTuple):
    """Where the job that deduplicates has read a record, and its event time in ms."""

    topic: str
    partition: int
    offset: int
    time: int


class Retry(NamedTuple):
    """Two records that count, and the digest of their id.

    ``origin`` is that of the ``second``. ``record`` is the second as the aggregate job has read it, which is the clean
    record behind an ingest job. It is None if Kafka had deleted it before the search.
    """

    id: int
    check: int
    first: Place
    second: Place
    origin: Origin
    record: Message | None


class Progress(NamedTuple):
    """The records before the offsets ``ends`` were searched, by ``at_ms``. Some of the times ``skipped`` were not."""

    ends: Offsets
    at_ms: int = 0
    skipped: Times = ()


class Refused(NamedTuple):
    """The ``origins`` of the copies for which ``close`` has last refused, when the journal had so many ``entries``."""

    origins: Sequence[Origin]
    entries: int


class RetryNotes:
    """The notes in the ``store`` of a pipeline. Its methods raise SurecountError.

    A note holds only for the topics that it was written for, since a mirror has other offsets.
    """

    def __init__(self, pipeline: Pipeline, store: Folder) -> None:
        self._kafka = pipeline.kafka
        self._folder = store.folder(_FOLDER)
        self._topic_ids: dict[frozenset[str], dict[str, str]] = {}

    def progress(self) -> Progress:
        """How far the continuous audit has searched."""
        if (note := self._read_if_there(_PROGRESS)) is None:
            return Progress({})
        return Progress(offsets(note["ends"]), note["at_ms"], as_times(note["skipped"]))

    def advance(self, progress: Progress, retries: Sequence[Retry]) -> None:
        """Note a search. Its finds come first, so that a crash can only repeat them."""
        topics = {topic for topic, _ in progress.ends}
        if retries:
            times = [place.time for retry in retries for place in (retry.first, retry.second)]
            digest = xxh3_64_hexdigest(repr([retry.second for retry in retries]).encode())
            name = f"found-{min(times)}-{max(times)}-{digest}.json"
            self._write(name, topics, {"retries": [*map(_to_json, retries)]})
        self._write(_PROGRESS, topics, progress._asdict() | {"ends": positions(progress.ends.items())})

    def retries(self, begin: int, end: int) -> list[Retry]:
        """The retries that may concern the event times from ``begin`` to before ``end``."""
        by_place: dict[Place, Retry] = {}
        for match in filter(None, map(_FOUND.fullmatch, self._folder.files())):
            if int(match[1]) < end and begin <= int(match[2]) and (note := self._read(match[0])):
                for retry in map(_of_json, note["retries"]):
                    if retry.record is not None or retry.second not in by_place:
                        by_place[retry.second] = retry
        return [*by_place.values()]

    def remove_before(self, time_ms: int) -> None:
        """Delete the retries of earlier event times."""
        for match in filter(None, map(_FOUND.fullmatch, self._folder.files())):
            if int(match[2]) < time_ms:
                self._folder.delete(match[0])

    def refused(self) -> Refused | None:
        """What ``close`` has last refused, if anything."""
        if (note := self._read_if_there(_REFUSED)) is None:
            return None
        return Refused([Origin(*origin) for origin in note["origins"]], note["entries"])

    def refuse(self, refused: Refused, topics: Iterable[str]) -> None:
        """Replace that. The origins were read in these ``topics``."""
        self._write(_REFUSED, topics, refused._asdict())

    def _write(self, name: str, topics: Iterable[str], note: Mapping[str, object]) -> None:
        self._folder.write(name, checked_json({"version": VERSION, "topic_ids": self._ids_of(topics), **note}))

    def _read_if_there(self, name: str) -> Any:
        return self._read(name) if self._folder.has(name) else None

    def _read(self, name: str) -> Any:
        where = f"{self._folder.uri}/{name}"
        try:
            note = parse_checked(self._folder.read(name))
            version_of(note, VERSION, where)
        except ValueError as error:
            if name in (_PROGRESS, _REFUSED):  # without these, the search or the refusal is only repeated
                return None
            hint = "restore it; without it, `surecount close` misses the retries that it names"
            raise SurecountError(f"{where} is damaged: {error}", hint, exit_code=1) from error
        return note if note["topic_ids"] == self._ids_of(note["topic_ids"]) else None

    def _ids_of(self, topics: Iterable[str]) -> dict[str, str]:
        names = frozenset(topics)
        if names not in self._topic_ids:
            with closing(KafkaLog(self._kafka)) as log:
                self._topic_ids[names] = log.ids(names)
        return self._topic_ids[names]


def runs_of(retries: Iterable[Retry]) -> list[Run]:
    """The records of some retries, by partition and in the order of their offsets."""
    by_partition: defaultdict[TopicPartition, list[Message]] = defaultdict(list)
    for retry in retries:
        if (record := retry.record) is not None:
            by_partition[record.topic() or "", partition_of(record)].append(record)
    return [Run(at, sorted(records, key=offset_of)) for at, records in by_partition.items()]


def _to_json(retry: Retry) -> dict[str, object]:
    stored = None
    if (record := retry.record) is not None:
        headers: Any = record.headers() or ()
        stored = {
            "position": [record.topic(), record.partition(), record.offset()],
            "timestamp": record.timestamp(),
            "key": _text_of(record.key()),
            "value": _text_of(record.value()),
            "headers": [[name, _text_of(content)] for name, content in headers],
        }
    return retry._asdict() | {"record": stored}


def _of_json(note: Mapping[str, Any]) -> Retry:
    record = None
    if (stored := note["record"]) is not None:
        topic, partition, offset = stored["position"]
        kind, timestamp = stored["timestamp"]
        record = Message(
            topic=topic,
            partition=partition,
            offset=offset,
            key=_bytes_of(stored["key"]),
            value=_bytes_of(stored["value"]),
            headers=[(name, _bytes_of(content)) for name, content in stored["headers"]] or None,
            timestamp=(kind, timestamp),
        )
    return Retry(
        note["id"], note["check"], Place(*note["first"]), Place(*note["second"]), Origin(*note["origin"]), record
    )


def _text_of(content: bytes | None) -> str | None:
    return None if content is None else b64encode(content).decode()


def _bytes_of(text: str | None) -> bytes | None:
    return None if text is None else b64decode(text)
