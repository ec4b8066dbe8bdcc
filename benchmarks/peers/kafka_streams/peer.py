"""Run Kafka Streams."""

from __future__ import annotations

import json
from pathlib import Path

from confluent_kafka.admin import AdminClient

from benchmarks.peers.maven import package
from benchmarks.peers.peer import About, Peer
from benchmarks.peers.programs import Processes
from benchmarks.peers.work import Work, to_json
from surecount._util.waiting import wait_until
from surecount.cluster.local import jvm
from surecount.cluster.local.prerequisites import find_java

_PROJECT = Path(__file__).parent
_START_TIMEOUT_S = 120.0
# The memory of a TaskManager in flink-conf/. ``suppress`` keeps open windows on the heap.
_HEAP = "3g"
# A thread's records reach the windows only after it commits. On a busy machine, 30 s were not enough: windows closed
# without them, and the records were dropped as late.
_MAX_TASK_IDLE_MS = 300_000
_LOGGING = {
    "defaultLogLevel": "warn",  # logs dropped records
    "log.org.apache.kafka.streams.KafkaStreams": "info",  # logs state changes
    "log.org.apache.kafka.streams.processor.internals.PartitionGroup": "info",  # logs when max.task.idle.ms has passed
    "showDateTime": "true",
    "dateTimeFormat": "HH:mm:ss.SSS",
}


class KafkaStreams(Peer):
    """Runs a process with ``slots`` stream threads.

    Each task handles a partition of the repartition topics, and waits for records of every source partition there. So
    there have to be enough sentinels with different keys for all tasks.
    """

    @property
    def about(self) -> About:
        """The program's description."""
        return About(
            "Kafka Streams",
            "4.4.0",
            "exactly-once",
            "Windows wait up to max.task.idle.ms (5 min) for a silent or slow source partition. Its later records are "
            "dropped, which only a metric and the log show.",
        )

    def prepare(self) -> None:
        """Build it."""
        package(_PROJECT)

    def start(self, work: Work) -> Processes:
        """Start a run. Raises SurecountError if it fails before all threads run."""
        target = _PROJECT / "target"
        run = Processes(
            {
                "kafka-streams": [
                    *(str(find_java()), *jvm.QUIET, f"-Xmx{_HEAP}", f"-Djava.io.tmpdir={work.folder}"),
                    *(f"-Dorg.slf4j.simpleLogger.{name}={value}" for name, value in _LOGGING.items()),
                    *("-cp", f"{target}/kafka-streams.jar:{target}/lib/*", "peer.Main"),
                    *(to_json(work), json.dumps(settings(work))),
                ]
            },
            work.folder,
        )
        log = work.folder / "kafka-streams.log"

        def running() -> bool:
            run.check()
            return "State transition from REBALANCING to RUNNING" in log.read_text(encoding="utf-8")

        try:
            wait_until(running, _START_TIMEOUT_S, "Kafka Streams to run")
        except BaseException:
            run.stop()
            raise
        return run

    def leftovers(self, work: Work) -> list[str]:
        """Return the repartition topics and changelogs of a run."""
        admin = AdminClient({"bootstrap.servers": work.bootstrap_servers})
        return [name for name in admin.list_topics(timeout=10).topics if name.startswith(f"{_application(work)}-")]


def settings(work: Work) -> dict[str, str]:
    """Return the settings for Kafka Streams."""
    return {
        "bootstrap.servers": work.bootstrap_servers,
        "application.id": _application(work),
        "processing.guarantee": "exactly_once_v2",
        "num.stream.threads": str(work.slots),
        # The interval of transactions.
        "commit.interval.ms": str(work.checkpoint_ms),
        "producer.transaction.timeout.ms": str(max(60_000, 4 * work.checkpoint_ms)),
        "max.task.idle.ms": str(_MAX_TASK_IDLE_MS),
        "state.dir": str(work.folder / "state"),
        # Shared by all threads. A cache reduces updates to changelogs and to the buffer of ``suppress``.
        "statestore.cache.max.bytes": str(64 << 20),
    }


def small_team_command(name: str, servers: str, folder: Path) -> list[str]:
    """Build the meter of the small team, for the topics that begin with ``name``, and return its command."""
    package(_PROJECT)
    own = {
        "bootstrap.servers": servers,
        "application.id": f"{name}.streams",
        "processing.guarantee": "exactly_once_v2",
        "commit.interval.ms": "5000",  # as often as surecount's running totals
        "producer.transaction.timeout.ms": "60000",
        "group.instance.id": "only",  # so a restart does not wait for the old session to end
        "state.dir": str(folder / "state"),
    }
    target = _PROJECT / "target"
    options = [*jvm.QUIET, *jvm.FRUGAL, f"-Djava.io.tmpdir={folder}", "--enable-native-access=ALL-UNNAMED"]
    options += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", f"{target}/kafka-streams.jar:{target}/lib/*"]
    return [str(find_java()), *options, "peer.SmallTeam", name, json.dumps(own)]


def _application(work: Work) -> str:
    return f"{work.results}.streams"
