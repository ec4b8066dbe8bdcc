"""Ask Kafka and the journal for the rejects of a period that is being closed."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from typing import Any

from surecount.engine.fields.times import to_rfc3339
from surecount.fates.rejects.of_period import Dismissed, outstanding
from surecount.fates.rejects.reading import committed_ranges
from surecount.fates.rejects.settled import SettledRejects
from surecount.history.deletions.outputs import deleted_from
from surecount.history.evidence.whole import PeriodRejects
from surecount.history.journal.entries import Close, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.periods.bounds import Period
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline


def period_rejects(
    pipeline: Pipeline, journal: Journal, history: History, period: Period, on_progress: OnProgress
) -> PeriodRejects:
    """Read the period's rejects. Raises SurecountError."""
    rejects = outstanding(
        pipeline, journal, period.aggregates, period.begin, period.end, on_progress=on_progress, history=history
    )
    # After the reading, since Kafka may delete rejects meanwhile.
    kept, deleted_until = committed_ranges(pipeline), 0
    settled = SettledRejects(pipeline, journal, kept)
    if settled.has_unknown(settled.ends_at(period.begin - pipeline.source.max_ahead)):
        with closing(KafkaLog(pipeline.kafka)) as log:
            deleted_until = deleted_from(pipeline, log, kept, journal, history).until
    return PeriodRejects(
        open=+rejects.reasons,
        too_old=[*rejects.too_old.values()],
        dismissed=[*map(_stated, rejects.dismissed)],
        undated=+rejects.undated,
        deleted_until=deleted_until,
        age_limit_ms=_age_limit_ms(pipeline, history),
    )


def with_settled_rejects(pipeline: Pipeline, journal: Journal, history: History, entry: Close) -> Close:
    """Note in a period's entry which rejects are settled, of whichever period. Raises SurecountError."""
    ends = offsets(entry.rejects_cut.outputs) if entry.rejects_cut else {}
    kept = {at: (min(low, ends.get(at, 0)), ends.get(at, 0)) for at, (low, _) in committed_ranges(pipeline).items()}
    afterwards = SettledRejects(pipeline, replace(journal, entries=(*journal.entries, entry)), kept)
    # A search would read the raw topics from the oldest open reject on, whatever the period is.
    return replace(entry, settled_rejects=afterwards.next_note(history, searches=False))


def _stated(entry: Dismissed) -> dict[str, Any]:
    """What the statement says of a dismissal."""
    rejects = dict(sorted(entry.reasons.items()))
    return {"entry": entry.id, "rejects": rejects, "note": entry.note, "by": entry.by, "at": to_rfc3339(entry.at)}


def _age_limit_ms(pipeline: Pipeline, history: History) -> int | None:
    if not pipeline.deduplicates:
        return None
    versions = history.get(pipeline.reading_job.short_name, NO_PAST).versions
    sources = [pipeline.source, *(version.pipeline.source for version in versions)]
    limit_ms: int = min(source.remember or source.horizon for source in sources)
    return limit_ms
