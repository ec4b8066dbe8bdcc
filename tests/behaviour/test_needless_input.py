"""A recount leaves out what subtotals know to be needless, and has the result that it would have with all input."""

import random
import shutil
from itertools import count

import pytest

from surecount.audit.subtotals import needless
from surecount.engine.dedup import id_pieces, ids
from surecount.history.journal.reading import read_journal
from surecount.history.partitions import apart_from
from surecount.history.stores import SUBTOTALS
from surecount.operate.amend.recount_input import longest
from tests.behaviour.test_subtotals import INLINE, REASON, files, follow_until, make, raw_reads
from tests.simulation.meter import JANUARY
from tests.support.examples import cases_in_ci, full_suite_only

pytestmark = full_suite_only

FORGETFUL = '[source]\ndeduplicate = "inline"\nremember = "3 d"'
LATER = ("2025-03-01", "2025-04-01", "2025-05-01", "2025-06-01")


def january(simulate, source=FORGETFUL):
    if source is None:
        meter = make(lambda toml: simulate(toml.replace('event_id = "id"', "")), source="[source]")
    else:
        meter = make(simulate, source=source)
    meter.send(5)
    follow_until(meter, "2025-02-01")
    return meter


def planned(meter):
    """What a recount of January would read and change. The latter is compared with one that has no subtotals."""
    found = meter.ask("recount", *JANUARY, *REASON, "--dry-run")
    store = meter.run.stack.savepoints_dir / SUBTOTALS
    away = shutil.move(store, store.with_name("away"))
    whole = meter.ask("recount", *JANUARY, *REASON, "--dry-run")
    shutil.move(away, store)
    assert (found["differences"], found["aggregates"]) == (whole["differences"], whole["aggregates"])
    assert found["offsets"]["shop.in"] == found["records"]["records"]
    return found["records"]["records"], whole["records"]["records"], found["adjustments"]


@pytest.mark.release
@cases_in_ci(1)
@pytest.mark.parametrize("source", [FORGETFUL, INLINE, None], ids=["forgetful", "remembering", "without ids"])
def test_a_recount_reads_as_much_after_half_a_year_as_after_a_month(simulate, source):
    meter = january(simulate, source)
    early, _, _ = planned(meter)
    follow_until(meter, *LATER)
    late, whole, _ = planned(meter)
    assert late == early < whole / 3


def test_backfills_are_read_and_proven_without_the_months_between_them(simulate, monkeypatch):
    meter = january(simulate)
    for date in LATER[1::2]:
        follow_until(meter, date)
        meter.send(7, at="2025-01-10")
        assert meter.follow() == []

    read, whole, adjustments = planned(meter)
    meter.command("recount", *JANUARY, *REASON)
    with raw_reads(monkeypatch) as proof:
        assert meter.follow() == []

    assert (read < whole / 2, adjustments) == (True, 2)
    assert (proof["2025-03"], proof["2025-05"]) == (0, 0)
    books = meter.ask("audit")["books"]
    assert books == meter.ask("audit", "--fresh")["books"]
    assert books[1]["adjusted"] == 2


@cases_in_ci(1)
@pytest.mark.parametrize("is_followed", [True, False])
def test_an_event_that_has_counted_with_a_later_time_does_not_count_again(simulate, is_followed):
    meter = january(simulate)
    follow_until(meter, LATER[0])
    meter.send(7, id="moved")
    follow_until(meter, *LATER[1:])
    meter.send(7, id="moved", at="2025-01-10")
    if is_followed:
        assert meter.follow() == []

    read, whole, adjustments = planned(meter)

    assert (read < whole, adjustments) == (True, 0)


def test_after_an_upgrade_it_reads_the_files_that_have_filtered_a_record(simulate):
    meter = january(simulate)
    follow_until(meter, *LATER[:2])
    meter.send(7, at="2025-01-10", env="test")
    follow_until(meter, "2025-04-02", *LATER[2:])
    meter.upgrade('["live"]', '["live", "test"]')

    read, whole, adjustments = planned(meter)

    assert (read < whole / 2, adjustments) == (True, 2)


def test_a_failure_of_the_job_in_a_needless_file_does_not_excuse_one_of_the_recount(simulate, monkeypatch):
    meter = make(simulate, source=FORGETFUL)
    meter.send(7, id="fragile")
    follow_until(meter, "2025-02-01", *LATER[:2])
    with monkeypatch.context() as patch:
        patch.setattr(id_pieces, "of_fields", lambda _: 1 / 0)
        meter.send(9)
    follow_until(meter, *LATER[2:])
    assert len(meter.run.read("shop.rejects")) == 1
    of_fields = ids.of_fields

    def fail_on_one(columns):
        if "fragile" in str(columns[0].to_pylist()):
            raise MemoryError
        return of_fields(columns)

    monkeypatch.setattr(ids, "of_fields", fail_on_one)

    refusal = meter.refusal("recount", *JANUARY, *REASON)

    assert "1 out_of_memory; the rejects topic has 0 of these" in refusal
    assert read_journal(meter.run.pipeline).entries == ()


