"""Run one job of the reference meter through a warm-up, each rate and a silence, and check its results."""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from typing import Any

from benchmarks.events import producing
from benchmarks.live import reference
from benchmarks.live.cores import Cores, memory
from benchmarks.live.feed import Feed, Supply, ticking
from benchmarks.live.jobs import Submitted, placed_buckets, submitted
from benchmarks.live.report import LAG_S, LiveRun, Phase, busiest
from benchmarks.meter.totals import read_lines
from benchmarks.peers.on_flink import FlinkPeer
from benchmarks.peers.ours.peer import Ours
from benchmarks.threads import Profile
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cli.console import err
from surecount.cluster.flink.bounded import wait_until_running
from surecount.cluster.kafka import consumer_groups
from surecount.errors import SurecountError
from tests.support.reference_meter import CHECKPOINT_S, PARTITIONS

# How much longer than planned a phase may take, because the job is behind.
_PATIENCE_S = 30
_END_S = 180
_COMMIT_S = 2.0
# Each question costs the JobManager CPU time, so there are few.
_POLL_S = 0.2


@dataclass(frozen=True)
class Schedule:
    """What one job goes through. ``seconds`` are those of each rate, a multiple of the checkpoint interval.

    The warm-up has the highest rate. It lasts at least ``warm_up_s``, and ends with a checkpoint. Only a job
    that has a new stack should be measured ``with_memory``, since a JVM keeps what earlier jobs have touched.
    """

    rates: Sequence[int] = (1_000, 5_000)
    warm_up_s: int = 10
    seconds: int = 20
    silence_s: int = 10
    profile: bool = False
    with_memory: bool = False

    @property
    def most_events(self) -> int:
        """The events that are enough for a job that keeps up after its warm-up."""
        warm_up = max(self.rates) * (self.warm_up_s + CHECKPOINT_S + _PATIENCE_S)
        return warm_up + sum(self.rates) * (self.seconds + CHECKPOINT_S)


def measure(program: str, peer: FlinkPeer, subtasks: int, schedule: Schedule, events: Supply) -> LiveRun:
    """Run a job. If it fails or has wrong results, the run says so."""
    name = f"live{uuid.uuid4().hex[:8]}"
    topic = f"{name}-events"
    run = LiveRun(program, subtasks)
    try:
        with (
            producing(peer.stage.stack.bootstrap_servers, topic, PARTITIONS) as send,
            submitted(peer, name, topic, subtasks) as job,
            err.status(f"{program} on {subtasks}"),
        ):
            wait_until_running(peer.host.flink, job.run.job)
            feed = Feed(events, send)
            with ticking(feed), _committed(job, topic) as offsets:
                for phase in _Watched(job, feed, offsets, schedule).phases():
                    run = replace(run, phases=(*run.phases, phase))
            job.drain(_END_S)
            right = reference.truth(events.drawn, feed.times)
            run = replace(run, results=len(right), wrong=reference.wrong(right, read_lines(job.kafka, job.outputs)))
            if isinstance(peer, Ours):
                run = replace(run, busiest_bytes=busiest(job.deduplicated_bytes()))
                run = replace(run, busiest_buckets=busiest(placed_buckets(peer.host, name)))
    except SurecountError as error:
        err.print(error.message, markup=False, highlight=False, soft_wrap=True)
        run = replace(run, wrong=error.message.splitlines()[0])
    finally:
        peer.stage.delete([topic])
    return run


@contextmanager
def _committed(job: Submitted, topic: str) -> Iterator[Callable[[], list[int]]]:
    """Yield a function that returns the offset of each partition in the job's last checkpoint."""
    partitions = [(topic, number) for number in range(PARTITIONS)]
    with consumer_groups.asking(job.kafka, job.group, partitions) as ask:

        def offsets() -> list[int]:
            found = {partition: offset for partition, (offset, _) in ask().items()}
            return [found.get(partition, 0) for partition in partitions]

        yield offsets


