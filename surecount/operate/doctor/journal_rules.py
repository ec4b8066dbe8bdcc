"""Rules about the journal: whether it is whole and stays so, and what its entries have left undone."""

from __future__ import annotations

from collections.abc import Iterator

from surecount._util.wording import plural
from surecount.cluster.kafka.topic_rules import risks
from surecount.history.evidence.input.lost_books import JOURNAL_FIX
from surecount.history.journal import advice
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.journal.topics import faults
from surecount.model.refusals import JOURNAL_MOVED
from surecount.operate.doctor.facts import Facts, Flow, JournalFacts, Unknown, UnknownFactError, require
from surecount.operate.doctor.findings import Finding
from surecount.operate.doctor.formatting import first_few

_SHOWN = 5


def journal(facts: Facts) -> Iterator[Finding]:
    """The journal has all its entries, and Kafka has the statements of the closed periods."""
    found, names = require(facts.journal), facts.pipeline.journal_topics
    if found.damage:
        yield Finding("fail", found.damage, JOURNAL_FIX if found.is_lost else "")
        return
    if lost := found.lost_periods:
        yield Finding("fail", f"{names.periods} no longer has the statement of {first_few(lost)}")
    moved = [*_moved(facts, found)]
    yield from moved
    if not lost and not moved:
        entries = found.log.entries
        yield Finding("ok", f"the journal is whole up to {entries[-1].id}" if entries else "the journal has no entries")


def _moved(facts: Facts, found: JournalFacts) -> Iterator[Finding]:
    """Windows with adjustments from before a recovery that has moved offsets, until they are recounted."""
    if not facts.accepts(JOURNAL_MOVED):
        return
    topic = facts.pipeline.topics.corrections
    earlier = [one.number for one in found.log.own if one.cut.topic_ids.get(topic) != found.ids.get(topic)]
    for span in advice.adjusted(found.log, facts.pipeline, max(earlier, default=0)):
        seen = f"{advice.named(span)} has adjustments from before a recovery, which a view may merge wrongly"
        yield Finding("warn", seen, f"`{advice.recount_command(span)}`")


def journal_topics(facts: Facts) -> Iterator[Finding]:
    """The topics of the journal and of closed periods keep their records forever."""
    found = require(facts.journal)
    # Until a command has written to them, nothing can be lost, and that command checks them.
    has_records = any(end > 0 for _, end in found.held.values())
    wrong = [fault for topic in found.topics.values() for fault in (*faults(facts.pipeline, topic), *risks(topic))]
    for fault in wrong:
        is_scratch = fault.topic == facts.pipeline.journal_topics.recounts
        yield Finding("fail" if fault.blocks and has_records and not is_scratch else "warn", fault.message, fault.alter)
    if not wrong:
        kept = f"{first_few([*found.topics])} keep their records"
        yield Finding("ok", kept if found.topics else "the first recount, void or close creates them")


def adjusted_windows(facts: Facts) -> Iterator[Finding]:
    """No closed window waits for a void to be settled, or for the rest of a recount."""
    unsettled, left_open = waiting(facts)
    if unsettled:
        seen = (
            f"a min, max, latest or distinct may still have void events in {first_few([*map(advice.named, unsettled)])}"
        )
        yield Finding("warn", seen, f"`{advice.SETTLE}`")
    for span in left_open[:_SHOWN]:
        seen = f"{advice.named(span)} was too young for a recount, and has closed since"
        yield Finding("warn", seen, f"`{advice.recount_command(span)}`")
    if len(left_open) > _SHOWN:
        yield Finding(
            "warn", f"so were {plural(len(left_open) - _SHOWN, 'more ranges')}", "`surecount journal PIPELINE` has all"
        )
    if not unsettled and not left_open:
        yield Finding("ok", "no closed window waits for a void or a recount")


def waiting(facts: Facts) -> tuple[list[Span], list[Span]]:
    """The closed windows that are unsettled, and those that a recount has left open. Raises UnknownFactError."""
    log = entries(facts)
    running = None if isinstance(facts.jobs, Unknown) else facts.jobs.get("aggregate")
    watermark_ms = running.flow.watermark_ms if running and isinstance(running.flow, Flow) else None
    closed_ms = max([watermark_ms or 0, *(entry.cut.closed_until for entry in log.own)])
    return advice.unsettled(log, facts.pipeline, closed_ms), advice.left_open(log, facts.pipeline, closed_ms)


def entries(facts: Facts) -> Journal:
    """The journal. Raises UnknownFactError if it is unknown or damaged."""
    if (found := require(facts.journal)).damage:
        raise UnknownFactError(Unknown("the journal is damaged"))
    return found.log
