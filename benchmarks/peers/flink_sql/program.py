"""Submit Flink SQL jobs that are written as Flink documents them.

- Windows are the table function TUMBLE and GROUP BY. The Kafka source makes watermarks per partition, so partitions may
  be read unevenly. The JSON format reads only the declared fields, and parses times and decimals itself.
  Avro's schema follows from the columns, so all are declared. The jars of Avro and Protobuf come with each job.
- Deduplication keeps the first row of each id by processing time. It forgets an id after a period of processing time,
  whatever the event times, and does not report duplicates.

Producers have the settings of surecount's. Consumers have Kafka's defaults, except for those in ``consumer``.

The argument is the JobManager's URL. Each line of the input is a :class:`benchmarks.peers.work.Work` as JSON, with
``task``, ``backend``, ``jars`` and ``consumer``. The answer is a line with ``job`` and the job's id.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from pyflink.common import Configuration
from pyflink.table import EnvironmentSettings, TableEnvironment

Work = dict[str, Any]


def submit(url: str, work: Work) -> str:
    """Submit the job, and return its id."""
    configuration = Configuration()
    for name, value in settings(url, work).items():
        configuration.set_string(name, value)
    t = TableEnvironment.create(
        EnvironmentSettings.new_instance().in_streaming_mode().with_configuration(configuration).build()
    )
    tasks = {"aggregate": aggregate, "meter": meter, "live": live}
    *tables, insert = tasks[work["task"]](work)
    for table in tables:
        t.execute_sql(table)
    return str(t.execute_sql(insert).get_job_client().get_job_id())


def settings(url: str, work: Work) -> dict[str, str]:
    """Return the job's Flink settings. The cluster has all others."""
    return {
        "execution.target": "remote",
        "rest.address": str(urlsplit(url).hostname),
        "rest.port": str(urlsplit(url).port),
        "execution.checkpointing.interval": f"{work['checkpoint_ms']} ms",
        "execution.checkpointing.dir": (Path(work["folder"]) / "checkpoints").as_uri(),
        "state.backend.type": work["backend"],
        "parallelism.default": str(work["slots"]),
        "pipeline.name": work["results"],
        "table.local-time-zone": "UTC",
        **({"pipeline.jars": ";".join(work["jars"])} if work["jars"] else {}),
        **(AS_SURECOUNT if work["task"] in ("meter", "live") else {}),
        **(FOR_LIVE if work["task"] == "live" else {}),
        **({"table.exec.state.ttl": work["ids_kept"]} if work.get("ids_kept") else {}),
        **(FOR_LOOKUPS if work.get("ids_kept") and work["has_filters"] else {}),
    }


def aggregate(work: Work) -> list[str]:
    """Return the statements that count and sum."""
    number = "`aggregate` INT, " if work["aggregates"] > 1 else ""
    more = MORE_RESULTS.get(work["shape"], "")
    time = "`time`" if work["shape"] not in ("plain", "protobuf") else "event_time"
    valid = "`time` IS NOT NULL AND subject IS NOT NULL AND `data`.tokens IS NOT NULL"
    return [
        f"""CREATE TEMPORARY TABLE source ({columns(work)},
            WATERMARK FOR {time} AS {time} - {interval(work["out_of_orderness_ms"])}) WITH ({source(work)})""",
        f"CREATE TEMPORARY VIEW events AS SELECT * FROM source WHERE {valid if work['shape'] == 'mixed' else 'TRUE'}",
        f"""CREATE TEMPORARY TABLE results ({number}`key` STRING, `start` BIGINT, `count` BIGINT, `sum` BIGINT{more})
            WITH ({sink(work)})""",
        # A single statement, so that the job has one source and one sink.
        "INSERT INTO results " + " UNION ALL ".join(select(work, time, i) for i in range(work["aggregates"])),
    ]


