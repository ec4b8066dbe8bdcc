"""Find the newest generation of a pipeline in its journal. Unlike ``generations.py``, it needs no Flink."""

from __future__ import annotations

from contextlib import suppress

from surecount.cluster.kafka.admin import Admin
from surecount.errors import SurecountError
from surecount.history.journal.reading import read_journal
from surecount.model.config import Pipeline


def with_newest(pipeline: Pipeline) -> Pipeline:
    """The pipeline as the journal's newest generation, unless its file states one.

    If the journal cannot be read now, it stays the first. A command that writes then refuses a replaced generation.
    """
    if pipeline.is_stated("generation"):
        return pipeline
    with suppress(SurecountError):
        if pipeline.journal_topics.journal in Admin(pipeline.kafka).names_if_answering():
            return pipeline.with_generation(read_journal(pipeline, if_allowed=True).current)
    return pipeline
