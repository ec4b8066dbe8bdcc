"""The evidence that a release has stored is still read. ``tests/released/scripts/evidence.py`` has each meter's past.

The product makes a file again if it cannot read it. So a balanced audit shows too little, and the tests open each file.
"""

from __future__ import annotations

import json
import shutil
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

from surecount.audit.dedup.events import id_digests
from surecount.audit.proofs.copies.raw_ids import RawIds
from surecount.audit.subtotals.day_files import DayFiles
from surecount.audit.tasks import judging, planner
from surecount.cluster.flink.run_ledger import LEDGER, Ledger
from surecount.cluster.flink.storage import Folder
from surecount.history.evidence.input import compaction, noted
from surecount.history.evidence.input.landmarks import Landmarks
from surecount.history.stores import SUBTOTALS
from surecount.history.versions import ConfigVersion
from surecount.model import loaded_code
from tests.released.checkout import RELEASES
from tests.simulation.pipelines import Simulated
from tests.unit.released.test_rebuilt import Heir

INGEST = 'deduplicate = "ingest"'
Inherit = Callable[..., Heir]


@pytest.fixture(params=RELEASES[4:], ids=str)
def inherit(request: pytest.FixtureRequest, simulate: Callable[[str], Simulated], tmp_path: Path) -> Inherit:
    """Continue the meter of a sample, by its name. ``line`` is added to its ``[source]``, unless it is there."""

    def heir_of(name: str, line: str = "") -> Heir:
        sample = request.param.folder / f"{name}.zip"
        with zipfile.ZipFile(sample) as archive:
            toml = archive.read("shop.toml").decode()
            archive.extractall(tmp_path, [member for member in archive.namelist() if member.endswith(".py")])
        heir = Heir(simulate(with_line(toml[toml.index("[source]") :], line)), sample)
        heir.run.file.write_text(with_line(toml, line))
        return heir

    return heir_of


def with_line(toml: str, line: str) -> str:
    return toml if line in toml else toml.replace("[source]\n", f"[source]\n{line}\n")


def savepoints_of(owner: Heir) -> Folder:
    return Folder(owner.run.stack.savepoints_dir.as_uri())


def store_of(owner: Heir) -> Path:
    return owner.run.stack.savepoints_dir / SUBTOTALS / "shop.aggregate"


def test_the_ledger_of_an_application_links_its_runs(inherit: Inherit) -> None:
    owner = inherit("application")
    files = sorted(owner.run.stack.savepoints_dir.glob(f"{LEDGER}/shop.aggregate/*-run-*.json"))
    versions = {"0.5.0": [3, 1, 3], "0.6.0": [3, 3, 3]}[owner.release]
    assert [json.loads(file.read_text())["version"] for file in files] == versions

    without_ledger, restored, same_id = Ledger(savepoints_of(owner), "shop.aggregate").runs()
    assert without_ledger.adopted == restored.snapshot is not None
    assert same_id.job_id == restored.job_id
    assert same_id.inherited == ("chk-6", "chk-7", "chk-8")


def test_an_audit_uses_the_totals_and_verdicts_of_days(inherit: Inherit, monkeypatch: pytest.MonkeyPatch) -> None:
    """A day's name has those of its subtotals, so these are used, too. Both hold only for the count's version 6."""
    owner = inherit("application")
    kept = {file.name for file in store_of(owner).glob("days/*")}
    assert {Path(name).suffix for name in kept} == {".totals", ".ids"}
    opened = set()
    read_totals, read_verdict = DayFiles.totals, DayFiles.verdict

    def totals(days, stretch, version):
        subtotal = read_totals(days, stretch, version)
        if subtotal is not None:
            opened.add(days.totals_name(stretch))
        return subtotal

    def verdict(days, part):
        judged = read_verdict(days, part)
        if judged is not None:
            opened.add(part.name)
        return judged

    monkeypatch.setattr(planner, "LEAST_OFFSETS", 1)
    monkeypatch.setattr(DayFiles, "totals", totals)
    monkeypatch.setattr(DayFiles, "verdict", verdict)
    monkeypatch.setattr(DayFiles, "add_totals", lambda *_: pytest.fail("a day is merged again"))
    monkeypatch.setattr(DayFiles, "add_verdict", lambda *_: pytest.fail("a day is judged again"))
    report = owner.ask("audit")
    assert opened == kept
    assert report["balanced"]
    assert {(books["records_in"], books["duplicates"]) for books in report["books"]} == {(8, 1)}