class _Watched:
    """Leads a running job through its schedule.

    A rate is measured from the end of one checkpoint to the end of a later one. So it has whole intervals, and at both
    ends no program holds back work.
    """

    def __init__(self, job: Submitted, feed: Feed, offsets: Callable[[], list[int]], schedule: Schedule) -> None:
        self._job = job
        self._feed = feed
        self._offsets = offsets
        self._schedule = schedule
        self._on = job.run.stage
        self._triggered = 0.0
        self._behind_s = 0.0

    def phases(self) -> Iterator[Phase]:
        """Return each phase when it has ended. Then the job has read all records."""
        self._warm_up()
        for rate in self._schedule.rates:
            yield self._under_load(rate)
        self._feed.rate = 0
        wait_until(self._has_all, _END_S, "the job to read all records", poll_s=_POLL_S)
        if self._schedule.silence_s:
            yield self._in_silence()

    def _warm_up(self) -> None:
        self._feed.rate = max(self._schedule.rates)
        end = time.time() + self._schedule.warm_up_s
        self._await_checkpoint(end)
        while self._behind_s > LAG_S and time.time() < end + _PATIENCE_S:
            self._await_checkpoint(self._triggered + CHECKPOINT_S)

    def _under_load(self, rate: int) -> Phase:
        self._feed.rate = rate
        behind_s = self._behind_s
        profile = Profile(self._on) if self._schedule.profile else None
        cores = Cores(self._on)
        self._await_checkpoint(self._triggered + self._schedule.seconds)
        seconds, used = cores.read()
        behind_s = max(behind_s, self._behind_s)
        lags = behind_s > LAG_S or self._feed.is_used_up
        sizes = memory(self._on) if self._schedule.with_memory else {}
        return Phase(rate, seconds, used, behind_s, lags, _threads(profile), sizes)

    def _in_silence(self) -> Phase:
        profile = Profile(self._on) if self._schedule.profile else None
        cores = Cores(self._on)
        time.sleep(self._schedule.silence_s)
        seconds, used = cores.read()
        self._check()
        return Phase(0, seconds, used, threads=_threads(profile))

    def _await_checkpoint(self, due: float) -> None:
        """Wait for the end of the checkpoint that begins at about ``due`` or later, and note how far the job is behind.

        That is the age of the oldest record that the checkpoint lacks, at its end.
        """
        earliest = due - 1
        time.sleep(max(0.0, earliest - time.time()))
        before = self._offsets()
        time.sleep(max(0.0, due - time.time()))
        try:
            found = wait_until(
                lambda: self._completed(earliest), CHECKPOINT_S + _PATIENCE_S, "a checkpoint", poll_s=_POLL_S
            )
        except WaitTimeoutError:
            self._triggered = ended = time.time()
        else:
            self._triggered = found["trigger_timestamp"] / 1000
            ended = found["latest_ack_timestamp"] / 1000
            # A source commits its offsets just after the checkpoint. Those of one that is stuck stay as they are.
            with suppress(WaitTimeoutError):
                wait_until(lambda: all(map(int.__lt__, before, self._offsets())), _COMMIT_S, "offsets", poll_s=0.05)
        self._check()
        self._behind_s = max(0.0, ended - (self._feed.waiting_since(self._offsets()) or ended))

    def _completed(self, since: float) -> dict[str, Any]:
        """Return the newest complete checkpoint, if it began after ``since``; else nothing."""
        latest = self._on.flink.checkpoints(self._job.run.job)["latest"]["completed"]
        return latest if latest and latest["trigger_timestamp"] >= since * 1000 else {}

    def _has_all(self) -> bool:
        """Return whether a checkpoint has all records, and no other is in progress. If not, ask for one."""
        if self._feed.waiting_since(self._offsets()) is None:
            return not self._on.flink.checkpoints(self._job.run.job)["counts"]["in_progress"]
        self._check()
        self._job.run.commit()
        return False

    def _check(self) -> None:
        if cause := self._on.flink.cause(self._job.run.job):
            raise SurecountError(f"the job has failed: {cause}", exit_code=1)


def _threads(profile: Profile | None) -> dict[str, float]:
    if profile is None:
        return {}
    profile.sample()
    return profile.groups()
