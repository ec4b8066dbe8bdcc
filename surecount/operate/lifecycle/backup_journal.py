"""Keep the journal and the statements of closed periods in a backup, and restore them. They exist nowhere else.

The folder ``journal`` of a backup has ``entries.jsonl``, and ``ENTRY.NUMBER.gzip`` for each part of a statement.
"""

from __future__ import annotations

import gzip
import tempfile
import zlib
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from hashlib import sha256

from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import committed_ranges, no_progress, read
from surecount.history.journal import marks, parts, receipts, writing
from surecount.history.journal.entries import Stored, decode, encode
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline

FOLDER, _ENTRIES = "journal", "entries.jsonl"
_ANOTHER = "use another backup"


@dataclass(frozen=True)
class JournalBackup:
    """The number of entries in a backup, and the SHA-256 of their file."""

    entries: int
    sha256: str


def keep(pipeline: Pipeline, journal: Journal, backup: Folder) -> JournalBackup | None:
    """Copy a journal and its statements into a backup; None if it has no entries. Raises SurecountError."""
    if not journal.entries:
        return None
    folder = backup.folder(FOLDER)
    for name, close in journal.stored.items():
        for number, part in enumerate(parts.read_parts(pipeline, close)):
            folder.write(_file(name, number), gzip.compress(part, 6, mtime=0))
    content = b"".join(encode(entry) + b"\n" for entry in journal.entries)
    folder.write(_ENTRIES, content)
    return JournalBackup(len(journal.entries), sha256(content).hexdigest())


def load(backup: Folder, kept: JournalBackup | None) -> Journal:
    """Read the journal of a backup, and check it and its statements. Raises SurecountError."""
    if kept is None:
        return Journal()
    folder = backup.folder(FOLDER)
    content, path = folder.read(_ENTRIES), f"{folder.uri}/{_ENTRIES}"
    if sha256(content).hexdigest() != kept.sha256:
        raise SurecountError(f"{path} has changed since the backup", _ANOTHER)
    journal = Journal(tuple(decode(line, path) for line in content.splitlines()))
    for name, close in journal.stored.items():
        digest = sha256()
        for part in _parts(folder, name, close):
            digest.update(part)
        if digest.hexdigest() != close.digest:
            raise SurecountError(f"{folder.uri}: the statement of {close.name} has changed since the backup", _ANOTHER)
    return journal


def restore(pipeline: Pipeline, backup: Folder, kept: Journal, there: Journal) -> list[str]:
    """Write the statements and entries that Kafka lacks, and name them. ``there`` is the journal that it has."""
    restored = []
    for name, close in kept.stored.items():
        if not parts.has_statement(pipeline, close):
            with tempfile.TemporaryFile() as text:
                text.writelines(_parts(backup.folder(FOLDER), name, close))
                text.seek(0)
                parts.write_statement(pipeline, text, close.digest)
            if not parts.has_statement(pipeline, close):
                topic = pipeline.journal_topics.periods
                raise SurecountError(
                    f"the statement of {close.name} cannot be restored in {topic}, which has lost or changed parts",
                    f"delete the topic {topic}, and run the same command again; first export the periods that were "
                    "closed after the backup",
                    exit_code=1,
                )
            restored.append(f"the statement of {close.name}")
    if missing := kept.entries[len(there.entries) :]:
        writing.restore(pipeline, there, missing)
        restored += [entry.id for entry in missing]
    if restored:
        receipts.complete(pipeline, kept)
    return restored


def later_adjustments(pipeline: Pipeline, begins: Mapping[TopicPartition, int]) -> Counter[tuple[str, int]]:
    """Count the adjustments from some offsets of the corrections topic on, by entry and partition."""
    topic = pipeline.topics.corrections
    held = committed_ranges(pipeline, topic) if topics.existing(pipeline.kafka, [topic]) else {}
    ranges = {at: (max(begins[at], low), end) for at, (low, end) in held.items() if at in begins}
    found = ((marks.entry_of(one.value), one.partition) for one in read(pipeline.kafka, ranges, no_progress))
    return Counter((entry, partition) for entry, partition in found if entry is not None)


def _parts(folder: Folder, name: str, close: Stored) -> Iterator[bytes]:
    for number in range(close.parts["count"]):
        try:
            yield gzip.decompress(folder.read(_file(name, number)))
        except (OSError, EOFError, zlib.error) as error:
            raise SurecountError(f"{folder.uri}/{_file(name, number)} cannot be read: {error}", _ANOTHER) from error


def _file(name: str, number: int) -> str:
    # Arrow would decompress a file that ends with .gz when it reads it.
    return f"{name}.{number}.gzip"
