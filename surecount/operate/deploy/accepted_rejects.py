"""Find the open rejects that a pipeline's rules accept, and what a replay of them adds."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.events import Event
from surecount.fates.rejects.event_ids import batch_of_rejects, replayed_ms
from surecount.fates.rejects.open_items import OpenItems
from surecount.fates.rejects.reading import REASONS, parts
from surecount.fates.rejects.table import Selection
from surecount.fates.rejects.targets import ONLY_WHEN_NAMED
from surecount.history.journal.log import Journal
from surecount.history.outputs.totals import Total
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS


@dataclass
class AcceptedRejects:
    """Their numbers by reason, and their ``totals`` by aggregate. Copies of one event are each in these."""

    reasons: Counter[str] = field(default_factory=Counter)
    totals: dict[str, Total] = field(default_factory=dict)


def accepted_rejects(pipeline: Pipeline, history: History, journal: Journal, *, is_changing: bool) -> AcceptedRejects:
    """``is_changing`` says that the jobs do not have the pipeline's rules yet. Raises SurecountError."""
    accepted = AcceptedRejects()
    changes_ms = [version.began_ms or 0 for past in history.values() for version in past.versions[1:]]
    if not (history and (is_changing or changes_ms)):
        return accepted
    # What the present rules have rejected, they would reject again at each deploy.
    until_ms = MAX_EVENT_TIME_MS if is_changing else max(changes_ms)
    items = OpenItems(pipeline, journal, history).of(Selection(reasons=REASONS - ONLY_WHEN_NAMED.keys()))
    # No replay sends the rejects of a recount. Its rules differ from the new ones, so its windows are restated.
    of_jobs = (item.reject for item in items if item.is_open and item.reject.recount is None)
    earlier = (reject for reject in of_jobs if reject.written_ms <= until_ms)
    judge = None
    for rejects in parts(earlier):
        judge = judge or EngineJudge(pipeline, pipeline.spec())
        rows: set[int] = set()
        events: defaultdict[str, list[Event]] = defaultdict(list)
        for row, event in judge.events(
            batch_of_rejects(rejects, [*map(replayed_ms, rejects)], judge.spec), judge.plans
        ):
            rows.add(row)
            events[event.aggregate].append(event)
        accepted.reasons.update(rejects[row].reason for row in rows)
        for name, own in events.items():
            nothing = Total.empty(pipeline.spec().by_name[name])
            added = Total.of_events(own).minus(nothing)  # only its count and its sums
            accepted.totals[name] = accepted.totals[name].joined(added) if name in accepted.totals else added
    return accepted
