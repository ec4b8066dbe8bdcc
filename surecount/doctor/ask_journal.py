"""Gather facts about the journal. It is read again only when its topics have changed."""

from __future__ import annotations

from dataclasses import replace

from surecount.config import Pipeline
from surecount.doctor.facts import JournalFacts
from surecount.history.log import KafkaLog
from surecount.journal.entries import Close
from surecount.journal.parts import has_statement
from surecount.journal.reading import DamagedError, read_journal
from surecount.kafka import topics
from surecount.kafka.admin import Admin

_last: dict[tuple[str, str], tuple[object, JournalFacts]] = {}
"""By cluster and topic: the ids and offsets of the topics at the last reading, and what was read."""


def journal(pipeline: Pipeline) -> JournalFacts:
    """Describe the journal's topics, and read its entries. Raises SurecountError."""
    admin, names = Admin(pipeline.kafka), pipeline.own_journal_topics
    found = topics.describe(admin, names.values()).topics
    if (topic := pipeline.journal_topics.journal) not in found:
        return JournalFacts(topics=found)
    ids = topics.ids_of(pipeline.kafka, [*found, pipeline.topics.corrections])
    held = {name: bounds for (name, _), bounds in KafkaLog(pipeline.kafka).bounds((one, 0) for one in found).items()}
    periods = pipeline.journal_topics.periods
    place, state = (
        (pipeline.kafka.bootstrap_servers, topic),
        [(ids.get(name), held.get(name)) for name in (topic, periods)],
    )
    if place not in _last or _last[place][0] != state:
        _last[place] = state, _read(pipeline, ids.get(periods), held.get(periods, (0, 0)))
    return replace(_last[place][1], topics=found, ids=ids, held=held)


def _read(pipeline: Pipeline, periods_id: str | None, periods_held: tuple[int, int]) -> JournalFacts:
    """Read the entries. A statement is read only if it may no longer be where its entry has put it."""
    try:
        log = read_journal(pipeline)
    except DamagedError as error:
        return JournalFacts(damage=error.message)
    low, end = periods_held

    def is_lost(close: Close) -> bool:
        where = close.parts
        is_in_place = where["topic_id"] == periods_id and low <= where["begin"] and where["end"] <= end
        return not is_in_place and not has_statement(pipeline, close)

    return JournalFacts(log, lost_periods=tuple(name for name, close in log.periods.items() if is_lost(close)))
