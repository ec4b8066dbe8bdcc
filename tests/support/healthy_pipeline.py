"""What `surecount doctor` gathers about a healthy pipeline, and changes that turn it into problems."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from types import ModuleType
from typing import Any

from surecount import __version__
from surecount.answers.view.reports import Report
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.flink.run_ledger import Lost, Run
from surecount.cluster.flink.transactions import Transaction
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.spool_positions import SpoolPosition
from surecount.cluster.local.job_settings import conf
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.facts import (
    Facts,
    FileFacts,
    Flow,
    Installed,
    JobFacts,
    JournalFacts,
    KafkaFacts,
    LedgerFacts,
    Offsets,
    PartitionState,
    Sampled,
    Slots,
    Split,
    Versions,
)
from surecount.operate.doctor.findings import Row, examine

NOW = 1_800_000_000_000
INTERNAL = ("__transaction_state", "__consumer_offsets")
SETTINGS = {
    **conf(),
    "execution.checkpointing.dir": "file:///c",
    "execution.checkpointing.savepoint-dir": "file:///s",
}


def pipeline(**changes: Any) -> Pipeline:
    """Return the pipeline ``shop``, with some sections of its file changed."""
    content = {
        "name": "shop",
        "source": {"topics": ["in"], "event_time": "kafka"},
        "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
        **changes,
    }
    return config.parse(content, "test")


SHOP = pipeline()
WEST = {"name": "west", "topics": ["raw"], "bootstrap_servers": "west:9092"}
RELAYED = pipeline(source={"pathway": [{"name": "east", "topics": ["in"]}, WEST]})


def topic(name: str, replicas: int = 1, **settings: str) -> Topic:
    """Return a topic with the settings that surecount asks for, and others: ``max_message_bytes="1"`` and so on."""
    stamp = "LogAppendTime" if name in SHOP.topics.all else "CreateTime"
    given = {key.replace("_", "."): value for key, value in settings.items()}
    size = {"max.message.bytes": str(65 << 20)} if name in SHOP.topics.all else {}
    of_kafka_4 = {"message.timestamp.after.max.ms": "3600000"}
    return Topic(name, 2, replicas, {"message.timestamp.type": stamp, **of_kafka_4, **size, **given})


NAMES = ("in", *SHOP.topics.all, *INTERNAL)
KAFKA = KafkaFacts(
    address="localhost:9092",
    brokers=1,
    topics={name: topic(name) for name in NAMES},
    partitions={(name, number): PartitionState(True, 1, 1) for name in NAMES for number in (0, 1)},
    settings={1: {"transaction.max.timeout.ms": "900000", "socket.request.max.bytes": "104857600"}},
    offsets={("in", 0): Offsets(0, 100, 100, 50), ("in", 1): Offsets(0, 9, 9)},
    transactions=(),
    features={"metadata.version": 29, "transaction.version": 2},
)
RUN = Run(
    *(1, "1" * 32, NOW, None, 1, False, config_of(SHOP), "", "", {"surecount": __version__}, "p"),
    topic_ids={"in": "i1"},
    output_ids={"shop.results": "r1"},
)
IDS = {"in": "i1", "shop.results": "r1", "shop.corrections": "c1"}
FLOW = Flow(
    watermark_ms=NOW - 6_000,
    splits={"in partition 0": Split(NOW - 6_000, idle=False), "in partition 1": Split(None, idle=True)},
    rate=20,
    newest_ms=NOW - 60_000,
    moved_ms=NOW - 500,
    recent={"records": 6_000, "rejected_not_json": 60},
    before={"records": 400_000, "rejected_not_json": 4_000},
)
LOST = Lost(1, RUN.job_id, 0, {"results": 1, "rejects": 0}, NOW - 60_000)
JOB = JobFacts("shop.aggregate", RUN.job_id, "RUNNING", NOW - 60_000, 10_000, 300_000, completed_ms=NOW - 5_000)
CONNECTORS = (
    "flink-sql-connector-kafka-5.0.0-2.2.jar",
    SURECOUNT_JAR,
    "zstd-jni-1.5.6-10.jar",
    "flink-python-2.3.0.jar",
)
HERE = Installed("2.3.0", CONNECTORS, 17, ("log4j-core-2.25.4.jar",))
PACKAGES = {"python": "3.11.7", "apache-flink": "2.3.0", "pyarrow": "16.1.0", "numpy": "2.1.3"}
WORKERS = frozenset((name, version.replace(".", "_")) for name, version in PACKAGES.items())
STORE = Report(
    store="primary",
    database="postgresql://shop@db/shop",
    state="running",
    since_ms=NOW - 3_600_000,
    at_ms=NOW - 4_000,
    complete_ms=NOW - 5_000,
    offsets={("shop.results", 0): 7},
)
"""A view's report on its database."""
FACTS = Facts(
    pipeline=SHOP,
    now_ms=NOW,
    kafka=KAFKA,
    settings=SETTINGS,
    slots=Slots(1, {}),
    runs={"aggregate": (RUN,)},
    jobs={"aggregate": replace(JOB, workers=WORKERS, flow=FLOW)},
    lost={"aggregate": ()},
    committed={"aggregate": {("in", 0): 60, ("in", 1): 9}},
    versions=Versions(HERE, PACKAGES, HERE, {"TaskManager t": HERE}),
    topic_ids={"aggregate": IDS},
    lacking=None,
    journal=JournalFacts(),
    ledger=LedgerFacts(),
    file=FileFacts("shop.toml", RUN),
    views={"primary": STORE},
    outboxes=(),
    checkpoints={"shop.aggregate": f"file:///c/{RUN.job_id}/chk-7"},
    sampled=Sampled(records=20),
    spools=(
        SpoolPosition("00aa", "r", 90, 95, 1, 0, NOW - 1_000, "running", dismissed=1),
        SpoolPosition("00bb", "r", 7, 7, 0, 0, NOW - 10**9, "stopped"),
    ),
)
THREE = replace(
    KAFKA,
    brokers=3,
    topics={name: topic(name, 3, min_insync_replicas="2") for name in NAMES},
    partitions=dict.fromkeys(KAFKA.partitions, PartitionState(True, 3, 3)),
)
"""A cluster with three brokers."""


