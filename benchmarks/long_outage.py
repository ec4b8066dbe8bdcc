"""Give Flink SQL and surecount an outage beyond the transaction timeout, and count the results that each has lost."""

from __future__ import annotations

import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Any, NamedTuple

import orjson

from benchmarks.gaps import CHECKPOINT_MS, OUT_OF_ORDERNESS_MS, PIPELINE, TIMEOUT_S, WINDOW_MS
from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.on_flink import running
from benchmarks.peers.work import Work
from benchmarks.session import check_names
from benchmarks.stage import PARTITIONS, Stage, stage
from benchmarks.tables import MarkdownTable
from surecount._util.waiting import wait_until
from surecount.cli.console import err, out
from surecount.cluster.kafka import topics
from surecount.engine.fields import times
from surecount.feed.generator.options import Options
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.operate.chaos.long_faults import KAFKA_SETTINGS, LongFaults
from tests.support.workspace import feeding

_SQL = "flink-sql"
_PROGRAMS = (_SQL, "surecount")
_TRANSACTION_TIMEOUT_S = 20
_SUBTASKS = 2
_KEYS = 100


class KeyWindow(NamedTuple):
    """A key, and the start of a window in ms since 1970."""

    key: str
    start_ms: int


class CountAndSum(NamedTuple):
    """The numbers of a result."""

    events: int
    amount: int


@dataclass(frozen=True)
class Losses:
    """How many results were ``due``, and how many of them are ``lost``, ``doubled`` or ``wrong``.

    ``lost_events`` are the events of the lost results.
    """

    due: int
    lost: int
    doubled: int
    wrong: int
    lost_events: int


def run(only: Sequence[str], rate: int, rounds: int) -> None:
    """Print the losses of each program after ``rounds`` outages, each program on a new stack."""
    check_names(only, _PROGRAMS)
    title = f"{rate:,} events/s, transaction timeout {_TRANSACTION_TIMEOUT_S} s"
    heads = ("program", "outages", "results due", "lost", "doubled", "wrong", "events lost", "job afterwards")
    table = MarkdownTable(*heads, title=title)
    for name in only or _PROGRAMS:
        with stage(_SUBTASKS, kafka_settings=KAFKA_SETTINGS) as on:
            losses, state = _measure(on, name, rate, rounds)
        figures = (rounds, losses.due, losses.lost, losses.doubled, losses.wrong, losses.lost_events)
        table.add_row(name, *(f"{figure:,}" for figure in figures), state)
    out.print(table)


def compared(due: Mapping[KeyWindow, CountAndSum], results: Mapping[KeyWindow, list[CountAndSum]]) -> Losses:
    """Compare the results of each key and window with its events. A result without events is wrong. Pure."""
    lost = [numbers for window, numbers in due.items() if window not in results]
    doubled = [window for window, written in results.items() if len(written) > 1]
    wrong = [window for window, written in results.items() if {*written} != {due.get(window)}]
    return Losses(len(due), len(lost), len(doubled), len(wrong), sum(numbers.events for numbers in lost))


def _measure(on: Stage, name: str, rate: int, rounds: int) -> tuple[Losses, str]:
    """Return the losses of a program, and the state of its job at the end."""
    pipeline, file = on.pipeline("life", f'{PIPELINE}\n[sink]\ntransaction_timeout = "{_TRANSACTION_TIMEOUT_S} s"\n')
    job_id = _start_sql(on, pipeline) if name == _SQL else on.start(pipeline, file, parallelism=_SUBTASKS)
    faults = LongFaults(
        on.stack, pipeline.kafka, job_id, pipeline.topics.results, _TRANSACTION_TIMEOUT_S, WINDOW_MS / 1000
    )
    # Flink SQL drops late events, and fails on bad ones. So the load has neither.
    load = Options(
        events=rate * 3_600, keys=_KEYS, rate=rate, partitions=PARTITIONS,
        late=0, bad=0, duplicates=0, disorder_ms=OUT_OF_ORDERNESS_MS // 2, seed=17,
    )  # fmt: skip
    stop = threading.Event()
    with feeding(pipeline, load, stop):
        until_ms = _wait_until_caught_up(on, pipeline, job_id)
        for _ in range(rounds):
            faults.outage(lambda what: err.print(f"{name}: {what}", highlight=False))
            until_ms = _wait_until_caught_up(on, pipeline, job_id)
        stop.set()
    return compared(_due(pipeline, until_ms), _results(pipeline, until_ms)), on.flink.state(job_id)


