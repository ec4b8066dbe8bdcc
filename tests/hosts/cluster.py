"""The cluster of hosts as its client sees it."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local import own_client, zookeeper
from surecount.cluster.local.flink import registered_taskmanagers
from surecount.cluster.local.ports import answers
from surecount.errors import SurecountError
from surecount.model.config import Kafka
from tests.hosts.network import ADDRESSES, BROKERS, CLIENT, DATABASE, JOBMANAGERS, TASKMANAGERS, ZOOKEEPER, home
from tests.hosts.servers import KAFKA_PORT, POSTGRES_PORT, REST_PORT, START_S, ZOOKEEPER_PORT, object_store
from tests.support.commands import run_command
from tests.support.postgres import PASSWORD

_PIPELINE = """
name = "{name}"

[kafka]
bootstrap_servers = "{brokers}"

[source]
topics = ["{name}.events"]
event_time = {{ field = "ts", unit = "ms" }}
event_id = "id"
deduplicate = "{mode}"
horizon = "1 h"
remember = "1 h"
out_of_orderness = "2 s"
idle_after = "10 s"

[[aggregate]]
name = "usage"
key = ["customer"]
sum = ["amount"]
max = ["amount"]
window = "5 s"

[checkpoint]
interval = "3 s"
timeout = "20 s"

[view]
store = "postgresql://ada@{database}/postgres"
password_env = "VIEW_PASSWORD"
"""


class Missing(NamedTuple):
    """The hosts that are not in service."""

    hosts: set[str]

    @property
    def ok(self) -> bool:
        return not self.hosts


class Cluster:
    """It has what a chaos run needs of a ``Stack``."""

    flink_url = ",".join(f"http://{host}:{REST_PORT}" for host in JOBMANAGERS)
    kafka = Kafka(bootstrap_servers=",".join(f"{host}:{KAFKA_PORT}" for host in BROKERS))
    directory = home(CLIENT)
    logs_dir = directory / "logs"

    def __init__(self) -> None:
        self.flink = Flink(self.flink_url)

    def flink_env(self) -> dict[str, str]:
        return own_client.environment_for(self.flink)

    def status(self) -> Missing:
        missing = {*BROKERS, *JOBMANAGERS, *TASKMANAGERS}
        with suppress(SurecountError):
            metadata = Admin(self.kafka).metadata()
            in_sync = [partition.isrs for topic in metadata.topics.values() for partition in topic.partitions.values()]
            missing -= {f"kafka-{number}" for number in set(metadata.brokers).intersection(*in_sync)}
        for host in JOBMANAGERS:
            if (registered := registered_taskmanagers(f"http://{host}:{REST_PORT}", 10)) is not None:
                missing -= {host, *registered}
        return Missing(missing)

    def pipeline_file(self, name: str, mode: str) -> Path:
        """Write a pipeline with a mode of deduplication."""
        file = self.directory / f"{name}.toml"
        file.write_text(_PIPELINE.format(name=name, mode=mode, brokers=self.kafka.bootstrap_servers, database=DATABASE))
        return file

    def command(self, *arguments: object, expect: int = 0) -> str:
        print("surecount", *arguments)
        return run_command(self.directory, *map(str, arguments), "--flink", self.flink_url, expect=expect)

    def leaders(self, topic: str) -> list[str]:
        """The brokers that lead the partitions of a topic."""
        partitions = Admin(self.kafka).metadata().topics[topic].partitions
        return [f"kafka-{partition.leader}" for _, partition in sorted(partitions.items()) if partition.leader >= 0]

    def leading_jobmanagers(self) -> list[str]:
        """The one that leads, if any."""
        dump, connections = (zookeeper.ask(ZOOKEEPER_PORT, command, 30, ZOOKEEPER) for command in ("dump", "cons"))
        addresses = re.findall(rf"/([\d.]+):.*sid={zookeeper.leaders_session(dump) or 0:#x}\b", connections)
        return [host for host in JOBMANAGERS if ADDRESSES[host] in addresses]

    def busy_taskmanagers(self) -> list[str]:
        """Those that run subtasks."""
        flink = self.flink
        jobs = [job.id for job in flink.jobs() if job.state == "RUNNING"]
        vertices = [flink.get(f"/jobs/{job}/vertices/{flink.vertices(job)[0]['id']}") for job in jobs]
        used = {subtask["taskmanager-id"] for vertex in vertices for subtask in vertex["subtasks"]}
        return [host for host in TASKMANAGERS if host in used]


@contextmanager
def connected() -> Iterator[Cluster]:
    """Wait until all hosts are in service. Cancel all jobs at the end."""
    os.environ.update(object_store(CLIENT).environment, VIEW_PASSWORD=PASSWORD)
    cluster = Cluster()
    wait_until(lambda: cluster.status().ok, START_S, "all hosts", poll_s=2, seen=cluster.status)
    wait_until(lambda: answers(POSTGRES_PORT, DATABASE), START_S, "PostgreSQL")
    try:
        yield cluster
    finally:
        with suppress(SurecountError):
            for job in cluster.flink.jobs():
                if job.state in RUNNING_STATES:
                    cluster.flink.cancel(job.id)
