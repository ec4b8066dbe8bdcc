"""What a job has found out itself: Kafka has another record at an offset that the job has read. It ends for that.

Flink forgets an ended job after an hour. So whoever sees one first notes the loss (:mod:`.noted`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError
from surecount.history.evidence.input import noted
from surecount.history.evidence.input.gaps import REBUILD_FIX, Gap
from surecount.history.evidence.input.memories import latest_event_ms
from surecount.history.ledger import history
from surecount.history.versions import Past
from surecount.model.config import Pipeline

RECORDS_REPLACED = "records_replaced"
"""The code with which such a job is started again."""

_CAUSE = re.compile(
    r"(?P<topic>\S+) partition (?P<partition>\d+) no longer has the record that the job has read "
    r"at offset (?P<offset>\d+)"
)
"""As ``LastRecords.java`` words it. ``tests/real/life/test_snapshot_checks.py`` holds the two together."""


def gaps(pasts: Iterable[Past], max_ahead_ms: int) -> Iterator[Gap]:
    """The losses for which the newest runs of some jobs have ended."""
    for past in pasts:
        if past.failure is None or (cause := _CAUSE.search(past.failure.cause)) is None:
            continue
        partition = f"{cause['topic']}-{cause['partition']}"
        offset = int(cause["offset"])
        why = f"{partition} has lost its end: it no longer has the record that the job has read at offset {offset:,}"
        until = latest_event_ms(past.failure.at_ms, max_ahead_ms)
        yield Gap(until, why, REBUILD_FIX, "written_again", f"{partition}@{offset}")


def accepted_gaps(pasts: Iterable[Past], max_ahead_ms: int) -> Iterator[Gap]:
    """The losses that a start has accepted. The run ledger does not tell in which topic, so each has a gap."""
    for run in (run for past in pasts for run in past.runs if RECORDS_REPLACED in run.accepted):
        until = latest_event_ms(run.started_ms, max_ahead_ms)
        for topic in sorted(run.topic_ids.keys() - {run.pipeline().topics.replay}):
            why = f"run {run.number} has accepted that {topic} may have lost records that the job had read"
            yield Gap(until, why, REBUILD_FIX, "written_again", topic, is_accepted=True)


def note(pipeline: Pipeline, flink: Flink, on_note: Callable[[str], object]) -> None:
    """Note the losses of a pipeline's failed jobs, and tell of them. It does nothing if Flink does not answer."""
    names = {job.name for job in pipeline.jobs}
    with suppress(SurecountError):
        if any(job.state == "FAILED" and job.name in names for job in flink.jobs()):
            losses = [*gaps(history(pipeline, flink).values(), pipeline.source.max_ahead)]
            for loss in losses:
                on_note(f"{loss.why}; {loss.hint}")
            noted.note(pipeline, losses, on_note)
