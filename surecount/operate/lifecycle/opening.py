"""Open a pipeline file for a command that reaches Kafka, Flink or the run ledger."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError
from surecount.history import defaults
from surecount.history.generations import with_newest
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.clusters import briefly, cluster_if_any


def load(
    file: Path, directory: Path | None = None, flink: str | None = None, *, needs_generation: bool = True
) -> Pipeline:
    """Load a pipeline file, as :func:`opened`. ``directory`` and ``flink`` name the command's cluster, if any."""
    return opened(config.load(file), directory, flink, needs_generation=needs_generation)


def opened(pipeline: Pipeline, directory: Path | None, flink: str | None, *, needs_generation: bool = True) -> Pipeline:
    """The pipeline as the generation that its file describes. A caller that needs none need not wait for Kafka.

    Raises SurecountError if the pipeline has an ingest job, and its file leaves that to the default.
    """
    if defaults.is_inline_by_default(pipeline):
        pipeline = with_newest(pipeline)  # an earlier generation may have had the ingest job
        check_mode_on(pipeline, None if directory is None else cluster_if_any(directory, flink))
        return pipeline
    return with_newest(pipeline) if needs_generation else pipeline


def check_mode_on(pipeline: Pipeline, flink: Flink | None) -> None:
    """The refusal of :func:`opened`. Kafka and the run ledger each tell the mode, so either may be out of reach."""
    if not defaults.is_inline_by_default(pipeline):
        return
    has_ingest = defaults.has_ingest_topics(pipeline)
    if has_ingest or (has_ingest is None and _ledger_has_ingest(pipeline, flink)):
        raise defaults.lacks_ingest(pipeline)


def _ledger_has_ingest(pipeline: Pipeline, flink: Flink | None) -> bool:
    """False if the run ledger cannot be read within a few seconds."""
    found = [False]

    def ask(cluster: Flink) -> None:
        with suppress(SurecountError, ValueError, KeyError, TypeError):
            found.append(defaults.has_ingest_runs(pipeline, cluster))

    if flink is not None:
        briefly(lambda: ask(flink))
    return found[-1]