def meter(work: Work) -> list[str]:
    """Return the statements of a meter, up to the present end of the topic. Results have the fields of surecount's.

    ``types`` has the event type of each aggregate, or None for all. With ``ids_kept``, a duration, copies are removed.
    If the input ``is_binary``, attributes are computed from the headers.
    """
    fields = ["subject STRING", "`time` TIMESTAMP_LTZ(3)", "`data` ROW<tokens BIGINT>"]
    fields += ["type STRING"] if any(work["types"].values()) else []
    events = "SELECT * FROM source"
    if work["ids_kept"]:
        fields += ["source STRING", "id STRING", "arrived AS PROCTIME()"]
        events = FIRST_OF_EACH_ID
    tokens = "`data`.tokens"
    if work["is_binary"]:
        tokens = "tokens"
        computed = [FROM_HEADERS[column] for column in fields if column in FROM_HEADERS]
        fields = ["tokens BIGINT", "headers MAP<STRING, BYTES> METADATA VIRTUAL", *computed]
        # The headers must not be shuffled.
        events = events.replace("SELECT *,", "SELECT subject, `time`, tokens,")
    inserts = [
        f"""INSERT INTO results
            SELECT CAST('{name}' AS STRING), ROW(subject), window_start, window_end, events, ROW(tokens) FROM (
                SELECT subject, window_start, window_end, COUNT(*) AS events, SUM({tokens}) AS tokens
                FROM TUMBLE(TABLE events, DESCRIPTOR(`time`), {interval(work["window_ms"])})
                {f"WHERE type = '{kind}'" if kind else ""}
                GROUP BY subject, window_start, window_end);"""
        for name, kind in work["types"].items()
    ]
    return [
        f"""CREATE TEMPORARY TABLE source ({", ".join(fields)},
            WATERMARK FOR `time` AS `time` - {interval(work["out_of_orderness_ms"])})
            WITH ({source(work)}, 'scan.bounded.mode' = 'latest-offset')""",
        f"CREATE TEMPORARY VIEW events AS {events}",
        f"""CREATE TEMPORARY TABLE results (`aggregate` STRING, `key` ROW<subject STRING>, `start` TIMESTAMP(3),
            `end` TIMESTAMP(3), `count` BIGINT, `sum` ROW<tokens BIGINT>)
            WITH ({sink(work)}, 'json.timestamp-format.standard' = 'ISO-8601')""",
        # The planner gives the statements of a set one source and, if their columns have equal types, one sink.
        f"EXECUTE STATEMENT SET BEGIN {' '.join(inserts)} END",
    ]


def live(work: Work) -> list[str]:
    """Return the statements of the reference meter, without end. Results have the fields of surecount's.

    ``types`` has the event type of each aggregate. The ``monthly`` ones also have a maximum and a distinct count. A
    window cannot be a calendar month, so theirs has the length and the start of the present one, ``month_ms``.
    """
    start_ms, end_ms = work["month_ms"]
    month = f"{interval(end_ms - start_ms)}, {interval(start_ms % (end_ms - start_ms))}"
    inserts = []
    for name, kind in work["types"].items():
        window = interval(work["window_ms"])
        measures = "CAST(NULL AS BIGINT) AS most, CAST(NULL AS BIGINT) AS users"
        if name in work["monthly"]:
            window = month
            measures = "MAX(tokens) AS most, NULLIF(COUNT(DISTINCT `user`), 0) AS users"
        inserts.append(
            f"""INSERT INTO results
            SELECT CAST('{name}' AS STRING), ROW(subject), window_start, window_end, events, ROW(total), ROW(most),
                ROW(users)
            FROM (
                SELECT subject, window_start, window_end, COUNT(*) AS events, SUM(tokens) AS total, {measures}
                FROM TUMBLE(TABLE events, DESCRIPTOR(`time`), {window})
                WHERE type = '{kind}'
                GROUP BY subject, window_start, window_end);"""
        )
    return [
        f"""CREATE TEMPORARY TABLE source (source STRING, id STRING, type STRING, subject STRING,
            `time` TIMESTAMP_LTZ(3), `data` ROW<`user` STRING, tokens BIGINT>, arrived AS PROCTIME(),
            WATERMARK FOR `time` AS `time` - {interval(work["out_of_orderness_ms"])}) WITH ({source(work)})""",
        f"""CREATE TEMPORARY VIEW events AS
            SELECT type, subject, `time`, `data`.`user` AS `user`, `data`.tokens AS tokens FROM ({FIRST_OF_EACH_ID})""",
        f"""CREATE TEMPORARY TABLE results (`aggregate` STRING, `key` ROW<subject STRING>, `start` TIMESTAMP(3),
            `end` TIMESTAMP(3), `count` BIGINT, `sum` ROW<tokens BIGINT>, `max` ROW<tokens BIGINT>,
            `distinct` ROW<users BIGINT>) WITH ({sink(work)}, 'json.timestamp-format.standard' = 'ISO-8601')""",
        f"EXECUTE STATEMENT SET BEGIN {' '.join(inserts)} END",
    ]


