"""A meter that a release has rebuilt continues in the simulation. ``tests/released/scripts/rebuilt.py`` has its past.

The samples lack Flink's state, so its jobs have ended.
"""

import json
import shutil
import sqlite3
import zipfile
from contextlib import closing

import pytest
from confluent_kafka import Message, Uuid

from surecount.audit.subtotals.manifest import Manifest, parse_checked
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.storage import Folder
from surecount.history.stores import SUBTOTALS
from tests.released.checkout import HERE, RELEASES
from tests.simulation.kafka.groups import Committed
from tests.simulation.owner import Owner
from tests.support.examples import few_cases, full_suite_only


class Heir(Owner):
    """An owner who begins with the kept topics and files, instead of an empty pipeline."""

    def __init__(self, run, sample):
        self.run, self.world, self.cluster = run, run.world, run.cluster
        self.command, self.kafka = run.command, run.pipeline.kafka
        self.release = sample.parent.name
        self.ids = run.pipeline.is_inline
        self._numbers = iter(range(1_000, 2_000))
        folder = run.world.folder
        with zipfile.ZipFile(sample) as archive:
            archive.extractall(folder)
        shutil.copytree(folder / "savepoints", run.stack.savepoints_dir, dirs_exist_ok=True)
        with closing(sqlite3.connect(folder / "shop.db")) as database:
            database.executescript((folder / "view.sql").read_text())
        restore_kafka(run.world, json.loads((folder / "kafka.json").read_text()))


def restore_kafka(world, kept):
    def data(text):
        return None if text is None else text.encode("latin-1")

    broker = world.kafka
    world.advance(kept["now_ms"] - world.now_ms)
    broker.topics.clear()
    for name, topic in kept["topics"].items():
        broker.create_topic(name, 1, topic["settings"])
        broker.topics[name].id, log = Uuid(*topic["id"]), broker.log(name, 0)
        for record in topic["records"]:
            message = Message(
                topic=name,
                partition=0,
                offset=record["offset"],
                timestamp=tuple(record["timestamp"]),
                key=data(record["key"]),
                value=data(record["value"]),
                headers=[(header, data(value)) for header, value in record["headers"]] or None,
            )
            log.end = record["offset"]
            log.append(message.timestamp()[1], message, None)
        log.end = topic["end"]
    for name, positions in kept["groups"].items():
        broker.groups[name].offsets = {(topic, 0): Committed(*committed) for topic, committed in positions.items()}


@pytest.fixture(params=[f"{release}/rebuilt-{mode}" for release in RELEASES[3:] for mode in ("inline", "no-ids")])
def owner(request, simulate):
    sample = HERE / f"{request.param}.zip"
    with zipfile.ZipFile(sample) as archive:
        toml = archive.read("shop.toml").decode()
    return Heir(simulate(toml[toml.index("[source]") :]), sample)


def later_amounts(owner):
    later = owner.ask("query", "monthly", "--period", "jan", "--adjustments")
    assert later["complete"]
    return [(row["adjustment"]["id"].partition("-")[0], row["sum"]["amount"]) for row in later["rows"]]


@full_suite_only
def test_the_journal_the_statement_and_its_restated_rows_are_read(owner):
    written = [json.loads(record.value()) for record in owner.world.kafka.records("shop.journal")]
    first_of = {entry["kind"]: entry for entry in reversed(written)}
    void, close, rebuild = first_of["void"], first_of["close"], first_of["rebuild"]
    assert close["parts"]["sections"] and rebuild["restated"] and void["ids" if owner.ids else "fingerprints"]
    versions = {"0.4.0": [1 if owner.ids else 2, 2, 2], "0.5.0": [3, 3, 3], "0.6.0": [3, 4, 3]}[owner.release]
    assert [entry["version"] for entry in (void, close, rebuild)] == versions
    assert owner.kinds() == [entry["kind"] for entry in written]

    statement = (owner.world.folder / "jan.jsonl").read_bytes()
    (owner.world.folder / "jan.jsonl").unlink()
    assert owner.statement() == statement
    assert json.loads(statement.splitlines()[0])["version"] == {"0.6.0": 4}.get(owner.release, 3 if owner.ids else 1)
    [row] = owner.ask("query", "monthly", "--period", "jan", "--key", "customer=ada")["rows"]
    assert row["sum"]["amount"] == 3
    assert later_amounts(owner) == [("rebuild", 50)]


@few_cases(1)
def test_the_view_the_ledger_and_the_audits_of_the_second_generation_continue(owner):
    with closing(sqlite3.connect(owner.world.folder / "shop.db")) as database:
        assert database.execute("SELECT version FROM _view").fetchall() == [({"0.6.0": 7}.get(owner.release, 6),)]
    owner.command("view", "--once")
    assert owner.ask("query", "monthly")["as_of"]["generation"] == 2
    assert [row["sum"]["amount"] for row in owner.rows()] == [53]

    savepoints = owner.run.stack.savepoints_dir
    void_ids = Ledger(Folder(savepoints.as_uri()), "shop.g2.aggregate").known_void_ids()
    assert sorted(void_ids) == ([("e1",), ("e7",)] if owner.ids else [])
    store = savepoints / SUBTOTALS / "shop.g2.aggregate"
    written = parse_checked((store / "manifest.json").read_bytes())
    manifest = Manifest(Folder(store.as_uri()))
    manifest.refresh()
    assert written["version"] == 2 and written["heads"].keys() == manifest.heads().keys() != set()

    assert owner.follow() == []
    assert owner.ask("audit", "--view")["balanced"]


@few_cases(1)
def test_voids_and_the_statement_outlive_a_mirror_and_another_rebuild(owner):
    owner.command("view", "--once")
    statement = owner.statement()
    owner.mirror()
    assert owner.rebuild(3)["plan"]["void_origins"] == (0 if owner.ids else 2)
    assert owner.close_february() == (430, 400)
    assert owner.statement() == statement
    assert later_amounts(owner) == [("rebuild", 50)]
