"""A bucket's stored rules against those of a job, with and without a run ledger."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.engine.state.stored_rules import JobRules, MisfitError
from surecount.engine.windowing.aggregate_changes import AggregateChanges
from surecount.model import misfits, state_rules
from surecount.model.config.rules_of_state import rules_of
from tests.support.snapshots import CONTENT, pipeline

FIELDS = st.sampled_from(["k", {"field": "n", "type": "int"}, {"field": "o", "optional": True}])
AGGREGATES = st.fixed_dictionaries(
    {
        "name": st.sampled_from("ab"),
        "key": st.lists(FIELDS, max_size=1),
        "sum": st.lists(st.sampled_from(["y", "z"]), unique=True),
        "max": st.lists(st.just({"field": "w", "type": "decimal", "scale": 2}), max_size=1),
        "window": st.sampled_from(["1 min", "60 s", "1 month"]),
        "where": st.lists(st.just({"field": "t", "equals": "live"}), max_size=1),
    }
)
PIPELINES = st.lists(AGGREGATES, min_size=1, unique_by=lambda aggregate: aggregate["name"]).map(
    lambda aggregates: pipeline(aggregate=aggregates)
)


def rules(of, job="aggregate"):
    return rules_of(of, of.job(job))


def stored(*pipelines):
    return state_rules.encode([*map(rules, pipelines)])


@given(PIPELINES, PIPELINES)
def test_without_a_ledger_a_job_refuses_and_marks_what_it_would_with_one(was, now):
    if [*misfits.of_changes(rules(was), rules(now))]:
        with pytest.raises(MisfitError):
            JobRules(rules(now)).continued(stored(was))
        return
    lineage = JobRules(rules(now)).continued(stored(was))
    by_snapshot = AggregateChanges.of_stored(lineage)
    by_ledger = AggregateChanges.between([was.spec()], now.spec()).with_other_rules(was.spec(), now.spec())
    assert {*by_snapshot.started} == {*by_ledger.started}
    assert [aggregate.name for aggregate in by_snapshot.removed] == [aggregate.name for aggregate in by_ledger.removed]
    assert [(name, measure.kind) for name, measure in by_snapshot.added] == [
        (name, measure.kind) for name, measure in by_ledger.added
    ]
    # A failover stores nothing new, and finds the same changes.
    again = JobRules(rules(now)).continued(state_rules.encode(lineage))
    assert state_rules.encode(again) == state_rules.encode(lineage)
    assert AggregateChanges.of_stored(again).earlier_runs == by_snapshot.earlier_runs


def test_a_failed_upgrade_goes_back_only_if_the_ledger_knows_it():
    first, second = CONTENT["aggregate"]
    was, upgraded = pipeline(), pipeline(aggregate=[{**first, "sum": ["x", "y"]}, second])
    assert len(JobRules(rules(was), [rules(was), rules(upgraded)]).continued(stored(was, upgraded))) == 3
    with pytest.raises(MisfitError, match="a measure can be added, but not removed"):
        JobRules(rules(was)).continued(stored(was, upgraded))


def test_a_removed_aggregate_does_not_come_back():
    without = pipeline(aggregate=CONTENT["aggregate"][:1])
    with pytest.raises(MisfitError, match="aggregate 'b' existed in an earlier run"):
        JobRules(rules(pipeline())).continued(stored(pipeline(), without))


def test_only_the_job_that_deduplicates_depends_on_the_event_id():
    other = pipeline(source={**CONTENT["source"], "event_id": "uuid"})
    JobRules(rules(other)).continued(stored(pipeline()))
    with pytest.raises(MisfitError, match="its event ids come from 'id'"):
        JobRules(rules(other, "ingest")).continued(state_rules.encode([rules(pipeline(), "ingest")]))


def test_a_snapshot_without_rules_passes_and_one_of_a_later_release_does_not():
    job = JobRules(rules(pipeline()))
    assert job.continued(None) == [job.now]
    with pytest.raises(MisfitError, match="version 2"):
        job.continued(b'{"v": 2}')
