"""A compared program gets the better of its consumer settings, and the table says which."""

from __future__ import annotations

from argparse import Namespace

import pytest

from benchmarks.compare import table
from benchmarks.driver import Run
from benchmarks.fairness import BestSettings
from benchmarks.peers.flink_sql.peer import FlinkSql
from surecount.datastream.connectors import record_batch_properties
from tests.support.meter_events import pipeline

pytestmark = pytest.mark.release


def rounds(count, seconds):
    """Run a program whose runs take these ``seconds`` with each of its settings, one after the other."""
    best = BestSettings()

    def once(left):
        took = left.pop(0)
        return Run("few", "other", 10, took, wrong="" if took else "1 missing")

    return [best.run("other", seconds, once) for _ in range(count)]


def test_the_first_round_tries_all_settings_and_the_others_keep_the_fastest():
    seconds = {"defaults": [33.0], "surecount's": [28.0, 40.0, 29.0]}
    row = table(rounds(3, seconds), {"other": "none"}).splitlines()[-1]
    assert "| 29.0 | – | 28.0 40.0 29.0 |" in row
    assert row.endswith("| surecount's; 33.0 s with defaults |")
    assert not any(seconds.values())


def test_settings_that_lag_have_no_figure():
    (ran,) = rounds(1, {"defaults": [5.0], "surecount's": [float("inf")]})
    assert ran.named_settings("{:.2f} cores") == "defaults; lags with surecount's"


def test_a_wrong_trial_is_not_hidden_by_a_right_one():
    (ran,) = rounds(1, {"defaults": [5.0], "surecount's": [None]})
    assert (ran.wrong, ran.settings) == ("1 missing", "surecount's")


def test_flink_sql_has_kafkas_defaults_or_what_our_job_has():
    meter = pipeline()
    defaults, tuned = FlinkSql(None).variants().values()
    for task, bounded in (("meter", True), ("live", False)):
        arguments = Namespace(bounded=bounded, topic_ids={}, accepted=[])
        ours = record_batch_properties(meter, meter.aggregate_job, ["in"], arguments, uid="u", projected=True)
        assert defaults.consumer_properties(task) == {}
        assert tuned.consumer_properties(task) == {
            name: value for name, value in ours.items() if "fetch" in name or "poll" in name
        }
