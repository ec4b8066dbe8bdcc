"""Find the windows that the jobs have counted by other rules than a pipeline has now. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import zip_longest

from surecount.config import Pipeline
from surecount.engine.spec import MAX_EVENT_TIME_MS, Aggregate, Field, Spec
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS
from surecount.history.versions import History
from surecount.journal.entries import Span
from surecount.journal.log import Journal, without
from surecount.kafka.topic_rules import AHEAD_MS


@dataclass(frozen=True)
class OtherRules:
    """The windows of ``span`` may have records that were read before the upgrade at ``until_ms``; None if it is due.

    With ``is_partial``, the aggregate or some of its measures did not exist then, and nothing else was different.
    """

    span: Span
    until_ms: int | None
    is_partial: bool


def other_rules(
    pipeline: Pipeline, history: History, journal: Journal, spans: Sequence[Span], *, has_rejects: bool = False
) -> Iterator[OtherRules]:
    """Yield the parts of ``spans`` that no recount has covered since. ``has_rejects``: they lack invalid records."""
    for job in ("ingest", "aggregate"):
        versions = history[job].versions if job in history else ()
        for version, later in zip_longest(versions, versions[1:]):
            if not version.is_recorded or (later and later.begin and later.begin == version.begin):  # it read nothing
                continue
            was, now = (one.spec() if job == "ingest" else one.aggregate_spec() for one in (version.pipeline, pipeline))
            until_ms = later.began_ms if later else None
            ahead_ms = was.max_ahead_ms + AHEAD_MS + MAX_CLOCK_SKEW_MS
            newest = MAX_EVENT_TIME_MS if until_ms is None else until_ms + ahead_ms
            redone = [span for one in journal.recounts if until_ms and one.at >= until_ms for span in one.spans]
            for span in spans:
                if (is_partial := _difference(was, now, span.aggregate, has_rejects=has_rejects)) is not None:
                    left = [span._replace(end=min(span.end, newest + 1))] if span.begin <= newest else []
                    for done in redone:
                        left = [rest for part in left for rest in without(part, done)]
                    yield from (OtherRules(part, until_ms, is_partial) for part in left)


def may_accept_more(was: Spec, now: Spec, name: str) -> bool:
    """Whether an aggregate may now get records that were rejected for a field of another one."""
    for other in was.aggregates:
        covering = [one for one in now.aggregates if one.name == name or {*one.where} <= {*other.where}]
        if other.name != name and _fields([other]) - _fields(covering):
            return True
    return False


def _fields(aggregates: Sequence[Aggregate]) -> set[Field]:
    return {field for one in aggregates for field in (*one.key, *one.measured)}


def _difference(was: Spec, now: Spec, name: str, *, has_rejects: bool) -> bool | None:
    """None if both count an aggregate alike, and else whether ``was`` only lacks something."""
    theirs, ours = was.by_name.get(name), now.by_name[name]
    if theirs is None:
        return True
    # The address of a registry is no rule.
    same_source = replace(was, aggregates=now.aggregates, horizon_ms=now.horizon_ms, schemas=now.schemas) == now
    if not same_source or replace(theirs, sums=ours.sums, others=ours.others) != ours:
        return False
    if has_rejects and may_accept_more(was, now, name):
        return False
    return None if all(measure in theirs.measures for measure in ours.measures) else True
