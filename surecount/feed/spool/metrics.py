"""The metrics that a spool serves to Prometheus, under ``/metrics``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from prometheus_client import generate_latest
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector


class SpoolMetric(NamedTuple):
    """A gauge: its name, help text and labels."""

    name: str
    help: str
    labels: tuple[str, ...] = ("pipeline",)


BYTES = SpoolMetric("surecount_spool_bytes", "Size of a spool's log")
LIMIT = SpoolMetric("surecount_spool_limit_bytes", "Size at which a spool refuses events")
OLDEST = SpoolMetric("surecount_spool_oldest_seconds", "Age of the oldest event that a spool has not sent; 0 if none")
WAITING = SpoolMetric("surecount_spool_waiting_events", "Events that a spool has not sent yet")
ACCEPTED = SpoolMetric("surecount_spool_accepted_events", "Events that a spool has accepted since it was made")
SENT = SpoolMetric("surecount_spool_sent_events", "Events that a spool has sent to Kafka")
ASIDE = SpoolMetric("surecount_spool_aside_events", "Events that a spool has put aside, because Kafka refuses them")
LOST = SpoolMetric("surecount_spool_lost_events", "Events that a spool cannot read, because files are damaged")
REFUSED = SpoolMetric(
    "surecount_spool_refused_requests", "Requests with events that a spool has refused since its start"
)
STALLED_FILES = SpoolMetric(
    "surecount_spool_stalled_files", "Followed files that cannot be read, or whose last line stays unfinished"
)
SYNCS = SpoolMetric("surecount_spool_syncs", "Number of times that a spool has synced its log since its start")
PATHWAY_UP = SpoolMetric(
    "surecount_spool_pathway_up", "Whether the last attempt to send by a pathway succeeded", ("pipeline", "pathway")
)

METRICS: tuple[SpoolMetric, ...] = tuple(value for value in list(globals().values()) if isinstance(value, SpoolMetric))
"""All metrics, in the order above."""

Samples = Mapping[SpoolMetric, Mapping[tuple[str, ...], float]]
"""The values of each metric, by the values of its labels."""


def text(samples: Samples) -> str:
    """Return samples in Prometheus' format."""
    return generate_latest(_Samples(samples)).decode()


class _Samples(Collector):
    def __init__(self, samples: Samples) -> None:
        self._samples = samples

    def collect(self) -> Iterator[GaugeMetricFamily]:
        for metric, values in self._samples.items():
            family = GaugeMetricFamily(metric.name, metric.help, labels=metric.labels)
            for labels, value in values.items():
                family.add_metric(labels, value)
            yield family