def kafka(base: KafkaFacts = KAFKA, **changes: Any) -> dict[str, Any]:
    return {"kafka": replace(base, **changes)}


def changed(topics: Mapping[str, Topic], *others: Topic) -> dict[str, Topic]:
    """Replace topics by others of the same name."""
    return {**topics, **{other.name: other for other in others}}


def settings(**changes: str) -> dict[str, Any]:
    return {"settings": {**SETTINGS, **{k.replace("__", "-").replace("_", "."): v for k, v in changes.items()}}}


def job(**changes: Any) -> dict[str, Any]:
    return {"jobs": {"aggregate": replace(JOB, **changes)}}


def transaction(name: str, age_ms: int, *, on: str = "in") -> Transaction:
    return Transaction(name, "Ongoing", 7, 3, NOW - age_ms, 900_000, ((on, 0),))


def blocked_by(*found: Transaction) -> dict[str, Any]:
    """Records of partition 0 are beyond the last stable offset, because of these open transactions."""
    return kafka(offsets={("in", 0): Offsets(0, 100, 88)}, transactions=found)


SINK_ID = "surecount.shop.aggregate.results-0-1"
"""A transactional id of the aggregate job's sink."""
NOT_RUNNING = {"jobs": {"aggregate": None}}
OLD = Installed("2.2.0", ("flink-sql-connector-kafka-4.0.0-2.0.jar", SURECOUNT_JAR), 11)
OTHER_JAR = replace(HERE, connectors=("surecount-flink-1.jar",))
WITHOUT_ZSTD = replace(HERE, connectors=(*CONNECTORS[:2], CONNECTORS[3]))
WITHOUT_PYTHON = replace(HERE, connectors=CONNECTORS[:3])
OLD_LOG4J = replace(HERE, loggers=("log4j-core-2.25.3.jar", *HERE.loggers))


def with_pipeline(**changes: Any) -> dict[str, Any]:
    return {"pipeline": pipeline(**changes)}


def examined(check: str, changes: Mapping[str, Any]) -> Row:
    """Run one check, with some facts changed."""
    (found,) = examine([known for known in CHECKS if known.id == check], replace(FACTS, **changes))
    return found


def expect_problem(check: str, state: str, changes: Mapping[str, Any], seen: str) -> None:
    """Assert that a check finds a problem, describes it, and suggests a fix."""
    found = examined(check, changes)
    assert found.state == state, found
    assert any(seen in finding.seen for finding in found.notable if finding.state == state), found.notable
    assert found.mends


def checks_of(rules: ModuleType) -> set[str]:
    """The ids of the checks whose rules are in a module."""
    return {check.id for check in CHECKS if check.rule in vars(rules).values()}
