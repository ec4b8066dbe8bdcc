"""Keep a loss known when its witnesses are gone.

What shows that a raw partition has lost its end is in Flink's folders, or depends on offsets. A move to a mirror may
end both, and the totals of a view need not tell: the job has skipped as many records as were lost. So the audit and the
view leave a note in the topic of periods, which is mirrored with the raw topics.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.history.deletions.retention import first_timestamps
from surecount.history.evidence.input.gaps import Gap
from surecount.history.journal import receipts
from surecount.model.config import Pipeline

VERSION = 1


def note(pipeline: Pipeline, gaps: Iterable[Gap], on_failure: Callable[[str], object]) -> None:
    """Note the lost ends of raw partitions among some gaps, each once. ``on_failure`` gets a sentence for a report."""
    raw = {topic for pathway in pipeline.pathways for topic in pathway.topics}
    if not (lost := [gap for gap in gaps if gap.kind == "written_again" and gap.topic in raw]):
        return
    try:
        known = {gap.where for _, gap in _notes(pipeline)}
        for gap in (gap for gap in lost if gap.where not in known):
            head = {"version": VERSION, "generation": pipeline.generation, "at": clock.now_ms()}
            content = {**head, "where": gap.where, "why": gap.why, "until": gap.until}
            receipts.note_loss(pipeline, json.dumps(content).encode())
    except SurecountError as error:
        on_failure(
            f"the loss is not noted in {pipeline.journal_topics.periods}, so after a move without Flink's folders, a "
            f"period that lacks these records may close as proven ({error.message})"
        )


def gaps(old: Pipeline, names: Collection[str]) -> list[Gap]:
    """The losses of a generation that some raw topics may have, too. Raises SurecountError.

    Topics that begin later are no copies: somebody has sent their records again.
    """
    if not (notes := [*_notes(old)]) or not (present := topics.existing(old.kafka, sorted(names))):
        return []
    firsts = first_timestamps(old.kafka, topics.offsets(old.kafka, present)).values()
    return [gap for at_ms, gap in notes if any(first_ms <= at_ms for first_ms in firsts)]


def _notes(pipeline: Pipeline) -> Iterator[tuple[int, Gap]]:
    """Those of the pipeline's generation, each after its time. A rebuild has weighed the earlier ones."""
    for text in receipts.noted_losses(pipeline):
        with suppress(ValueError, KeyError, TypeError):  # the record of another program
            content = json.loads(text)
            version_of(content, VERSION, f"a note in {pipeline.journal_topics.periods}")
            if content["generation"] == pipeline.generation:
                yield content["at"], Gap(content["until"], content["why"], kind="written_again", where=content["where"])
