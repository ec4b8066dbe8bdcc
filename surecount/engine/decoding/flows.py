"""Names and time spans of the metrics that Python workers report.

``surecount status`` and ``surecount doctor`` read these metrics. Prometheus gets them from Flink's reporter.
"""

from __future__ import annotations

from dataclasses import dataclass

FLOWS = "surecount_flows"
"""Metric group with a meter for each kind of event and each of :data:`SPANS_S`."""
SPANS_S = {"recent": 300, "long": 21_600}
"""Time spans of the meters in seconds: the present rate, and the usual rate, which short bursts hardly change."""

RECORDS = "records"
"""All decoded records."""
DUPLICATES = "duplicates"
DIFFERING = "differing"
"""Those of the duplicates whose value differs from that of their event's clean record."""
REJECTED = "rejected_"
"""Prefix of the reason."""
LATE = "late_"
"""Prefix of the aggregate's name: records that became part of corrections."""
FILTERED = "filtered_"
"""Prefix of the aggregate's name: records that a ``where`` kept from it. Ingest counts those that no aggregate wants,
for each aggregate, and the aggregate job the others."""
LABELS = {REJECTED: "reason", LATE: "aggregate", FILTERED: "aggregate"}
"""The label for what follows a prefix."""

WINDOWS = "surecount_windows"
"""Metric group with the gauges of :class:`Waiting`."""


def metric_of(kind: str) -> tuple[str, tuple[str, str] | None]:
    """The metric for a kind of event, and its label: ``rejected``, ``("reason", "empty")`` for ``rejected_empty``."""
    for prefix, label in LABELS.items():
        if kind.startswith(prefix):
            return prefix.rstrip("_"), (label, kind.removeprefix(prefix))
    return kind, None


def kind_of(metric: str, value: str | None) -> str:
    """The kind of event for a metric and the value of its label, if it has one."""
    return metric if value is None else f"{metric}_{value}"


@dataclass
class Waiting:
    """Tells whether the windows of a subtask wait for the watermark. Times are in ms since 1970.

    - ``newest``: the latest start of a window that received records.
    - ``since``: when ``newest`` became more than ``patience_ms`` ahead of the watermark, by the worker's clock; else 0.
      A window that starts in the future counts as starting now.
    - ``moved``: when the watermark was last seen to advance.

    The values are updated only when records arrive.
    """

    patience_ms: int
    newest: int = 0
    since: int = 0
    moved: int = 0
    _watermark: int | None = None

    def note(self, newest: int, watermark: int, now_ms: int) -> None:
        """Note that windows up to ``newest`` received records at this watermark."""
        self.newest = max(self.newest, newest)
        if watermark != self._watermark:
            self._watermark, self.moved = watermark, now_ms
        if min(self.newest, now_ms) - watermark <= self.patience_ms:
            self.since = 0
        elif not self.since:
            self.since = now_ms
