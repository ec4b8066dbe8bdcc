"""What was billed is not billed again, and what was counted is not lost in silence, whichever store is missing."""

import json
import shutil
import sys

import pytest

from surecount.answers.view import database
from surecount.audit.proofs.copies import earlier
from surecount.audit.proofs.copies.raw_ids import uncovered
from surecount.history.stores import SUBTOTALS
from tests.simulation.flink.sources import Source
from tests.simulation.histories.rules import HOUR, ms_of
from tests.simulation.meter import JANUARY
from tests.simulation.owner import FEBRUARY, INGEST, INLINE, NO_IDS, REBUILD, Owner
from tests.support.examples import cases_in_ci, few_cases, full_suite_only

REASON = ("--reason", "a test", "--yes")
CLOSE_FEBRUARY = ("close", *FEBRUARY, "--name", "feb")
SHIFT = """
import json

def read(value):
    event = json.loads(value)
    return event | {{"ts": event["ts"] + {hours} * event["amount"] // 7 * 3_600_000}}
"""


def with_a_billed_event(simulate, ids):
    """January is closed with the event "once" of 7. It is February 20."""
    owner = Owner(simulate, ids, has_past=False)
    owner.send(7, id="once")
    owner.skip_to("2025-01-10")
    owner.command("audit")
    owner.skip_to("2025-02-03")
    owner.close()
    owner.skip_to("2025-02-20")
    return owner


def subtotals_of(owner):
    return owner.cluster.installation.stack.savepoints_dir / SUBTOTALS


def lose_end(owner, topic, records=1):
    """A broker loses the last records of each partition, and gives their offsets again."""
    owner.cluster.kill()
    for log in owner.world.kafka.topics[topic].logs:
        if lost := log.read(log.start, log.end, committed=True)[0][-records:]:
            log.truncate(lost[0].offset())


@cases_in_ci(2)
@few_cases(1)
@pytest.mark.parametrize("loss", ["no loss", "subtotals lost", "subtotals damaged"])
@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_an_event_of_an_earlier_period_that_is_sent_again_is_refused_until_a_recount(simulate, ids, loss):
    owner = with_a_billed_event(simulate, ids)
    owner.send(7, id="once")
    owner.send(10)
    owner.skip_to("2025-03-02")
    if loss == "subtotals lost":
        shutil.rmtree(subtotals_of(owner))
    if loss == "subtotals damaged":
        for file in filter(lambda path: path.is_file(), subtotals_of(owner).rglob("*")):
            file.write_bytes(bytes(file.stat().st_size))

    refusal = owner.refusal(*CLOSE_FEBRUARY)
    assert 'id "once"' in refusal and "--accept copies" in refusal
    owner.command("recount", "--from", "2025-01-01", "--to", "2025-03-01", *REASON)
    assert owner.close_february()[0] == 10


def test_subtotals_know_the_first_record_after_kafka_has_deleted_it(simulate):
    owner = with_a_billed_event(simulate, INLINE)
    owner.run.delete_before("shop.in", 2)
    owner.send(7, id="once")
    owner.send(10)
    owner.skip_to("2025-03-02")

    refusal = owner.refusal(*CLOSE_FEBRUARY)
    assert 'id "once"' in refusal and "`surecount void PIPELINE --accept copies --reason TEXT`" in refusal
    owner.command("void", "--accept", "copies", *REASON)
    assert owner.close_february()[0] == 10
    assert owner.ask("query", "monthly", "--period", "jan", "--adjustments")["rows"] == []


@few_cases(1)
@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_a_statement_says_how_far_back_ids_were_sought(simulate, ids, monkeypatch):
    owner = with_a_billed_event(simulate, ids)
    owner.skip_to("2025-03-02")
    assert "seen_from" not in owner.ask(*CLOSE_FEBRUARY, "--dry-run")["audit"]["copies"]

    owner.skip_to("2025-04-02")
    monkeypatch.setattr(earlier, "LEAST_RECORDS", 0)
    march = ("--from", "2025-03-01", "--to", "2025-04-01", "--name", "mar")
    verdict = owner.ask("close", *march, "--accept", "gap")["audit"]
    assert verdict["copies"]["seen_from"] > "2025-02"
    assert any(verdict["copies"]["seen_from"] in note for note in verdict["notes"])


@pytest.mark.parametrize(
    ("covering", "rest"),
    [([], [(2, 9)]), ([(0, 20)], []), ([(5, 6), (0, 3), (4, 6), (12, 15)], [(3, 4), (6, 9)]), ([(8, 12)], [(2, 8)])],
)
def test_the_offsets_that_no_file_has(covering, rest):
    assert uncovered((2, 9), covering) == rest


def test_a_recount_does_not_add_again_the_results_that_kafka_has_lost(simulate):
    owner = with_a_billed_event(simulate, INLINE)
    lose_end(owner, "shop.results", 100)
    for day in range(21, 28):
        owner.skip_to(f"2025-02-{day}")

    refusal = owner.refusal("recount", *JANUARY, *REASON)
    assert "may add again what was billed for period jan" in refusal and "surecount rebuild" in refusal
    owner.rebuild()
    assert owner.ask("query", "monthly", "--period", "jan", "--adjustments")["rows"] == []


