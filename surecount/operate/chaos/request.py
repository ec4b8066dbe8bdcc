"""What a chaos run is asked to do, and whether its records can be judged."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from surecount._util import clock
from surecount.errors import SurecountError
from surecount.feed.generator.answers import expected
from surecount.feed.generator.options import Options
from surecount.feed.generator.schemas import plan_of
from surecount.feed.spool.pathways import chosen as pathways_of_spool
from surecount.model.config import Pipeline
from surecount.model.config.describe import window_text
from surecount.model.spec import Aggregate
from surecount.operate.chaos.schedule import Fault
from surecount.operate.chaos.seen import TimelineEvent

# Events for the recoveries, which do not count as time of fault injection.
_SPARE_MINUTES = 30


@dataclass(frozen=True)
class Listener:
    """Callbacks for progress.

    ``ready`` gets the name of a started process and its start time in seconds, ``step`` the current step, and
    ``happened`` each event of the timeline, from any thread.
    """

    ready: Callable[[str, float], None]
    step: Callable[[str], None]
    happened: Callable[[TimelineEvent], None]


@dataclass(frozen=True)
class Request:
    """The options of a run.

    ``rate`` is in events a second on each pathway. ``code`` replaces the code of the jobs; it is an archive of
    :func:`surecount.cluster.flink.code.zip_code`. With ``spool``, the events go through a spool. Each source topic has
    ``partitions``. The jobs start with ``subtasks``.
    """

    seed: int
    minutes: float
    faults: Sequence[Fault]
    rate: float
    keys: int | None
    brokers: int = 3
    taskmanagers: int = 2
    code: bytes | None = None
    secure: bool = False
    spool: bool = False
    partitions: int = 2
    subtasks: int = 1

    @property
    def may_lose(self) -> bool:
        """Whether one of the faults outlasts the transaction timeout."""
        return any(fault.loses for fault in self.faults)

    def command(self, file: Path) -> str:
        """Return the command line that repeats the run."""
        names = ",".join(fault.name for fault in self.faults)
        return (
            f"surecount chaos {shlex.quote(str(file))} --seed {self.seed} --minutes {self.minutes:g} "
            f"--rate {self.rate:g} {f'--keys {self.keys} ' if self.keys else ''}--brokers {self.brokers} "
            f"--taskmanagers {self.taskmanagers} {'--secure ' if self.secure else ''}"
            f"{'--spool ' if self.spool else ''}--partitions {self.partitions} --faults {names}"
        )


def load_options(pipeline: Pipeline, request: Request, start_ms: int) -> Options:
    """Return the generator's options for a run that begins at ``start_ms``, in ms since 1970."""
    disorder_ms = pipeline.source.out_of_orderness // 2
    # A slow clock delays the watermark by as much, and a run has only minutes to judge its windows.
    clock_error_ms = pipeline.source.clock_slack // 2
    return Options(
        events=int(request.rate * 60 * (request.minutes + _SPARE_MINUTES)), keys=request.keys, rate=request.rate,
        seed=request.seed, late=0.005, bad=0.005, duplicates=0.01 if pipeline.deduplicates else 0.0,
        disorder_ms=disorder_ms, partitions=request.partitions, start_ms=start_ms,
        skew_ms=0 if pipeline.source.event_time == "kafka" else max(0, clock_error_ms - disorder_ms),
        pathway=pathways_of_spool(pipeline)[0].name if request.spool else None,
    )  # fmt: skip


def check(pipeline: Pipeline, request: Request) -> None:
    """Raise SurecountError if the pipeline's events cannot be generated, or the run is too short to judge a window."""
    pipeline.check_lists_topics("chaos")
    if request.spool and pipeline.source.event_time == "kafka":
        raise SurecountError(
            "--spool: the event times of this pipeline are Kafka's timestamps, and the spool sets those",
            "leave --spool out, or set a field as source.event_time",
        )
    now_ms = clock.now_ms()
    options = load_options(pipeline, request, now_ms)
    planned = plan_of(of_load(pipeline, request), replace(options, spool="" if request.spool else None), now_ms)
    expected(planned)
    needed_ms = planned.hold_ms + 3 * shortest_window_ms(pipeline)
    if request.minutes * 60_000 < needed_ms:
        raise SurecountError(
            f"--minutes {request.minutes:g} is too short to judge a window: the shortest is "
            f"{window_text(_shortest(pipeline).window)}",
            f"give --minutes {needed_ms / 60_000 + 1:.0f} or more, or try a copy of the file with windows of seconds",
        )


def of_load(pipeline: Pipeline, request: Request) -> Pipeline:
    """Return the pipeline as the generator gets it.

    It fills the windows of the first aggregate, and holds late events back for one of them. If that is too long for the
    run, the aggregate with the shortest windows comes first.
    """
    if pipeline.spec().aggregates[0].window_ms + 3 * shortest_window_ms(pipeline) < request.minutes * 60_000:
        return pipeline
    name = _shortest(pipeline).name
    return pipeline.model_copy(update={"aggregate": sorted(pipeline.aggregate, key=lambda one: one.name != name)})


def shortest_window_ms(pipeline: Pipeline) -> int:
    """Return the length of the shortest windows."""
    return _shortest(pipeline).window_ms


def _shortest(pipeline: Pipeline) -> Aggregate:
    return min(pipeline.spec().aggregates, key=lambda aggregate: aggregate.window_ms)