@cases_in_ci(1)
@pytest.mark.parametrize("source", [FORGETFUL, None], ids=["with ids", "without ids"])
def test_the_proof_finds_a_record_that_the_recount_has_wrongly_left_out(simulate, monkeypatch, source):
    meter = january(simulate, source)
    follow_until(meter, LATER[0])
    meter.send(7, at="2025-01-10")
    follow_until(meter, "2025-03-02")
    files_asked = count()
    monkeypatch.setattr(needless, "meets", lambda *_: next(files_asked) == 0)

    meter.command("recount", *JANUARY, *REASON)

    assert "recount_differs" in {one["kind"] for one in meter.ask("audit", expect=1)["differences"]}


def test_files_that_have_another_event_time_tell_nothing(simulate):
    meter = january(simulate)
    meter.send(7, billed=1_736_500_000_000)
    follow_until(meter, *LATER[:2])
    meter.run.file.write_text(meter.run.file.read_text().replace('field = "ts"', 'field = "billed"'))
    read, whole, _ = planned(meter)
    assert read == whole


def test_a_record_that_was_too_large_counts_once_the_job_has_a_higher_limit(simulate):
    def limit(run, size):
        for name in ("results", "corrections"):
            run.world.kafka.topics[f"shop.{name}"].own["max.message.bytes"] = str(size)

    meter = make(simulate, source=FORGETFUL)
    limit(meter.run, 1_048_588)
    meter.command("stop")
    meter.command("start")
    follow_until(meter, "2025-02-01", LATER[0])
    meter.send(7, at="2025-01-10", customer="x" * 700_000)
    follow_until(meter, *LATER[1:3])
    limit(meter.run, 8_000_000)

    early = meter.ask("recount", *JANUARY, *REASON)
    assert (early["adjustments"], "stay rejected" in early["notes"][0]) == (0, True)
    assert meter.ask("audit", "--fresh")["balanced"]

    meter.command("stop")
    meter.command("start")
    assert planned(meter)[2] == 2
    assert meter.ask("recount", *JANUARY, *REASON)["adjustments"] == 2
    assert meter.ask("audit", "--fresh")["balanced"]


@cases_in_ci(1)
@pytest.mark.parametrize("seed", range(3))
def test_late_events_copies_and_voids_have_the_same_result_with_and_without_subtotals(simulate, seed):
    chance, sent = random.Random(seed), []
    meter = make(simulate, source=chance.choice([FORGETFUL, INLINE]))
    for date in ("2025-01-15", "2025-02-01", "2025-02-15", *LATER):
        meter.live_until(date)
        for _ in range(chance.choice([0, 1, 3])):
            again = {"id": chance.choice(sent)} if sent and chance.random() < 0.5 else {}
            at, env = chance.choice(["", "", "2025-01-10", "2025-01-31"]), chance.choice(["live"] * 4 + ["test"])
            sent.append(meter.send(chance.randrange(1, 100), at=at, env=env, **again))
        if sent and chance.random() < 0.15:
            meter.run.attempt("void", "--id", chance.choice(sent), *REASON)
        if chance.random() < 0.9:
            assert meter.follow() == []
    if chance.random() < 0.4:
        meter.upgrade('["live"]', '["live", "test"]')

    planned(meter)
    meter.command("recount", *JANUARY, *REASON)

    stored, fresh = meter.ask("audit"), meter.ask("audit", "--fresh")
    assert (stored["books"], stored["notes"]) == (fresh["books"], fresh["notes"])


def test_stretches_at_the_ends_take_no_place_of_those_between():
    stretches = [{("in", 0): ends} for ends in ((0, 50), (51, 60), (61, 62), (63, 70), (71, 200))]
    assert longest(stretches, {("in", 0): (0, 200)}) == [*stretches[:2], *stretches[3:]]


def test_a_damaged_file_is_read_from_kafka(simulate):
    meter = january(simulate)
    first = {*files(meter)}
    follow_until(meter, *LATER)
    for file in {*files(meter)} - first:
        file.write_bytes(file.read_bytes()[:-30])
    read, whole, _ = planned(meter)
    assert read == whole


@pytest.mark.parametrize("seed", range(30))
def test_each_offset_is_left_out_or_in_one_stretch(seed):
    chance = random.Random(seed)
    ranges = {("in", number): (chance.randrange(9), chance.randrange(9, 30)) for number in range(3)}
    bounds = {at: sorted(chance.choices(range(33), k=6)) for at in ranges}
    left_out = [{at: bounds[at][first : first + 2] for at in ranges if chance.random() < 0.8} for first in (0, 2, 4)]

    def offsets(*several):
        return sorted((at, offset) for one in several for at, ends in one.items() for offset in range(*ends))

    assert offsets(*apart_from(ranges, left_out)) == sorted({*offsets(ranges)} - {*offsets(*left_out)})
