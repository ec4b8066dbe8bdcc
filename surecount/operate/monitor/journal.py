"""Turn the journal of a pipeline into samples. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from surecount.history.journal.advice import windows_in
from surecount.operate.doctor import journal_rules
from surecount.operate.doctor.facts import Facts, UnknownFactError
from surecount.operate.monitor import catalog
from surecount.operate.monitor.catalog import Metric


def samples(facts: Facts) -> Iterator[tuple[Metric, tuple[str, ...], float]]:
    """The samples, without the label ``pipeline``. There are none if the journal is unknown or damaged."""
    try:
        journal = journal_rules.entries(facts)
    except UnknownFactError:
        return
    kinds = Counter(entry.kind for entry in journal.entries)
    for kind in ("recount", "void", "close", "rebuild", "dismiss", "withhold"):
        yield catalog.JOURNAL_ENTRIES, (kind,), kinds[kind]
    yield catalog.JOURNAL_TIME, (), journal.entries[-1].at / 1000 if journal.entries else 0
    yield catalog.ADJUSTMENTS, ("recount",), sum(entry.adjustments.records for entry in journal.recounts)
    yield catalog.ADJUSTMENTS, ("void",), sum(entry.adjustments.records for entry in journal.voids)
    yield catalog.VOIDED, (), sum(len(void.taken) for void in journal.voids)
    yield catalog.CLOSED_PERIODS, (), len(journal.periods)
    counts = [*(entry.counts for entry in journal.recounts), *(entry.counts for entry in journal.voids)]
    waiting = zip((catalog.UNSETTLED, catalog.LEFT_OPEN), journal_rules.waiting(facts), strict=True)
    names = [aggregate.name for aggregate in facts.pipeline.aggregate]
    for name in names:
        yield catalog.ADJUSTED, (name,), sum(of_entry.get(name, 0) for of_entry in counts)
    for metric, spans in waiting:
        for name in names:
            yield metric, (name,), sum(windows_in(span, facts.pipeline) for span in spans if span.aggregate == name)
