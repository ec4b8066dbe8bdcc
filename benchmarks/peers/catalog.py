"""The compared programs, by their names for ``--only``."""

from __future__ import annotations

from collections.abc import Callable

from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.kafka_streams.peer import KafkaStreams
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.peer import Peer
from benchmarks.peers.pyflink_windows.peer import PyFlinkWindows
from benchmarks.stage import Stage

PEERS: dict[str, Callable[[Stage], Peer]] = {
    "surecount": Ours,
    "flink-sql": FlinkSql,
    "flink-sql-heap": lambda on: FlinkSql(on, "hashmap"),
    "flink-sql-no-filters": lambda on: FlinkSql(on, has_filters=False),
    "kafka-streams": lambda _: KafkaStreams(),
    "pyflink-windows": PyFlinkWindows,
}
"""Each gets a stage with Kafka and Flink. Some run on that Flink, others only use Kafka."""