def columns(work: Work) -> str:
    """Return the columns that counting needs."""
    if work["shape"] in BINARY_COLUMNS:
        return BINARY_COLUMNS[work["shape"]]
    if work["shape"] != "plain":
        data = "cost DECIMAL(18, 4), `seconds` DOUBLE" if work["shape"] == "decimal" else "tokens BIGINT"
        data += ", `user` STRING" if work["shape"] == "distinct" else ""
        return f"subject STRING, `time` TIMESTAMP_LTZ(3), `data` ROW<{data}>"
    times = {
        "field": "ts BIGINT, event_time AS TO_TIMESTAMP_LTZ(ts, 3)",
        "kafka": "event_time TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL",
    }
    keys = ", ".join(f"`{key(work, i)}` STRING" for i in range(work["aggregates"]))
    return f"{keys}, amount BIGINT, {times[work['event_time']]}"


def source(work: Work) -> str:
    """Return the options of the table that is read."""
    of_json = f"""'format' = 'json', 'json.timestamp-format.standard' = 'ISO-8601',
        'json.ignore-parse-errors' = '{str(work["shape"] == "mixed").lower()}'"""
    tuned = "".join(f"'properties.{name}' = '{value}', " for name, value in work["consumer"].items())
    return f"""{kafka(work, work["source"])}, {BINARY_FORMATS.get(work["shape"], of_json)},
        'properties.group.id' = '{work["results"]}',
        'properties.isolation.level' = 'read_committed',
        {tuned}'scan.startup.mode' = 'earliest-offset'"""


def sink(work: Work) -> str:
    """Return the options of the table that is written."""
    timeout_ms = work.get("transaction_timeout_ms", 900_000)  # the broker's maximum; the sink's default is 1 h
    return f"""{kafka(work, work["results"])}, 'format' = 'json',
        'sink.delivery-guarantee' = 'exactly-once',
        'sink.transactional-id-prefix' = '{work["results"]}',
        'properties.linger.ms' = '20', 'properties.batch.size' = '262144', 'properties.compression.type' = 'lz4',
        'properties.transaction.timeout.ms' = '{timeout_ms}'"""


def select(work: Work, time: str, i: int) -> str:
    """Return the query of an aggregate."""
    number = f"{i}, " if work["aggregates"] > 1 else ""
    return f"""
        SELECT {number}`{key(work, i)}`, {MILLISECONDS}, COUNT(*), {SUMS[work["shape"]]}
        FROM TUMBLE(TABLE events, DESCRIPTOR({time}), {interval(work["window_ms"])})
        GROUP BY `{key(work, i)}`, window_start, window_end"""


