"""What 0.1.0 has stored opens whole, and what a later release might store is refused.

Jobs continue from the kept snapshots in tests/cluster/test_released_samples.py.
"""

from __future__ import annotations

import json
import shutil
import sqlite3
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition as ClientPartition

from surecount import config
from surecount.audit.follow.state import Store, status_of
from surecount.audit.outputs.results import MalformedError, OutputReader
from surecount.audit.records.truth import Truth
from surecount.errors import SurecountError
from surecount.flink import code
from surecount.flink.run_ledger import LEDGER, Ledger, config_of, hash_of
from surecount.flink.storage import Folder
from surecount.kafka.positioned_producer import OffsetAndMetadata
from surecount.kafka.spool_positions import HEADER, SpoolPosition
from surecount.local.spec import load_observed, load_stack
from surecount.ops import backup
from surecount.ops.offset_translation import digest
from surecount.rejects.reading import Reject
from surecount.rejects.replay import _offsets_of
from surecount.send.lines import Head, Position
from surecount.spool import folder as spool_folder
from surecount.spool.aside import Aside
from surecount.versions import NewerFormatError
from surecount.view import records
from surecount.view.reports import Report
from tests.released import fields
from tests.released.checkout import KEPT
from tests.released.samples import kept, kept_topic
from tests.released.scenario import BAD, BEFORE, COPIES, FILE, IN_FILE, WAITING, WITHOUT_CLUSTER, lines
from tests.savepoints.records import T0
from tests.support.filled_view import fill
from tests.support.terminal import invoke

PIPELINE = config.load(KEPT / "backup" / "pipeline" / FILE)
CLOSED = [event for event in BEFORE if event["ts"] < T0 + 60_000]


