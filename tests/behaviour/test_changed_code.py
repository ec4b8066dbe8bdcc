"""The user's code and files are rules: a change is noticed, and costs a recount only if it changes a number."""

import json
import sys

import pytest

from surecount._util import code_digests
from surecount.audit.follow.follow import Follower
from surecount.cluster.flink import run_ledger
from surecount.cluster.flink.code import users_code
from surecount.history.evidence.rules import GenerationChanges
from surecount.history.journal.entries import Span
from surecount.history.journal.reading import read_journal
from surecount.model import config
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY
from tests.simulation.owner import FEBRUARY, INGEST, INLINE, REBUILD, Owner
from tests.support.examples import cases_in_ci, full_suite_only

pytestmark = full_suite_only

REASON = ("--reason", "a test", "--yes")
CLOSE = ("close", *JANUARY, "--name", "jan")
PRICED = """
transform = "tariff:priced"
files = ["factor.txt"]
fields = [{ field = "units", type = "int" }, { field = "ts", type = "int" }, "id", "customer", "env"]
"""
TARIFF = """
from pathlib import Path
import pyarrow.compute as pc

FACTOR = int(Path(__file__).with_name("factor.txt").read_text())

def priced(rows):
    return rows.append_column("amount", pc.multiply(rows["units"], FACTOR))
"""


@pytest.fixture(autouse=True)
def _forget_the_tariff():
    yield
    sys.modules.pop("tariff", None)


class Biller(Owner):
    """Its transform multiplies units by the number in a file, at first by 10. January has 1 unit so far."""

    def __init__(self, simulate, ids=INLINE, tariff=TARIFF):
        def with_tariff(toml):
            run = simulate(toml)
            (run.file.parent / "tariff.py").write_text(tariff)
            (run.file.parent / "factor.txt").write_text("10")
            run.file.write_text(run.file.read_text().replace("[view]", f"{PRICED}\n[view]"))
            return run

        super().__init__(with_tariff, ids, has_past=False)
        self.send(1)

    def send(self, amount, at="", **fields):
        return super().send(0, at, units=amount, **fields)

    def write(self, name, text):
        (self.run.file.parent / name).write_text(text)

    def deploy(self, name, text):
        self.write(name, text)
        return self.command("upgrade", "--yes")

    def proven_total(self):
        closed = self.close()
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        return closed["totals"]["monthly"]["sum"]["amount"]


@cases_in_ci(1)
@pytest.mark.parametrize(
    ("ids", "name", "text"),
    [(INLINE, "factor.txt", "2"), (INGEST, "tariff.py", TARIFF.replace("FACTOR))", "2))"))],
    ids=["a file", "a module behind ingest"],
)
def test_a_fix_needs_the_recount_that_upgrade_and_close_name(simulate, ids, name, text):
    biller = Biller(simulate, ids)
    biller.command("audit")

    plan = biller.deploy(name, text)
    biller.send(3)
    biller.skip_to("2025-02-03")

    assert name in plan and "surecount recount" in plan
    refusal = biller.refusal(*CLOSE)
    assert "was counted by other code" in refusal and "`surecount recount PIPELINE" in refusal
    biller.command("recount", *JANUARY, *REASON)
    assert biller.proven_total() == 8


def test_code_that_changes_no_number_needs_no_recount(simulate):
    biller = Biller(simulate)
    biller.deploy("tariff.py", f"# Prices are in cents.\n{TARIFF}")
    biller.skip_to("2025-02-03")
    assert biller.proven_total() == 10


def test_code_that_cannot_be_compared_is_a_doubt(simulate):
    biller = Biller(simulate)
    biller.deploy("factor.txt", "2")
    biller.skip_to("2025-02-03")
    biller.keep(20, "in")
    biller.world.kafka.apply_retention()
    refusal = biller.refusal(*CLOSE)
    assert "no longer has all records to compare" in refusal and "--accept mixed_rules" in refusal


def test_records_on_which_the_earlier_code_has_failed_need_a_recount(simulate):
    fragile = TARIFF.replace("    return", '    assert 7 not in rows["units"].to_pylist()\n    return')
    biller = Biller(simulate, tariff=fragile)
    biller.send(7)
    biller.deploy("tariff.py", TARIFF)
    biller.skip_to("2025-02-03")

    assert "1 reject of the period is open: 1 transform_failed" in biller.refusal(*CLOSE)
    biller.command("recount", *JANUARY, *REASON)
    assert biller.proven_total() == 80


def test_code_that_accepts_other_records_needs_only_a_recount(simulate):
    biller = Biller(simulate, tariff=TARIFF.replace("FACTOR))", 'pc.if_else(pc.equal(rows["units"], 7), None, 10)))'))
    biller.send(7)
    biller.deploy("tariff.py", TARIFF)
    biller.skip_to("2025-02-03")

    refusal = biller.refusal(*CLOSE, "--accept", "open_rejects")
    assert "`surecount recount PIPELINE" in refusal and "rebuild" not in refusal
    biller.command("recount", *JANUARY, *REASON)
    assert biller.proven_total() == 80


def test_another_event_time_needs_a_recount_of_the_closed_period_too(simulate):
    owner = Owner(simulate, has_past=False)
    skip_with_both_times(owner, "2025-02-03")
    owner.close("--accept", "empty")
    owner.send(7, ordered=ms_of("2025-01-31T23:00:00Z"))
    owner.upgrade('field = "ts"', 'field = "ordered"')
    skip_with_both_times(owner, "2025-03-03")
    owner.command("recount", *FEBRUARY, *REASON)

    refusal = owner.refusal("close", *FEBRUARY, "--name", "feb")
    assert "may have moved" in refusal and "--from 2025-01-01T00:00:00Z" in refusal
    assert owner.ask("recount", *JANUARY, *REASON)["adjustments"] == 2
    assert owner.ask("close", *FEBRUARY, "--name", "feb")["accepted"] == []


