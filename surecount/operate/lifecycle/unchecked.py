"""A check that could not look is not green: the errors of ``audit``, ``explain`` and ``view --once``."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.stack import Stack
from surecount.errors import DeniedError, SurecountError
from surecount.history.cuts.aborted_results import undecided_output
from surecount.history.cuts.checkpointed_output import left_unwritten
from surecount.model.config import Pipeline
from surecount.model.refusals import accepts_unchecked, check_codes, is_unchecked, unchecked_code
from surecount.operate.lifecycle.clusters import cluster_if_any, flink_url

if TYPE_CHECKING:
    from surecount.audit.books.report import Report

NO_LEDGER = "the cluster's run ledger cannot be read"
COMMITTED_OUTPUT = "committed_output"
"""The one check of ``view --once``. ``status`` has it, too."""


def with_unread_ledger(report: Report, read_from: Flink | None, directory: Path, flink: str | None) -> Report:
    """Add to a report that its run ledger was ``read_from`` no cluster, although there is one."""
    if read_from is None and cluster_if_any(directory, flink) is not None:
        return replace(report, unchecked=(*report.unchecked, NO_LEDGER))
    return report


def refuse_unchecked(unchecked: Collection[str]) -> None:
    """Raise SurecountError if a command has found nothing wrong, but could not check some things."""
    if unchecked:
        raise SurecountError(
            f"not everything could be checked: {'; '.join(unchecked)}",
            "`surecount doctor PIPELINE` says what does not answer, and which right is lacking; then try again",
        )


def unwritten_output(
    pipeline: Pipeline, directory: Path, flink: str | None, accept: Collection[str], on_note: Callable[[str], object]
) -> SurecountError | None:
    """The error if the aggregate job has ended before it has committed its last checkpoint, or if that is unknown.

    A view needs no Flink and no right to transactions. Without them, Kafka has to show that nothing is left to commit.
    """
    check_codes("view --once", filter(is_unchecked, accept), [COMMITTED_OUTPUT])
    try:
        return left_unwritten(pipeline, pipeline.aggregate_job, Flink(flink_url(directory, flink)))
    except SurecountError as error:
        name = pipeline.aggregate_job.name
        unknown = f"the view has the committed results, but whether {name} has committed all output is unknown"
        if isinstance(error, DeniedError):
            why, cure = error.message, "ask as a user with the role operator of `surecount acls PIPELINE`"
        elif flink is None and not _runs_flink(Stack(directory)):
            why, cure = "no cluster is named", "name the job's cluster with --flink"
        else:
            return error.saying(f"{unknown}: {error.message}")
    if accepts_unchecked(COMMITTED_OUTPUT, accept):
        on_note(f"{unknown}: {why}")
    elif undecided := undecided_output(pipeline):
        cures = f"see `surecount status`, {cure}, or add --accept {unchecked_code(COMMITTED_OUTPUT)}"
        return SurecountError(f"{unknown}: {undecided}, and {why}", cures)
    return None


def _runs_flink(stack: Stack) -> bool:
    status = stack.status()
    return status.running and status.flink_url is not None
