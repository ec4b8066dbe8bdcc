"""A file is a wish until a job runs it. Services follow the ledger, and say when the file differs."""

import json
import re
import sys
from functools import partial

import pytest

from surecount.answers.view import explaining, queries
from surecount.cli import page_health, view
from surecount.errors import SurecountError
from surecount.history.generations import runs_of
from surecount.operate.doctor import gather
from surecount.operate.lifecycle.file_changes import file_facts
from surecount.operate.lifecycle.what_runs import WhatRuns, notes_in
from tests.behaviour.test_moves import deploy, team
from tests.behaviour.test_publish import TOPIC, Publishing
from tests.simulation import commands
from tests.simulation.histories import wishes
from tests.simulation.histories.plan import Plan, Step
from tests.simulation.histories.rules import Rules
from tests.simulation.histories.running import simulate as simulate_history
from tests.simulation.owner import INLINE
from tests.simulation.pipelines import forget_modules
from tests.support.examples import cases_in_ci

WITH_ENV = 'key = ["customer"]', 'key = ["customer", "env"]'
ADDED = '[[aggregate]]\nname = "all"\nkey = []\nwindow = "1 d"\nrunning = "10 s"\npublish = "shop.all"\n'
PRICES = """
import json

def read(value):
    event = json.loads(value)
    return event | {"amount": event["amount"] * 2}
"""


def what_runs(owner):
    return WhatRuns(owner.run.file, owner.run.flink, notes_in(owner.run.stack.directory))


def run_for_a_while(owner, command, *arguments):
    line = (command, owner.run.file.name, *arguments)
    done = commands.run(owner.world, owner.cluster, *line, kill_after_ms=90_000)
    assert done.killed, done.err
    return done


@cases_in_ci(3)
@pytest.mark.parametrize("name", [*wishes.CHANGES, *wishes.TYPOS])
def test_no_file_changes_an_answer_or_a_published_row(name, monkeypatch):
    for kind in ("CHANGES", "TYPOS"):
        monkeypatch.setattr(wishes, kind, {one: edit for one, edit in getattr(wishes, kind).items() if one == name})
    steps = (Step("days", 1, days=40), Step("wish", 2), Step("days", 3, days=1), Step("query"))
    outcome = simulate_history(Plan(1, Rules(is_inline=True, has_running=True, publishes=True), steps))
    assert not outcome.fault, outcome


def test_a_view_that_has_never_run_takes_the_rules_of_the_job(simulate):
    owner = Publishing(simulate)
    owner.send(7)
    owner.wait()
    owner.edit(*WITH_ENV)
    owner.command("view", "--once")
    done = owner.run.attempt("query", "daily", "--open", "--json")
    assert [(row["key"], row["sum"]) for row in done.json()["rows"]] == [({"customer": "ada"}, {"amount": 7})]
    assert "by the rules that run" in done.err
    owner.edit(*reversed(WITH_ENV))
    assert owner.amounts() == {1: 7}


@pytest.mark.parametrize("settings", ["", 'running = "10 s"\n'])
def test_without_a_ledger_another_key_gets_an_error_and_no_empty_answer(simulate, monkeypatch, settings):
    owner = Publishing(simulate, settings)
    owner.send(7)
    owner.skip_to("2025-01-02")
    owner.expect({1: 7})
    owner.edit(*WITH_ENV)
    with monkeypatch.context() as patch:
        for module in ("cli.view", "operate.lifecycle.query_notes"):
            patch.setattr(f"surecount.{module}.cluster_if_any", lambda *_: None)
        assert owner.run.attempt("view", "--once").code
        assert "only by another key" in owner.run.attempt("query", "daily").err
    owner.edit(*reversed(WITH_ENV))
    assert owner.amounts() == {1: 7}


def test_a_service_keeps_the_rules_of_the_job_while_flink_is_down(simulate, monkeypatch):
    def refuse(*_):
        raise SurecountError("Flink does not answer")

    owner = team(simulate)
    running = what_runs(owner).present()
    owner.edit(*WITH_ENV)
    monkeypatch.setattr("surecount.operate.lifecycle.what_runs.runs_of", refuse)
    assert what_runs(owner).present().spec() == running.spec()