def skip_with_both_times(owner, date):
    owner.world.advance(ms_of(f"{date}T12:00:00Z") - owner.world.now_ms)
    owner.send(0, customer="clock", ordered=owner.world.now_ms)


def test_files_that_no_job_runs_change_no_audit_but_hold_a_close_back(simulate):
    biller = Biller(simulate)
    biller.deploy("factor.txt", "2")
    biller.skip_to("2025-02-03")
    biller.command("recount", *JANUARY, *REASON)
    biller.command("audit")
    assert biller.ask("audit")["subtotals"]["read"] == 0

    biller.write("factor.txt", "10")  # right for the job's outputs, but not for the recount
    assert biller.ask("audit")["subtotals"]["read"] == 0
    biller.command("audit", "--fresh")
    assert "the jobs run other code" in biller.refusal(*CLOSE)

    biller.write("factor.txt", "2")
    assert biller.proven_total() == 2


def test_a_recount_by_rules_that_no_job_has_read_with_is_other_rules(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(400, env="eu")
    owner.skip_to("2025-02-03")
    owner.skip_to("2025-02-04")
    owner.world.advance(60_000)
    owner.upgrade('["live"]', '["live", "eu"]')
    owner.command("recount", *JANUARY, *REASON)
    owner.upgrade('["live", "eu"]', '["live"]')

    assert "was counted by other rules (source)" in owner.refusal(*CLOSE)
    owner.command("recount", *JANUARY, *REASON, "--accept", "takes_out")
    assert owner.close("--accept", "empty")["totals"]["monthly"]["sum"]["amount"] == 0


def test_a_running_audit_takes_up_the_code_of_an_upgrade(simulate, monkeypatch):
    biller = Biller(simulate)
    biller.skip_to("2025-01-03")
    assert biller.follow() == []
    step, before_upgrade = Follower.step, [sys.modules["tariff"]]
    biller.deploy("factor.txt", "2")
    biller.send(3)
    biller.skip_to("2025-01-05")
    biller.write("factor.txt", "10")

    def deploy_late(follower, cut):
        if before_upgrade:
            assert sys.modules["tariff"].FACTOR == before_upgrade.pop().FACTOR
            biller.write("factor.txt", "2")
        step(follower, cut)

    monkeypatch.setattr(Follower, "step", deploy_late)
    assert biller.follow() == [] and not before_upgrade


def test_the_ids_of_earlier_code_outlive_their_records(simulate):
    biller = Biller(simulate, f'{INLINE}\nremember = "400 d"')
    assert biller.follow() == []
    biller.deploy("tariff.py", f"# Prices are in cents.\n{TARIFF}")
    biller.keep(20, "in")
    for date in ("2025-01-15", "2025-02-01", "2025-02-15"):
        biller.skip_to(date)
        assert biller.follow() == []
        biller.world.kafka.apply_retention()

    biller.send(1, id="e0", at="2025-01-01")
    biller.send(1, id="late", at="2025-01-01")
    done = biller.run.attempt("audit", "--follow", "--json", "--state", "follow", kill_after_ms=90_000)

    steps = [*map(json.loads, done.out.splitlines())]
    assert steps[-1]["difference_count"] == 0
    assert not [note for step in steps for note in step["notes"] if "not proven" in note]


def test_the_code_of_an_earlier_release_is_read_from_its_archive_once(simulate, monkeypatch):
    biller = Biller(simulate)
    (kept,) = biller.run.stack.savepoints_dir.rglob("code-*.json")
    kept.unlink()
    of_archive, archives = code_digests.of_archive, []
    monkeypatch.setattr(code_digests, "of_archive", lambda archive: archives.append(archive) or of_archive(archive))
    monkeypatch.setattr(run_ledger, "_known_code", {})

    assert biller.ask("upgrade", "--dry-run")[0]["recount"] == []
    biller.command("rescale", "--parallelism", 2)
    run_ledger._known_code.clear()
    biller.command("audit")

    assert len(archives) == 1


def test_a_rebuild_that_would_change_nothing_is_refused(simulate):
    biller = Biller(simulate)
    biller.rebuild()
    assert not biller.ask(*REBUILD)["changed"]
    assert "`generation = 3`" in biller.refusal("rebuild", "--reason", "another cause", "--yes")
    biller.edit('horizon = "3 d"', 'horizon = "4 d"')
    assert "(horizon)" in biller.refusal(*REBUILD)
    biller.edit('horizon = "4 d"', 'horizon = "3 d"')
    biller.write("factor.txt", "2")
    assert "(code)" in biller.refusal(*REBUILD)


def test_a_statement_tells_its_rules_without_the_run_ledger(simulate):
    biller = Biller(simulate)
    biller.skip_to("2025-02-03")
    biller.close()
    pipeline = config.load(biller.run.file)
    journal = read_journal(pipeline)

    def changes(date):
        code = users_code(biller.run.file, pipeline).digest
        start = ms_of(f"{date}T00:00:00Z")
        return GenerationChanges(pipeline, code, {}, journal).of_windows(Span("daily", start, start + 1))

    assert (changes("2025-01-01"), changes("2025-02-01")) == ((), ())
    biller.write("factor.txt", "2")
    assert changes("2025-01-01") == ("code",)
