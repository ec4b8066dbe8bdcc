"""All metrics of Flink's Prometheus reporter that dashboards use."""

from surecount.operate.monitor import flink_metrics

OCCASIONAL_METRICS = (flink_metrics.REJECTED, flink_metrics.LATE, flink_metrics.FILTERED)
"""Python workers report these once there was such a record."""
FLINK_METRICS: tuple[str, ...] = tuple(
    value
    for name, value in vars(flink_metrics).items()
    if name.isupper() and not name.startswith("_") and value not in OCCASIONAL_METRICS
)
"""The others. Flink reports them for each running job."""
