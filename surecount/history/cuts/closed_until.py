"""Find a time until which the aggregate job's windows are certainly closed, in ms since 1970.

A window that is open has records in the job's state, and in no output. So it must not be compared with its records.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from datetime import datetime
from typing import NamedTuple

import orjson
from confluent_kafka import Message

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink import metrics
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Run
from surecount.errors import SurecountError
from surecount.history.ledger import finished_run, last_run
from surecount.history.log import KafkaLog
from surecount.history.partitions import Partitions
from surecount.model.config import Pipeline

_LAST_OUTPUTS = 200
_WATERMARK = "windows.currentInputWatermark"
_METRICS_S = 10.0
_OLD_METRICS_MS = 30_000
"""For so long after a restart, Flink may return the metrics of the tasks that have ended."""


class Output(NamedTuple):
    """A result, or a correction that is no adjustment. ``key`` has the values as texts, sorted."""

    aggregate: str
    start: int
    end: int
    key: tuple[str, ...]
    records: int


def output_of(message: Message) -> Output | None:
    """Read a record of results or corrections. None for an adjustment, and for what is no output."""
    with suppress(ValueError, TypeError, KeyError, AttributeError):
        value = orjson.loads(message.value() or b"")
        start, end = (round(datetime.fromisoformat(value[name]).timestamp() * 1000) for name in ("start", "end"))
        if "adjustment" not in value:
            key = tuple(sorted(map(str, value["key"].values())))
            return Output(value["aggregate"], start, end, key, int(value["count"]))
    return None


def closed_until(
    pipeline: Pipeline, flink: Flink | None, wanted_ms: int | None, timeout_s: float, on_wait: Callable[[str], object]
) -> int:
    """The outputs of windows that end by the returned time are flushed, and part of a complete checkpoint.

    To learn more than the outputs show takes a checkpoint. It is left out if they show ``wanted_ms``.
    """
    shown = list(_shown_by_outputs(pipeline))
    of_all = max((until for _, until, _ in shown), default=0)
    if flink is None:
        return of_all
    if (job := flink.running(pipeline.aggregate_job.name)) is None:
        if finished_run(pipeline.aggregate_job, flink):
            return max(of_all, clock.now_ms())
        return _of_ended_run(pipeline, last_run(pipeline.aggregate_job, flink), shown)
    # After a restore the watermark begins again. In the state of a release up to 0.4.0, only the buckets with rows in
    # a window remember that it is closed. So a correction does not show the watermark: another bucket may open it.
    since_ms = flink.get(f"/jobs/{job.id}")["timestamps"].get("RUNNING") or clock.now_ms()
    of_this_run = max((until for at_ms, until, is_result in shown if is_result and at_ms > since_ms), default=0)
    if wanted_ms is not None and of_this_run >= wanted_ms:
        return of_this_run
    on_wait(f"waiting for a checkpoint of {job.name}")
    watermark = _checkpointed_watermark(flink, job.id, job.name, timeout_s)
    if watermark is None and of_all > of_this_run and flink.running(job.name) and flink.records_read(job.id):
        # These records may be in earlier windows. The watermark comes when the other partitions count as idle.
        on_wait(f"waiting for the watermark of {job.name}")
        patience_s = _patience_s(pipeline)
        with suppress(WaitTimeoutError):
            wait_until(lambda: _watermark(flink, job.id) is not None, min(patience_s, timeout_s), "a watermark")
        watermark = _checkpointed_watermark(flink, job.id, job.name, timeout_s)
        if watermark is None and timeout_s < patience_s:
            return of_this_run
    return of_all if watermark is None else max(of_this_run, min(watermark + 1, max(of_all, clock.now_ms())))


def closed_before(pipeline: Pipeline, at_ms: int) -> int:
    """The time until which windows were certainly closed at ``at_ms``, by the last results then. 0 without any."""
    results = Partitions(pipeline.kafka, [pipeline.topics.results])
    begins, ranges = results.begins(), {}
    with closing(KafkaLog(pipeline.kafka)) as log:
        later = log.at_time(begins, at_ms + 1)
        for partition, stable in results.stable().items():
            end = min(stable, later.get(partition, stable))
            ranges[partition] = min(max(begins[partition], end - _LAST_OUTPUTS), end), end
        outputs = filter(None, map(output_of, log.messages(ranges)))
        return max((output.end for output in outputs), default=0)


def is_about_to_show(pipeline: Pipeline, flink: Flink | None, wanted_ms: int) -> bool:
    """Whether the next metrics show that a past time is closed. Those that Flink has may be ten seconds old."""
    if flink is None or wanted_ms > clock.now_ms() or (job := flink.running(pipeline.aggregate_job.name)) is None:
        return False
    with suppress(WaitTimeoutError):
        return wait_until(lambda: (_watermark(flink, job.id) or 0) + 1 >= wanted_ms, _METRICS_S + 2, "metrics", 1)
    return False


def _patience_s(pipeline: Pipeline) -> float:
    """After so long, a restored job has its watermark again."""
    patience_s: float = 2 * pipeline.source.idle_after / 1000 + _METRICS_S
    return patience_s


def _of_ended_run(pipeline: Pipeline, run: Run | None, shown: list[tuple[int, int, bool]]) -> int:
    """A short run that was restored may have opened earlier windows, and ended before it had a watermark."""
    if run and run.snapshot and (run.stopped_ms or clock.now_ms()) - run.started_ms < _patience_s(pipeline) * 1000:
        shown = [(at_ms, until, True) for at_ms, until, is_result in shown if is_result and at_ms > run.started_ms]
    return max((until for _, until, _ in shown), default=0)


def _shown_by_outputs(pipeline: Pipeline) -> Iterator[tuple[int, int, bool]]:
    """Of each of the last outputs: when it was written, the end of its window, and whether it is a result."""
    outputs = Partitions(pipeline.kafka, [pipeline.topics.results, pipeline.topics.corrections])
    begins = outputs.begins()
    ranges = {one: (min(max(begins[one], end - _LAST_OUTPUTS), end), end) for one, end in outputs.stable().items()}
    for message in KafkaLog(pipeline.kafka).messages(ranges):
        if (output := output_of(message)) is not None:
            yield message.timestamp()[1], output.end, message.topic() == pipeline.topics.results


def _checkpointed_watermark(flink: Flink, job_id: str, name: str, timeout_s: float) -> int | None:
    """A watermark that the windows had before a checkpoint that is complete now. None if they have none yet."""
    noted: list[tuple[int, int, int | None]] = []
    why = ["no checkpoint has completed"]

    def is_saved() -> bool:
        details = flink.get(f"/jobs/{job_id}")
        if details["state"] == "FINISHED":
            noted[:] = [(0, 0, None)]
            return True
        since_ms = details["timestamps"].get("RUNNING", 0)
        if details["state"] != "RUNNING" or any(vertex["status"] != "RUNNING" for vertex in details["vertices"]):
            why[:] = [f"the job is {details['state']}, and not all its tasks run"]
            return False
        if not noted or noted[0][0] != since_ms:
            with suppress(SurecountError):  # an older watermark is a lower one
                metrics.refresh(flink)
            if metrics.restarts(flink, job_id) and details["now"] - since_ms < _OLD_METRICS_MS:
                why[:] = ["the job has restarted a moment ago"]
                return False
            watermark = _watermark(flink, job_id)
            noted[:] = [(since_ms, flink.get(f"/jobs/{job_id}")["now"], watermark)]
            why[:] = ["no checkpoint has completed"]
        newest = flink.checkpoints(job_id)["latest"]["completed"]
        return newest is not None and newest["trigger_timestamp"] > noted[0][1]

    wait_until(is_saved, timeout_s, f"a checkpoint of {name}", seen=lambda: why[0])
    return noted[0][2]


def _watermark(flink: Flink, job_id: str) -> int | None:
    found: list[float] = []
    for vertex in flink.vertices(job_id):
        names = [name for name in flink.metric_names(job_id, vertex["id"]) if name == _WATERMARK]
        found += [spread.min for spread in flink.spreads(job_id, vertex["id"], names).values()]
    return int(min(found)) if found and min(found) >= 0 else None
