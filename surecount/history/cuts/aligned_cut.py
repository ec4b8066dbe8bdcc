"""Take a cut: offsets of inputs and outputs that describe one state of the running jobs.

Offsets of two different checkpoints would make a late record look missing or surplus, and an adjustment would then make
the numbers wrong. So a cut is taken when nothing moves, or is aligned (:mod:`surecount.history.cuts.alignment`).
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, partial
from typing import Protocol

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.topics import ids_of
from surecount.errors import SurecountError
from surecount.history.cuts.alignment import Weight, aligned
from surecount.history.cuts.checkpointed_output import CheckpointedOutput
from surecount.history.cuts.closed_until import closed_until
from surecount.history.cuts.progress import Progress, Sample
from surecount.history.cuts.waiting_output import WaitingOutput
from surecount.history.journal.entries import Cut, Span, positions
from surecount.history.journal.writing import take_over
from surecount.history.kept import await_list
from surecount.history.log import KafkaLog, Offsets
from surecount.history.partitions import Partitions, open_transactions
from surecount.history.versions import ConfigVersion, History
from surecount.model.config import Kafka, Pipeline

OnNote = Callable[[str], object]

_SAMPLE_S, _LOOK_S = 0.1, 0.3
_CHECKPOINTS = 12
"""With late records all the time, a cut takes about five."""
_LONG_TAIL = 200_000
_LEFT_OPEN_S = 10.0
_BUSY_OFFSETS = 5_000


class Weighing(Protocol):
    """The weights of records and of outputs. They need a reader of records, which this package has not."""

    of_records: Weight
    of_outputs: Weight


def take_cut(
    pipeline: Pipeline,
    weights: Callable[[Kafka, Sequence[ConfigVersion], Sequence[Span], int, Sample], Weighing],
    *,
    flink: Flink | None,
    history: History | None = None,
    spans: Sequence[Span] = (),
    timeout_s: float = 120,
    on_note: OnNote = lambda _: None,
    on_wait: OnNote = lambda _: None,
) -> Cut:
    """Wait until the running jobs have committed what their inputs have now, and return a cut.

    It is exact for the closed windows of ``spans``, or for all closed windows. A job that does not run is taken as it
    is, and a note tells if records wait for it. Raises SurecountError if a job is behind for longer than ``timeout_s``,
    or has output to write again.
    """
    take = partial(_take, pipeline, weights, flink, history, spans, timeout_s, on_note, on_wait)
    jobs = [job for job in pipeline.jobs if not job.is_relay]
    return WaitingOutput(pipeline, CheckpointedOutput(pipeline, flink)).when_written(jobs, take, timeout_s)


def _take(
    pipeline: Pipeline,
    weights: Callable[[Kafka, Sequence[ConfigVersion], Sequence[Span], int, Sample], Weighing],
    flink: Flink | None,
    history: History | None,
    spans: Sequence[Span],
    timeout_s: float,
    on_note: OnNote,
    on_wait: OnNote,
) -> Cut:
    topics = pipeline.topics
    raw: Offsets = {}
    clean: Offsets = {}
    with ExitStack() as stack, _with_advice():
        aggregate = Progress(pipeline.aggregate_job, [topics.results, topics.corrections], flink, stack)
        _wait_for_adjustments(pipeline, aggregate.outputs, timeout_s, on_note)
        if pipeline.has_ingest:
            ingest = Progress(pipeline.ingest_job, [topics.clean], flink, stack)
            raw, clean = _of_ingest(ingest, timeout_s, on_note, on_wait)
        copied = aggregate.inputs.stable() if pipeline.has_ingest else {}
        if aggregate.unread(_caught_up(aggregate, timeout_s, on_note, on_wait), copied):
            raise SurecountError(
                f"{aggregate.job.name} does not run, and has not read all that ingest has written",
                "run `surecount start` first",
                exit_code=1,
            )
        until = closed_until(pipeline, flink, max((span.end for span in spans), default=None), timeout_s, on_wait)
        versions = past.versions if (past := (history or {}).get("aggregate")) else ()
        weigh = partial(weights, pipeline.kafka, versions or [ConfigVersion(pipeline)], spans, until)
        limit_s = max(timeout_s, _CHECKPOINTS * pipeline.checkpoint.interval / 1000)
        inputs, outputs = _consistent(aggregate, weigh, limit_s)
        names = {topic for topic, _ in (*inputs, *outputs, *raw)}
        if pipeline.is_inline:
            await_list(KafkaLog(pipeline.kafka), pipeline.dropped_topic, timeout_s)
            names.add(pipeline.dropped_topic)
    return Cut(
        inputs=positions(inputs.items()),
        outputs=positions(outputs.items()),
        closed_until=until,
        raw=positions(raw.items()),
        clean=positions((one, min(at, inputs[one])) for one, at in clean.items()),
        topic_ids=ids_of(pipeline.kafka, sorted(names)),
    )


@contextmanager
def _with_advice() -> Iterator[None]:
    try:
        yield
    except WaitTimeoutError as error:
        hint = "nothing was changed; see `surecount status`, and run the command again, or with a longer --timeout"
        raise SurecountError(error.message, hint, exit_code=1) from error


def _wait_for_adjustments(pipeline: Pipeline, outputs: Partitions, timeout_s: float, on_note: OnNote) -> None:
    """Wait until all outputs so far are readable. End the transaction of a killed command, which would hide them."""
    ends = outputs.ends()
    patience_s = _LEFT_OPEN_S + 2 * pipeline.checkpoint.interval / 1000
    since = [clock.monotonic(), sum(ends.values())]

    def are_readable() -> bool:
        if clock.monotonic() - since[0] > patience_s:
            written = sum(outputs.ends().values())
            if written - since[1] < _BUSY_OFFSETS:
                on_note("a transaction stays open; ending it, if a killed command has left it")
                with suppress(SurecountError):  # a dry run may lack the right. Kafka ends it within a minute
                    take_over(pipeline)
            since[:] = clock.monotonic(), written
        return not open_transactions(outputs.stable(), ends)

    what = "the open transactions of results and corrections to end"
    wait_until(are_readable, timeout_s, what, seen=lambda: ", ".join(open_transactions(outputs.stable(), ends)))


def _of_ingest(ingest: Progress, timeout_s: float, on_note: OnNote, on_wait: OnNote) -> tuple[Offsets, Offsets]:
    """Offsets of the raw topics, and of the clean topic before which all records are copies of earlier raw ones.

    Afterwards, the clean topic has all copies of these raw records. A recount reads it from the returned offsets.
    """
    for _ in range(3):
        clean = ingest.outputs.ends()
        sample = _caught_up(ingest, timeout_s, on_note, on_wait)
        if sum(sample.written_ends.values()) - sum(clean.values()) < _LONG_TAIL:
            break
    return sample.read, clean


def _caught_up(progress: Progress, timeout_s: float, on_note: OnNote, on_wait: OnNote) -> Sample:
    """Wait until a job has read what its inputs have now, or does not run, and until its outputs are readable."""
    ends, name = progress.inputs.ends(), progress.job.name
    samples = [progress.sample()]

    def has_read() -> bool:
        samples[:] = [progress.sample()]
        return not progress.unread(samples[0], ends) or not progress.is_running()

    if progress.unread(samples[0], ends) and progress.is_running():
        on_wait(f"waiting for {name} to commit what it has to read")
    wait_until(has_read, timeout_s, f"{name} to catch up", seen=lambda: "; ".join(progress.unread(samples[0], ends)))
    if progress.unread(samples[0], ends):
        progress.ask_snapshot()
        samples[:] = [progress.sample()]
        if unread := progress.unread(samples[0], ends):
            on_note(f"{name} does not run, and what it has not read is left out: {'; '.join(unread)}")
    progress.outputs.await_stable(samples[0].written_ends, timeout_s, f"the transactions of {name} to be committed")
    return samples[0]


def _consistent(progress: Progress, weigh: Callable[[Sample], Weighing], timeout_s: float) -> tuple[Offsets, Offsets]:
    """Wait for offsets of inputs and outputs that belong together."""
    samples = [progress.sample()]
    weights = cache(partial(weigh, samples[0]))

    def found() -> tuple[Offsets, Offsets] | None:
        if sampling.done():
            sampling.result()
        so_far = [*samples]
        last = so_far[-1]
        # With no unread records, or no job, nothing can move.
        if last.is_decided and not (progress.unread(last, last.input_stable) and progress.is_running()):
            if not progress.unread(last, last.input_stable) or not was_running:
                return last.read, last.written_stable
            raise SurecountError(f"{progress.job.name} has stopped meanwhile", "run the command again", exit_code=1)
        return aligned(so_far, progress.has_read, weights().of_records, weights().of_outputs)

    def sample() -> None:
        while not clock.wait(ended, _SAMPLE_S):
            samples.append(progress.sample())

    # Weighing reads records. Meanwhile, no commit may be missed.
    was_running, ended = progress.is_running(), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        sampling = pool.submit(sample)
        try:
            what, why = (
                f"a consistent state of {progress.job.name}",
                "its records and outputs do not align",
            )
            offsets = wait_until(found, timeout_s, what, _LOOK_S, seen=lambda: why)
        finally:
            ended.set()
    assert offsets is not None
    return offsets
