"""The catalog of metrics: names follow Prometheus' conventions, are unique, and are all in the docs."""

from __future__ import annotations

import re

from surecount._util.places import PROJECT
from surecount.operate.monitor.catalog import METRICS


def test_names_are_unique_and_end_with_their_unit() -> None:
    assert len({metric.name for metric in METRICS}) == len(METRICS)
    for metric in METRICS:
        assert re.fullmatch(r"surecount_[a-z]+(_[a-z]+)*", metric.name)
        # These suffixes are for counters and histograms, and all metrics are gauges.
        assert not metric.name.endswith(("_total", "_count", "_sum", "_bucket"))
        if metric.help.startswith("When "):
            assert metric.name.endswith("_timestamp_seconds")


def test_each_metric_has_the_pipeline_as_its_first_label() -> None:
    for metric in METRICS:
        assert metric.labels[0] == "pipeline"
        assert len(set(metric.labels)) == len(metric.labels)
        assert not {"partition", "key", "instance"} & set(metric.labels)


def test_the_docs_list_every_metric() -> None:
    page = (PROJECT / "docs/reference/metrics.md").read_text(encoding="utf-8").partition("\n## ")[0]
    assert re.findall(r"^\| `(surecount_\w+)` \|", page, re.MULTILINE) == [metric.name for metric in METRICS]