def test_the_ids_of_stored_subtotals_are_sorted_and_judged(inherit: Inherit, monkeypatch: pytest.MonkeyPatch) -> None:
    """As in a large day, whose verdict the release has not reached."""
    owner = inherit("application")
    stored = {file: file.read_bytes() for file in store_of(owner).glob("*.zip")}
    shutil.rmtree(store_of(owner) / "days")
    monkeypatch.setattr(planner, "LEAST_OFFSETS", 1)
    monkeypatch.setattr(judging, "UNSORTED_PARTS", 0)

    report = owner.ask("audit")

    assert report["balanced"]
    assert {(books["records_in"], books["duplicates"]) for books in report["books"]} == {(8, 1)}
    assert report["subtotals"] == {"stored": 8, "read": 0}
    assert [*store_of(owner).glob("sorted-ids/*.head")]
    assert {file: file.read_bytes() for file in stored} == stored


def test_a_landmark_is_found_in_kafka_until_its_record_is_lost(inherit: Inherit) -> None:
    owner = inherit("application")
    landmarks = Landmarks(Folder(store_of(owner).as_uri()), owner.kafka)
    [last] = landmarks.known(["shop.in"])
    assert (last.offset, last.missed_ms) == (7, None)
    assert landmarks.missed() == []

    owner.world.kafka.log("shop.in", 0).truncate(last.offset)
    owner.run.produce("shop.in", "another record")
    assert [landmark.where for landmark in landmarks.missed()] == ["shop.in-0@7"]


def test_a_missed_landmark_and_its_note_keep_a_loss_known(inherit: Inherit) -> None:
    owner = inherit("lost-input")
    [missed] = Landmarks(Folder(store_of(owner).as_uri()), owner.kafka).known(["shop.in"])
    assert missed.where == "shop.in-0@3"
    assert missed.missed_ms < owner.world.now_ms
    assert "shop.in-0 has lost its end" in owner.refusal("audit")

    shutil.rmtree(store_of(owner))
    [gap] = noted.gaps(owner.run.pipeline, ["shop.in"])
    assert (gap.kind, gap.where) == ("written_again", missed.where)
    assert gap.until > missed.missed_ms


def test_notes_tell_that_a_topic_was_compacted(inherit: Inherit) -> None:
    owner = inherit("lost-input")
    assert compaction.compacted(owner.kafka, ["shop.in"]) == []
    [gap] = compaction.look(owner.run.pipeline, savepoints_of(owner))
    assert (gap.kind, gap.where) == ("compacted", "shop.in")


def test_the_journal_and_the_ledger_know_the_code_of_a_transform(inherit: Inherit) -> None:
    owner = inherit("transformed", INGEST)
    [close] = [json.loads(record.value()) for record in owner.world.kafka.records("shop.journal")]
    assert close["version"] == {"0.5.0": 3, "0.6.0": 4}[owner.release]
    assert close["rules"]["monthly"]["code"]
    [run] = Ledger(savepoints_of(owner), "shop.aggregate").runs()
    assert [*run.code.files] == ["doubling.py"]  # the sample has only the digests, and no archive of the code

    [period] = owner.ask("periods list")
    assert period["proven"]
    assert period["totals"]["monthly"]["sum"] == {"amount": 6}


def test_raw_ids_without_event_times_are_read_from_kafka_again(
    inherit: Inherit, monkeypatch: pytest.MonkeyPatch
) -> None:
    owner = inherit("transformed", INGEST)
    monkeypatch.syspath_prepend(owner.world.folder)
    pipeline, folder = owner.run.pipeline, store_of(owner) / "raw-ids"
    loaded_code.take_up(owner.world.folder, pipeline.source)  # the file's name has a digest of the transform
    released = {*folder.iterdir()}
    ranges = {("shop.in", 0): (0, 3)}
    versions = [ConfigVersion(pipeline, is_recorded=False)]
    [block] = RawIds(pipeline, versions, ranges, Folder(store_of(owner).as_uri()), may_store=True).blocks(ranges)
    assert block.rows["id"].tolist() == id_digests(["e0", "e1", "e2"])["id"].tolist()
    assert released and released.isdisjoint(folder.iterdir())


@pytest.mark.parametrize("inherit", [RELEASES[4]], ids=str, indirect=True)
def test_the_file_of_a_meter_with_an_ingest_job_needs_one_more_line(inherit: Inherit) -> None:
    owner = inherit("transformed")
    for command in ("audit", "periods list", "start"):
        assert f"`{INGEST}`" in owner.refusal(command)
