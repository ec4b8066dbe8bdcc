"""Flink's metrics can be read, however many partitions a job has."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from surecount._util.waiting import wait_until
from tests.support.pipelines import PIPELINE, Running

pytestmark = pytest.mark.release

PARTITIONS = 200


def test_the_metrics_of_200_partitions_with_a_long_topic_name_are_read(make: Callable[..., Running]) -> None:
    run = make(PIPELINE.replace("NAME.in", f"NAME.{'long-' * 40}in"), partitions=PARTITIONS)
    flink, job = run.flink, run.submit()
    source = flink.vertices(job)[0]["id"]

    def offsets() -> list[tuple[str, float]]:
        return flink.metric(job, source, ".currentOffset")

    wait_until(lambda: len(offsets()) == PARTITIONS, 60, "a metric of each partition", seen=lambda: len(offsets()))
    assert flink.spreads(job, source, flink.metric_names(job, source)).keys() >= dict(offsets()).keys()
