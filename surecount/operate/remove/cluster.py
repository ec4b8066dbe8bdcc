"""Find the Flink cluster of a removal. That of ``serve --with-job`` has to be down, or it would deploy again."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from surecount.cluster.flink.client import client_settings
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.local.stack import Stack
from surecount.operate.lifecycle.clusters import find_cluster


class _EndedFlink(Flink):
    """A cluster without processes. Its configuration file still says where its folders are."""

    def __init__(self, url: str, environment: Mapping[str, str]) -> None:
        super().__init__(url)
        self._of_file = {key: str(value) for key, value in client_settings(environment).items()}

    def settings(self) -> dict[str, str]:
        return self._of_file

    def jobs(self) -> list[FlinkJob]:
        return []


def cluster_of(directory: Path, flink: str | None) -> tuple[Flink, dict[str, str]]:
    """Like :func:`find_cluster`. Raises SurecountError."""
    cluster, environment = find_cluster(directory, flink)
    if flink is None and not (stack := Stack(directory)).has_kafka and not stack.processes():
        return _EndedFlink(stack.flink_url, environment), environment
    return cluster, environment
