"""The benchmark ``backlog``: the CPU time of the reference meter's bounded job, by its number of subtasks."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from statistics import median

import pyarrow as pa

from benchmarks import threads
from benchmarks.events import SLICE, producing
from benchmarks.live import reference
from benchmarks.live.jobs import of_surecount
from benchmarks.live.report import busiest
from benchmarks.meter.records import Records, draw
from benchmarks.meter.runs import span_of
from benchmarks.meter.totals import read_lines
from benchmarks.peers.ours.peer import Ours
from benchmarks.sampling import Usage
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from benchmarks.threads import Profile
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from tests.support.reference_meter import PARTITIONS

FEW = 1_000
"""The events of a job that stands for the start and the end alone."""

_HEADS = "subtasks", "s", "CPU s", "of it the start", "without the start", "× the first row", "all", "busiest subtask"


@dataclass(frozen=True)
class Plan:
    """What to compare. ``limit_s`` is the longest time of a job."""

    subtasks: Sequence[int]
    events: int
    rounds: int = 3
    warm_up: bool = True
    limit_s: int = 300
    profile: bool = False


@dataclass(frozen=True)
class Cost:
    """Flink's duration of a job, the CPU seconds of Flink and Python in that time, and those by group of threads.

    ``busiest_bytes`` is what the busiest deduplicating subtask has received, as a multiple of its fair share.
    """

    seconds: float
    cpu_s: float
    busiest_bytes: float
    threads: Mapping[str, float] = field(default_factory=dict)


@dataclass(frozen=True)
class Backlog:
    """A topic, the number of its records, and the right results."""

    topic: str
    records: int
    results: pa.Table


def run(session: Session, plan: Plan) -> None:
    """Print each run, then a table of medians. Raises SurecountError if a job fails or has wrong results."""
    on = session.stage(max(reference.SLOTS, *plan.subtasks), reference.SETTINGS)
    peer = Ours(on)
    wholes: dict[int, list[Cost]] = {subtasks: [] for subtasks in plan.subtasks}
    starts: dict[int, list[Cost]] = {subtasks: [] for subtasks in plan.subtasks}
    with filled(on, Records(plan.events), plan.events) as many, filled(on, Records(FEW), FEW) as few:
        if plan.warm_up:
            _cost(peer, many, plan.subtasks[0], plan)
        for number in range(plan.rounds):
            for subtasks in plan.subtasks:
                whole = _cost(peer, many, subtasks, plan)
                start = _cost(peer, few, subtasks, plan)
                wholes[subtasks].append(whole)
                starts[subtasks].append(start)
                took = f"{whole.seconds:.1f} s, {whole.cpu_s:.1f} CPU s, of which the start takes {start.cpu_s:.1f}"
                err.print(f"round {number + 1}: on {subtasks}: {took}", highlight=False, soft_wrap=True)
    out.print(table(wholes, starts), highlight=False, soft_wrap=True, markup=False)
    if plan.profile:
        last = {f"on {subtasks}": costs[-1].threads for subtasks, costs in wholes.items()}
        out.print(threads.table("CPU s, last round", last), highlight=False, soft_wrap=True, markup=False)


def table(wholes: Mapping[int, Sequence[Cost]], starts: Mapping[int, Sequence[Cost]]) -> str:
    """Return a Markdown table with a row for each number of subtasks. ``starts`` are the jobs with few events."""
    rows = []
    first_s = 0.0
    for subtasks, costs in wholes.items():
        cpu_s = median(cost.cpu_s for cost in costs)
        start_s = median(cost.cpu_s for cost in starts[subtasks])
        net_s = cpu_s - start_s
        first_s = first_s or net_s
        figures = median(cost.seconds for cost in costs), cpu_s, start_s, net_s
        every = " ".join(f"{cost.cpu_s - start_s:.1f}" for cost in costs)
        share = f"{median(cost.busiest_bytes for cost in costs):.2f} ×"
        rows.append([subtasks, *(f"{figure:.1f}" for figure in figures), f"{net_s / first_s:.2f}", every, share])
    return markdown(_HEADS, rows)


@contextmanager
def filled(on: Stage, records: Records, span_ms: int) -> Iterator[Backlog]:
    """Fill a topic with what the reference meter has got in ``span_ms``, until a minute ago."""
    topic = f"backlog-{uuid.uuid4().hex[:8]}"
    drawn = draw(records, span_ms)
    start_ms = time.time_ns() // 1_000_000 - 60_000 - span_ms
    times = drawn.ms + start_ms
    with (
        err.status(f"generating {records.events:,} events"),
        producing(on.stack.bootstrap_servers, topic, PARTITIONS) as send,
    ):
        for first in range(0, len(drawn.event), SLICE):
            values = reference.values(drawn, drawn.event[first : first + SLICE], times)
            stamps = (drawn.arrival_ms[first : first + SLICE] + start_ms).tolist()
            for partition in range(PARTITIONS):
                send(partition, stamps[partition::PARTITIONS], values[partition::PARTITIONS])
    try:
        yield Backlog(topic, records.count, reference.truth(drawn, times))
    finally:
        on.delete([topic])


def _cost(peer: Ours, backlog: Backlog, subtasks: int, plan: Plan) -> Cost:
    name = f"backlog{uuid.uuid4().hex[:8]}"
    pids = list(peer.cluster())
    profile = Profile(peer.host) if plan.profile else None
    with (
        err.status(f"surecount on {subtasks}"),
        Usage(lambda: pids) as usage,
        of_surecount(peer, name, backlog.topic, subtasks, bounded=True) as job,
    ):
        began, seconds = span_of(job.run, plan.limit_s, profile)
        if wrong := reference.wrong(backlog.results, read_lines(job.kafka, job.outputs)):
            raise SurecountError(f"surecount on {subtasks}: {wrong}", exit_code=1)
        share = busiest(job.deduplicated_bytes())
    return Cost(seconds, usage.cpu_between(began, began + seconds), share, profile.groups() if profile else {})
