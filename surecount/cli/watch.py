"""The command ``surecount watch``: a live view of a pipeline's jobs, checkpoints and closed windows."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Self

import typer
from confluent_kafka import KafkaError, TopicPartition
from rich.console import Group, RenderableType
from rich.filesize import decimal
from rich.live import Live
from rich.text import Text

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cli.closed_windows import ClosedWindows
from surecount.cli.console import Directory, FlinkUrl, PipelineFile, out, table
from surecount.cli.generations import followed
from surecount.cluster.flink import metrics
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.renewal import Renewal
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.engine.fields import times
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.journal.marks import entry_of
from surecount.model.config import Job, Pipeline
from surecount.model.config.describe import window_text
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import flink_url

_SHOWN_WINDOWS = 8
# Several subtasks commit the results of one window within about this time.
_SETTLED_S = 2.0
# Nobody waits for windows of this length, so the end of the present one is shown.
_LONG_MS = 3_600_000


def watch(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    seconds: Annotated[
        float | None, typer.Option("--for", help="End after this many seconds; default: on Ctrl-C.")
    ] = None,
) -> None:
    """Show windows as they close, with rates and checkpoints."""
    loaded = followed(opening.load(pipeline, directory, flink), directory, flink)
    with Watch(loaded, Flink(flink_url(directory, flink))) as watched:
        show(watched, (lambda elapsed: elapsed < seconds) if seconds else (lambda _: True))


def show(watched: Watch, go_on: Callable[[float], bool]) -> None:
    """Show a watch until ``go_on(elapsed seconds)`` is false: a live table on a terminal, else a line per event."""
    began = clock.monotonic()
    if not out.is_terminal:
        while go_on(clock.monotonic() - began):
            watched.poll(_SETTLED_S)
            for line in watched.news():
                out.print(line, soft_wrap=True)
        return
    with Live(watched.view(), console=out, auto_refresh=False) as live:
        while go_on(clock.monotonic() - began):
            watched.poll(0.5)
            live.update(watched.view(), refresh=True)


@dataclass(frozen=True)
class JobProgress:
    """What a job has done. ``read`` is None if it does not run; without a checkpoint, its age and size are None."""

    name: str
    state: str
    read: int | None = None
    rate: float = 0
    checkpoint_age_s: float | None = None
    state_bytes: int | None = None
    restarts: int = 0


class Watch:
    """Read a pipeline's output topics and the state of its jobs. A context manager."""

    def __init__(self, pipeline: Pipeline, flink: Flink) -> None:
        self._pipeline = pipeline
        self._flink = flink
        self._closed = ClosedWindows(aggregates=pipeline.spec().by_name)
        self._counts = {"corrections": 0, "adjustments": 0, "rejects": 0}
        self._progress: dict[str, deque[tuple[float, int]]] = {}
        self._reported: dict[str, str] = {}
        self._next: dict[tuple[str, int], int] = {}
        self._connect()

    def _connect(self) -> None:
        self._renewal = Renewal(self._pipeline.kafka)
        self._consumer = clients.consumer(
            {
                **clients.properties(self._pipeline.kafka),
                "group.id": f"surecount.{self._pipeline.name}.watch",
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
            }
        )

    def _assign(self) -> None:
        self._consumer.assign([TopicPartition(*at, offset) for at, offset in self._next.items()])

    def __enter__(self) -> Self:
        names = self._pipeline.topics.all
        try:
            found = topics.offsets(self._pipeline.kafka, list(names))
        except BaseException:
            self._consumer.close()
            raise
        self._next = {at: high for at, (_, high) in found.items()}
        self._assign()
        return self

    def __exit__(self, *_: object) -> None:
        self._consumer.close()

    def poll(self, seconds: float) -> None:
        """Read committed records for this time."""
        if self._renewal.is_due():
            self._consumer.close()
            self._connect()
            self._assign()
        deadline = clock.monotonic() + seconds
        while (left := deadline - clock.monotonic()) > 0:
            for message in self._consumer.consume(5000, min(left, 0.2)):
                if error := message.error():
                    if error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
                        raise SurecountError(f"topic {message.topic()} is gone")
                    continue  # the client retries
                self._count(message)
        self._closed.keep_newest(4 * _SHOWN_WINDOWS)

    def _count(self, message: Any) -> None:
        self._next[message.topic(), message.partition()] = message.offset() + 1
        outputs = self._pipeline.topics
        if message.topic() == outputs.results:
            self._closed.add(message.value())
        elif message.topic() == outputs.corrections:
            self._counts["adjustments" if entry_of(message.value()) else "corrections"] += 1
        else:
            self._counts["rejects"] += 1

    def view(self) -> RenderableType:
        """Return the present state as tables."""
        try:
            jobs: list[JobProgress] | str = [self._job(job) for job in self._pipeline.jobs]
        except SurecountError as error:  # keep watching while a JobManager restarts
            jobs = error.message
        return view(jobs, self._counts, self._closed)

    def news(self) -> Iterator[str]:
        """Yield a line for each change since the last call: closed windows, job states, corrections and rejects."""
        for name, start, keys, count in self._closed.settled():
            line = f"{self._closed.local_start(name, start)} {name} {plural(keys, 'keys')} {plural(count, 'records')}"
            yield f"{line}: {measures}" if (measures := self._closed.measures(name, start)) else line
        now = {**self._states(), **{kind: f"{number:,}" for kind, number in self._counts.items() if number}}
        now |= _open_windows(self._closed)
        yield from (f"{name}: {value}" for name, value in now.items() if self._reported.get(name) != value)
        self._reported = now

    def _states(self) -> dict[str, str]:
        try:
            found = {job.name: self._flink.running(job.name) for job in self._pipeline.jobs}
        except SurecountError as error:  # keep watching while a JobManager restarts
            return {"Flink": error.message}
        return {name: job.state if job else "not running" for name, job in found.items()}

    def _job(self, job: Job) -> JobProgress:
        running = self._flink.running(job.name)
        if running is None:
            return JobProgress(job.short_name, "not running")
        read = self._flink.records_read(running.id)
        last = self._flink.checkpoints(running.id)["latest"]["completed"]
        return JobProgress(
            job.short_name,
            running.state,
            read,
            self._rate(job.short_name, read),
            checkpoint_age_s=clock.now_s() - last["latest_ack_timestamp"] / 1000 if last else None,
            state_bytes=last["state_size"] if last else None,
            restarts=metrics.restarts(self._flink, running.id),
        )

    def _rate(self, name: str, read: int) -> float:
        progress = self._progress.setdefault(name, deque(maxlen=6))
        progress.append((clock.monotonic(), read))
        (t0, n0), (t1, n1) = progress[0], progress[-1]
        return max(0, n1 - n0) / (t1 - t0) if t1 > t0 else 0


