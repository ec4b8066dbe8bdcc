"""What each release has stored opens whole, and what a later release might store is refused.

Jobs continue from the kept snapshots in tests/stories/test_stored_data.py.
"""

from __future__ import annotations

import gzip
import json
import re
import shutil
import sqlite3
import zipfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util.versions import NewerFormatError
from surecount.answers.view import records
from surecount.answers.view.contents import read_contents
from surecount.answers.view.reports import Report
from surecount.audit.count.state import Store, status_of
from surecount.audit.dedup.events import id_digests
from surecount.audit.follow import digest_files, id_files, proven
from surecount.audit.follow.ingest import IdsHead
from surecount.audit.follow.shelf import Shelf
from surecount.audit.outputs.results import MalformedError, OutputReader
from surecount.audit.proofs.adjustments.outputs import Shapes, parse
from surecount.audit.records.truth import Truth
from surecount.audit.subtotals.id_search import IdSearch
from surecount.audit.subtotals.manifest import Manifest, checked_json
from surecount.cluster.flink import code
from surecount.cluster.flink.run_ledger import LEDGER, Ledger, hash_of
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.positioned_producer import OffsetAndMetadata
from surecount.cluster.kafka.spool_positions import HEADER, SpoolPosition
from surecount.cluster.local.spec import load_observed, load_stack
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.replay import _offsets_of
from surecount.feed.send.lines import Head, Position
from surecount.feed.spool import folder as spool_folder
from surecount.feed.spool.aside import Aside
from surecount.history import dropped
from surecount.history.journal import entries
from surecount.history.stores import SUBTOTALS
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.operate.lifecycle import backup, backup_journal
from surecount.operate.lifecycle.offset_translation import digest
from tests.released.checkout import RELEASES, Release
from tests.released.events import (
    BAD,
    BEFORE,
    CLOSED,
    COPIES,
    DAY,
    FILE,
    IN_FILE,
    MINUTE,
    OPEN,
    SCENARIOS,
    WAITING,
    Scenario,
)
from tests.released.samples import kept_topic
from tests.released.scenario import PERIOD, WITHOUT_CLUSTER
from tests.released.scripts import id_log
from tests.support import measures_model
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import fill
from tests.support.terminal import invoke

HOUR = 60 * MINUTE


