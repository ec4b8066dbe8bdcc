"""The compared programs, by their names for ``--only``."""

from __future__ import annotations

from collections.abc import Callable

from benchmarks.peers.bare.peer import Bare
from benchmarks.peers.bytewax.peer import Bytewax
from benchmarks.peers.flink_java.peer import FlinkJava
from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.kafka_streams.peer import KafkaStreams
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.peer import Peer
from benchmarks.peers.pyflink_windows.peer import PyFlinkWindows
from benchmarks.peers.quix.peer import Quix
from benchmarks.peers.spark.peer import Spark
from benchmarks.stage import Stage

PEERS: dict[str, Callable[[Stage], Peer]] = {
    "surecount": Ours,
    "flink-sql": FlinkSql,
    "flink-sql-heap": lambda on: FlinkSql(on, "hashmap"),
    "flink-sql-no-filters": lambda on: FlinkSql(on, has_filters=False),
    "flink-java": FlinkJava,
    "kafka-streams": lambda _: KafkaStreams(),
    "spark": lambda _: Spark(),
    "bytewax": lambda _: Bytewax(),
    "quix": lambda _: Quix(),
    "pyflink-windows": PyFlinkWindows,
    "bare": lambda _: Bare(),
}
"""Each gets a stage with Kafka and Flink. Some run on that Flink, others only use Kafka."""
