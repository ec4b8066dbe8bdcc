"""Lose each store in each way. The jobs crash at that moment, and Flink restarts them without asking anybody."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path

from surecount.cluster.kafka import clients
from surecount.history.stores import SUBTOTALS
from surecount.model import config
from tests.simulation import losses
from tests.simulation.flink import Cluster
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.folders import Files, read_files, write_files
from tests.simulation.invoices.rules import MORE, RAW
from tests.simulation.kafka.log import PartitionLog
from tests.simulation.world import World

TOPICS = ("raw", "replay", "results", "corrections", "rejects", "dropped", "journal", "periods")
"""``dropped`` stands for the clean topic, too: each says which records count."""
TRUTH = ("raw", "journal", "periods")
_LEDGER = "surecount-ledger"


class Stores:
    """The stores of the generation that the owner's file names."""

    def __init__(self, world: World, cluster: Cluster) -> None:
        self._world, self._cluster, self._broker = world, cluster, world.kafka
        self._stack = cluster.installation.stack
        self._older_ends: dict[PartitionLog, int] = {}
        self._older_files: dict[str, Files] = {}

    def keep_copies(self) -> None:
        """Take the copies that may replace the stores later."""
        self._older_ends = {log: log.end for topic in self._broker.topics.values() for log in topic.logs}
        for store in ("ledger", "state", "subtotals", "view"):
            self._older_files[store] = read_files(self._paths(store))

    def _topic(self, store: str) -> str | None:
        pipeline = config.load(self._world.folder / FILE)
        if store in ("journal", "periods"):
            name = getattr(pipeline.journal_topics, store)
        elif store == "dropped":
            name = next((name for name in pipeline.aggregate_job.outputs if "dropped" in name), pipeline.topics.clean)
        else:
            name = RAW if store == "raw" else getattr(pipeline.topics, store)
        return name if name in self._broker.topics else None

    def lose_topic(self, store: str, way: Callable[[Stores, str], None]) -> None:
        if (name := self._topic(store)) is not None:
            self._cluster.kill()
            way(self, name)

    def delete(self, name: str) -> None:
        self._broker.delete_topic(name)

    def recreate(self, name: str) -> None:
        topic = self._broker.topics[name]
        self._broker.delete_topic(name)
        self._broker.create_topic(name, len(topic.logs), topic.own)

    def cut_start(self, name: str, share: float = 0.5) -> None:
        for log in self._broker.topics[name].logs:
            if offsets := _offsets(log):
                log.delete_before(offsets[int((len(offsets) - 1) * share)] + 1)

    def cut_end(self, name: str) -> None:
        """Lose the last five records of a raw topic, or the last one of another. New ones get their offsets."""
        for log in self._broker.topics[name].logs:
            if lost := _offsets(log)[-5 if name == RAW else -1 :]:
                log.truncate(lost[0])

    def restore_older(self, name: str) -> None:
        for log in self._broker.topics[name].logs:
            log.truncate(max(log.start, min(log.end, self._older_ends.get(log, 0))))

    def mirror(self, name: str) -> None:
        """Replace a topic by a copy of its committed records, with another id and other offsets."""
        records = self._broker.records(name)
        self.recreate(name)
        with self._world.as_actor():
            producer = clients.producer({"bootstrap.servers": "simulation", "transactional.id": "mirror"})
            producer.init_transactions()
            for part in filter(None, (records[:1], records[1:])):  # the marker between them moves the offsets
                producer.begin_transaction()
                for record in part:
                    options = {"timestamp": record.timestamp()[1], "headers": record.headers()}
                    producer.produce(name, record.value(), record.key(), record.partition(), **options)
                producer.commit_transaction()

    def move_kafka(self, lost_share: float) -> None:
        """Only a mirror of the truth and the view are left. The mirror may lack the first raw records."""
        names = [RAW, MORE, *filter(None, map(self._topic, ("replay", "journal", "periods")))]
        names.append("shop.outboxes")
        if lost_share and RAW in self._broker.topics:
            self.cut_start(RAW, lost_share)
        losses.mirror(self._world, self._cluster, config.Kafka(bootstrap_servers="simulation"), names)

    def _paths(self, store: str) -> list[Path]:
        savepoints = self._stack.savepoints_dir
        return {
            "ledger": [savepoints / _LEDGER],
            "state": [*self._stack.checkpoints_dir.glob("*"), *savepoints.glob("savepoint-*")],
            "subtotals": [savepoints / SUBTOTALS],
            "view": [*self._world.folder.glob("*.db*")],
        }[store]

    def delete_files(self, *stores: str) -> None:
        if "state" in stores:
            self._cluster.restart()
        for path in (path for store in stores for path in self._paths(store) if path.exists()):
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    def restore_older_files(self, *stores: str) -> None:
        self.delete_files(*stores)
        for store in stores:
            write_files(self._older_files[store])

    def cut_files(self, store: str, part: slice) -> None:
        """Delete some files of each folder, by the order of their names."""
        [root] = self._paths(store)
        for folder in (root, *root.rglob("*/")):
            for file in sorted(file for file in folder.glob("*") if file.is_file())[part]:
                file.unlink()


def _offsets(log: PartitionLog) -> list[int]:
    return [message.offset() for message in log.read(log.start, log.end, committed=True)[0]]


Loss = Callable[[Stores], None]


def _of_topic(store: str) -> dict[str, dict[str, Loss]]:
    def ways(**by_name: Callable[[Stores, str], None]) -> dict[str, Loss]:
        return {name: partial(Stores.lose_topic, store=store, way=way) for name, way in by_name.items()}

    return {
        f"{store}_gone": ways(deleted=Stores.delete, recreated=Stores.recreate),
        f"{store}_start": ways(cut=Stores.cut_start),
        f"{store}_end": ways(cut=Stores.cut_end, older=Stores.restore_older),
        f"{store}_offsets": ways(mirrored=Stores.mirror),
    }


def _of_files(*stores: str) -> dict[str, Loss]:
    return {"deleted": lambda lost: lost.delete_files(*stores), "older": lambda lost: lost.restore_older_files(*stores)}


def _cuts(store: str) -> dict[str, Loss]:
    parts = {"start": slice(1), "end": slice(-1, None)}
    return {name: partial(Stores.cut_files, store=store, part=part) for name, part in parts.items()}


LOSSES: dict[str, dict[str, Loss]] = {
    **{kind: ways for store in TOPICS for kind, ways in _of_topic(store).items()},
    "ledger": _of_files("ledger") | _cuts("ledger"),
    "state": _of_files("state"),
    "subtotals": _of_files("subtotals") | _cuts("subtotals"),
    "view": _of_files("view"),
    "storage": _of_files("state", "ledger", "subtotals"),
    "kafka": {"moved": partial(Stores.move_kafka, lost_share=0)},
    "kafka_start": {
        "little": partial(Stores.move_kafka, lost_share=0.15),
        "much": partial(Stores.move_kafka, lost_share=0.7),
    },
}
"""By kind, then by way. Pairs have one loss of each kind."""

BREAK_THE_TRUTH = ("kafka_start", *(f"{store}_{part}" for store in TRUTH for part in ("gone", "start", "end")))