# surecount's jobs get these from flink-conf/, which this client does not read.
AS_SURECOUNT = {"pipeline.object-reuse": "true", "execution.checkpointing.incremental": "true"}
# Nearly every id is new. With a filter, RocksDB finds that out without reading its files.
FOR_LOOKUPS = {"state.backend.rocksdb.use-bloom-filter": "true"}
FOR_LIVE = {
    "table.exec.source.idle-timeout": "30 s",  # as surecount's idle_after
    # Otherwise queries that need different columns would each remove the copies.
    "table.optimizer.reuse-optimize-block-with-digest-enabled": "true",
}
FIRST_OF_EACH_ID = """SELECT * FROM (
    SELECT *, ROW_NUMBER() OVER (PARTITION BY source, id ORDER BY arrived ASC) AS place FROM source
) WHERE place = 1"""
FROM_HEADERS = {
    "subject STRING": "subject AS CAST(headers['ce_subject'] AS STRING)",
    "source STRING": "source AS CAST(headers['ce_source'] AS STRING)",
    "id STRING": "id AS CAST(headers['ce_id'] AS STRING)",
    # A cast takes neither the T nor the Z. The session's zone is UTC.
    "`time` TIMESTAMP_LTZ(3)": """`time` AS CAST(
        REPLACE(REPLACE(CAST(headers['ce_time'] AS STRING), 'T', ' '), 'Z', '') AS TIMESTAMP_LTZ(3))""",
    "arrived AS PROCTIME()": "arrived AS PROCTIME()",
}
"""The columns of a meter's events in binary mode, by those in structured mode."""
BINARY_COLUMNS = {
    "avro": """specversion STRING NOT NULL, id STRING NOT NULL, source STRING NOT NULL, type STRING NOT NULL,
        subject STRING NOT NULL, `time` TIMESTAMP(3) NOT NULL,
        `data` ROW<`model` STRING NOT NULL, tokens BIGINT NOT NULL> NOT NULL""",
    "protobuf": """subject STRING, `time` ROW<`seconds` BIGINT, nanos INT>, `data` ROW<tokens BIGINT>,
        event_time AS TO_TIMESTAMP_LTZ(`time`.`seconds` * 1000 + `time`.nanos / 1000000, 3)""",
}
BINARY_FORMATS = {
    "avro": "'format' = 'avro'",
    "protobuf": """'format' = 'protobuf', 'protobuf.message-class-name' = 'peer.Usage',
        'protobuf.read-default-values' = 'true'""",
}
SUMS = {
    "avro": "SUM(`data`.tokens)",
    "protobuf": "SUM(`data`.tokens)",
    "plain": "SUM(amount)",
    "usage": "SUM(`data`.tokens)",
    "mixed": "SUM(`data`.tokens)",
    "decimal": "CAST(SUM(`data`.cost) * 10000 AS BIGINT), SUM(`data`.`seconds`)",
    # The average of a BIGINT would be a BIGINT.
    "extremes": "SUM(`data`.tokens), MIN(`data`.tokens), MAX(`data`.tokens), AVG(CAST(`data`.tokens AS DOUBLE))",
    "distinct": "SUM(`data`.tokens), COUNT(DISTINCT `data`.`user`)",
}
MORE_RESULTS = {
    "decimal": ", `seconds` DOUBLE",
    "extremes": ", `min` BIGINT, `max` BIGINT, `avg` DOUBLE",
    "distinct": ", `distinct` BIGINT",
}
# Flink SQL has no function that returns milliseconds since 1970.
MILLISECONDS = """
    CAST(TIMESTAMPDIFF(SECOND, TIMESTAMP '1970-01-01 00:00:00', window_start) AS BIGINT) * 1000
    + EXTRACT(MILLISECOND FROM window_start)"""


def key(work: Work, i: int) -> str:
    """Return the key field of an aggregate."""
    if work["shape"] != "plain":
        return "subject"
    return f"key_{i}" if i else "key"


def interval(ms: int) -> str:
    """Return an interval literal. It has days, since seconds alone have too few digits."""
    days, rest = divmod(ms, 86_400_000)
    hours, rest = divmod(rest, 3_600_000)
    minutes, rest = divmod(rest, 60_000)
    seconds, millis = divmod(rest, 1000)
    return f"INTERVAL '{days} {hours:02d}:{minutes:02d}:{seconds:02d}.{millis:03d}' DAY(3) TO SECOND(3)"


def kafka(work: Work, topic: str) -> str:
    """Return the options that both tables share."""
    return f"""
            'connector' = 'kafka', 'topic' = '{topic}',
            'properties.bootstrap.servers' = '{work["bootstrap_servers"]}'"""


if __name__ == "__main__":
    for line in sys.stdin:
        print("job", submit(sys.argv[1], json.loads(line)), flush=True)
