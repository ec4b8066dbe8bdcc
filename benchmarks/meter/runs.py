"""Run a program's bounded jobs on a meter's work, and check the results."""

from __future__ import annotations

import shutil
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from functools import partial

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from benchmarks.driver import Run
from benchmarks.events import RESULTS_TOPIC
from benchmarks.meter import totals
from benchmarks.meter.records import DAYS, PARTITIONS, ensure_filled
from benchmarks.meter.workload import CHECKPOINT_S, Workload
from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.on_flink import FlinkPeer, FlinkRun
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.peer import Peer
from benchmarks.peers.work import Work
from benchmarks.sampling import Usage
from benchmarks.threads import Profile
from surecount.cli.console import err
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.model.config import Kafka


@dataclass(frozen=True)
class BoundedRun(Run):
    """A run whose ``seconds`` are the sum of ``jobs``, Flink's durations of its jobs. ``totals`` were checked."""

    jobs: tuple[float, ...] = ()
    totals: int = 0

    def line(self) -> str:
        """Return a line of text."""
        each = f" ({' + '.join(f'{seconds:.1f}' for seconds in self.jobs)} s)" if len(self.jobs) > 1 else ""
        return f"{super().line()}{each}, {self.totals:,} totals"


@dataclass(frozen=True)
class Jobs:
    """The jobs of a run. Each of ``submits`` submits one, after the one before it has ended.

    ``outputs`` are the topics with results and corrections.
    """

    submits: Sequence[Callable[[], FlinkRun]]
    outputs: Sequence[str]


def jobs_of(peer: Peer, work: Workload) -> AbstractContextManager[Jobs]:
    """Create the topics of a run, and delete its outputs at the end."""
    name = f"meter{uuid.uuid4().hex[:8]}"
    assert isinstance(peer, Ours | FlinkSql)
    ensure_filled(peer.stage, work.records)
    return _of_surecount(peer, work, name) if isinstance(peer, Ours) else _of_sql(peer, work, name)


def measure(name: str, peer: Peer, work: Workload, jobs: Jobs, limit_s: int, *, profile: bool = False) -> BoundedRun:
    """Run the jobs, and check their results. A job that fails or takes over ``limit_s`` makes the run wrong."""
    assert isinstance(peer, FlinkPeer)
    run = BoundedRun(work.name, name, work.records.count, None, totals=len(totals.truth(work).cells))
    pids, sampled = list(peer.cluster()), Profile(peer.host) if profile else None
    try:
        with err.status(f"{work.name}: {name}"), Usage(lambda: pids) as usage:
            spans = [span_of(submit(), limit_s, sampled) for submit in jobs.submits]
    except SurecountError as error:
        err.print(error.message, markup=False, highlight=False, soft_wrap=True)
        return replace(run, wrong=error.message.splitlines()[0])
    threads = sampled.groups() if sampled else {}
    kafka = Kafka(bootstrap_servers=peer.stage.stack.bootstrap_servers)
    if wrong := totals.wrong(work, totals.read_lines(kafka, jobs.outputs)):
        return replace(run, wrong=wrong)
    durations = tuple(seconds for _, seconds in spans)
    return replace(
        run, seconds=sum(durations), jobs=durations, peak_bytes=usage.peak_bytes, threads=threads,
        cpu_s=sum(usage.cpu_between(began, began + seconds) for began, seconds in spans),
    )  # fmt: skip


def span_of(job: FlinkRun, limit_s: int, profile: Profile | None) -> tuple[float, float]:
    """Wait for the end of a job. Returns its start in seconds since 1970, and its duration."""
    try:
        seconds = job.stage.elapsed(job.job, limit_s, profile.sample if profile else lambda: None)
    finally:
        job.stop()
    return job.began(), seconds


@contextmanager
def _of_surecount(peer: Ours, work: Workload, name: str) -> Iterator[Jobs]:
    pipeline, file = peer.stage.pipeline(name, work.toml())

    def submit(job: str) -> FlinkRun:
        return FlinkRun(peer.host, peer.submit(file, job, bounded=True))

    try:
        submits = [partial(submit, job.short_name) for job in pipeline.jobs]
        yield Jobs(submits, [pipeline.topics.results, pipeline.topics.corrections])
    finally:
        peer.stage.delete(topics.existing(pipeline.kafka, pipeline.topics.all))


@contextmanager
def _of_sql(peer: FlinkSql, work: Workload, name: str) -> Iterator[Jobs]:
    on, servers = peer.stage, peer.stage.stack.bootstrap_servers
    admin = AdminClient({"bootstrap.servers": servers})
    admin.create_topics([NewTopic(name, PARTITIONS, config=RESULTS_TOPIC)])[name].result(timeout=10)
    given = Work(
        servers, work.records.topic, name, on.folder / name, window_ms=work.minutes * 60_000,
        checkpoint_ms=CHECKPOINT_S * 1000, shape="usage",
    )  # fmt: skip
    meter = {
        "types": work.aggregates,
        "ids_kept": f"{DAYS} d" if work.with_ids else None,
        "has_filters": peer.has_filters,
        "is_binary": work.records.are_binary,
    }
    given.folder.mkdir()
    try:
        yield Jobs([lambda: FlinkRun(on, peer.submit(given, "meter", meter))], [name])
    finally:
        on.delete([name])
        shutil.rmtree(given.folder)
