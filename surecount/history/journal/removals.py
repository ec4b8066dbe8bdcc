"""Tell a removed pipeline from one that has lost its state, and what its journal means for the next of its name.

``surecount remove`` leaves a note in the topic of periods. A new pipeline that reads the same raw records continues the
books as their next generation: without their voids and closed periods, it would bill those records again. For one that
reads other records the books end, since a void id or a period's name would hit what they were never meant for.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.rights import raw_topics
from surecount.history.deletions.retention import first_timestamps
from surecount.history.journal import receipts
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline

VERSION = 1


@dataclass(frozen=True)
class Removal:
    """At ``at`` (ms since 1970), the generations up to ``generation`` were removed. They had these ``raw`` topics."""

    at: int
    generation: int
    raw: list[str]

    def is_continued_by(self, pipeline: Pipeline) -> bool:
        """Whether a pipeline reads records that the removed one could count. Raises SurecountError.

        Their timestamps tell, and no topic id, which a mirror changes.
        """
        for kafka, names in raw_topics(resolved(pipeline)):
            same = [name for name in names if name in self.raw]
            if same and (present := topics.existing(kafka, same)):
                firsts = first_timestamps(kafka, topics.offsets(kafka, present))
                if any(first_ms <= self.at for first_ms in firsts.values()):
                    return True
        return False


def note(pipeline: Pipeline, journal: Journal, generation: int, raw: Collection[str]) -> None:
    """Note a removal, unless an earlier attempt has. Raises SurecountError."""
    if not journal.entries:  # the topics stay only for earlier books, and the next pipeline has nothing to continue
        receipts.end_notes(pipeline)
    elif of_generation(pipeline, journal, generation) is None:
        content = {"version": VERSION, **asdict(Removal(clock.now_ms(), generation, sorted(raw)))}
        receipts.note_removal(pipeline, json.dumps(content).encode())


def of_generation(pipeline: Pipeline, journal: Journal, generation: int) -> Removal | None:
    """The newest removal, if it has covered a generation. Without entries, none matters. Raises SurecountError."""
    if not (journal.entries and (notes := receipts.noted_removals(pipeline))):
        return None
    content = json.loads(notes[-1])
    version_of(content, VERSION, f"a note in {pipeline.journal_topics.periods}")
    removal = Removal(content["at"], content["generation"], content["raw"])
    return removal if generation <= removal.generation else None