def only(condition: Callable[[Scenario], bool]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("scenario", [*filter(condition, SCENARIOS)], ids=str)


amending = only(lambda scenario: scenario.amends)
with_running = only(lambda scenario: scenario.has_running)
with_ingest = only(lambda scenario: not scenario.is_inline)
inline = only(lambda scenario: scenario.is_inline)
with_subtotals = only(lambda scenario: scenario.has_subtotals)
with_audit_in_sqlite = only(lambda scenario: scenario.has_running and not scenario.has_subtotals)


@pytest.fixture(params=SCENARIOS, ids=str)
def scenario(request: pytest.FixtureRequest) -> Scenario:
    return request.param


@pytest.fixture
def pipeline(scenario: Scenario) -> Pipeline:
    return config.load(scenario.folder / "backup" / "pipeline" / FILE)


@pytest.fixture
def copy(scenario: Scenario, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of the samples as working directory, with the pipeline file and the database."""
    folder = Path(shutil.copytree(scenario.folder, tmp_path / "shop"))
    monkeypatch.chdir(folder)
    shutil.copy(folder / "backup" / "pipeline" / FILE, folder)
    with closing(sqlite3.connect(folder / "shop.db")) as database:
        database.executescript((folder / "view.sql").read_text())
    return folder


def position(folder: Path, group: str) -> tuple[str, int, str]:
    """Topic, offset and metadata of the first kept position whose group begins with this name."""
    groups = json.loads((folder / "positions.json").read_text())
    committed = next(found for name, found in groups.items() if name.startswith(group))
    return next((topic, *at) for topic, at in committed.items())


def test_every_kind_of_ledger_entry_is_read(scenario: Scenario, pipeline: Pipeline) -> None:
    names = {
        file.name.removeprefix("000001-").removeprefix("000002-") for file in (scenario.folder / LEDGER).glob("*/*")
    }
    kinds = {name.partition("-")[0].removesuffix(".json") for name in names}
    of_losses = set() if scenario.has_verdict else {"lost"}
    assert kinds == {"ledger", "run", "stopped", "refused", "settled", "moved", "recovery", "recovered", *of_losses}
    ledger = Ledger(Folder(scenario.folder.as_uri()), "shop.aggregate")
    first, second = ledger.runs()
    # The last 8 digits of a new id show that a ledger has made it.
    assert [ledger.job_id(1)[:24], ledger.job_id(2)[:24]] == [first.job_id[:24], second.job_id[:24]]
    assert (Path(first.stopped_with).name, first.moved.offsets) == (first.moved.savepoint, (("shop.clean", 0, 7),))
    assert first.placement == ("even" if scenario.has_subtotals else "hashed")
    assert (second.refused, second.recovery_number) == ("no slots", 1)
    assert [(lost.restarts, lost.commits) for lost in ledger.lost()] == [(1, {"corrections": 2})] * len(of_losses)
    # The run keeps the defaults of its release. Apart from these, the same file does not look changed.
    was = first.pipeline()
    assert hash_of(config_of(was)) == first.config_hash
    defaults = {"horizon": HOUR, "remember": None, "max_ahead": MINUTE}
    if scenario.has_verdict:
        defaults = {"horizon": DAY, "remember": 7 * DAY + 2 * MINUTE, "max_ahead": HOUR}
    assert {name: getattr(was.source, name) for name in defaults} == defaults
    assert was.is_inline == scenario.is_inline
    as_then = pipeline.source.with_defaults(**defaults)
    assert config_of(pipeline.model_copy(update={"source": as_then})) == config_of(was)


@few_cases(1)
@with_ingest
def test_the_backup_is_read_with_its_code_and_finds_its_records(scenario: Scenario, tmp_path: Path) -> None:
    folder = Folder((scenario.folder / "backup").as_uri())
    content = backup.load(folder)
    assert (content.surecount, [*content.jobs]) == (scenario.release.version, ["ingest", "aggregate"])
    ledger = Ledger(folder.folder(backup.SAVEPOINTS), "shop.aggregate")
    [run] = ledger.runs()
    code.unzip_code(ledger.code(run.code_hash), tmp_path)
    assert code.hash_of_code(tmp_path) == run.code_hash
    [read_to] = content.jobs["aggregate"].reads
    last = kept_topic(scenario, "shop.clean")[0][-len(read_to.before) :]
    assert read_to.before == tuple(digest(row["key"], row["value"], row["headers"]) for row in last)


def test_the_files_of_the_stack_are_read(scenario: Scenario) -> None:
    stack, observed = load_stack(scenario.folder / "stack.json"), load_observed(scenario.folder / "state.json")
    assert {process.name for process in stack.processes} == {*observed.processes} >= {"kafka-1", "taskmanager-1"}


@few_cases(2)
@pytest.mark.usefixtures("copy")
def test_the_spool_has_the_events_that_it_could_not_send(scenario: Scenario) -> None:
    assert invoke("spool", "export", "--dir", "spool").encode() == scenario.lines(WAITING)
    account = json.loads(invoke("spool", "status", "--dir", "spool", "--json"))
    assert (account["sent"], account["waiting"]) == (len(BEFORE) - len(IN_FILE) + len(COPIES), len(WAITING))
    aside = Aside(scenario.folder / "aside.jsonl")
    assert (aside.refused, aside.lost) == (1, 2)


@few_cases(1)
def test_the_view_answers_after_its_migration(scenario: Scenario, pipeline: Pipeline, copy: Path) -> None:
    def totals(aggregate: str) -> tuple[int, int]:
        rows = json.loads(invoke("query", FILE, aggregate, "--json"))["rows"]
        return sum(row["count"] for row in rows), sum(row["sum"]["amount"] for row in rows)

    counted, names = scenario.counted(CLOSED), [aggregate.name for aggregate in pipeline.spec().aggregates]
    fill(pipeline, pipeline.view, [])
    assert {*map(totals, names)} == {(len(counted), sum(event["amount"] for event in counted))}
    with closing(sqlite3.connect(copy / "shop.db")) as database:
        assert database.execute("SELECT version FROM _view").fetchall() == [(7,)]


@few_cases(2)
@amending
@pytest.mark.usefixtures("copy")
def test_the_view_has_the_measures_that_adjustments_have_replaced(scenario: Scenario, pipeline: Pipeline) -> None:
    fill(pipeline, pipeline.view, [])
    rows = json.loads(invoke("query", FILE, "measures", "--json"))["rows"]
    model = measures_model.expected(scenario.counted(CLOSED), pipeline.spec().aggregates[1:])
    assert {
        (row["key"]["who"], measures_model.milliseconds(row["start"])): (row["max"]["amount"], row["distinct"]["id"])
        for row in rows
    } == {(who, start): (row["max", "amount"], row["distinct", "id"]) for (_, (who,), start), row in model.items()}


def test_the_state_of_the_continuous_audit_has_its_open_windows(scenario: Scenario, copy: Path) -> None:
    with closing(Store(copy / "audit", "shop")) as store:
        state = store.load()
    assert (state.windows, state.differences) == (scenario.rows, 0)
    assert status_of(copy / "audit", "shop").windows == scenario.rows
    tables = [table for table in state.tables.values() if "expected" in table.column_names]
    unwritten = {sum(table["expected"].to_pylist()) - sum(table["found"].to_pylist()) for table in tables}
    assert unwritten == {len(BEFORE) - len(CLOSED)}


def test_positions_in_kafka_are_read(scenario: Scenario) -> None:
    sent = scenario.first_file
    _, byte, metadata = position(scenario.folder, "surecount.shop.send.events")
    send = Position.parse(byte, metadata)
    assert (send.byte, send.line, send.head.digest) == (len(sent), len(IN_FILE) + len(BAD), Head.of(sent).digest)

    _, offset, metadata = position(scenario.folder, "surecount.shop.spool.")
    spool = SpoolPosition.of("id", OffsetAndMetadata(offset, metadata))
    assert spool.run and spool.position == spool.end == len(BEFORE) - len(IN_FILE) + len(COPIES)

    topic, offset, metadata = position(scenario.folder, "surecount.shop.replay.")
    assert _offsets_of("replay", [ClientPartition(topic, 0, offset, metadata)]) == {0: offset}

    topic, offset, metadata = position(scenario.folder, "shop.view.primary")
    report = Report.of_partition((topic, 0), offset, metadata)
    assert (report.store, report.state, report.missing) == ("primary", "running", 0)


@amending
def test_positions_of_later_versions_are_read(scenario: Scenario) -> None:
    _, byte, metadata = position(scenario.folder, "surecount.shop.send.backfill")
    send = Position.parse(byte, metadata)
    assert json.loads(metadata)["version"] == (3 if scenario.has_verdict else 2)
    assert send.converted_from and send.line == len(scenario.backfill)

    report = Report.of_partition(("shop.results", 0), 0, (scenario.folder / "report.json").read_text())
    assert scenario.kept("report.json")["version"] == 2 and (report.missing, report.began_late) == (3, True)


def test_the_view_and_the_audit_read_results_and_corrections(scenario: Scenario, pipeline: Pipeline) -> None:
    reader = OutputReader(Truth(pipeline).plans)
    results = kept_topic(scenario, "shop.results")[0]
    corrections = [row for row in kept_topic(scenario, "shop.corrections")[0] if b'"adjustment"' not in row["value"]]
    audited = [reader.result(row["key"], row["value"]) for row in results]
    audited += [reader.correction(row["key"], row["value"]) for row in corrections]
    viewed = [records.read(row["value"]) for row in (*results, *corrections)]
    counted = [*map(scenario.as_sent, CLOSED)] * len(pipeline.spec().aggregates)
    assert sum(window.records for window in audited) == sum(window.count for window in viewed) == len(counted)
    assert sum(window.sums["amount"] for window in viewed) == sum(event["amount"] for event in counted)
    scenario.check_totals(pipeline, [json.loads(row["value"]) for row in (*results, *corrections)], CLOSED)


@amending
def test_the_journal_is_read_from_its_topic_and_from_the_backup(scenario: Scenario) -> None:
    folder = Folder((scenario.folder / "backup").as_uri())
    journal = backup_journal.load(folder, backup.load(folder).journal)
    assert scenario.kept("backup/backup.json")["version"] == 2
    assert journal.entries == tuple(entries.decode(row["value"], "") for row in kept_topic(scenario, "shop.journal")[0])
    recount, void, close = journal.entries
    assert (recount.id, void.id, close.id) == ("recount-1", "void-2", "close-3")
    assert {text for [text] in void.ids} == {event["id"] for event in (*scenario.voided, *scenario.void_ahead)}


@amending
def test_the_view_and_the_audit_read_adjustments(scenario: Scenario, pipeline: Pipeline) -> None:
    shapes, aggregates = Shapes(Truth(pipeline).plans), len(pipeline.spec().aggregates)
    rows = [row for row in kept_topic(scenario, "shop.corrections")[0] if b'"adjustment"' in row["value"]]
    counts = ([1] * len(scenario.backfill) + [-1] * len(scenario.voided)) * aggregates
    assert sorted(records.read(row["value"]).count for row in rows) == sorted(counts)
    audited = [shapes.window(members)[0].adjustment(members) for members in (parse(row["value"]) for row in rows)]
    totals = [(adjustment.entry, adjustment.total and adjustment.total.tally.count) for adjustment in audited]
    # The window of the backfill, the closed one of each aggregate without its void event, and the open one.
    assert Counter(totals) == {("recount-1", 1): 2, ("void-2", 19): 1, ("void-2", 40): 1, ("void-2", None): 2}


@amending
def test_the_statement_is_verified(scenario: Scenario, tmp_path: Path) -> None:
    close = entries.decode(kept_topic(scenario, "shop.journal")[0][-1]["value"], "")
    statement = b"".join(gzip.decompress(row["value"]) for row in kept_topic(scenario, "shop.periods")[0])
    (tmp_path / "statement.jsonl").write_bytes(statement)
    version = {"0.2.0": 1, "0.3.0": 2, "0.4.0": 3, "0.5.0": 3, "0.6.0": 4}[scenario.release.version]
    assert json.loads(statement.splitlines()[0])["version"] == version
    assert PERIOD in invoke("periods", "verify", str(tmp_path / "statement.jsonl"), "--digest", close.digest)
    assert {totals["count"] for totals in close.totals.values()} == {len(scenario.counted(CLOSED))}


class KeptLog:
    """The kept topics, with those methods of a ``KafkaLog`` that the readers of the list and of digests call."""

    def __init__(self, scenario: Scenario) -> None:
        names = [file.stem for file in (scenario.folder / "topics").iterdir()]
        self.topics = {name: kept_topic(scenario, name) for name in names}

    def bounds(self, partitions: Iterable[tuple[str, int]]) -> dict[tuple[str, int], tuple[int, int]]:
        return {at: (0, self.topics[at[0]][1]) for at in partitions}

    def ranges(self, names: Iterable[str]) -> dict[tuple[str, int], tuple[int, int]]:
        return self.bounds((name, 0) for name in names)

    def read(self, ranges: dict[tuple[str, int], tuple[int, int]]) -> Iterator[SimpleNamespace]:
        for (topic, _), (begin, end) in ranges.items():
            rows = [row for row in self.topics[topic][0] if begin <= row["offset"] < end]
            yield SimpleNamespace(messages=[SimpleNamespace(value=partial(row.get, "value")) for row in rows])


@inline
def test_the_list_of_dropped_records_has_the_fate_of_each_record(scenario: Scenario) -> None:
    log, raw = KeptLog(scenario), kept_topic(scenario, "shop.in")[0]
    offsets = np.array([row["offset"] for row in raw])
    codes = dropped.DroppedList(log, "shop.dropped").fates(("shop.in", 0), offsets).codes.tolist()
    fates = Counter(
        (code, str(json.loads(row["value"])["id"]))
        for code, row in zip(codes, raw, strict=True)
        if row["value"] not in BAD
    )
    expected = {dropped.KEPT: BEFORE, dropped.DUPLICATE: COPIES, dropped.TOO_OLD: scenario.backfill}
    assert fates == Counter((code, event["id"]) for code, events in expected.items() for event in events)

    first = log.topics["shop.dropped"][0][0]
    first["value"] = json.dumps({**json.loads(first["value"]), "v": 99}).encode()
    with pytest.raises(SurecountError, match="version 99"):
        dropped.DroppedList(log, "shop.dropped").fates(("shop.in", 0), offsets)


@full_suite_only
@with_running
@pytest.mark.usefixtures("copy")
def test_running_totals_are_read_from_their_topic_and_from_the_view(scenario: Scenario, pipeline: Pipeline) -> None:
    outputs = [(row["key"], row["value"]) for row in kept_topic(scenario, "shop.running")[0]]
    assert None in dict(outputs).values()  # the tombstones of the closed minute
    assert scenario.has_running_totals(pipeline, outputs, OPEN)
    assert sum(records.read_running(value).total.count for value in dict(outputs).values() if value) == len(OPEN)

    fill(pipeline, pipeline.view, [])
    rows = json.loads(invoke("query", FILE, "measures", "--open", "--json"))["rows"]
    counted = [scenario.as_sent(event) for event in OPEN if event not in scenario.voided]
    assert sum(row["count"] for row in rows if row.get("open")) == len(counted)
    assert sum(row["sum"]["amount"] for row in rows if row.get("open")) == sum(event["amount"] for event in counted)


@few_cases(3)
@with_running
@pytest.mark.parametrize("is_migrated", [False, True])
def test_the_digests_of_the_continuous_audit_prove_the_statement(scenario: Scenario, copy: Path, is_migrated) -> None:
    if is_migrated:
        proven.Proofs(copy / "audit" / f"shop.{digest_files.SUFFIX}")
    assert (copy / "audit" / "shop.windows").exists() == (not is_migrated and not scenario.has_subtotals)
    close = entries.decode(kept_topic(scenario, "shop.journal")[0][-1]["value"], "")
    statement = b"".join(gzip.decompress(row["value"]) for row in kept_topic(scenario, "shop.periods")[0])
    rows = proven.digests_of(statement.splitlines())
    found = proven.check(copy / "audit", "shop", KeptLog(scenario), close, rows, has_exact_floats=True)
    assert "sums" in found.rows and found.judged == {"sums", "measures"} and not found.differences


@with_audit_in_sqlite
def test_the_continuous_audit_converts_its_ids_again_after_a_crash(copy: Path) -> None:
    old, folder = copy / "audit" / "shop.ids", copy / "audit" / f"shop.{id_files.SUFFIX}"
    content = old.read_bytes()
    id_files.OwnIds(folder)
    old.write_bytes(content)  # as after a crash before its deletion
    id_files.OwnIds(folder)
    assert not old.exists()
    check_ids_of_the_audit(folder)


@only(lambda scenario: scenario.has_subtotals and not scenario.is_inline)
def test_the_continuous_audit_has_the_id_of_each_event(copy: Path) -> None:
    check_ids_of_the_audit(copy / "audit" / f"shop.{id_files.SUFFIX}")


@with_subtotals
def test_the_subtotals_are_listed_and_read(pipeline: Pipeline, copy: Path) -> None:
    manifest = Manifest(Folder((copy / SUBTOTALS / "shop.aggregate").as_uri()))
    manifest.refresh()
    heads = manifest.heads()
    assert heads.keys() == {file.name for file in copy.glob(f"{SUBTOTALS}/*/*.zip")}
    widest = max(heads.values(), key=lambda head: head.records)
    with manifest.opened(widest.name) as opened:
        subtotal = opened.subtotal(0, Truth(pipeline).plans, with_ids=True)
    assert len(subtotal.windows) == len(pipeline.spec().aggregates) and subtotal.records
    assert (subtotal.ids is not None) == pipeline.is_inline


def check_ids_of_the_audit(folder: Path) -> None:
    own, ids = id_files.OwnIds(folder), np.array(id_digests([event["id"] for event in BEFORE])["id"])
    events = np.concatenate(own.near(IdSearch.everywhere(ids)))
    assert IdsHead(**own.head).positions
    assert len(np.unique(events)) == len(events)
    assert {*zip(ids.tolist(), (event["ts"] for event in BEFORE), strict=True)} <= {*events[["id", "time"]].tolist()}
    # A copy that comes now must have all bits of the stored digest.
    assert {*id_digests([event["id"] for event in BEFORE]).tolist()} <= {*events[["id", "check"]].tolist()}


@with_running
@pytest.mark.parametrize("suffix", [id_files.SUFFIX, digest_files.SUFFIX])
def test_newer_ids_and_digests_are_refused(suffix: str, copy: Path) -> None:
    (folder := copy / "audit" / f"shop.{suffix}").mkdir(exist_ok=True)
    (folder / "head.json").write_bytes(checked_json({"version": 99}))
    with pytest.raises(NewerFormatError):
        Shelf(folder)


@pytest.mark.parametrize("release", RELEASES[2:], ids=str)
def test_the_id_log_knows_sealed_recent_remembered_and_void_ids(release: Release) -> None:
    with zipfile.ZipFile(release.folder / "id_log.zip") as archive:
        bucket = id_log.Bucket({name: archive.read(name) for name in archive.namelist()})
    assert json.loads(bucket["manifest"])["v"] == {"0.3.0": 4, "0.4.0": 5, "0.5.0": 5, "0.6.0": 5}[release.version]
    log = id_log.log_of(bucket)
    for numbers, time_ms in ((id_log.SEALED, id_log.NOW), (id_log.RECENT, id_log.NOW), (id_log.OLD, id_log.OLD_TIME)):
        same, other = id_log.admit(log, numbers, time_ms), id_log.admit(log, numbers, time_ms, digest=2)
        assert same.duplicate.all() and not same.differs.any() and other.differs.all()
    assert id_log.admit(log, id_log.VOID, id_log.NOW).duplicate.all()
    assert not id_log.admit(log, range(20_000, 20_100), id_log.NOW).duplicate.any()


def test_the_headers_of_records_lead_to_their_origins(scenario: Scenario) -> None:
    raw = {row["offset"]: row for row in kept_topic(scenario, "shop.in")[0]}
    from_files, rejects = len(IN_FILE) + len(BAD) + len(scenario.backfill), 2 * len(BAD) + len(scenario.backfill)
    assert sum(HEADER in dict(row["headers"]) for row in raw.values()) == len(raw) - from_files
    reasons: Counter[str] = Counter()
    of_ingest = {} if scenario.is_inline else {"clean": len(BEFORE), "duplicates": len(COPIES)}
    for topic, records_in_it in {**of_ingest, "rejects": rejects}.items():
        rows = kept_topic(scenario, f"shop.{topic}")[0]
        assert len(rows) == records_in_it
        for row in rows:
            read = Reject(0, row["offset"], row["timestamp"], row["key"], row["value"], tuple(row["headers"]))
            assert (read.header("version"), read.header("topic")) == (scenario.release.version, "shop.in")
            assert raw[read.number("offset")]["value"] == row["value"]
            reasons[read.reason] += 1
    assert (reasons["not_json"], reasons["missing_field"]) == (2, 2)


@few_cases(2)
@pytest.mark.usefixtures("copy")
def test_commands_without_a_cluster_read_the_samples(pipeline: Pipeline) -> None:
    fill(pipeline, pipeline.view, [])  # only a view converts its tables
    for name, arguments in WITHOUT_CLUSTER.items():
        assert json.loads(invoke(*name.split(), *arguments, "--json")), name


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
    file.write_bytes(re.sub(rb'"version":\d', b'"version":9', file.read_bytes(), count=1))
    with closing(Store(folder / "audit", "shop")) as store:
        store.load()


def newer_position(folder: Path, group: str) -> tuple[int, str]:
    _, offset, metadata = position(folder, group)
    return offset, newer(metadata or "{}")


NEWER: dict[str, Callable[[Path], object]] = {
    "ledger": newer_ledger,
    "backup": lambda folder: backup.load(Folder(rewrite(folder / "backup" / backup.CONTENTS).parent.as_uri())),
    "stack": lambda folder: load_stack(rewrite(folder / "stack.json")),
    "supervisor": lambda folder: load_observed(rewrite(folder / "state.json")),
    "spool": newer_spool,
    "segments": newer_segments,
    "audit": newer_audit,
    "audit's status": lambda folder: status_of(rewrite(folder / "audit" / "shop.json").parent, "shop"),
    "send's position": lambda folder: Position.parse(*newer_position(folder, "surecount.shop.send.")),
    "spool's position": lambda folder: SpoolPosition.of(
        "id", OffsetAndMetadata(*newer_position(folder, "surecount.shop.spool."))
    ),
    "replay's position": lambda folder: _offsets_of(
        "", [ClientPartition("t", 0, *newer_position(folder, "surecount.shop.replay."))]
    ),
    "view's report": lambda folder: Report.of_partition(("t", 0), *newer_position(folder, "shop.view.")),
}


@few_cases(5)
@pytest.mark.parametrize("name", NEWER)
def test_a_newer_format_is_refused(name: str, copy: Path) -> None:
    with pytest.raises(NewerFormatError, match="written by a newer version of surecount"):
        NEWER[name](copy)


@few_cases(2)
def test_a_newer_view_and_result_are_refused(scenario: Scenario, pipeline: Pipeline, copy: Path) -> None:
    with closing(sqlite3.connect(copy / "shop.db")) as database, database:
        database.execute("UPDATE _view SET version = 99")
    with pytest.raises(SurecountError, match="version 99"):
        fill(pipeline, pipeline.view, [])
    with pytest.raises(SurecountError, match="version 99"), read_contents("shop", "primary", pipeline.view):
        pass
    result = kept_topic(scenario, "shop.results")[0][0]
    value = result["value"][:-1] + b',"version":2}'
    with pytest.raises(records.UnreadableError, match="newer version"):
        records.read(value)
    with pytest.raises(MalformedError, match="version"):
        OutputReader(Truth(pipeline).plans).result(result["key"], value)


@few_cases(4)
@pytest.mark.parametrize("length", [9, 12, 40, -200, -20])
def test_a_cut_audit_state_is_named_and_no_hint_deletes_it(length: int, copy: Path) -> None:
    file = copy / "audit" / "shop.state"
    file.write_bytes(file.read_bytes()[:length])
    with closing(Store(copy / "audit", "shop")) as store, pytest.raises(SurecountError, match="is damaged") as raised:
        store.load()
    assert "delete" not in raised.value.hint
