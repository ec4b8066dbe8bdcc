"""The audit's work follows records and results, and not aggregates or windows. Work is counted, not timed."""

from __future__ import annotations

import cProfile
import pstats
from unittest.mock import patch

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pytest

from surecount.audit.count import reading, residual_table
from surecount.audit.count.residual_table import ResidualTable
from surecount.audit.count.running_count import RunningCount
from surecount.audit.outputs.results import OutputReader
from surecount.audit.records.conditions import ConditionColumn
from surecount.audit.records.plans import AggregatePlan, plan
from surecount.audit.subtotals.subtotal import Rows
from tests.support.busy_topics import BEGIN, HOUR, BusyMeter
from tests.support.examples import full_suite_only


def spy(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


def audit(meter):
    report = meter.audit()
    assert report.balanced and sum(books.results for books in report.books) == meter.records


def results_of(meter):
    return sum(len(log) for (topic, _), log in meter.topics.messages.items() if topic == "results")


def test_a_result_is_matched_against_the_patterns_of_its_own_aggregate_only():
    meter = BusyMeter(1_000, aggregates=20, has_sets=True)
    with spy(pc, "match_substring_regex") as matched, spy(OutputReader, "result") as read_alone:
        audit(meter)
    assert sum(len(call.args[0]) for call in matched.call_args_list) == 2 * results_of(meter)  # key and value
    assert not read_alone.called


def test_aggregates_of_other_names_are_never_compared():
    with spy(AggregatePlan, "is_continued_by") as compared:
        audit(BusyMeter(200, aggregates=20))
    assert not compared.called


def test_the_conditions_on_a_field_share_one_look_at_its_values():
    with spy(ConditionColumn, "__init__") as looked:
        audit(BusyMeter(200, aggregates=20))
    assert [len(call.args[1]) for call in looked.call_args_list] == [200]


@full_suite_only
def test_more_aggregates_get_larger_batches_while_these_take_little_memory(monkeypatch):
    def batches(aggregates):
        with spy(RunningCount, "take_input") as taken:
            audit(BusyMeter(1_500, aggregates))
        return taken.call_count

    monkeypatch.setattr(reading, "_BATCH", 250)
    assert (batches(2), batches(6)) == (6, 2)
    monkeypatch.setattr(reading, "_LARGE_BYTES", 1_000)
    assert batches(16) == 6


@full_suite_only
def test_a_window_costs_no_call_of_its_own():
    def calls(windows):
        meter, profile = BusyMeter(2_000, aggregates=2, windows=windows), cProfile.Profile()
        meter.topics.cut()
        profile.runcall(audit, meter)
        return pstats.Stats(profile).total_calls

    calls(2)  # the first audit fills caches
    assert calls(2_000) < calls(2) + 1_000


@full_suite_only
def test_a_monthly_aggregate_does_not_make_the_hours_of_a_month_wait_for_their_results(monkeypatch):
    meter, waiting = BusyMeter(6_000, aggregates=1, windows=600, has_month=True), [0]

    def counting(name, sign):
        take = getattr(RunningCount, name)

        def counted(count, runs, *more):
            waiting.append(waiting[-1] + sign * sum(len(run.messages) for run in runs))
            return take(count, runs, *more)

        monkeypatch.setattr(RunningCount, name, counted)

    monkeypatch.setattr(reading, "_BATCH", 1)
    counting("take_input", 1)
    counting("take_outputs", -1)
    audit(meter)
    assert max(waiting) < meter.records / 2


@pytest.mark.parametrize("size", [0, 1])
def test_the_batches_of_a_rare_aggregate_do_not_pile_up(monkeypatch, size):
    monkeypatch.setattr(residual_table, "DIVIDED_ROWS", 1_000)
    table = ResidualTable(plan(BusyMeter(0, aggregates=1).pipeline.spec())[0])
    for number in range(50):
        keys = [pa.array([b"ada"] * size, pa.binary())]
        table.expect(Rows(np.full(size, BEGIN + number * HOUR), keys, np.ones(size, np.int64), [{}]))
        assert len(table._collected) < 10
    assert len(table.rows) == 50 * size


@pytest.mark.parametrize("day", ["2001-02-30", "2001-13-01", "2001-09-00"])
def test_a_day_that_does_not_exist_is_malformed_among_many_results(day):
    meter = BusyMeter(200, aggregates=2, windows=2)
    result = meter.topics.messages["results", 0][0]
    key, value = (part.replace(b"2001-09-09", day.encode()) for part in (result.key(), result.value()))
    meter.topics.change(("results", 0), 0, key=key, value=value)
    differences = meter.audit().differences
    assert [one.where for one in differences if one.kind == "malformed"] == ["results-0@0"]
