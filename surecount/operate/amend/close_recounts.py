"""Before a close, run the recounts that need nobody's consent.

One settles the windows that a recount has counted while they were open, which removes their marks. The other removes
the marks of a change of code that has changed no number.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.history.evidence.rules import other_rules
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.operate.amend.recount import Observer, Options, Recounted, recount
from surecount.operate.amend.void_request import MOST_REASON
from surecount.operate.lifecycle.clusters import find_cluster

_SAME_NUMBERS = "shows that the changed code gives the same numbers"


class Due(NamedTuple):
    """A recount of the windows from ``begin`` to ``end``, with its ``reason``."""

    begin: int
    end: int
    reason: str
    may_change_numbers: bool


def due_recounts(pipeline: Pipeline, history: History, journal: Journal, period: Period) -> dict[Due, list[str]]:
    """The recounts that a period needs, each with its aggregates."""
    due: defaultdict[Due, list[str]] = defaultdict(list)
    for entry, span in journal.counted_open():
        own = period.clipped(span)
        # If the rules have changed again since, nobody has asked to apply these to the past.
        if period.overlaps(span) and not any(other_rules(pipeline, history, journal, [own])):
            reason = f"settles {entry.id}: {entry.reason}"[:MOST_REASON]
            due[Due(own.begin, own.end, reason, may_change_numbers=True)].append(span.aggregate)
    for span in period.spans:
        others = [*other_rules(pipeline, history, journal, [span])]
        if others and all(other.is_code_only and not other.is_left for other in others):
            due[Due(span.begin, span.end, _SAME_NUMBERS, may_change_numbers=False)].append(span.aggregate)
    return due


class _DeclinedError(Exception):
    """A recount would change a number, or has no mark to remove."""


class _OnlyMarks(Observer):
    """Agrees to a recount that only removes marks."""

    def confirm(self, found: Recounted) -> None:
        if found.comparison.changes_numbers or not found.adjustments:
            raise _DeclinedError


@dataclass(frozen=True)
class Recounter:
    """What a recount needs: the pipeline as its ``file`` has it, and the options that name the cluster."""

    pipeline: Pipeline
    file: Path
    directory: Path
    flink: str | None

    def settle(self, due: Mapping[Due, Sequence[str]], timeout_s: float, on_note: Callable[[str], object]) -> None:
        """Recount closed windows. A refusal is only a note: a mark that stays is a doubt, with its cure."""
        for (begin, end, reason, may_change_numbers), names in due.items():
            options = Options(to_rfc3339(begin), to_rfc3339(end), reason, names, timeout_s=timeout_s)
            observer = Observer(on_note) if may_change_numbers else _OnlyMarks()
            try:
                flink, environment = find_cluster(self.directory, self.flink)
                done = recount(self.pipeline, self.file, flink, environment, options, observer)
            except _DeclinedError:
                continue
            except SurecountError as error:
                on_note(f"{', '.join(names)} cannot be settled: {error.message}")
                continue
            if done.id is not None:
                on_note(f"{done.id} {reason}")
