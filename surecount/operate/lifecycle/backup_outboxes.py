"""Keep what the readers of outboxes were told in a backup, and restore it. It exists nowhere else.

The folder ``outboxes`` of a backup has files ``NUMBER.gzip``. Each line is the key of an item, a tab, and its value.
"""

from __future__ import annotations

import gzip
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from hashlib import sha256
from itertools import batched

from surecount.answers.outbox.state import ReaderState
from surecount.answers.outbox.topic import ITEMS, OutboxTopic, OutboxWriter, read_states
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.model.refusals import OUTBOX_BEHIND, Refusal

FOLDER = "outboxes"
_ITEMS_IN_FILE = 50_000


@dataclass(frozen=True)
class OutboxBackup:
    """The state of each reader as its record has it, and the SHA-256 of each file of items."""

    states: tuple[str, ...]
    files: tuple[str, ...]


def keep(pipeline: Pipeline, backup: Folder) -> OutboxBackup | None:
    """Copy the outboxes into a backup, while their readers run. None if there is no reader. Raises SurecountError."""
    with closing(OutboxTopic(pipeline)) as topic:
        if not (states := topic.states()):
            return None
        files, position = list[str](), 0
        while True:
            begin, end = topic.decided(ITEMS)
            for records in batched(topic.records(ITEMS, max(begin, position), end), _ITEMS_IN_FILE, strict=False):
                lines = b"".join(b"%s\t%s\n" % (record.key() or b"", record.value() or b"") for record in records)
                content = gzip.compress(lines, 6, mtime=0)
                backup.folder(FOLDER).write(f"{len(files)}.gzip", content)
                files.append(sha256(content).hexdigest())
            # The states fit the items only if no reader has got a batch while these were read.
            earlier, states, position = states, topic.states(), end
            if _ends(states) == _ends(earlier):
                return OutboxBackup(tuple(state.stored().decode() for state in states.values()), tuple(files))


def refusals(pipeline: Pipeline, kept: OutboxBackup | None) -> Iterator[Refusal]:
    """A backup is never the newest copy for certain. So to use it in place of Kafka's needs consent."""
    if names := [f"{state.reader} of {state.aggregate}" for state in _behind(pipeline, kept)]:
        yield Refusal(OUTBOX_BEHIND, f"{pipeline.outbox_topic} lacks batches that {', '.join(names)} had at the backup")


def restore(pipeline: Pipeline, backup: Folder, kept: OutboxBackup | None) -> None:
    """Write the readers of which Kafka has less than the backup. Raises SurecountError."""
    for state in _behind(pipeline, kept):
        assert kept is not None
        writer, prefix = OutboxWriter(pipeline, state.name), f"{state.name}/".encode()
        for number, digest in enumerate(kept.files):
            content = backup.folder(FOLDER).read(f"{number}.gzip")
            if sha256(content).hexdigest() != digest:
                raise SurecountError(f"{backup.uri}/{FOLDER}/{number}.gzip has changed", "use another backup")
            own = (line.partition(b"\t") for line in gzip.decompress(content).splitlines() if line.startswith(prefix))
            writer.send(None, [(key, value) for key, _, value in own])
        writer.send(state)  # last, so that an interrupted recovery writes this reader again


def _behind(pipeline: Pipeline, kept: OutboxBackup | None) -> list[ReaderState]:
    if kept is None:
        return []
    there = _ends({state.name: state for state in read_states(pipeline)})
    states = [ReaderState.of(stored.encode(), "a reader in the backup") for stored in kept.states]
    return [state for state in states if there.get(state.name, (-1, 0)) < (state.batch_ms, state.items)]


def _ends(states: Mapping[str, ReaderState]) -> dict[str, tuple[int, int]]:
    return {name: (state.batch_ms, state.items) for name, state in states.items()}