@pytest.fixture
def copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of the samples as working directory, with the pipeline file and the database."""
    folder = Path(shutil.copytree(KEPT, tmp_path / "shop"))
    monkeypatch.chdir(folder)
    shutil.copy(folder / "backup" / "pipeline" / FILE, folder)
    with closing(sqlite3.connect(folder / "shop.db")) as database:
        database.executescript((folder / "view.sql").read_text())
    return folder


def position(group: str) -> tuple[str, int, str]:
    """Topic, offset and metadata of the first kept position whose group begins with this name."""
    committed = next(found for name, found in kept("positions.json").items() if name.startswith(group))
    return next((topic, *at) for topic, at in committed.items())


def test_every_kind_of_ledger_entry_is_read() -> None:
    names = {file.name.removeprefix("000001-").removeprefix("000002-") for file in (KEPT / LEDGER).glob("*/*")}
    kinds = {name.partition("-")[0].removesuffix(".json") for name in names}
    assert kinds == {"ledger", "run", "stopped", "refused", "lost", "settled", "moved", "recovery", "recovered"}
    ledger = Ledger(Folder(KEPT.as_uri()), "shop.aggregate")
    first, second = ledger.runs()
    assert [ledger.job_id(1), ledger.job_id(2)] == [first.job_id, second.job_id]
    assert (Path(first.stopped_with).name, first.moved.offsets) == (first.moved.savepoint, (("shop.clean", 0, 7),))
    assert (second.refused, second.recovery_number) == ("no slots", 1)
    assert [(lost.restarts, lost.commits) for lost in ledger.lost()] == [(1, {"corrections": 2})]
    # Settings that were added since do not make the same file look changed.
    assert hash_of(config_of(first.pipeline())) == hash_of(config_of(PIPELINE)) == first.config_hash


def test_the_backup_is_read_with_its_code_and_finds_its_records(tmp_path: Path) -> None:
    folder = Folder((KEPT / "backup").as_uri())
    content = backup.load(folder)
    assert (content.surecount, [*content.jobs]) == ("0.1.0", ["ingest", "aggregate"])
    ledger = Ledger(folder.folder(backup.SAVEPOINTS), "shop.aggregate")
    [run] = ledger.runs()
    code.unzip_code(ledger.code(run.code_hash), tmp_path)
    assert code.hash_of_code(tmp_path) == run.code_hash
    [read_to] = content.jobs["aggregate"].reads
    last = kept_topic("shop.clean")[0][-len(read_to.before) :]
    assert read_to.before == tuple(digest(row["key"], row["value"], row["headers"]) for row in last)


def test_the_files_of_the_stack_are_read() -> None:
    stack, observed = load_stack(KEPT / "stack.json"), load_observed(KEPT / "state.json")
    assert {process.name for process in stack.processes} == {*observed.processes} >= {"kafka-1", "taskmanager-1"}


@pytest.mark.usefixtures("copy")
def test_the_spool_has_the_events_that_it_could_not_send() -> None:
    assert invoke("spool", "export", "--dir", "spool").encode() == lines(WAITING)
    account = json.loads(invoke("spool", "status", "--dir", "spool", "--json"))
    assert (account["sent"], account["waiting"]) == (len(BEFORE) - len(IN_FILE) + len(COPIES), len(WAITING))
    aside = Aside(KEPT / "aside.jsonl")
    assert (aside.refused, aside.lost) == (1, 2)


def test_the_view_answers_before_and_after_its_migration(copy: Path) -> None:
    def totals() -> tuple[int, int]:
        rows = json.loads(invoke("query", FILE, "sums", "--json"))["rows"]
        return sum(row["count"] for row in rows), sum(row["sum"]["amount"] for row in rows)

    assert totals() == (len(CLOSED), sum(event["amount"] for event in CLOSED))
    fill(PIPELINE, PIPELINE.view, [])
    assert totals() == (len(CLOSED), sum(event["amount"] for event in CLOSED))
    with closing(sqlite3.connect(copy / "shop.db")) as database:
        assert database.execute("SELECT version FROM _view").fetchall() == [(4,)]


def test_the_state_of_the_continuous_audit_has_its_open_windows(copy: Path) -> None:
    with closing(Store(copy / "audit", "shop")) as store:
        state = store.load()
    [table] = state.tables.values()
    assert (state.windows, state.differences) == (6, 0) and status_of(copy / "audit", "shop").windows == 6
    assert sum(table["expected"].to_pylist()) - sum(table["found"].to_pylist()) == len(BEFORE) - len(CLOSED)


def test_positions_in_kafka_are_read() -> None:
    sent = lines(IN_FILE) + b"".join(line + b"\n" for line in BAD)
    _, byte, metadata = position("surecount.shop.send.")
    send = Position.parse(byte, metadata)
    assert (send.byte, send.line, send.head.digest) == (len(sent), len(IN_FILE) + len(BAD), Head.of(sent).digest)

    _, offset, metadata = position("surecount.shop.spool.")
    spool = SpoolPosition.of("id", OffsetAndMetadata(offset, metadata))
    assert spool.run and spool.position == spool.end == len(BEFORE) - len(IN_FILE) + len(COPIES)

    topic, offset, metadata = position("surecount.shop.replay.")
    assert _offsets_of("replay", [ClientPartition(topic, 0, offset, metadata)]) == {0: offset}

    topic, offset, metadata = position("shop.view.primary")
    report = Report.of_partition((topic, 0), offset, metadata)
    assert (report.store, report.state, report.missing) == ("primary", "running", 0)


def test_the_view_and_the_audit_read_results_and_corrections() -> None:
    reader = OutputReader(Truth(PIPELINE).plans)
    results, corrections = kept_topic("shop.results")[0], kept_topic("shop.corrections")[0]
    audited = [reader.result(row["key"], row["value"]) for row in results]
    audited += [reader.correction(row["key"], row["value"]) for row in corrections]
    viewed = [records.read(row["value"]) for row in (*results, *corrections)]
    assert sum(window.records for window in audited) == sum(window.count for window in viewed) == len(CLOSED)
    assert sum(window.sums["amount"] for window in viewed) == sum(event["amount"] for event in CLOSED)


def test_the_headers_of_records_lead_to_their_origins() -> None:
    raw = {row["offset"]: row for row in kept_topic("shop.in")[0]}
    assert sum(HEADER in dict(row["headers"]) for row in raw.values()) == len(raw) - len(IN_FILE) - len(BAD)
    reasons: Counter[str] = Counter()
    for topic, records_in_it in (("clean", len(BEFORE)), ("duplicates", len(COPIES)), ("rejects", 2 * len(BAD))):
        rows = kept_topic(f"shop.{topic}")[0]
        assert len(rows) == records_in_it
        for row in rows:
            read = Reject(0, row["offset"], row["timestamp"], row["key"], row["value"], tuple(row["headers"]))
            assert (read.header("version"), read.header("topic")) == ("0.1.0", "shop.in")
            assert raw[read.number("offset")]["value"] == row["value"]
            reasons[read.reason] += 1
    assert (reasons["not_json"], reasons["missing_field"]) == (2, 2)


@pytest.mark.usefixtures("copy")
def test_commands_without_a_cluster_print_every_released_field() -> None:
    printed = {name: json.loads(invoke(*name.split(), *more, "--json")) for name, more in WITHOUT_CLUSTER.items()}
    assert printed.keys() <= kept("outputs.json").keys()
    assert fields.missing(kept("outputs.json"), printed) == []


def newer(text: str) -> str:
    return json.dumps({**json.loads(text), "version": 99})


def rewrite(file: Path) -> Path:
    file.write_text(newer(file.read_text()))
    return file


def newer_ledger(folder: Path) -> None:
    rewrite(next((folder / LEDGER).glob("*/*-stopped-*")))
    Ledger(Folder(folder.as_uri()), "shop.aggregate").runs()


def newer_spool(folder: Path) -> None:
    spool = spool_folder.Folder(folder / "spool")
    spool_folder.write_json(spool.identity_file, {**spool_folder.read_json(spool.identity_file), "version": 2})
    spool.identity()


def newer_segments(folder: Path) -> None:
    spool = spool_folder.Folder(folder / "spool")
    spool.identity_file.unlink()
    for file in map(spool.segment, spool.segments()):
        file.write_bytes(file.read_bytes().replace(b"spool 1", b"spool 2", 1))
    spool.identity()


def newer_audit(folder: Path) -> None:
    file = folder / "audit" / "shop.state"
    file.write_bytes(file.read_bytes().replace(b'"version":2', b'"version":9', 1))
    with closing(Store(folder / "audit", "shop")) as store:
        store.load()


def newer_position(group: str) -> tuple[int, str]:
    _, offset, metadata = position(group)
    return offset, newer(metadata or "{}")


NEWER: dict[str, Callable[[Path], object]] = {
    "ledger": newer_ledger,
    "stack": lambda folder: load_stack(rewrite(folder / "stack.json")),
    "supervisor": lambda folder: load_observed(rewrite(folder / "state.json")),
    "spool": newer_spool,
    "segments": newer_segments,
    "audit": newer_audit,
    "audit's status": lambda folder: status_of(rewrite(folder / "audit" / "shop.json").parent, "shop"),
    "send's position": lambda _: Position.parse(*newer_position("surecount.shop.send.")),
    "spool's position": lambda _: SpoolPosition.of("id", OffsetAndMetadata(*newer_position("surecount.shop.spool."))),
    "replay's position": lambda _: _offsets_of(
        "", [ClientPartition("t", 0, *newer_position("surecount.shop.replay."))]
    ),
    "view's report": lambda _: Report.of_partition(("t", 0), *newer_position("shop.view.")),
}


@pytest.mark.parametrize("name", NEWER)
def test_a_newer_format_is_refused(name: str, copy: Path) -> None:
    with pytest.raises(NewerFormatError, match="written by a newer version of surecount"):
        NEWER[name](copy)


def test_a_newer_backup_view_and_result_are_refused(copy: Path) -> None:
    with pytest.raises(SurecountError, match="version 99"):
        backup.load(Folder(rewrite(copy / "backup" / backup.CONTENTS).parent.as_uri()))
    with closing(sqlite3.connect(copy / "shop.db")) as database, database:
        database.execute("UPDATE _view SET version = 99")
    with pytest.raises(SurecountError, match="version 99"):
        fill(PIPELINE, PIPELINE.view, [])
    result = kept_topic("shop.results")[0][0]
    value = result["value"][:-1] + b',"version":2}'
    with pytest.raises(records.UnreadableError, match="newer version"):
        records.read(value)
    with pytest.raises(MalformedError, match="version"):
        OutputReader(Truth(PIPELINE).plans).result(result["key"], value)


@pytest.mark.parametrize("length", [9, 12, 40, -200, -20])
def test_a_cut_audit_state_is_named_and_no_hint_deletes_it(length: int, copy: Path) -> None:
    file = copy / "audit" / "shop.state"
    file.write_bytes(file.read_bytes()[:length])
    with closing(Store(copy / "audit", "shop")) as store, pytest.raises(SurecountError, match="is damaged") as raised:
        store.load()
    assert "delete" not in raised.value.hint