def test_a_broken_file_ends_only_a_service_that_has_never_run(simulate):
    owner = Publishing(simulate)
    owner.edit("[view]", '[view]\nkeep = "90 d"')
    owner.edit("[kafka]", '[kafka]\nproperties = { "client.rack" = "a-secret" }')
    owner.edit("[source]", "[source")
    assert owner.run.attempt("view", "--once").code == 2
    owner.edit("[source", "[source]")
    running = what_runs(owner).present()
    owner.edit("[source]", "[source")
    again = what_runs(owner).present()
    assert (again.view, again.published) == (running.view, {"daily": TOPIC})
    assert "the last valid version is used" in owner.run.attempt("view", "--once").err
    [note] = owner.run.stack.directory.glob("surecount-served/*")
    assert "a-secret" not in note.read_text()


def test_a_service_forgets_the_keep_and_the_publish_that_have_left_the_file(simulate):
    owner = Publishing(simulate)
    owner.edit(f'publish = "{TOPIC}"', f'publish = "{TOPIC}"\nkeep = "30 d"')
    assert what_runs(owner).present().published == {"daily": TOPIC}
    owner.edit(f'publish = "{TOPIC}"\nkeep = "30 d"', "")
    assert {(one.keep, one.publish) for one in what_runs(owner).present().aggregate} == {(None, None)}


def test_a_running_view_follows_a_deploy_and_not_the_edit_before_it(simulate):
    owner = Publishing(simulate, "")
    followed = what_runs(owner)
    versions = view.each_version(followed, owner.run.stack.directory, None)
    assert next(versions).published == {"daily": TOPIC}
    owner.run.file.write_text(owner.run.file.read_text() + ADDED)
    assert not followed.has_changed()
    deploy(owner)
    assert followed.has_changed()
    assert next(versions).published == {"daily": TOPIC, "all": "shop.all"}
    assert not followed.has_changed()


def test_a_refused_file_fails_the_doctor_and_the_page_names_the_version_that_counts(simulate):
    owner = team(simulate)
    assert not owner.failed_checks()
    owner.edit('["amount"]', '["amount", "absent"]')
    owner.refusal("deploy", "--yes")
    assert "deployed" in owner.failed_checks()
    facts = gather(
        what_runs(owner).present(), owner.run.flink, {}, costly=False, ask_file=partial(file_facts, owner.run.file)
    )
    [check] = [check for check in page_health.summary(facts)["checks"] if check["id"] == "deployed"]
    assert re.match(r"shop.toml is not deployed, and the version of run 1, from 2025.*absent", check["told"])


def test_what_the_file_gives_to_services_is_no_difference(simulate):
    owner = Publishing(simulate)
    owner.edit(f'publish = "{TOPIC}"', 'keep = "30 d"')
    owner.edit("127.0.0.1", "localhost")
    runs = {"aggregate": runs_of("shop", 1, owner.run.flink)}
    assert not file_facts(owner.run.file, runs).changes


@pytest.mark.parametrize(
    "code", [PRICES, PRICES.replace("* 2", "* 50"), "def read(value:"], ids=["same", "new", "typo"]
)
def test_services_count_by_the_code_that_runs(simulate, tmp_path, monkeypatch, code):
    (tmp_path / "prices.py").write_text(PRICES)
    owner = team(simulate, f'{INLINE}\ndecode = "prices:read"')
    owner.send(100)
    owner.skip_to("2025-01-12")
    (tmp_path / "prices.py").write_text(code)
    forget_modules(tmp_path)

    progress = [*map(json.loads, run_for_a_while(owner, "audit", "--follow", "--json").out.splitlines())]
    assert progress[-1]["windows_judged"] and not any(line["new_differences"] for line in progress)
    assert ('check="deployed",pipeline="shop"} 2' in owner.command("monitor", "--once")) == (code != PRICES)

    forget_modules(tmp_path)
    monkeypatch.setattr("sys.path", [entry for entry in sys.path if entry != str(tmp_path)])
    pipeline = what_runs(owner).present()
    asked = queries.parse(pipeline, "daily", key=["customer=ada"], since="2025-01-10", until="2025-01-11")
    answer = explaining.explained(pipeline, asked, ["customer=ada"], partial(view._history, pipeline, owner.run.flink))
    assert [record["fields"] for record in answer["records"]] == [{"amount": 200}]
