"""Remember that a raw topic was compacted. Its records stay deleted when the setting is gone.

Each look at the setting leaves a note beside the run ledger, if the setting has changed since the last one.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import NamedTuple

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.cluster.flink.run_ledger import LEDGER, Run
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.input.memories import latest_event_ms
from surecount.history.log import KafkaLog
from surecount.history.stores import Folder
from surecount.model.config import Kafka, Pipeline
from surecount.model.refusals import COMPACTED_SOURCE
from surecount.model.spec import MAX_EVENT_TIME_MS

VERSION = 1
_FIX = "only later windows can be proven, or those of a topic that was never compacted"


class Note(NamedTuple):
    """At ``at_ms``, the topics with these ``topic_ids`` were compacted and had records."""

    at_ms: int
    topic_ids: Mapping[str, str]


def compacted(kafka: Kafka, names: Collection[str]) -> list[str]:
    """Those of some topics that are compacted now. Raises SurecountError."""
    settings = KafkaLog(kafka).settings(names) if names else {}
    return sorted(topic for topic, config in settings.items() if "compact" in config.get("cleanup.policy", ""))


def gap_of(topic: str, until: int = MAX_EVENT_TIME_MS) -> Gap:
    """The gap of a topic that is compacted."""
    why = f"{topic} is compacted, so any of its records may be deleted"
    return Gap(until, why, kind="compacted", where=topic, is_accepted=True)


def look(pipeline: Pipeline, savepoints: Folder | None, runs: Sequence[Run] = ()) -> list[Gap]:
    """The gaps of the raw topics on the pipeline's cluster that are or were compacted. Raises SurecountError."""
    direct = [topic for pathway in pipeline.pathways if not pipeline.is_relayed(pathway) for topic in pathway.topics]
    present = topics.existing(pipeline.kafka, direct) if direct else []
    now_compacted = compacted(pipeline.kafka, present)
    gaps = [*map(gap_of, now_compacted)]
    if savepoints is None:
        return gaps
    folder = savepoints.folder(LEDGER).folder(f"{pipeline.name}.compacted")
    notes = _read(folder)
    accepting = [run for run in runs if COMPACTED_SOURCE in run.accepted]
    if not (notes or accepting or now_compacted):
        return []
    topic_ids = topics.ids_of(pipeline.kafka, present)
    filled = {topic for (topic, _), (_, end) in topics.offsets(pipeline.kafka, present).items() if end}
    if accepting and not notes:  # the topic was empty then, or the release kept no notes
        notes = [Note(accepting[0].started_ms, {topic: topic_ids.get(topic, "") for topic in filled})]
    note = Note(clock.now_ms(), {topic: topic_ids.get(topic, "") for topic in now_compacted if topic in filled})
    if note.topic_ids != (notes[-1].topic_ids if notes else {}):
        notes.append(note)
        with suppress(SurecountError):  # this user may only read
            _write(folder, notes[-2:])
    return [*gaps, *ended(notes, topic_ids, pipeline.source.max_ahead)]


def ended(notes: Sequence[Note], topic_ids: Mapping[str, str], max_ahead_ms: int) -> Iterator[Gap]:
    """The gaps of the present topics whose compaction has ended. Pure."""
    ended_ms: dict[str, int] = {}
    for note, following in pairwise(notes):
        for topic, topic_id in note.topic_ids.items():
            if topic not in following.topic_ids and topic_ids.get(topic, "") == topic_id:
                ended_ms[topic] = following.at_ms
    for topic, at_ms in sorted(ended_ms.items()):
        why = f"{topic} was compacted, so any of the records that it had then may be deleted"
        yield Gap(latest_event_ms(at_ms, max_ahead_ms), why, _FIX, "compacted", topic, is_accepted=True)


def _read(folder: Folder) -> list[Note]:
    notes = []
    for name in folder.files():
        try:
            content = json.loads(folder.read(name))
            version_of(content, VERSION, f"{folder.uri}/{name}")
            notes.append(Note(content["at_ms"], content["topic_ids"]))
        except (ValueError, KeyError) as error:
            raise SurecountError(f"{folder.uri}/{name} cannot be read: {error}", "restore it from a backup") from error
    return sorted(notes, key=lambda note: (note.at_ms, -len(note.topic_ids)))


def _write(folder: Folder, notes: Sequence[Note]) -> None:
    for note in notes:
        content = {"version": VERSION, **note._asdict()}
        folder.create(f"{note.at_ms}-{len(note.topic_ids)}.json", json.dumps(content).encode())
