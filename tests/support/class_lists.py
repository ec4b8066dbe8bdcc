"""Record which classes the JVMs load, for their ahead-of-time caches: `make classes`.

Run it after an upgrade of Java, Flink, Kafka or the connector. An outdated list only makes starts slower.
"""

from __future__ import annotations

import json
import lzma
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from surecount._util import clock
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.aot_cache import LISTS, RPC_JAR
from surecount.cluster.local.stack import Stack
from surecount.cluster.local.storage import Storage
from surecount.model import config

_PIPELINE = """
name = "NAME"
kafka = { bootstrap_servers = "SERVERS" }
source = { topics = ["NAME.in"], event_time = { field = "ts", unit = "ms" }, event_id = "id" }
aggregate = [{ name = "a", key = ["k"], window = "1 s" }, { name = "b", key = ["k"], window = "1 d", running = "1 s" }]
"""
_CLASS = re.compile(r"(\S+) id: (\d+)(?: super: (\d+)(?: interfaces: ([\d ]+))? source: (.*))?")


def merged(lists: Iterable[str]) -> str:
    """Join the lists of several JVMs. Each numbers its classes in its own way.

    A class with a source belongs to a class loader of Flink's. Only those of its RPC jar are in each process.
    """
    numbers: dict[tuple[str, bool], int] = {}
    classes, others = [], {}
    for text in lists:
        ours: dict[str, int] = {}
        for line in text.splitlines():
            if line.startswith("@"):
                others[line] = None
            elif found := _CLASS.fullmatch(line):
                name, number, parent, interfaces, source = found.groups()
                supers = [parent, *(interfaces or "").split()] if source else []
                if source and not (RPC_JAR.removesuffix(".jar") in source and all(one in ours for one in supers)):
                    continue
                is_new = (name, bool(source)) not in numbers
                ours[number] = numbers.setdefault((name, bool(source)), len(numbers))
                if is_new:
                    classes.append(f"{name} id: {ours[number]}{_origin([ours[one] for one in supers])}")
    return "\n".join([*classes, *others, ""])


def _origin(supers: list[int]) -> str:
    if not supers:
        return ""
    interfaces = f" interfaces: {' '.join(map(str, supers[1:]))}" if supers[1:] else ""
    return f" super: {supers[0]}{interfaces} source: {RPC_JAR}"


def _run_a_job(stack: Stack, servers: str, file: Path, *commands: str) -> None:
    file.write_text(_PIPELINE.replace("NAME", file.stem).replace("SERVERS", servers), encoding="utf-8")
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 2)
    producer = clients.producer(clients.properties(pipeline.kafka) | {"compression.type": "lz4"})
    for command in commands:
        for value in (json.dumps({"ts": clock.now_ms(), "k": "a", "id": command}), "rejected"):
            producer.produce(pipeline.source.topics[0], value)
        producer.flush()
        arguments = [command, *([] if command == "status" else [file]), "--dir", stack.directory]
        subprocess.run([sys.executable, "-m", "surecount.cli.main", *arguments], check=command != "status")


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="surecount-classes-") as name:
        folder = Path(name)
        # These options come last, and so turn an existing cache off. The quick compiler saves time.
        os.environ["_JAVA_OPTIONS"] = f"-Xshare:off -XX:TieredStopAtLevel=1 -XX:DumpLoadedClassList={folder}/%p.list"
        cluster, one_jvm = Stack(folder / "cluster", is_owned=True), Stack(folder / "one", is_owned=True)
        try:
            cluster.up(kafka_port=0, flink_port=0)
            _run_a_job(
                cluster, cluster.bootstrap_servers, folder / "cluster.toml", "submit", "stop", "start", "status", "stop"
            )
            one_jvm.up(kafka=False, flink_port=0, storage=Storage.of(str(folder / "data")))
            _run_a_job(one_jvm, cluster.bootstrap_servers, folder / "one.toml", "submit")
        finally:
            one_jvm.down()  # a JVM lists its resolved constants when it exits
            cluster.down()
        lists = [file.read_text(encoding="utf-8") for file in sorted(folder.glob("*.list"))]
    for name, mark in (("flink", "\norg/apache/flink/"), ("broker", "\nkafka/server/")):
        text = merged(text for text in lists if mark in text)
        (LISTS / f"{name}.xz").write_bytes(lzma.compress(text.encode(), preset=9))
        print(f"{name}: {text.count(' id: '):,} classes")


if __name__ == "__main__":
    main()
