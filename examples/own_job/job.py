"""A PyFlink job of your own that counts with surecount's operator: requests and bytes of each site, per minute.

python job.py                               # some lines, on Flink's mini-cluster
flink run -d -py job.py localhost:9092      # the topic access.log, on a cluster
"""

import sys

from pyflink.common import Row, SimpleStringSchema, Types, WatermarkStrategy
from pyflink.datastream import DataStream, StreamExecutionEnvironment
from pyflink.datastream.connectors import DeliveryGuarantee
from pyflink.datastream.connectors.kafka import (
    KafkaOffsetsInitializer,
    KafkaRecordSerializationSchema,
    KafkaSink,
    KafkaSource,
)

import surecount as sc
from surecount import datastream

pipeline = sc.Pipeline(
    name="traffic",
    source=sc.Source(event_time={"field": "ts", "unit": "s"}),
    aggregate=[sc.Aggregate(name="per_site", key=["site"], sum=["bytes"], window="1 min")],
)

REQUEST = Types.ROW_NAMED(["ts", "site", "bytes"], [Types.LONG(), Types.STRING(), Types.LONG()])
LINES = ["1767225600 a.example 512", "1767225601 b.example 100", "1767225659 A.example 8", "1767225660 a.example -"]


def parse(line: str) -> Row:
    """Read ``TIME SITE BYTES``. What is not there stays None, so surecount rejects the row."""
    ts, site, size = (*line.split(), "", "", "")[:3]
    return Row(int(ts) if ts.isdecimal() else None, site.lower(), int(size) if size.isdecimal() else None)


def count(lines: DataStream) -> datastream.Counted:
    """Your operators, then surecount's."""
    return datastream.aggregate(lines.map(parse, REQUEST).uid("parse"), pipeline)


def from_kafka(environment: StreamExecutionEnvironment, servers: str) -> DataStream:
    source = (
        KafkaSource.builder()
        .set_bootstrap_servers(servers)
        .set_topics("access.log")
        .set_starting_offsets(KafkaOffsetsInitializer.earliest())
        .set_value_only_deserializer(SimpleStringSchema())
        .build()
    )
    return environment.from_source(source, WatermarkStrategy.no_watermarks(), "access.log").uid("access.log")


def to_kafka(texts: DataStream, servers: str, topic: str) -> None:
    records = KafkaRecordSerializationSchema.builder().set_topic(topic)
    sink = (
        KafkaSink.builder()
        .set_bootstrap_servers(servers)
        .set_record_serializer(records.set_value_serialization_schema(SimpleStringSchema()).build())
        .set_delivery_guarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .set_transactional_id_prefix(topic)
        .set_property("transaction.timeout.ms", "900000")
        .build()
    )
    texts.sink_to(sink).uid(topic)


def main(servers: str | None = None) -> None:
    environment = StreamExecutionEnvironment.get_execution_environment()
    if servers is None:
        counted = count(environment.set_parallelism(1).from_collection(LINES, Types.STRING()))
        counted.results.union(counted.corrections, counted.rejects).print()
    else:
        datastream.add_jars(environment)  # for KafkaSource
        environment.enable_checkpointing(2_000)
        counted = count(from_kafka(environment, servers))
        to_kafka(counted.results.union(counted.corrections), servers, "access.totals")
        to_kafka(counted.rejects, servers, "access.rejects")
    environment.execute("traffic")


if __name__ == "__main__":
    main(*sys.argv[1:])
