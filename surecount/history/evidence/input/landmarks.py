"""Notice that a broker has lost the end of a partition, and has given its offsets to other records.

Offsets and topic ids then look as before. So whoever stores a count also keeps a *landmark*: the digest of the last
record that it has read. While Kafka has that record, it has all earlier ones that retention has left.

A later landmark replaces an earlier one only after that was looked up. Leader epochs cannot spare the look: a broker
whose disk was restored uses its epochs again. A landmark that Kafka lacks is marked as missed, and is kept forever.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, replace
from hashlib import sha256

from confluent_kafka import Message

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.reader import DeletedError, offset_of, partition_of
from surecount.errors import SurecountError
from surecount.history.evidence.input.gaps import REBUILD_FIX, Gap
from surecount.history.evidence.input.memories import latest_event_ms
from surecount.history.log import KafkaLog
from surecount.history.stores import Folder
from surecount.model.config import Kafka
from surecount.model.spec import MIN_KAFKA_MS

VERSION = 1
_FOLDER = "landmarks"
_ATTEMPTS = 3


@dataclass(frozen=True)
class Landmark:
    """A record that was read. ``epoch`` is its leader epoch, if the broker tells that.

    ``missed_ms`` is when somebody first saw that Kafka no longer has it. ``timestamp`` is the record's in Kafka.
    """

    topic: str
    topic_id: str
    partition: int
    offset: int
    epoch: int | None
    digest: str
    missed_ms: int | None = None
    timestamp: int | None = None

    @classmethod
    def of(cls, message: Message, topic_id: str) -> Landmark:
        """The landmark of a record, in the topic with this id."""
        position = partition_of(message), offset_of(message)
        topic, timestamp = message.topic() or "", message.timestamp()[1]
        return cls(topic, topic_id, *position, epoch_of(message), _digest(message), timestamp=timestamp)

    @property
    def topic_partition(self) -> TopicPartition:
        """Its partition."""
        return self.topic, self.partition

    @property
    def where(self) -> str:
        """Its partition and its offset, for people."""
        return f"{named(self.topic_partition)}@{self.offset}"

    @property
    def problem(self) -> str:
        """What it means that it is missed."""
        return (
            f"{named(self.topic_partition)} has lost its end: Kafka no longer has the record that the audit read at "
            f"offset {self.offset:,}, and the job skips the records that get the lost offsets"
        )

    def gap(self, max_ahead_ms: int) -> Gap:
        """The windows that may lack records, since it is missed."""
        until = latest_event_ms(self.missed_ms or clock.now_ms(), max_ahead_ms)
        return Gap(until, self.problem, REBUILD_FIX, "written_again", self.where)


def epoch_of(message: Message) -> int | None:
    """The leader epoch of a record, if the broker tells it."""
    epoch = message.leader_epoch()
    return None if epoch is None or epoch < 0 else epoch


class Landmarks:
    """The landmarks in a store of subtotals. The methods raise SurecountError.

    A writer adds a file with all that it knows, and deletes those that it has read. So writers need no lock.
    """

    def __init__(self, store: Folder, kafka: Kafka) -> None:
        self._folder = store.folder(_FOLDER)
        self._kafka = kafka
        self._unsaved: list[Landmark] = []

    def advance(self, read: Iterable[Landmark]) -> list[Landmark]:
        """Add the landmarks of newly read records. Returns the earlier ones that are missed for the first time.

        If Kafka or the store fails, the next call adds them.
        """
        self._unsaved += read
        if not self._unsaved:
            return []

        # This needs no store, so few landmarks pile up while the store is down.
        self._unsaved = self._thinned(self._unsaved)

        names, known = self._load()
        kept = self._thinned([*known, *self._unsaved])
        self._save(names, kept)
        self._unsaved = []
        missed_before = _already_missed(known)
        return [landmark for landmark in _already_missed(kept) if landmark not in missed_before]

    def missed(self) -> list[Landmark]:
        """Look all landmarks up, and return those that are missing in the present topics, also from earlier looks."""
        names, known = self._load()
        if not known:
            return []
        present, missed = self._check([*{landmark for landmark in known if landmark.missed_ms is None}])
        all_missed = _already_missed([*known, *missed])
        if missed:
            newest, superseded = divided({*known} - {replace(landmark, missed_ms=None) for landmark in missed})
            with suppress(SurecountError):  # this user may only read
                self._save(names, [*all_missed, *newest, *({*superseded} - {*present})])
        topic_ids = topics.ids_of(self._kafka, [landmark.topic for landmark in all_missed]) if all_missed else {}
        return [landmark for landmark in all_missed if topic_ids.get(landmark.topic) == landmark.topic_id]

    def known(self, names: Collection[str]) -> list[Landmark]:
        """Those of some topics, without a look at Kafka."""
        return [landmark for landmark in self._load()[1] if landmark.topic in names]

    def _thinned(self, landmarks: Sequence[Landmark]) -> list[Landmark]:
        """The landmarks to keep: all but those that a later one follows, and that Kafka was found to have."""
        newest, superseded = divided(landmarks)
        present, missed = self._check(superseded)
        checked = {*present, *(replace(landmark, missed_ms=None) for landmark in missed)}
        unchecked = [landmark for landmark in superseded if landmark not in checked]
        return [*_already_missed([*landmarks, *missed]), *unchecked, *newest]

    def _check(self, landmarks: Sequence[Landmark]) -> tuple[list[Landmark], list[Landmark]]:
        """Look landmarks up. Returns those that show no loss, and the missed ones, with the present time.

        A landmark is in neither list if its topic was replaced, or if the broker does not know it for a moment.
        """
        if not landmarks:
            return [], []
        topic_ids = topics.ids_of(self._kafka, [landmark.topic for landmark in landmarks])
        of_present_topics = [landmark for landmark in landmarks if topic_ids.get(landmark.topic) == landmark.topic_id]
        waiting = of_present_topics
        lacking: list[Landmark] = []
        with closing(KafkaLog(self._kafka)) as log:
            while waiting:
                one_each = {landmark.topic_partition: landmark for landmark in waiting}
                waiting = [landmark for landmark in waiting if one_each[landmark.topic_partition] is not landmark]
                lacking += _look_up_beside_retention(log, one_each)
            settings = log.settings({landmark.topic for landmark in lacking}) if lacking else {}
        # Compaction takes single records, too. That is another gap.
        compacted = {topic for topic, config in settings.items() if "compact" in config.get("cleanup.policy", "")}
        missed = [landmark for landmark in lacking if landmark.topic not in compacted]
        present = [landmark for landmark in of_present_topics if landmark not in missed]
        now_ms = clock.now_ms()
        return present, [replace(landmark, missed_ms=now_ms) for landmark in missed]

    def _load(self) -> tuple[list[str], list[Landmark]]:
        """The names of the files, and their landmarks."""
        for _ in range(_ATTEMPTS - 1):
            with suppress(SurecountError):  # another writer has replaced a file
                return self._read(self._folder.files())
        return self._read(self._folder.files())

    def _read(self, names: list[str]) -> tuple[list[str], list[Landmark]]:
        landmarks: list[Landmark] = []
        for name in names:
            with suppress(ValueError, KeyError, TypeError):  # like a damaged subtotal, it is written again
                content = json.loads(self._folder.read(name))
                version_of(content, VERSION, f"{self._folder.uri}/{name}")
                landmarks += [Landmark(**fields) for fields in content["landmarks"]]
        return names, landmarks

    def _save(self, replaced: Sequence[str], landmarks: Iterable[Landmark]) -> None:
        rows = sorted(map(asdict, {*landmarks}), key=str)
        content = json.dumps({"version": VERSION, "landmarks": rows}).encode()
        name = f"{sha256(content).hexdigest()[:16]}.json"
        if name not in replaced:
            self._folder.write(name, content)
        for other in replaced:
            if other != name:
                self._folder.delete(other)


def lacking_in_copies(kafka: Kafka, landmarks: Sequence[Landmark]) -> list[Landmark]:
    """Those of replaced topics that the present ones lack, as when a mirror was behind. Raises SurecountError."""
    topic_ids = topics.ids_of(kafka, sorted({landmark.topic for landmark in landmarks})) if landmarks else {}
    replaced = [landmark for landmark in landmarks if topic_ids.get(landmark.topic) not in (None, landmark.topic_id)]
    with closing(KafkaLog(kafka)) as log:
        return [landmark for landmark in replaced if _lacks(log, kafka, landmark)]


def divided(landmarks: Iterable[Landmark]) -> tuple[list[Landmark], list[Landmark]]:
    """The last landmark of each partition, and all others. Missed landmarks are left out. Pure."""
    unmissed = {landmark for landmark in landmarks if landmark.missed_ms is None}
    in_order = sorted(unmissed, key=lambda landmark: (landmark.offset, landmark.epoch or 0, landmark.digest))
    newest = {(landmark.topic_id, landmark.topic_partition): landmark for landmark in in_order}
    superseded = [landmark for landmark in in_order if landmark not in newest.values()]
    return [*newest.values()], superseded


def _already_missed(landmarks: Iterable[Landmark]) -> list[Landmark]:
    """Each missed landmark once, with the first time."""
    missed = [landmark for landmark in landmarks if landmark.missed_ms is not None]
    newest_first = sorted(missed, key=lambda landmark: -(landmark.missed_ms or 0))
    return [*{replace(landmark, missed_ms=None): landmark for landmark in newest_first}.values()]


def _look_up_beside_retention(log: KafkaLog, landmarks: Mapping[TopicPartition, Landmark]) -> list[Landmark]:
    """Look again if retention deletes a record during the look: the other landmarks still need their answer."""
    for _ in range(_ATTEMPTS - 1):
        with suppress(DeletedError):
            return _look_up(log, landmarks)
    return _look_up(log, landmarks)


def _look_up(log: KafkaLog, landmarks: Mapping[TopicPartition, Landmark]) -> list[Landmark]:
    """Those that Kafka does not have, although retention has not reached them."""
    begins, ends, stable = log.begins(landmarks), log.ends(landmarks), log.stable(landmarks)
    kept = {at: landmark for at, landmark in landmarks.items() if landmark.offset >= begins[at]}
    # The record was committed when it was read. If its offset is not stable now, it has another one.
    readable = {at: landmark for at, landmark in kept.items() if landmark.offset < min(ends[at], stable[at])}
    records = log.sample({at: (landmark.offset, landmark.offset + 1) for at, landmark in readable.items()})
    digests = {at: _digest(messages[0]) for at, messages in records.items() if messages}
    return [landmark for at, landmark in kept.items() if digests.get(at) != landmark.digest]


def _lacks(log: KafkaLog, kafka: Kafka, landmark: Landmark) -> bool:
    """Whether a topic with other offsets lacks a record. One without earlier timestamps is no copy, and cannot tell."""
    timestamp = landmark.timestamp
    if timestamp is None or timestamp < MIN_KAFKA_MS:
        return False
    bounds = log.bounds(topics.offsets(kafka, [landmark.topic]))
    if not any(first.timestamp()[1] <= timestamp for first, *_ in log.sample(bounds).values()):
        return False
    ranges = {at: (begin, bounds[at][1]) for at, begin in log.at_time(bounds, timestamp).items()}
    alike = (message for message in log.messages(ranges) if message.timestamp()[1] == timestamp)
    return not any(_digest(message, landmark.offset) == landmark.digest for message in alike)


def _digest(message: Message, offset: int | None = None) -> str:
    """That of a record, as if it had another ``offset``."""
    digest = sha256(b"%d %d " % (offset_of(message) if offset is None else offset, message.timestamp()[1]))
    for part in (message.key(), message.value()):
        digest.update(b"%d " % len(part or b"") + (part or b""))
    return digest.hexdigest()[:32]
