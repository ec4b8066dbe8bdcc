"""The installed version of Flink has the metrics that dashboards use."""

from __future__ import annotations

import re
import zipfile

from surecount.cluster.local.layout import flink_home
from surecount.operate.monitor.flink_metrics import LATE, REJECTED
from tests.support.flink_metrics import FLINK_METRICS

SCOPES = ("flink_jobmanager_job_", "flink_taskmanager_job_task_operator_", "flink_taskmanager_job_task_")
CLASSES = ("metrics/MetricNames", "metrics/util/MetricUtils", "checkpoint/DefaultCheckpointStatsTracker")


def test_flink_has_every_metric() -> None:
    """The names are constants in Flink's classes."""
    [dist] = flink_home().glob("lib/flink-dist-*.jar")
    with zipfile.ZipFile(dist) as jar:
        code = b"".join(jar.read(f"org/apache/flink/runtime/{name}.class") for name in CLASSES)
    names = {name.decode() for name in re.findall(rb"\w+", code)}
    for metric in FLINK_METRICS:
        scope = next((scope for scope in SCOPES if metric.startswith(scope)), None)
        parts = [metric.removeprefix(scope)] if scope else metric.removeprefix("flink_taskmanager_").split("_")
        assert set(parts) <= names, metric


def test_metrics_of_python_workers_have_labels() -> None:
    assert REJECTED == "flink_taskmanager_job_task_operator_surecount_flows_recent_reason_rejected"
    assert LATE == "flink_taskmanager_job_task_operator_surecount_flows_recent_aggregate_late"