def view(jobs: Sequence[JobProgress] | str, counts: Mapping[str, int], closed: ClosedWindows) -> RenderableType:
    """Show jobs, or why their state is unknown, the numbers of corrections and rejects, and the newest windows."""
    read = Text(
        f"since the start of watch: {plural(counts['corrections'], 'corrections')}, "
        f"{plural(counts['rejects'], 'rejects')}"
    )
    if adjustments := counts.get("adjustments"):
        read.append(f", {plural(adjustments, 'adjustments')}")
    if closed.unreadable:
        read.append(f", {plural(closed.unreadable, 'unreadable records')} in the results topic", style="red")
    windows = table("closed window", "aggregate", numbers=["keys", "records"])
    newest = closed.newest(_SHOWN_WINDOWS)
    for name, start, keys, count in newest:
        windows.add_row(closed.local_start(name, start), name, f"{keys:,}", f"{count:,}")
    last = {name: closed.measures(name, start) for name, start, _, _ in newest}
    notes = [Text(f"{name}, last window: {measures}") for name, measures in last.items() if measures]
    notes += [Text(f"{name}: {text}") for name, text in _open_windows(closed).items()]
    return Group(Text(jobs, style="yellow") if isinstance(jobs, str) else _jobs(jobs), "", windows, "", *notes, read)


def _open_windows(closed: ClosedWindows) -> dict[str, str]:
    """Say when the present window of each aggregate with long windows ends."""
    found = {}
    for name, aggregate in closed.aggregates.items():
        if aggregate.window_ms >= _LONG_MS:
            end = times.to_rfc3339(window_bounds.end(aggregate.window, clock.now_ms()))
            found[name] = f"the present window of {window_text(aggregate.window)} ends {closed.local_start(name, end)}"
    return found


def _jobs(jobs: Sequence[JobProgress]) -> RenderableType:
    shown = table("job", "state", numbers=["records in", "records/s", "checkpoint", "state size", "restarts"])
    for job in jobs:
        state = Text(job.state, style="green" if job.state == "RUNNING" else "yellow")
        if job.read is None:
            shown.add_row(job.name, state)
            continue
        age = "none yet" if job.checkpoint_age_s is None else f"{job.checkpoint_age_s:.0f} s ago"
        size = "" if job.state_bytes is None else decimal(job.state_bytes)
        shown.add_row(job.name, state, f"{job.read:,}", f"{job.rate:,.0f}", age, size, str(job.restarts))
    return shown
