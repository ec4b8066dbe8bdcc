"""Both audits prove inline deduplication, and find its planted faults."""

import json
import random
from types import SimpleNamespace

import numpy as np
import pytest

from surecount.audit.books.report import Flow
from surecount.audit.count.whole import WholeCount
from surecount.engine.dedup import id_outcomes, id_pieces
from surecount.engine.dedup.id_log import PagedIdLog
from surecount.engine.dedup.id_outcomes import Outcomes
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.history.ledger import history
from tests.simulation.flink.inline import DroppedList
from tests.simulation.flink.sinks import TransactionalSink
from tests.simulation.histories.rules import DAY
from tests.simulation.meter import FORGETS, PIPELINE, Meter
from tests.support.examples import cases_in_ci

INLINE = PIPELINE.replace("[source]", '[source]\ndeduplicate = "inline"')
REASON = ("--reason", "a test", "--yes")


@pytest.fixture
def inline(simulate):
    """Make a meter with more settings of its source. It has counted the event e0 on January 1."""

    def make(settings=FORGETS, more="", edit=lambda text: text, **options):
        source = f'[source]\ndeduplicate = "inline"\n{settings}'
        meter = Meter(lambda text: simulate(edit(text.replace("[source]", source))), more, **options)
        meter.run.world.advance(DAY // 2)
        meter.send(5, at="2025-01-01")
        return meter

    return make


def value(run, name, amount=5):
    return json.dumps({"id": name, "ts": run.world.now_ms, "customer": "ada", "env": "live", "amount": amount})


def accounts(books, *names):
    return [books[name] for name in names]


def kinds(differences):
    return {one["kind"] for one in differences}


def proven(meter, *arguments):
    report = meter.ask("audit", *arguments)
    assert "unproven_windows" not in report
    assert not report.get("journal", {}).get("unproven")
    assert meter.follow() == []
    return report


def test_each_record_is_in_one_account(inline):
    meter = inline()
    meter.send(5, at="2025-01-01", id="e0")
    meter.send(6, id="e0")
    meter.send(1, env="test")
    meter.send("many")
    meter.live_until("2025-01-07")
    meter.send(9, at="2025-01-02")
    meter.command("view", "--once")

    report = proven(meter, "--view")

    assert accounts(report["books"][0], "records_in", "results", "filtered", "rejected", "duplicates", "open") == [
        8, 2, 1, 2, 2, 1,
    ]  # fmt: skip
    assert accounts(report["ingest"], "raw_in", "clean", "filtered", "rejected", "duplicates") == [8, 3, 1, 2, 2]
    assert report["rejected_by_reason"]["beyond_horizon"] == 1
    assert meter.ask("audit", "--from", "2025-01-06", "--to", "2025-01-08")["ingest"]["raw_in"] == 1


@cases_in_ci(1)
@pytest.mark.parametrize(("seed", "settings"), [(0, FORGETS), (1, 'remember = "6 d"')])
def test_copies_of_any_age_balance_through_kills_and_upgrades(inline, seed, settings):
    meter, chance = inline(settings), random.Random(seed)
    for step in range(60):
        meter.run.world.advance(chance.choice([0, 0, DAY]))
        meter.send(1, id=f"c{chance.randrange(8)}", ts=(meter.run.world.now_ms // DAY - chance.randrange(9)) * DAY)
        if chance.random() < 0.1:
            meter.run.cluster.kill("shop.aggregate")
        if step == 30:
            assert meter.run.cluster.settle()
            assert meter.follow() == []
            meter.upgrade('"3 d"', '"5 d"')
    assert all(accounts(proven(meter)["ingest"], "clean", "duplicates", "rejected"))


def misjudge(monkeypatch, **verdicts):
    admit = PagedIdLog.admit

    def wrong(*arguments):
        admitted = admit(*arguments)
        for name, verdict in verdicts.items():
            getattr(admitted, name)[:] = verdict
        return admitted

    monkeypatch.setattr(PagedIdLog, "admit", wrong)


def list_nothing(monkeypatch):
    entries = Outcomes.entries
    monkeypatch.setattr(Outcomes, "entries", lambda self: (one for one in entries(self) if one[2] == id_outcomes.KEPT))


def count_all(monkeypatch):
    def kept(self):
        return [id_pieces.columns_of([frame], np.ones(len(outcomes), bool)) for frame, outcomes in self._frames]

    monkeypatch.setattr(Outcomes, "kept", kept)


def skip_a_range(monkeypatch):
    monkeypatch.setattr(DroppedList, "emit", lambda *_: None)


def reject_nothing(monkeypatch):
    monkeypatch.setattr("surecount.udfs.deduplicate.IdState._rejects", lambda *_: ())


def leap(monkeypatch):
    ahead = SimpleNamespace(pack=lambda ms: id_pieces.WATERMARK.pack(ms + 4 * DAY))
    monkeypatch.setattr("tests.simulation.flink.gathering.WATERMARK", ahead)


COPY = {"id": "e0", "at": "2025-01-01"}
FAULTS = {
    "a copy counts": (lambda patch: misjudge(patch, duplicate=False), COPY, {"clean_doubled"}),
    "a first record is dropped": (lambda patch: misjudge(patch, duplicate=True), {}, {"clean_missing"}),
    "dropped but not listed": (list_nothing, COPY, {"clean_doubled", "uneven"}),
    "listed but counted": (count_all, COPY, {"uneven"}),
    "a false too_old": (lambda patch: misjudge(patch, too_old=True), {}, {"reject_unexpected"}),
    "too old by a false watermark": (leap, {}, {"reject_unexpected"}),
    "too old without a reject": (reject_nothing, {"at": "2024-12-01"}, {"reject_missing"}),
    "a gap in the list": (skip_a_range, {}, {"unlisted"}),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_both_audits_find_a_planted_fault(inline, monkeypatch, fault):
    (plant, event, expected), meter = FAULTS[fault], inline()
    assert meter.follow() == []
    with monkeypatch.context() as patch:
        plant(patch)
        meter.send(5, **event)
    meter.live_until("2025-01-03")

    assert kinds(meter.ask("audit", expect=1)["differences"]) == expected
    assert kinds(meter.follow()) == expected


def test_a_copy_is_found_although_its_checkpoint_ends_beyond_the_horizon(inline, monkeypatch):
    meter = inline()
    meter.run.world.advance(5 * DAY)
    misjudge(monkeypatch, duplicate=False)
    take = DroppedList.on_element
    ahead = np.int64(meter.run.world.now_ms).tobytes()
    monkeypatch.setattr(DroppedList, "on_element", lambda self, entries: take(self, ahead + entries[8:]))
    meter.send(5, **COPY)

    assert kinds(meter.ask("audit", expect=1)["differences"]) == {"clean_doubled"}


def test_a_record_that_the_job_has_failed_on_leaves_its_id_free(inline, monkeypatch):
    meter = inline()
    with monkeypatch.context() as patch:
        patch.setattr(id_pieces, "of_fields", lambda _: 1 / 0)
        event = meter.send(7)
    meter.send(7, id=event)
    meter.live_until("2025-01-03")

    report = proven(meter)

    assert report["rejected_by_reason"] == {"internal_error": 1}
    assert accounts(report["ingest"], "clean", "rejected", "duplicates") == [3, 1, 0]


@cases_in_ci(1)
@pytest.mark.parametrize("deleted", [("in",), ("dropped",), ("in", "dropped", "rejects")])
def test_deleted_records_leave_only_their_windows_unproven(inline, monkeypatch, deleted):
    meter = inline()
    meter.keep(400, "in", "dropped", "rejects", "results")
    meter.keep(1, *deleted)
    meter.send(5, **COPY)
    meter.send(9, at="2024-12-01")
    assert meter.follow() == []
    meter.live_until("2025-01-03")
    meter.send(5, **COPY)
    meter.keep(400, *deleted)
    meter.live_until("2025-01-09")

    daily = meter.ask("audit")["books"][0]
    assert daily["before_cut_windows"] == {"windows": 1, "latest": "2025-01-01T00:00:00Z"}

    assert meter.follow() == []
    (folder := meter.run.world.folder / "follow").rename(folder.with_name("earlier"))
    assert meter.follow() == []

    meter.live_until("2025-01-12")
    misjudge(monkeypatch, duplicate=True)
    meter.send(1)
    assert kinds(meter.ask("audit", expect=1)["differences"]) == {"clean_missing"}


def test_duplicates_are_reported_by_pathway(inline):
    pathways = "".join(f'[[source.pathway]]\nname = "{name}"\ntopics = ["NAME.{name}"]\n' for name in ("a", "b"))
    meter = inline(more=pathways, edit=lambda text: text.replace('topics = ["NAME.in"]', ""))
    for content in (value(meter.run, "e0"), "{"):
        meter.run.produce("shop.b", content)
    assert meter.run.cluster.settle()

    flows = proven(meter)["ingest"]["pathways"]

    assert {name: accounts(one, "clean", "duplicates", "rejected") for name, one in flows.items()} == {
        "a": [1, 0, 0],
        "b": [0, 1, 1],
    }


def test_journal_and_replays_are_proven(inline, monkeypatch):
    meter = inline()
    void, filtered = meter.send(70), meter.send(3, env="trial", at="2025-01-01")
    meter.send(70, id=void)
    meter.send(11, at="2024-12-01")
    meter.command("rejects replay", "--reason", "beyond_horizon")
    meter.command("void", "--id", void, "--id", "unsent", "--accept", "not_found", *REASON)
    meter.send(1, id="unsent")
    meter.live_until("2025-01-03")
    meter.upgrade('["live"]', '["live", "trial"]')
    meter.command("recount", "--from", "2024-12-01", "--to", "2025-01-02", *REASON)
    meter.send(3, id=filtered, env="trial", at="2025-01-01")

    daily = proven(meter)["books"][0]

    assert accounts(daily, "records_in", "voided", "filtered", "rejected", "duplicates") == [9, 1, 0, 1, 3]
    assert daily["results"] + daily["corrections"] == 3

    misjudge(monkeypatch, duplicate=False)
    meter.send(1, id="unsent")
    assert kinds(meter.ask("audit", expect=1)["differences"]) == {"void_passed", "void_counts"}
    assert "void_counts" in kinds(meter.follow())


def test_a_bounded_run_is_proven_with_a_marker_that_it_never_reads(simulate):
    run = simulate(INLINE)
    for name in "aab":
        run.produce("shop.in", value(run, name))
    run.command("submit", "--bounded")
    assert run.cluster.settle()
    run.command("void", "--id", "a", *REASON)

    for options in ((), ("--bounded",)):
        assert "+ 1 voided + 0 rejected + 1 duplicate + 0 in open" in run.command("audit", *options)


def test_relayed_and_replayed_records_are_judged_by_their_origin_and_time(simulate):
    toml = INLINE.replace('topics = ["NAME.in"]', 'check = [{ field = "amount", max = 9 }]')
    toml = toml.replace('{ field = "ts", unit = "ms" }', '"kafka"').replace('["customer"]', '[{ kafka = "topic" }]')
    run = simulate(toml + '[[source.pathway]]\nname = "far"\ntopics = ["far.in"]\nbootstrap_servers = "localhost:1"\n')
    run.command("submit", "--job", "aggregate")

    def relay(offset, content, *headers):
        run.produce("shop.pathway.far", content, headers=[("surecount.relayed", b"3 %d 0 far.in" % offset), *headers])
        assert run.cluster.settle()

    relay(70, value(run, "a"))
    relay(71, value(run, "a"))
    relay(72, value(run, "b", 10))
    run.world.advance(2 * DAY)
    run.file.write_text(run.file.read_text().replace("max = 9", "max = 99"))
    run.command("upgrade", "--job", "aggregate", "--yes")
    run.command("rejects replay")
    relay(73, None, ("surecount.size", b"99000000"))
    relay(74, value(run, "c"))
    run.world.sleep(120)

    count = WholeCount(run.pipeline, history(run.pipeline, run.flink)["aggregate"].versions, timeout_s=60)
    report = count.report(find_cut(aggregate_stage(run.pipeline), bounded=False, timeout_s=60), bounded=False)

    assert report.balanced, report.summary()
    assert report.ingest.pathways == {"far": Flow(raw_in=6, clean=3, rejected=2, duplicates=1)}
    assert report.books[0].results + report.books[0].corrections == 2


def test_a_duplicate_is_one_record_however_many_events_it_has(simulate):
    source = '[source]\ntransform = "doubling:twice"\nfields = ["customer"]'
    run = simulate(INLINE.replace("[source]", source))
    code = "import pyarrow as pa\n\ndef twice(records):\n    return pa.concat_tables([records, records])\n"
    run.file.with_name("doubling.py").write_text(code)
    run.command("submit")
    for name in "aab":
        run.produce("shop.in", value(run, name))
    assert run.cluster.settle()

    report = run.attempt("audit", "--json").json()

    assert report["balanced"]
    assert accounts(report["books"][0], "records_in", "more_events", "duplicates", "open") == [3, 2, 1, 4]


def test_a_reject_for_age_may_say_that_it_lacks_its_value(inline, monkeypatch):
    meter = inline()
    monkeypatch.setattr(id_pieces.Frame, "spare_parts", lambda _: None)
    meter.send(9, at="2024-12-01")

    assert proven(meter)["rejected_by_reason"] == {"beyond_horizon": 1}


def test_a_cut_waits_for_the_list(inline, monkeypatch):
    meter, commit = inline(), TransactionalSink.commit
    monkeypatch.setattr(TransactionalSink, "commit", lambda sink, its: "dropped" in sink._topic or commit(sink, its))
    meter.run.produce("shop.in", value(meter.run, "e0"))
    meter.run.world.sleep(15)

    assert "shop.dropped-0 has an open transaction" in meter.command("audit", "--timeout", "5 s", expect=2)
