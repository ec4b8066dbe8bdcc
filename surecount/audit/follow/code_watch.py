"""Keep the user's code in a continuous audit the same as in the job."""

from __future__ import annotations

from collections.abc import Sequence

from surecount.history import run_code
from surecount.history.versions import ConfigVersion
from surecount.model import loaded_code


class CodeWatch:
    """Compares the loaded code with that of the job's newest version."""

    def __init__(self) -> None:
        self._told: set[str] = set()

    def is_outdated(self, versions: Sequence[ConfigVersion]) -> bool:
        """Whether the code should be loaded again. The run's archive then has the job's code, if the files differ."""
        if not versions:
            return False
        newest = versions[-1]
        loaded = loaded_code.code_of(newest.pipeline.source).digest
        # Without an archive, changed files wait for their upgrade.
        is_only_copy = bool(loaded) and loaded == newest.code and newest.archive is None
        return not is_only_copy and loaded_code.has_changed(newest.pipeline.source)

    def new_notes(self, versions: Sequence[ConfigVersion]) -> list[str]:
        """A note if the audit has begun to count by other code than the job."""
        notes = [note for note in run_code.notes_on(versions[-1:]) if note not in self._told]
        self._told.update(notes)
        return notes
