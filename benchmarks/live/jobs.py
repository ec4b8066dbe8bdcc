"""Submit the reference meter as a job of surecount or of Flink SQL, and ask Flink about it."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import requests
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from benchmarks.events import RESULTS_TOPIC
from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.on_flink import FlinkRun
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.peer import Peer
from benchmarks.peers.work import Work
from benchmarks.stage import Stage
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka import topics
from surecount.engine.state.placement import buckets_by_subtask
from surecount.errors import SurecountError
from surecount.model.config import Kafka
from tests.support import reference_meter

_HOUR_MS = 3_600_000


@dataclass(frozen=True)
class Submitted:
    """A job, the consumer group that it commits offsets to, and its topics with results and corrections."""

    run: FlinkRun
    kafka: Kafka
    group: str
    outputs: Sequence[str]

    def drain(self, limit_s: int) -> None:
        """End the job as if its input had ended, which closes all windows. Raises SurecountError if that fails."""
        on = self.run.stage
        folder = on.folder / f"drained-{self.run.job}"
        asked = {"drain": True, "formatType": "NATIVE", "targetDirectory": folder.as_uri()}
        answer = requests.post(f"{on.flink.url}/jobs/{self.run.job}/stop", json=asked, timeout=10)
        if not answer.ok:
            raise SurecountError(f"Flink does not stop the job: {answer.text[:300]}", exit_code=1)
        on.elapsed(self.run.job, limit_s)
        shutil.rmtree(folder)

    def deduplicated_bytes(self) -> list[int]:
        """Return the bytes that each subtask of surecount's step ``deduplicate`` has received, after the job's end."""
        flink = self.run.stage.flink
        (vertex,) = (vertex for vertex in flink.vertices(self.run.job) if "deduplicate" in vertex["name"])
        subtasks = flink.get(f"/jobs/{self.run.job}/vertices/{vertex['id']}")["subtasks"]
        return [subtask["metrics"]["read-bytes"] for subtask in subtasks]


def placed_buckets(on: Stage, name: str) -> list[int]:
    """Return the number of buckets that each subtask has in the run of surecount's pipeline ``name``."""
    (run,) = Ledger(Folders.of(on.flink).savepoints, f"{name}.aggregate").runs()
    state = run.pipeline().state
    return buckets_by_subtask(run.placement, state.buckets, state.max_parallelism, run.parallelism)


def submitted(peer: Peer, name: str, topic: str, subtasks: int) -> AbstractContextManager[Submitted]:
    """Submit a job that reads ``topic`` without end. Afterwards, cancel it if it runs, and delete its outputs."""
    if isinstance(peer, Ours):
        return of_surecount(peer, name, topic, subtasks)
    assert isinstance(peer, FlinkSql)
    return _of_sql(peer, name, topic, subtasks)


@contextmanager
def of_surecount(
    peer: Ours, name: str, topic: str, subtasks: int, *, bounded: bool = False, ids: str = reference_meter.LONG_MEMORY
) -> Iterator[Submitted]:
    """The same for surecount alone, whose job may be ``bounded``. ``ids`` has the settings of deduplication."""
    pipeline, file = peer.stage.pipeline(name, reference_meter.toml(topic, ids))
    outputs = [pipeline.topics.results, pipeline.topics.corrections]
    try:
        run = FlinkRun(peer.host, peer.submit(file, "aggregate", slots=subtasks, bounded=bounded))
        try:
            yield Submitted(run, pipeline.kafka, pipeline.aggregate_job.group_id, outputs)
        finally:
            run.stop()
    finally:
        peer.stage.delete(topics.existing(pipeline.kafka, pipeline.topics.all))


@contextmanager
def _of_sql(peer: FlinkSql, name: str, topic: str, subtasks: int) -> Iterator[Submitted]:
    on = peer.stage
    servers = on.stack.bootstrap_servers
    admin = AdminClient({"bootstrap.servers": servers})
    admin.create_topics([NewTopic(name, reference_meter.PARTITIONS, config=RESULTS_TOPIC)])[name].result(timeout=10)
    work = Work(
        servers, topic, name, on.folder / name, slots=subtasks, window_ms=_HOUR_MS,
        checkpoint_ms=reference_meter.CHECKPOINT_S * 1000, shape="usage",
    )  # fmt: skip
    meter = {
        "types": reference_meter.TYPES,
        "monthly": reference_meter.MONTHLY,
        "month_ms": month_of(datetime.now(UTC)),
        "ids_kept": "400 d",
        "has_filters": peer.has_filters,
    }
    work.folder.mkdir()
    try:
        run = FlinkRun(on, peer.submit(work, "live", meter))
        try:
            yield Submitted(run, Kafka(bootstrap_servers=servers), name, [name])
        finally:
            run.stop()
    finally:
        on.delete([name])
        shutil.rmtree(work.folder)


def month_of(moment: datetime) -> tuple[int, int]:
    """Return start and end of a moment's month, in ms since 1970."""
    start = moment.replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    end = (start + timedelta(days=31)).replace(day=1)
    return round(start.timestamp() * 1000), round(end.timestamp() * 1000)