def test_timestamps_tell_of_offsets_that_were_written_again_without_subtotals(simulate):
    owner = Owner(simulate, INGEST, has_past=False)
    owner.send(1)
    owner.send(2)
    owner.void(owner.send(9_000))
    owner.world.advance(3 * HOUR)
    owner.world.kafka.log("shop.in", 0).truncate(1)
    for number in range(2):
        event = {"id": f"new{number}", "ts": owner.world.now_ms, "customer": "ada", "env": "live", "amount": 5}
        owner.run.produce("shop.in", json.dumps(event))
    owner.skip_to("2025-02-03")
    assert "shop.in-0 has lost its end" in owner.refusal("recount", *JANUARY, *REASON)


@cases_in_ci(2)
@few_cases(1)
@pytest.mark.parametrize("is_behind", [True, False])
@pytest.mark.parametrize("ids", [INLINE, INGEST, NO_IDS], ids=["inline", "ingest", "no ids"])
def test_later_records_do_not_hide_that_a_mirror_was_behind(simulate, ids, is_behind):
    daily = 'window = "1 d"'
    owner = Owner(lambda toml: simulate(toml.replace(daily, f'{daily}\nrunning = "10 s"')), ids, has_past=False)
    owner.skip_to("2025-02-03")
    owner.send(1, at="2025-02-01")
    owner.send(2, at="2025-02-01", id="last")
    owner.world.advance(HOUR)
    owner.command("view", "--once")
    owner.mirror(skip=lambda record: is_behind and b'"last"' in (record.value() or b""))
    owner.world.advance(HOUR)
    for amount in (4, 8):
        owner.send(amount, at="2025-02-01")
    owner.skip_to("2025-02-04")
    owner.set_generation(2)

    done = owner.run.attempt(*REBUILD)
    assert (done.code, "--accept records_gone" in " ".join(done.err.split())) == (is_behind, is_behind), done.err


@few_cases(1)
@pytest.mark.parametrize("is_behind", [True, False])
def test_a_later_copy_that_the_rebuild_reads_first_is_no_sign_of_a_short_mirror(simulate, is_behind, monkeypatch):
    owner = Owner(lambda toml: simulate(toml, 2), INLINE, has_past=False)

    def send(event_id, partition, at="2025-02-01"):
        event = {"id": event_id, "ts": ms_of(f"{at}T12:00:00Z"), "customer": "ada", "env": "live", "amount": 1}
        owner.run.produce("shop.in", json.dumps(event), partition)
        assert owner.cluster.settle()

    owner.skip_to("2025-02-01")
    send("a", 0)
    send("b", 1)
    send("last", 1)
    owner.skip_to("2025-02-03")
    send("clock", 1, "2025-02-03")
    owner.world.advance(HOUR)
    owner.command("view", "--once")
    owner.mirror(skip=lambda record: is_behind and b'"last"' in (record.value() or b""))
    owner.world.advance(HOUR)
    send("b", 0)
    send("new", 0)
    owner.set_generation(2)
    unread = Source.unread
    monkeypatch.setattr(Source, "unread", lambda source: sorted(unread(source))[:1])  # partition 0 goes first

    done = owner.run.attempt(*REBUILD)
    assert (done.code, "--accept records_gone" in " ".join(done.err.split())) == (is_behind, is_behind), done.err


@full_suite_only
def test_a_rebuild_goes_on_without_lost_statements_and_says_so(simulate):
    owner = Owner(simulate)
    owner.world.kafka.delete_topic("shop.periods")
    owner.set_generation(2)
    assert "shop.periods lacks what was billed for jan" in owner.refusal(*REBUILD)

    owner.rebuild(2, "--accept", "records_gone")
    assert not owner.ask("query", "monthly", "--period", "jan", "--adjustments", expect=1)["complete"]
    assert owner.close_february()[0] == 30
    owner.command("audit")


@full_suite_only
def test_code_that_moves_an_event_out_of_a_closed_period_needs_its_recount(simulate, monkeypatch):
    monkeypatch.delitem(sys.modules, "shift", raising=False)

    def with_code(toml):
        run = simulate(toml)
        (run.file.parent / "shift.py").write_text(SHIFT.format(hours=0))
        run.file.write_text(run.file.read_text().replace("[source]", '[source]\ndecode = "shift:read"'))
        return run

    owner = Owner(with_code, NO_IDS, has_past=False)
    owner.skip_to("2025-02-03")
    owner.send(7, ts=ms_of("2025-01-31T23:30:00Z"))
    owner.close()
    (owner.run.file.parent / "shift.py").write_text(SHIFT.format(hours=1))
    owner.command("upgrade", "--yes")
    owner.skip_to("2025-03-02")
    owner.command("recount", *FEBRUARY, *REASON)

    assert "the closed period jan" in owner.refusal(*CLOSE_FEBRUARY)
    owner.command("recount", *JANUARY, *REASON)
    assert owner.close_february()[0] == 7
    [credit] = owner.ask("query", "monthly", "--period", "jan", "--adjustments")["rows"]
    assert credit["sum"] == {"amount": -7}


def test_a_statement_names_a_view_that_was_down(simulate, monkeypatch):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    owner.command("view", "--once")
    assert not any("view" in note for note in owner.close("--dry-run")["audit"]["notes"])

    def down(_):
        raise database.UnavailableError("it is down")

    monkeypatch.setattr(database.Database, "snapshot", down)
    assert any("store does not answer" in note for note in owner.close()["audit"]["notes"])
