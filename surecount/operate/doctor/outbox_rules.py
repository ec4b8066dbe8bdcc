"""Whether the readers of outboxes keep up."""

from __future__ import annotations

from collections.abc import Iterator

from surecount._util import clock
from surecount._util.wording import plural
from surecount.answers.outbox.state import ReaderState
from surecount.answers.outbox.topic import STATES, read_states
from surecount.cluster.kafka import consumer_groups
from surecount.model.config import Pipeline
from surecount.operate.doctor.facts import Facts, require
from surecount.operate.doctor.findings import Finding
from surecount.operate.doctor.formatting import rough_duration

FIX = "see the log of the reader, and start it; `surecount outbox list PIPELINE` shows what waits"

_WAITING_MS = 3_600_000
_IDLE_MS = 26 * 3_600_000
"""A reader may run once a day, also on a day of 25 hours."""


def ask_readers(pipeline: Pipeline) -> tuple[ReaderState, ...]:
    """The readers that are in use. An idle one whose consumer group is gone is given up. Raises SurecountError."""

    def is_in_use(state: ReaderState) -> bool:
        if state.pending or clock.now_ms() - state.compared_ms <= _IDLE_MS:
            return True
        group = pipeline.outbox_id + state.name
        return bool(consumer_groups.committed(pipeline.kafka, group, [(pipeline.outbox_topic, STATES)]))

    return tuple(filter(is_in_use, read_states(pipeline, waits=False)))


def outboxes(facts: Facts) -> Iterator[Finding]:
    """Each reader acknowledges its batches soon, and takes new ones."""
    if not (readers := require(facts.outboxes)):
        yield Finding("ok", "no reader uses an outbox")
    for state in readers:
        yield _of_reader(facts.pipeline, state, facts.now_ms)


def fallen_behind(pipeline: Pipeline) -> Iterator[Finding]:
    """The readers that fail the check, for ``status``. Raises SurecountError."""
    for state in ask_readers(pipeline):
        if (finding := _of_reader(pipeline, state, clock.now_ms())).state == "fail":
            yield Finding("fail", f"{pipeline.name}: {finding.seen}", finding.mend or FIX)


def _of_reader(pipeline: Pipeline, state: ReaderState, now_ms: int) -> Finding:
    name = f"the reader {state.reader} of {state.aggregate}"
    waiting_ms, idle_ms = (max(0, now_ms - ms) for ms in (state.batch_ms, state.compared_ms))
    if state.pending:
        seen = f"{name} has not acknowledged {plural(state.pending, 'items')} for {rough_duration(waiting_ms)}"
        return Finding("fail" if waiting_ms > _WAITING_MS else "ok", seen)
    if idle_ms > _IDLE_MS:
        group = pipeline.outbox_id + state.name
        fix = f"start the reader and the view; if nobody needs it any more, delete its consumer group {group}"
        since = f"for {rough_duration(idle_ms)}" if state.compared_ms else "since its first one"
        return Finding("fail", f"{name} has got no current batch {since}", fix)
    return Finding("ok", f"{name} has all changes up to {rough_duration(idle_ms)} ago")
