"""The cluster and the history for a command that also works without Flink."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from surecount.config import Pipeline
from surecount.errors import SurecountError
from surecount.flink.rest import Flink
from surecount.history.ledger import assumed_history, history
from surecount.history.versions import History
from surecount.ops.clusters import flink_url


def cluster_and_history(
    pipeline: Pipeline, directory: Path, flink: str | None, on_note: Callable[[str], object]
) -> tuple[Flink | None, History]:
    """Read the run ledger. If that fails, say so, and assume the present settings."""
    try:
        cluster = Flink(flink_url(directory, flink))
        return cluster, history(pipeline, cluster)
    except SurecountError as error:
        on_note(f"the run ledger cannot be read, so the audit ignores changes by upgrades: {error.message}")
        return None, assumed_history(pipeline)
