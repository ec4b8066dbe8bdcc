"""One `deploy` makes the jobs and the numbers follow the file, whatever has changed, and wherever it was killed."""

import json
from itertools import count

import pytest

import surecount
from tests.simulation import commands
from tests.simulation.flink.job import Job
from tests.simulation.flink.operators import JobFailureError
from tests.simulation.launcher import Launcher
from tests.simulation.meter import PIPELINE
from tests.simulation.owner import FEBRUARY, INGEST, INLINE, MODES, Owner
from tests.simulation.pipelines import forget_modules
from tests.support.examples import cases_in_ci

WITH_EU = '["live"]', '["live", "eu"]'
BY_ENV = 'name = "daily"\nkey = ["customer"]', 'name = "daily"\nkey = ["customer", "env"]'
TOTALS = '\n[[aggregate]]\nname = "totals"\nkey = ["customer"]\nsum = ["amount"]\nwindow = "1 month"\n'
PRICES = """
import json

def read(value):
    event = json.loads(value)
    return event | {"amount": event["amount"] * 5}
"""


def deploy(owner, *arguments):
    return owner.ask("deploy", "--yes", *arguments)


def assert_settled(owner):
    """A further deploy writes nothing at all."""
    done = owner.run.attempt("deploy", "--yes")
    assert (done.code, done.writes) == (0, 0), done.out + done.err
    assert done.out.startswith("nothing to do")


def amounts(owner, aggregate="monthly"):
    return [row["sum"]["amount"] for row in owner.rows(aggregate)]


def running(owner):
    return [job.graph.name for job in owner.cluster.running]


