"""Open a pipeline file for a command that reaches Kafka, Flink or the run ledger."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from surecount.errors import SurecountError
from surecount.history import modes
from surecount.history.journal.newest import with_newest
from surecount.model import config
from surecount.model.config import Pipeline

if TYPE_CHECKING:
    from surecount.cluster.flink.rest import Flink


def load(
    file: Path, directory: Path | None = None, flink: str | None = None, *, needs_generation: bool = True
) -> Pipeline:
    """Load a pipeline file, as :func:`opened`. ``directory`` and ``flink`` name the command's cluster, if any."""
    return opened(config.load(file), directory, flink, needs_generation=needs_generation)


def opened(pipeline: Pipeline, directory: Path | None, flink: str | None, *, needs_generation: bool = True) -> Pipeline:
    """The pipeline as the generation that its file describes. A caller that needs none need not wait for Kafka.

    Raises SurecountError if the pipeline has an ingest job, and its file leaves that to the default.
    """
    if modes.is_inline_by_default(pipeline):
        pipeline = with_newest(pipeline)  # an earlier generation may have had the ingest job
        check_mode_on(pipeline, None if directory is None else _cluster(directory, flink))
        return pipeline
    return with_newest(pipeline) if needs_generation else pipeline


def check_mode_on(pipeline: Pipeline, flink: Flink | None) -> None:
    """The refusal of :func:`opened`. Kafka and the run ledger each tell the mode, so either may be out of reach."""
    if not modes.is_inline_by_default(pipeline):
        return
    has_ingest = modes.has_ingest_topics(pipeline)
    if has_ingest or (has_ingest is None and flink is not None and _ledger_has_ingest(pipeline, flink)):
        raise modes.lacks_ingest(pipeline)


def _cluster(directory: Path, flink: str | None) -> Flink | None:
    from surecount.operate.lifecycle.clusters import cluster_if_any  # `send` starts without Flink's modules

    return cluster_if_any(directory, flink)


def _ledger_has_ingest(pipeline: Pipeline, flink: Flink) -> bool:
    """False if the run ledger cannot be read within a few seconds."""
    from surecount.history.defaults import has_ingest_runs
    from surecount.operate.lifecycle.clusters import briefly

    found = [False]

    def ask() -> None:
        with suppress(SurecountError, ValueError, KeyError, TypeError):
            found.append(has_ingest_runs(pipeline, flink))

    briefly(ask)
    return found[-1]
