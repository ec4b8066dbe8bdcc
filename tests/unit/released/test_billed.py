"""What a release has stored on its way to a bill is still read. ``tests/released/scripts/billed.py`` has the past."""

import json
import zipfile

import pytest

from surecount.answers.view.publishing.position import PublishedPosition
from surecount.audit.records.truth import Truth
from surecount.audit.subtotals.manifest import Manifest
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.positioned_producer import OffsetAndMetadata
from surecount.history.evidence.input import cut_start
from surecount.history.stores import SUBTOTALS
from tests.released.checkout import RELEASES
from tests.support.published import published
from tests.unit.released.test_rebuilt import Heir


@pytest.fixture(params=RELEASES[5:], ids=str)
def owner(request, simulate):
    sample = request.param.folder / "billed.zip"
    with zipfile.ZipFile(sample) as archive:
        toml = archive.read("shop.toml").decode()
    return Heir(simulate(toml[toml.index("[source]") :]), sample)


def test_the_journal_has_a_recount_of_open_windows_a_dismissal_and_a_verdict(owner):
    written = [json.loads(record.value()) for record in owner.world.kafka.records("shop.journal")]
    assert {("recount", 5), ("dismiss", 4), ("close", 4)} <= {(entry["kind"], entry["version"]) for entry in written}
    assert owner.kinds() == [entry["kind"] for entry in written]

    statement = (owner.world.folder / "jan.jsonl").read_bytes()
    assert json.loads(statement.splitlines()[0])["version"] == 4
    assert owner.statement() == statement
    assert "its digest is right" in owner.command("periods verify", "jan.jsonl")
    [period] = owner.ask("periods list")
    assert (period["proven"], period["totals"]["monthly"]["sum"]) == (True, {"amount": 53})
    assert owner.ask("rejects count")["total"] == 0
    assert owner.ask("audit", "--fresh")["balanced"]


def test_send_knows_the_file_that_the_release_has_sent(owner):
    assert "--again" in owner.refusal("send", "usage.jsonl")


def test_the_note_of_the_first_run_tells_what_kafka_had_deleted(owner):
    assert cut_start.noted(owner.run.pipeline).where == "offset 1 of shop.in-0"


def test_the_view_continues_to_publish_from_its_position(owner):
    offset, metadata, _ = owner.world.kafka.groups["shop.publish.shop.totals"].offsets["shop.totals", 0]
    position = PublishedPosition.of(OffsetAndMetadata(offset, metadata), "the sample")
    assert position.mark and position.version == offset

    before = published(owner.run.pipeline, "daily")
    owner.command("view", "--once")
    after = published(owner.run.pipeline, "daily")  # it checks that no version falls
    # A row that the view still has is written again, with its date.
    assert {row.pop("window_date") for row in after if "window_date" in row} <= {
        row["window_start"][:10] for row in before
    }
    assert [row | {"version": 0} for row in after] == [row | {"version": 0} for row in before]
    assert {row["amount"] for row in before if row["customer"] == "ada"} == {1_000, 53}


def test_the_subtotals_have_their_timeline(owner):
    manifest = Manifest(Folder((owner.run.stack.savepoints_dir / SUBTOTALS / "shop.aggregate").as_uri()))
    manifest.refresh()
    widest = max(manifest.heads().values(), key=lambda head: head.records)
    with manifest.opened(widest.name) as opened:
        subtotal = opened.subtotal(0, Truth(owner.run.pipeline).plans, with_ids=True)
    assert sum(subtotal.timeline["number"].to_pylist()) >= subtotal.records.total() > 0
