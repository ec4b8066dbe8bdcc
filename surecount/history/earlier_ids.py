"""The rules for event ids of the releases up to 0.3.0, by which tools check what these have counted.

They took an empty id like any other. Beyond the horizon, they found only copies with the same event time.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from surecount.history.earlier_filters import ParsingFirst
from surecount.history.journal.entries import Recount
from surecount.history.versions import ConfigVersion
from surecount.model.config import Pipeline
from surecount.model.config.stored import pipeline_of
from surecount.model.spec import Spec


class _TakingEmptyIds(ParsingFirst):
    def spec(self) -> Spec:
        return replace(super().spec(), takes_empty_ids=True)


def taking_empty_ids(stored: Pipeline) -> Pipeline:
    """Return a stored configuration as those releases have read it."""
    return _TakingEmptyIds.of(stored)


def is_of_earlier_release(entry: Recount, versions: Sequence[ConfigVersion]) -> bool:
    """Whether a recount had those rules. ``versions`` are those of the job that reads the raw topics.

    An entry does not name its release, so it is taken for that of the job at its time.
    """
    begun = [version for version in versions if (version.began_ms or 0) <= entry.at]
    return bool(begun) and begun[-1].has_earlier_ids


def pipeline_of_recount(entry: Recount, present: Pipeline, versions: Sequence[ConfigVersion]) -> Pipeline:
    """Return the pipeline by which a recount has counted."""
    stored = pipeline_of(entry.config, entry.zones, present, entry.id)
    return taking_empty_ids(stored) if is_of_earlier_release(entry, versions) else stored
