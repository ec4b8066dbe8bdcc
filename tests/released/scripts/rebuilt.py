"""Keep all that a rebuilt meter has stored outside of Flink's state. The argument is a folder.

The commands and jobs of the release run in its own simulation. The meter's owner closes
January with 3, and then counts the env ``eu`` too, by a rebuild. That adds 50 to January. February is open, with 430.
Each month has a void of 9,000. In ``rebuilt-inline.zip`` these are by id, and in ``rebuilt-no-ids.zip`` by origin.
"""

from __future__ import annotations

import json
import sqlite3
import sys
import tempfile
import zipfile
from contextlib import ExitStack, closing
from pathlib import Path
from unittest.mock import patch

from surecount.audit.subtotals import manifest
from surecount.history.periods import sections, statement
from tests.simulation.owner import INLINE, NO_IDS, Owner
from tests.simulation.pipelines import simulated


def live(owner: Owner) -> None:
    owner.send(1)
    owner.void(owner.send(9_000))
    owner.send(2, id="twice")
    if owner.ids:
        owner.send(2, id="twice")
    owner.send(50, env="eu")
    owner.skip_to("2025-02-03")
    # Otherwise only a statement of over 512 KiB has sections.
    with patch.object(sections, "PART_BYTES", 100), patch.object(statement, "_ROWS_AT_ONCE", 1):
        owner.close()
    owner.send(10)
    owner.void(owner.send(9_000))
    owner.send(400, env="eu")
    owner.send(20)
    owner.command("view", "--once")
    owner.edit('["live"]', '["live", "eu"]')
    owner.rebuild()
    owner.command("view", "--once")
    assert owner.follow() == []
    owner.statement()


def text(data: bytes | None) -> str | None:
    return None if data is None else data.decode("latin-1")


def kafka_of(owner: Owner) -> dict[str, object]:
    """The time, the committed records of each topic with its id and settings, and the positions of all groups."""
    broker, topics = owner.world.kafka, {}
    for name, topic in broker.topics.items():
        [log] = topic.logs
        records = [
            {
                "offset": message.offset(),
                "timestamp": message.timestamp(),
                "key": text(message.key()),
                "value": text(message.value()),
                "headers": [[header, text(value)] for header, value in message.headers() or ()],
            }
            for message in broker.records(name)
        ]
        halves = [topic.id.get_most_significant_bits(), topic.id.get_least_significant_bits()]
        topics[name] = {"id": halves, "settings": topic.own, "end": log.end, "records": records}
    groups = {
        name: {topic: committed for (topic, _), committed in group.offsets.items()}
        for name, group in broker.groups.items()
    }
    return {"now_ms": owner.world.now_ms, "topics": topics, "groups": groups}


def keep(owner: Owner, archive: zipfile.ZipFile) -> None:
    folder, savepoints = owner.world.folder, owner.run.stack.savepoints_dir
    archive.writestr("kafka.json", json.dumps(kafka_of(owner)))
    with closing(sqlite3.connect(folder / "shop.db")) as database:
        archive.writestr("view.sql", "\n".join(database.iterdump()))
    for file in (folder / "shop.toml", folder / "jan.jsonl", *folder.glob("follow/**/*")):
        if file.is_file() and file.suffix != ".lock":
            archive.writestr(str(file.relative_to(folder)), file.read_bytes())
    for file in savepoints.glob("surecount-*/**/*"):
        if file.is_file() and not file.name.startswith("code-"):
            content = file.read_bytes()
            if file.parent.parent.name == "surecount-ledger":
                content = content.replace(bytes(folder), b"/srv/shop")
            archive.writestr(f"savepoints/{file.relative_to(savepoints)}", content)


def write(ids: str, sample: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="surecount-") as name, ExitStack() as worlds:
        meter = Owner(lambda toml: worlds.enter_context(simulated(Path(name), toml)), ids, has_past=False)
        with patch.object(manifest, "_UNLISTED", 1):  # otherwise only a store with many files has a manifest
            live(meter)
        with zipfile.ZipFile(sample, "w", zipfile.ZIP_DEFLATED) as target:
            keep(meter, target)


if __name__ == "__main__":
    write(INLINE, Path(sys.argv[1], "rebuilt-inline.zip"))
    write(NO_IDS, Path(sys.argv[1], "rebuilt-no-ids.zip"))