def _start_sql(on: Stage, pipeline: Pipeline) -> str:
    source, results = pipeline.source.topics[0], pipeline.topics.results
    work = Work(
        on.stack.bootstrap_servers, source, results, on.folder, _SUBTASKS, WINDOW_MS, OUT_OF_ORDERNESS_MS, CHECKPOINT_MS
    )
    with closing(FlinkSql(on)) as peer:
        job_id = peer.submit(work, "aggregate", {"transaction_timeout_ms": pipeline.sink.transaction_timeout})
    return running(on, job_id).job


def _wait_until_caught_up(on: Stage, pipeline: Pipeline, job_id: str) -> int:
    """Wait until all subtasks have committed the windows that start before the present time, and return that time."""
    now_ms = time.time_ns() // 1_000_000

    def has_later_result() -> bool:
        return any(_window_of(result).start_ms > now_ms for result in _committed(pipeline, pipeline.topics.results))

    def checkpoints() -> int:
        return int(on.flink.checkpoints(job_id)["counts"]["completed"])

    wait_until(has_later_result, TIMEOUT_S, "recent results", poll_s=2, seen=lambda: on.flink.cause(job_id))
    # That result may be of the quickest subtask.
    before = checkpoints()
    wait_until(lambda: checkpoints() > before + 2, TIMEOUT_S, "three checkpoints")
    return now_ms


def _due(pipeline: Pipeline, until_ms: int) -> dict[KeyWindow, CountAndSum]:
    """Count the events in Kafka, for the windows that start before a time."""
    events, amounts = Counter[KeyWindow](), Counter[KeyWindow]()
    for event in _committed(pipeline, pipeline.source.topics[0]):
        window = KeyWindow(event["key"], event["ts"] - event["ts"] % WINDOW_MS)
        if window.start_ms < until_ms:
            events[window] += 1
            amounts[window] += event["amount"]
    return {window: CountAndSum(events[window], amounts[window]) for window in events}


def _results(pipeline: Pipeline, until_ms: int) -> dict[KeyWindow, list[CountAndSum]]:
    """Read the committed results of the windows that start before a time."""
    results: dict[KeyWindow, list[CountAndSum]] = defaultdict(list)
    for result in _committed(pipeline, pipeline.topics.results):
        window = _window_of(result)
        if window.start_ms < until_ms:
            amount = result["sum"] if _is_of_sql(result) else result["sum"]["amount"]
            results[window].append(CountAndSum(result["count"], amount))
    return results


def _window_of(result: Mapping[str, Any]) -> KeyWindow:
    if _is_of_sql(result):
        return KeyWindow(result["key"], result["start"])
    return KeyWindow(result["key"]["key"], times.from_rfc3339(result["start"]))


def _is_of_sql(result: Mapping[str, Any]) -> bool:
    return isinstance(result["start"], int)


def _committed(pipeline: Pipeline, topic: str) -> Iterator[dict[str, Any]]:
    """Read the records of a topic up to its first open transaction."""
    with closing(KafkaLog(pipeline.kafka)) as log:
        stable = log.stable(topics.offsets(pipeline.kafka, [topic]))
        for message in log.messages({at: (0, end) for at, end in stable.items()}):
            yield orjson.loads(message.value() or b"")