def kill_again_and_again(attempt):
    """Kill each attempt a little later, until one ends. Returns the number of kills."""
    for kills in count():
        done = attempt("deploy", "--yes", kill_at=1 + (kills + 1) // 2)
        if not done.killed:
            assert done.code == 0, done.out + done.err
            return kills
    raise AssertionError


@pytest.mark.parametrize("ids", [INLINE, INGEST])
@pytest.mark.parametrize("is_killed", [False, True])
def test_a_first_deploy_creates_the_topics_and_submits(simulate, ids, is_killed):
    run = simulate(PIPELINE.replace('event_id = "id"', ids))
    run.world.kafka.topics.clear()
    assert "submit shop.aggregate" in run.command("deploy", "--dry-run")
    assert not run.world.kafka.topics and not run.cluster.running
    if is_killed:
        assert kill_again_and_again(run.attempt) > 3
    else:
        assert run.attempt("deploy", "--yes", "--json").json()["plan"]["steps"] == ["submit"]
    assert [job.graph.name for job in run.cluster.running] == [job.name for job in run.pipeline.jobs]
    assert {"shop.in", "shop.results", "shop.journal"} <= run.world.kafka.topics.keys()
    assert run.command("deploy", "--yes").startswith("nothing to do")


def test_a_stopped_job_is_started_and_a_running_one_is_left_alone(simulate):
    owner = Owner(simulate)
    assert_settled(owner)
    owner.command("stop")
    assert deploy(owner)["plan"]["steps"] == ["start"]
    assert_settled(owner)
    assert deploy(owner, "--parallelism", 2)["plan"]["changes"] == {"aggregate": ["parallelism: 1 → 2"]}
    assert owner.close_february() == (30, 20)


@cases_in_ci(2)
@MODES
@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_change_restates_the_unbilled_month_and_leaves_the_closed_one(simulate, ids, is_stopped):
    owner = Owner(simulate, ids)
    owner.send(7, at="2025-01-31", env="eu")
    if is_stopped:
        owner.command("stop")
    owner.edit(*WITH_EU)
    done = deploy(owner, "--reason", "Europe counts")
    assert done["plan"]["steps"] == ["start" if is_stopped else "upgrade", "recount"]
    assert {window["from"] for window in done["plan"]["windows"]} == {"2025-02-01T00:00:00Z"}
    assert owner.ask("journal")[-1]["reason"] == "Europe counts"
    assert_settled(owner)
    assert owner.close_february() == (430, 400)
    assert amounts(owner) == [3, 430]
    assert_settled(owner)
    assert "books balance" in owner.command("audit", "--view")


def test_a_dry_run_says_how_the_numbers_move_and_changes_nothing(simulate):
    owner = Owner(simulate)
    owner.edit(*WITH_EU)
    before = owner.kinds(), [job.id for job in owner.cluster.running]
    said = owner.command("deploy", "--dry-run")
    for text in ("source.where: ", "upgrade shop.aggregate", "restate monthly from 2025-02-01", "amount +400"):
        assert text in said, said
    assert "deploy` first" not in said
    assert (owner.kinds(), [job.id for job in owner.cluster.running]) == before


def test_a_new_aggregate_gets_this_month_and_the_last_also_without_a_closed_period(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    owner.send(10)
    owner.skip_to("2025-02-10")
    owner.run.file.write_text(owner.run.file.read_text() + TOTALS)
    [window] = deploy(owner)["plan"]["windows"]
    assert (window["aggregate"], window["from"]) == ("totals", "2025-01-01T00:00:00Z")
    owner.send(20)
    owner.skip_to("2025-03-03")
    assert_settled(owner)
    assert amounts(owner, "totals") == [1, 30]


def test_what_a_killed_deploy_has_left_is_still_due_in_the_next_month(simulate):
    owner = Owner(simulate, has_past=False)
    owner.skip_to("2025-02-03")
    owner.send(400, env="eu")
    owner.upgrade(*WITH_EU)
    owner.skip_to("2025-03-03")
    assert deploy(owner)["plan"]["steps"] == ["recount"]
    assert amounts(owner) == [400]
    assert_settled(owner)


def test_a_corrected_function_prices_the_open_month(simulate, tmp_path):
    (tmp_path / "prices.py").write_text(PRICES)
    owner = Owner(simulate, f'{INLINE}\ndecode = "prices:read"')
    (tmp_path / "prices.py").write_text(PRICES.replace("* 5", "* 60"))
    forget_modules(tmp_path)
    assert deploy(owner)["plan"]["windows"][0]["rules"] == ["code"]
    assert_settled(owner)
    assert owner.close_february() == (1_800, 1_200)
    assert amounts(owner) == [15, 1_800]


@cases_in_ci(1)
@MODES
def test_only_rejects_that_the_new_rules_accept_cause_a_replay(simulate, ids):
    owner = Owner(simulate, ids, has_past=False)
    check = 'horizon = "3 d"\ncheck = [{ field = "amount", max = 100 }]'
    owner.skip_to("2025-02-03")
    owner.edit('horizon = "3 d"', check)
    deploy(owner)
    owner.send(1)
    owner.send(500)
    owner.send(9_000)
    assert_settled(owner)
    owner.edit("max = 100", "max = 1000")
    done = deploy(owner)
    assert (done["plan"]["steps"], [*done["plan"]["rejects"].values()]) == (["upgrade", "replay"], [1])
    assert owner.ask("rejects count")["open"] == 1
    assert_settled(owner)
    owner.command("rejects dismiss", "--note", "a test event", "--yes")
    assert owner.close_february() == (501, 500)


def test_a_replay_does_not_list_the_rejects_of_other_reasons(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send("7")
    owner.send(None)
    owner.edit("[source]", "[source]\nlenient = true")
    said = owner.command("deploy", "--yes")
    assert "1 replayed" in said
    assert "left out" not in said


def test_from_now_restates_nothing_also_in_later_deploys(simulate):
    owner = Owner(simulate)
    owner.edit(*WITH_EU)
    assert deploy(owner, "--from", "now")["plan"]["steps"] == ["upgrade"]
    assert_settled(owner)
    owner.send(5, env="eu")
    owner.run.file.write_text(owner.run.file.read_text() + TOTALS)
    assert [window["aggregate"] for window in deploy(owner)["plan"]["windows"]] == ["totals"]
    owner.skip_to("2025-03-03")
    assert (amounts(owner), amounts(owner, "totals")) == ([3, 35], [435])
    closed = owner.ask("close", *FEBRUARY, "--name", "feb")
    assert (closed["accepted"], closed["totals"]["monthly"]["sum"]) == ([], {"amount": 35})


def test_an_earlier_from_gives_a_closed_period_adjustments(simulate):
    owner = Owner(simulate)
    owner.send(7, at="2025-01-31", env="eu")
    owner.edit(*WITH_EU)
    deploy(owner, "--from", "2025-01-01")
    owner.command("view", "--once")
    [row] = owner.ask("query", "monthly", "--period", "jan", "--adjustments")["rows"]
    assert row["sum"]["amount"] == 7
    assert not deploy(owner, "--from", "2025-01-01")["changed"]


@cases_in_ci(1)
@MODES
def test_a_new_key_is_rebuilt_and_no_command_needs_an_edit(simulate, ids):
    owner = Owner(simulate, ids)
    client = surecount.Client(owner.run.file, directory=owner.run.stack.directory)
    assert client.status().is_running
    owner.edit(*BY_ENV)
    text = owner.run.file.read_text()
    assert "as generation 2" in owner.command("deploy", "--dry-run")
    done = deploy(owner)
    assert (done["plan"]["steps"], done["generation"]) == (["rebuild"], 2)
    assert owner.run.file.read_text() == text
    assert_settled(owner)
    assert client.status().is_running and "shop.aggregate" not in running(owner)
    owner.command("stop")
    owner.command("start")
    owner.void(owner.send(9_000))
    assert owner.close_february() == (30, 20)
    assert [(row["key"]["env"], row["sum"]["amount"]) for row in owner.rows("daily")] == [("live", 3), ("live", 30)]
    assert "generation" not in owner.failed_checks()
    assert "generation" not in owner.command("audit", "--view")


def test_other_windows_and_another_mode_are_rebuilt(simulate):
    owner = Owner(simulate, INGEST)
    owner.edit('window = "1 d"', 'window = "1 h"')
    assert deploy(owner)["generation"] == 2
    owner.edit(INGEST, INLINE)
    assert deploy(owner)["generation"] == 3
    assert running(owner) == ["shop.g3.aggregate"]
    assert_settled(owner)
    assert owner.close_february() == (30, 20)


def test_a_rebuild_changes_a_closed_period_only_if_somebody_asks(simulate):
    owner = Owner(simulate)
    owner.send(7, at="2025-01-31", env="eu")
    owner.edit(*WITH_EU)
    owner.edit(*BY_ENV)
    assert "deploy PIPELINE --from 2025-01-01" in owner.refusal("deploy", "--yes")
    assert "rebuild" not in owner.kinds()
    assert deploy(owner, "--from", "2025-01-01")["generation"] == 2
    assert amounts(owner) == [10]


def test_a_generation_that_was_begun_by_other_rules_is_passed_over(simulate):
    owner = Owner(simulate)
    owner.edit(*BY_ENV)
    assert owner.run.attempt("deploy", "--yes", kill_after_ms=8_000).killed
    assert running(owner) == ["shop.aggregate", "shop.g2.aggregate"]
    owner.edit('"customer", "env"', '"customer", "id"')
    assert deploy(owner)["generation"] == 3
    assert running(owner) == ["shop.g3.aggregate"]


def test_a_stated_generation_is_never_passed(simulate):
    owner = Owner(simulate)
    owner.set_generation(1)
    owner.edit(*BY_ENV)
    assert "raise it to 2" in owner.refusal("deploy", "--yes")
    owner.set_generation(2)
    assert deploy(owner)["plan"]["steps"] == ["rebuild"]
    assert_settled(owner)
    owner.set_generation(1)
    assert "`generation = 2`" in owner.refusal("deploy", "--yes")


@cases_in_ci(1)
@pytest.mark.parametrize("change", [WITH_EU, BY_ENV], ids=["upgrade", "rebuild"])
def test_a_deploy_with_ingest_can_be_killed_again_and_again(simulate, change):
    owner = Owner(simulate, INGEST)
    owner.edit(*change)
    assert kill_again_and_again(owner.run.attempt) > 3
    assert_settled(owner)
    assert len(running(owner)) == 2
    assert owner.close_february() == ((430, 400) if change == WITH_EU else (30, 20))


def test_a_job_that_keeps_failing_continues_from_its_last_checkpoint(simulate, monkeypatch):
    owner, read = Owner(simulate), Job._read

    def fail_unless_lenient(job, *, everything):
        if not job.graph.pipeline.source.lenient:
            raise JobFailureError("it cannot read")
        return read(job, everything=everything)

    owner.world.sleep(20)
    monkeypatch.setattr(Job, "_read", fail_unless_lenient)
    owner.world.sleep(1)
    owner.edit("[source]", "[source]\nlenient = true")
    assert "it keeps failing, so it is cancelled" in owner.command("deploy", "--yes")
    owner.send("5")
    assert owner.close_february() == (35, 20)


def test_a_program_deploys(simulate):
    owner = Owner(simulate)
    owner.edit(*WITH_EU)
    client = surecount.Client(owner.run.file, directory=owner.run.stack.directory)
    assert not client.deploy(dry_run=True).changed
    assert json.loads(json.dumps(client.deploy().to_dict(), default=str))["plan"]["steps"] == ["upgrade", "recount"]
    assert not client.deploy().changed


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [((), "no terminal to ask"), (("--yes", "--from", "soon"), "not a time"), (("-y", "--parallelism", 9_999), "more")],
)
def test_wrong_usage_changes_nothing(simulate, arguments, problem):
    run = simulate(PIPELINE)
    assert problem in run.command("deploy", *arguments, expect=2)
    assert not run.cluster.running


@pytest.mark.parametrize("uid_prefix", ["", "own."], ids=["application", "own job"])
def test_beside_a_launcher_it_does_the_steps_after_the_upgrade(simulate, uid_prefix):
    run = simulate(PIPELINE)
    launcher = Launcher(run, uid_prefix=uid_prefix)
    launcher.deploy()
    run.produce(
        "shop.in", json.dumps({"id": "e", "ts": run.world.now_ms, "customer": "ada", "env": "eu", "amount": 400})
    )
    assert run.cluster.settle()
    assert run.command("deploy", "--yes").startswith("nothing to do")
    run.file.write_text(run.file.read_text().replace(*WITH_EU))
    assert "no command can upgrade" in run.command("deploy", "--yes", expect=1)
    launcher.deploy(launcher.suspend())
    assert "amount +400" in run.command("deploy", "--yes")
    assert run.command("deploy", "--yes").startswith("nothing to do")


@cases_in_ci(1)
@pytest.mark.parametrize("change", [('name = "daily"', 'name = "days"'), BY_ENV], ids=["upgrade", "rebuild"])
def test_an_audit_with_the_earlier_file_follows_a_deploy(simulate, change):
    owner = Owner(simulate)
    earlier = owner.run.file.with_name("earlier.toml")
    earlier.write_text(owner.run.file.read_text())
    owner.edit(*WITH_EU)
    owner.edit(*change)
    deploy(owner)
    owner.skip_to("2025-03-03")
    audit = commands.run(owner.world, owner.cluster, "audit", earlier.name, "--follow", "--json", kill_after_ms=90_000)
    assert audit.killed, audit.err
    progress = [json.loads(line) for line in audit.out.splitlines()]
    assert progress and not any(line["new_differences"] for line in progress)
