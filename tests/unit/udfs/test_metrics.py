"""The metrics that functions register with PyFlink's metric groups."""

from __future__ import annotations

from pyflink.fn_execution.metrics.process.metric_impl import GenericMetricGroup

from surecount.engine.decoding.flows import WINDOWS, Waiting
from surecount.udfs.metrics import register_waiting


def test_each_gauge_reads_its_own_value_when_flink_asks() -> None:
    group, waiting = GenericMetricGroup(None, None), Waiting(patience_ms=10)
    register_waiting(group, waiting)
    waiting.note(newest=5, watermark=0, now_ms=70)
    waiting.note(newest=50, watermark=0, now_ms=90)
    gauges = group.add_group(WINDOWS)._flink_gauge
    assert {name: read() for name, read in gauges.items()} == {"newest": 50, "since": 90, "moved": 70}
