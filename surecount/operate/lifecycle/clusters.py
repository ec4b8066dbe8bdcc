"""The Flink cluster that a command uses: that of ``--flink``, or the local stack."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.own_client import environment_for
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.defaults import with_ids_of_job
from surecount.history.generations import current
from surecount.history.ledger import LostRunError, assumed_history, history
from surecount.history.retired import with_retired
from surecount.history.versions import History
from surecount.history.zones import with_rules_of_job
from surecount.model.config import Pipeline

_FLINK_S = 3.0
"""Kafka or a database has the answer, so a silent Flink must not hold it up."""


def flink_url(directory: Path, flink: str | None) -> str:
    """Return the REST address of ``--flink``, or else of the local stack."""
    return flink or Stack(directory).flink_url


def cluster_if_any(directory: Path, flink: str | None) -> Flink | None:
    """Return a client of that cluster; None if there is no local stack and no ``--flink``."""
    with suppress(SurecountError):
        return Flink(flink_url(directory, flink))
    return None


def find_cluster(directory: Path, flink: str | None) -> tuple[Flink, dict[str, str]]:
    """Return a client of that cluster, and the environment variables for Flink's command line."""
    if flink is not None:
        client = Flink(flink)
        return client, environment_for(client)
    stack = Stack(directory)
    return Flink(stack.flink_url), stack.flink_env()


def current_pipeline(
    pipeline: Pipeline, directory: Path | None, flink: str | None, on_note: Callable[[str], object]
) -> Pipeline:
    """The generation that answers for a pipeline. The run ledger has its newest settings, if there is a cluster."""
    cluster = cluster_if_any(directory, flink) if directory else None
    return with_past(current(pipeline, cluster, on_note), directory, flink, on_note)


def with_past(
    pipeline: Pipeline, directory: Path | None, flink: str | None, on_note: Callable[[str], object]
) -> Pipeline:
    """Add the retired source topics, and the job's rules of time zones and memory of ids, if there is a run ledger.

    Whoever needs that says so if there is none.
    """
    with suppress(SurecountError):
        if directory is not None:
            cluster = Flink(flink_url(directory, flink))
            as_run = with_ids_of_job(with_rules_of_job(pipeline, cluster), cluster)
            return with_retired(as_run, cluster, on_note)
    return pipeline


def with_zones(pipeline: Pipeline, directory: Path, flink: str | None) -> Pipeline:
    """The pipeline with the job's rules of time zones, if Flink answers and the run ledger can be read."""
    found = [pipeline]

    def ask() -> None:
        with suppress(SurecountError, ValueError, KeyError, TypeError):
            found.append(with_rules_of_job(pipeline, Flink(flink_url(directory, flink))))

    if any(one.windows.zone for one in pipeline.aggregate):
        briefly(ask)
    return found[-1]


def briefly(ask: Callable[[], None]) -> None:
    """Run a question to Flink, and return after a few seconds at most."""
    thread = threading.Thread(target=ask, name="asking Flink", daemon=True)
    thread.start()
    thread.join(_FLINK_S)


def with_counted_past(
    pipeline: Pipeline, directory: Path, flink: str | None, on_note: Callable[[str], object] = lambda _: None
) -> tuple[Pipeline, History]:
    """Read the run ledger: the state of a reject depends on the rules and the code of earlier runs and recounts.

    The pipeline then has its retired topics, which may have the first record of an event. If that fails, say so.
    """
    if pipeline.is_inline:
        pipeline = with_past(pipeline, directory, flink, on_note)
    try:
        return pipeline, history(pipeline, Flink(flink_url(directory, flink)))
    except SurecountError as error:
        if pipeline.is_inline:
            on_note(f"the run ledger cannot be read, so copies are validated by the present rules: {error.message}")
        return pipeline, {}


def cluster_and_history(
    pipeline: Pipeline, directory: Path, flink: str | None, on_note: Callable[[str], object]
) -> tuple[Flink | None, History]:
    """Read the run ledger. If that fails, say so, and assume the present settings."""
    try:
        cluster = Flink(flink_url(directory, flink))
        return cluster, history(pipeline, cluster)
    except SurecountError as error:
        on_note(f"the run ledger cannot be read, so the audit ignores changes by upgrades: {error.message}")
        # A cluster that answers is asked again, for the evidence on input.
        return cluster if isinstance(error, LostRunError) else None, assumed_history(pipeline)
