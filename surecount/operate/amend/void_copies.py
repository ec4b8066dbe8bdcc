"""Find the records for which ``close`` has refused, since they repeat an id that counts already.

They become void by their origins. Their ids do not, so the first record of each event stays in the numbers.
"""

from __future__ import annotations

from collections.abc import Sequence

from surecount.answers.explain.collecting import Choice, Collector
from surecount.answers.explain.trail import Trail
from surecount.audit.proofs.copies.retry_notes import Retry, RetryNotes, runs_of
from surecount.errors import SurecountError
from surecount.fates.records.topics import Topics
from surecount.fates.table.filling import FateTable
from surecount.fates.table.queries import Traced, traced
from surecount.history.journal.entries import Recount, Void
from surecount.history.journal.log import Journal
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER
from surecount.operate.amend.void_request import origin_of_copy, origin_text
from surecount.operate.amend.void_search import Targets

_CLOSE_AGAIN = "nothing was changed; repeat your `surecount close`, which finds the copies, and then this command"


def refused_copies(pipeline: Pipeline, history: History | None, journal: Journal, trail: Trail) -> Targets:
    """The targets of ``void --accept copies``. Raises SurecountError unless a refusal of ``close`` still holds."""
    store = (history or {}).get("aggregate", NO_PAST).store
    notes = None if store is None else RetryNotes(pipeline, store)
    if notes is None or (refused := notes.refused()) is None:
        raise SurecountError("the audit's store names no copies that count twice", _CLOSE_AGAIN, exit_code=1)
    # Inline, the audit knows a relayed or replayed record by its position.
    stating = {*pipeline.copies, pipeline.topics.replay}
    named = [origin_of_copy(pipeline, *one[1:]) if one.topic in stating else one for one in refused.origins]
    if not (origins := [origin for origin in named if origin not in journal.void_origins]):
        return Targets(already=len(named))
    # Another entry may have taken out a copy, or its first record. The copy would then go twice, or be the last one.
    entries: list[Recount | Void] = [*journal.recounts, *journal.voids]
    for entry in entries:
        if entry.number > refused.entries and (entry.adjustments.records or entry in journal.recounts):
            raise SurecountError(f"{entry.id} has come after `close` has found the copies", _CLOSE_AGAIN, exit_code=1)

    wanted = {*origins}
    noted = [retry for retry in notes.retries(0, FOREVER) if retry.origin in wanted and retry.record is not None]
    records = _traced(pipeline, journal, trail, noted)
    if in_kafka := wanted - {record.origin for record in records}:
        found = trail.of_events(origins=in_kafka, only_counting=True)
        records += [record for record in found.records if record.origin in in_kafka]
    records = sorted((record for record in records if record.counted), key=lambda record: record.position)
    if lacking := wanted - {record.origin for record in records}:
        problem = f"Kafka no longer has what has counted for the copy at {origin_text(pipeline, min(lacking))}"
        raise SurecountError(problem, _CLOSE_AGAIN, exit_code=1)
    return Targets(origins=tuple(origins), already=len(named) - len(origins), records=records, named=records)


def _traced(pipeline: Pipeline, journal: Journal, trail: Trail, retries: Sequence[Retry]) -> list[Traced]:
    """Give noted records their accounts, by the rules of their runs and of later recounts."""
    runs = runs_of(retries)
    topics = Topics(pipeline.with_found(run.topic_partition[0] for run in runs))
    with FateTable(topics, journal, journal.recounts) as table:
        take = Collector(table, trail.judges).taker(Choice())
        for run in runs:
            take(run)
        # The audit notes only records that the job has kept. So its list is not asked, which Kafka may have deleted.
        table.book()
        return [*traced(table)]
