"""Keep what the release has stored in :func:`tests.released.scenario.run_release`, and read the part from Kafka."""

from __future__ import annotations

import json
import shutil
import socket
import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

from surecount.cluster.flink.run_ledger import LEDGER
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.history.stores import SUBTOTALS
from tests.released.events import FILE, Scenario
from tests.released.scenario import Shop, copy_checkpoints, run_release
from tests.support.pipelines import read_committed

# Bytes are written as Latin-1, which has a character for each of them, and keeps JSON readable.
_BYTES = "latin-1"


def run_and_keep(shop: Shop, target: Path) -> None:
    """Run the release, and write its samples into the folder ``target``."""
    target.mkdir(parents=True, exist_ok=True)
    run_release(shop, lambda running: _keep_of_cluster(running, target))
    folder, stack = shop.folder, shop.stack.directory
    for name in ("backup", "spool"):
        shutil.copytree(folder / name, target / name, ignore=shutil.ignore_patterns("lock"))
    shutil.copytree(stack / "audit", target / "audit", ignore=shutil.ignore_patterns("*.lock", "*.new"))
    if shop.scenario.has_subtotals:
        shutil.copytree(shop.stack.savepoints_dir / SUBTOTALS, target / SUBTOTALS)
    with closing(sqlite3.connect(folder / "shop.db")) as database:
        (target / "view.sql").write_text("\n".join(database.iterdump()) + "\n")
    ledgers = target / "backup" / "savepoints" / LEDGER
    for archive in ledgers.glob("*/code-*" if shop.scenario.is_inline else "shop.ingest/code-*"):  # all are equal
        archive.unlink()
    shutil.copytree(
        ledgers / "shop.aggregate", target / LEDGER / "shop.aggregate", ignore=shutil.ignore_patterns("code-*")
    )
    shop.version.script("mishaps", target)
    if shop.scenario.amends:
        (target / "report.json").write_text(shop.version.script("gaps"))
    if shop.scenario.has_running and not shop.scenario.is_inline:
        shop.version.script("id_log", target / "id_log.zip")
    _remove_names(target, {folder: "/srv/shop", shop.version.root: "/opt/surecount", Path(sys.prefix): "/opt/venv"})


def _keep_of_cluster(shop: Shop, target: Path) -> None:
    pipeline = shop.pipeline
    shop.inspect()
    copy_checkpoints(shop, target / "checkpoints")
    for name in ("stack.json", "state.json"):
        shutil.copy(shop.stack.directory / name, target)
    admin = Admin(pipeline.kafka)
    names = {name for name in admin.metadata().topics if name.startswith("shop.")} - {pipeline.journal_topics.recounts}
    ends = topics.offsets(pipeline.kafka, sorted(names))
    groups = {group: consumer_groups.committed_with_metadata(pipeline.kafka, group, ends) for group in admin.groups()}
    positions = {group: {topic: at for (topic, _), at in found.items()} for group, found in groups.items() if found}
    _write(target / "positions.json", positions)
    (target / "topics").mkdir()
    for (topic, _), (_, end) in ends.items():
        rows = [
            {
                "offset": message.offset(),
                "timestamp": message.timestamp()[1],
                "key": _text(message.key()),
                "value": _text(message.value()),
                "headers": [[name, _text(value)] for name, value in message.headers() or ()],
            }
            for message in read_committed(pipeline, topic)
        ]
        content = "".join(json.dumps(row, separators=(",", ":")) + "\n" for row in [*rows, {"end": end}])
        (target / "topics" / f"{topic}.jsonl").write_text(content)


def _text(data: bytes | None) -> str | None:
    return None if data is None else data.decode(_BYTES)


def _write(file: Path, content: Any) -> None:
    file.write_text(json.dumps(content, indent=1, sort_keys=True) + "\n")


def _remove_names(target: Path, paths: dict[Path, str]) -> None:
    """Replace this machine's name and paths, in the files that have no checksum."""
    files = [*target.glob("*.json"), *target.glob(f"**/{LEDGER}/*/*.json"), target / "backup" / "pipeline" / FILE]
    for file in files:
        text = file.read_text().replace(f'\\"{socket.gethostname()}:', '\\"host:')
        for path, other in paths.items():
            text = text.replace(str(path), other).replace(str(path.resolve()), other)
        file.write_text(text)


def kept_topic(scenario: Scenario, topic: str) -> tuple[list[dict[str, Any]], int]:
    """The kept records of a topic, and its end offset. Keys and values, also of headers, are bytes."""

    def data(text: str | None) -> bytes | None:
        return None if text is None else text.encode(_BYTES)

    *rows, last = map(json.loads, (scenario.folder / "topics" / f"{topic}.jsonl").read_text().splitlines())
    for row in rows:
        headers = [(name, data(value)) for name, value in row["headers"]]
        row.update(key=data(row["key"]), value=data(row["value"]), headers=headers)
    return rows, last["end"]
