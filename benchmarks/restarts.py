"""Compare how long results stop after a rescale and a killed TaskManager: with a release, and with Flink SQL."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from benchmarks.gaps import CHECKPOINT_MS, OUT_OF_ORDERNESS_MS, PIPELINE, WINDOW_MS, Gap, Gaps, print_tables, under_load
from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.ours.checkout import command_of, pythons_of
from benchmarks.peers.work import Work
from benchmarks.session import check_names
from benchmarks.stage import Stage
from surecount.cluster.local.stack import Stack

_SQL = "flink-sql"
_SUBTASKS = 2


def run(
    only: Sequence[str],
    released: Path | None,
    rate: int,
    rounds: int,
    warm_up_s: int,
    stacks: int = 1,
    *,
    rescales: bool = True,
) -> None:
    """Print the gaps of each program, on new stacks of its version. Raises SurecountError if an audit fails.

    Only surecount ``rescales``. That warms both TaskManagers, and so shortens its first recovery.
    """
    pythons = pythons_of(released)
    pythons[_SQL] = pythons["surecount"]
    check_names(only, pythons)
    measured: dict[str, list[Gap]] = {}
    for name in [*(only or pythons)] * stacks:
        with _stage(pythons[name]) as on:
            if name == _SQL:
                running = _sql(on, rate, warm_up_s)
            else:
                running = _ours(on, pythons[name], rate, warm_up_s, (4, _SUBTASKS) if rescales else ())
            with running as gaps:
                for number in range(rounds):
                    # After the first kill, the only spare is the TaskManager that has just been restarted.
                    gaps.kill(
                        "to a new TaskManager" if number else "to a spare",
                        on.stack.taskmanagers()[gaps.busy_taskmanager()],
                    )
        for what, found in gaps.measured.items():
            measured.setdefault(f"{what}: {name}", []).extend(found)
    print_tables(dict(sorted(measured.items())), rate)


@contextmanager
def _ours(on: Stage, python: list[str], rate: int, warm_up_s: int, parallelisms: Sequence[int]) -> Iterator[Gaps]:
    pipeline, file = on.pipeline("life", PIPELINE)
    with under_load(on, pipeline, pipeline.aggregate_job.name, rate) as gaps:
        command_of(python, on.stack, "submit", file, "--parallelism", _SUBTASKS)
        gaps.warm_up(warm_up_s)
        for parallelism in parallelisms:
            with gaps.measure(f"rescale to {parallelism}"):
                command_of(python, on.stack, "rescale", file, "--parallelism", parallelism)
        yield gaps
    command_of(python, on.stack, "audit", file)


@contextmanager
def _sql(on: Stage, rate: int, warm_up_s: int) -> Iterator[Gaps]:
    pipeline, _ = on.pipeline("life", PIPELINE)
    results, times = pipeline.topics.results, (WINDOW_MS, OUT_OF_ORDERNESS_MS, CHECKPOINT_MS)
    with under_load(on, pipeline, results, rate, bad=0) as gaps:  # a bad record would fail the job
        with closing(FlinkSql(on)) as peer:
            peer.start(
                Work(on.stack.bootstrap_servers, pipeline.source.topics[0], results, on.folder, _SUBTASKS, *times)
            )
        gaps.warm_up(warm_up_s)
        yield gaps


@contextmanager
def _stage(python: list[str]) -> Iterator[Stage]:
    with tempfile.TemporaryDirectory(prefix="surecount-bench-") as folder:
        on = Stage(Stack(Path(folder, "stack")), Path(folder))
        try:
            command_of(
                python, on.stack, "up", "--ha", "--taskmanagers=2", "--slots=2", "--kafka-port=0", "--flink-port=0"
            )
            yield on
        finally:
            on.stack.down(purge=True)
