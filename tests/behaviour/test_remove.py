"""`remove` deletes all that is a pipeline's own and nothing else, and the next pipeline of its name bills right."""

import fcntl
import json
import sqlite3
from contextlib import ExitStack, closing
from itertools import count

import pytest
from confluent_kafka import TopicPartition

from surecount.answers.view.stores import Filling, members
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka import consumer_groups
from surecount.cluster.kafka.rights import needed
from surecount.history.evidence.input import cut_start
from surecount.operate.keeper.lease import Lease
from tests.behaviour.test_moves import LENIENT, deploy, january, team
from tests.simulation import commands
from tests.simulation.kafka import admin
from tests.simulation.kafka.broker import Broker
from tests.simulation.launcher import Launcher
from tests.simulation.meter import JANUARY, PIPELINE
from tests.simulation.owner import INGEST, INLINE, MODES, NO_IDS, Owner
from tests.simulation.pipelines import simulated
from tests.support.examples import cases_in_ci

BOOKS = {"shop.in", "shop.journal", "shop.periods"}
PUBLISHED = 'name = "daily"', 'name = "daily"\npublish = "totals"'


def remove(owner, *arguments):
    return owner.ask("remove", "--yes", *arguments)


def topics(owner):
    return {*owner.world.kafka.topics}


def groups(owner):
    return {name for name, group in owner.world.kafka.groups.items() if group.offsets}


def files(owner):
    stack = owner.run.stack
    notes_in_folder = stack.directory / "surecount-served"
    folders = (stack.savepoints_dir, stack.checkpoints_dir, stack.directory / "audit", notes_in_folder)
    return {path for folder in folders for path in folder.rglob("*") if path.is_file()} | {
        *owner.world.folder.glob("*.db*")
    }


def refused_removal(owner, *arguments, expect=1):
    before = topics(owner), owner.cluster.running
    said = " ".join(owner.command("remove", "--yes", *arguments, expect=expect).split())
    assert (topics(owner), owner.cluster.running) == before
    return said


def other_pipeline(owner, name, *changes):
    """Deploy another pipeline, and return a function that runs its commands."""
    text = f'name = "{name}"\n[kafka]\nbootstrap_servers = "{owner.cluster.bootstrap_servers}"\n'
    text += PIPELINE.replace("NAME", name).replace("shop.db", f"{name}.db")
    for old, new in changes:
        text = text.replace(old, new)
    (owner.world.folder / f"{name}.toml").write_text(text)

    def run(command, *arguments):
        done = commands.run(owner.world, owner.cluster, command, f"{name}.toml", *arguments)
        assert done.code == 0, done.out + done.err

    run("deploy", "--yes")
    return run


def move_to_new_topic(owner):
    owner.edit('["shop.in"]', '["shop.new"]')
    owner.world.kafka.create_topic("shop.new", 1, {"retention.ms": "-1"})

    def send(amount, at="", **fields):
        event = {"id": f"of {amount}", "ts": at or owner.world.now_ms, "customer": "ada", "env": "live"}
        owner.run.produce("shop.new", json.dumps(event | {"amount": amount} | fields))
        owner.cluster.settle()

    owner.send = send


def test_all_generations_and_services_leave_only_the_raw_topic(simulate):
    owner = Owner(simulate, INGEST)
    owner.edit(*PUBLISHED)
    owner.command("view", "--once")
    owner.run.follow()
    owner.command("savepoint")
    owner.edit('"totals"\nkey = ["customer"]', '"totals"\nkey = ["customer", "env"]')
    owner.edit('deduplicate = "ingest"', 'deduplicate = "inline"')
    deploy(owner)
    owner.command("view", "--once")
    owner.edit('publish = "totals"', "")
    (owner.world.folder / "more.jsonl").write_text('{"id":"f","ts":1738584000000,"customer":"a","amount":1}\n')
    owner.command("send", "more.jsonl")
    assert {"totals", "shop.clean", "shop.g2.dropped", "shop.sent-files"} < topics(owner)

    planned = owner.run.attempt("remove", "--all", "--dry-run")
    assert (planned.code, planned.writes) == (0, 0)
    assert "1 statement of closed periods will be lost" in planned.out
    assert "no terminal to ask" in owner.command("remove", expect=2)

    remove(owner)
    assert topics(owner) == BOOKS | {"shop.sent-files"}
    assert all(name.startswith("surecount.shop.send.") for name in groups(owner))
    assert (owner.cluster.running, files(owner)) == ([], set())
    assert owner.command("remove", "--yes").startswith("nothing to do")

    remove(owner, "--all")
    assert (topics(owner), groups(owner), owner.world.kafka.transactions.open()) == ({"shop.in"}, set(), [])


@cases_in_ci(1)
@MODES
def test_after_all_the_name_starts_from_nothing(simulate, ids):
    owner = Owner(simulate, ids)
    assert "no void" in remove(owner, "--all")["plan"]["warnings"][1]
    assert deploy(owner)["plan"]["steps"] == ["submit"]
    assert owner.close_february() == (9_030, 9_000)


@cases_in_ci(2)
@MODES
def test_a_new_pipeline_on_the_same_records_continues_the_books(simulate, ids):
    owner = Owner(simulate, ids)
    owner.send("500")
    owner.command("rejects dismiss", "--reason", "mistyped_field", "--note", "a test", "--yes")
    statement = owner.statement()
    remove(owner)
    assert owner.statement() == statement
    assert "`surecount deploy PIPELINE` continues" in owner.refusal("submit", "--accept", "topic_made_anew")
    assert deploy(owner)["generation"] == 2
    assert owner.statement() == statement
    assert owner.close_february() == (30, 20)
    assert owner.ask("query", "monthly", "--period", "jan", "--adjustments")["rows"] == []


def test_without_ids_a_replayed_reject_counts_once_in_the_next_pipeline(simulate):
    owner = team(simulate, NO_IDS)
    owner.send("20")
    owner.edit(*LENIENT)
    deploy(owner)
    remove(owner)
    deploy(owner)
    assert january(owner) == 20


def test_a_new_pipeline_on_other_records_begins_new_books_and_the_old_statements_stay(simulate):
    owner = Owner(simulate)
    owner.rebuild()
    owner.edit("generation = 2\n", "")
    statement = owner.statement()
    (owner.world.folder / "old.jsonl").write_bytes(statement)
    remove(owner)
    move_to_new_topic(owner)
    owner.send(7, 1_736_000_000_000, id="e1")  # in January, and with the id of an old void
    assert "begin new books" in owner.command("deploy", "--dry-run")
    assert owner.kinds()
    assert deploy(owner)["generation"] == 1
    assert "choose one of jan@1" in owner.command("periods export", "jan", expect=2)
    owner.send(50)
    assert owner.close()["totals"]["monthly"]["sum"] == {"amount": 7}
    assert owner.close_february() == (50, 50)
    assert [period["name"] for period in owner.ask("periods list")] == ["jan@1", "jan", "feb"]
    assert owner.run.attempt("periods export", "jan@1").out.encode() == statement
    assert owner.ask("periods verify", "old.jsonl")["valid"] and owner.ask("periods verify")["valid"]
    assert "books 1 end here" in owner.command("journal")
    assert owner.failed_checks() == set()


@pytest.mark.parametrize("has_entries", [False, True])
def test_what_the_first_run_lacked_is_noted_again_for_the_next_pipeline(simulate, has_entries):
    owner = team(simulate)
    if has_entries:
        owner.void(owner.send(9_000))
    remove(owner)
    move_to_new_topic(owner)
    owner.send(1)
    owner.send(20)
    owner.run.delete_before("shop.new", 1)
    deploy(owner)
    owner.skip_to("2025-02-03")
    assert "before the first run" in owner.refusal("close", *JANUARY, "--name", "jan")
    assert b"start" in [record.key() for record in owner.world.kafka.records("shop.periods")]


def test_a_pipeline_without_entries_leaves_no_note_beside_ended_books(simulate):
    owner = team(simulate)
    owner.void(owner.send(9_000))
    remove(owner)
    move_to_new_topic(owner)
    for offset in (1, 3):
        owner.send(offset)
        owner.send(offset + 1)
        owner.run.delete_before("shop.new", offset)
        deploy(owner)
        assert cut_start.noted(owner.run.pipeline).where.startswith(f"offset {offset} ")
        remove(owner)


def test_other_pipelines_keep_all_that_they_use(simulate):
    owner = team(simulate)
    before = topics(owner), groups(owner), files(owner)
    shop2 = other_pipeline(owner, "shop2", ("shop2.in", "shop.in"))
    other_pipeline(owner, "junk", ("junk.in", "shop.rejects"))
    for name in ("shop.eu", "shop.eu.results", "shop.g2.eu", "payments"):
        owner.world.kafka.create_topic(name)
    consumer_groups.commit(owner.kafka, "shop.publish.payments", {("payments", 0): 0})
    consumer_groups.commit(owner.kafka, "shop.billing", {("shop.in", 0): 1})
    consumer_groups.commit(owner.kafka, "surecount.far.aggregate", {("shop.corrections", 0): 0})
    shop2("stop")
    shop2("view", "--once")
    of_others = [
        now - earlier for now, earlier in zip((topics(owner), groups(owner), files(owner)), before, strict=True)
    ]
    # Typos that no job has run.
    owner.edit("[topics]", '[topics]\nresults = "payments"\ndropped = "shop2.dropped"\nreplay = "shop.eu"')
    owner.edit("shop.db", "shop2.db")

    kept = {item["name"]: item["why"] for item in remove(owner, "--all")["plan"]["kept"]}
    assert kept["shop.rejects"] == "the pipeline junk uses it"
    assert topics(owner) == of_others[0] | {"shop.in", "shop.rejects", "shop.corrections"}
    assert groups(owner) == of_others[1] - {"shop.publish.payments"}
    assert [job.graph.name for job in owner.cluster.running] == ["junk.aggregate"]
    assert {path for path in of_others[2] if "checkpoints" not in path.parts} <= files(owner)
    shop2("start")
    shop2("audit", "--view")


def test_a_retired_raw_topic_and_the_users_tables_stay_and_a_named_output_goes(simulate):
    owner = team(simulate)
    owner.edit("[topics]", '[topics]\nresults = "usage"')
    owner.edit('["shop.in"]', '["shop.in", "shop.running"]')
    owner.world.kafka.create_topic("shop.running", 1, {"retention.ms": "-1"})
    owner.rebuild()
    owner.edit(', "shop.running"', "")
    deploy(owner)
    owner.command("view", "--once")
    owner.edit('results = "usage"', "")
    with closing(sqlite3.connect(owner.world.folder / "shop.db")) as database:
        database.execute("CREATE TABLE prices (cents)")
        remove(owner, "--all")
        assert database.execute("SELECT name FROM sqlite_master").fetchall() == [("prices",)]
    assert topics(owner) == {"shop.in", "shop.running"}


def test_a_relay_loses_its_group_on_the_other_cluster_and_nothing_else(simulate):
    """The simulation runs no relay, so its traces are made by hand."""
    owner = team(simulate, INGEST)
    west = owner.world.clusters["west:9092"] = Broker(owner.world)
    owner.edit('topics = ["shop.in"]\n', "")
    owner.edit("[view]", '[[source.pathway]]\nname = "west"\nbootstrap_servers = "west:9092"\ntopics = ["raw"]\n[view]')
    owner.world.kafka.create_topic("shop.pathway.west")
    for name in ("raw", "shop.results"):
        west.create_topic(name)
    for name in ("surecount.shop.relay.west", "surecount.shop.aggregate"):
        west.groups[name].commit([TopicPartition("raw", 0, 0)], None)
    remove(owner, "--all")
    assert (topics(owner), west.topics.keys()) == ({"shop.in"}, {"raw", "shop.results"})
    assert [name for name, group in west.groups.items() if group.offsets] == ["surecount.shop.aggregate"]


def test_running_services_are_a_refusal_and_ended_ones_are_not(simulate, monkeypatch):
    owner = team(simulate)
    monkeypatch.chdir(owner.world.folder)
    with Filling(owner.run.pipeline, members(owner.run.pipeline), print):
        owner.world.sleep(15)
        assert "a view still runs" in refused_removal(owner)

    lease = Lease(Folder(owner.run.stack.directory.as_uri()).folder("surecount-serve").folder("shop"))
    lease.take(print)
    with lease.renewed():
        assert "`surecount serve --with-job` still runs" in refused_removal(owner)

    (audit := owner.run.stack.directory / "audit").mkdir()
    with (audit / "shop.lock").open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "audit --follow" in refused_removal(owner)
    remove(owner)
    assert (topics(owner), groups(owner), files(owner)) == ({"shop.in"}, set(), set())


@pytest.mark.parametrize("uid_prefix", ["", "own."], ids=["application", "own job"])
def test_the_job_of_another_launcher_is_left_to_it(simulate, uid_prefix):
    owner = team(simulate)
    remove(owner)
    owner.command("topics", "--apply")
    launcher = Launcher(owner.run, uid_prefix=uid_prefix)
    launcher.deploy()
    assert ("your own job" if uid_prefix else "FlinkDeployment") in refused_removal(owner)
    launcher.hide()
    assert "on another Flink cluster" in refused_removal(owner)
    launcher.delete()
    remove(owner, "--all")
    assert topics(owner) == {"shop.in"}
    assert bool(files(owner)) == bool(uid_prefix)


def test_the_file_for_another_kafka_is_refused(simulate):
    owner = team(simulate)
    staging = owner.world.clusters["staging:9092"] = Broker(owner.world)
    staging.create_topic("shop.in")
    staging.create_topic("shop.results")
    owner.edit(owner.cluster.bootstrap_servers, "staging:9092")
    assert "is another one" in refused_removal(owner)
    assert "shop.results" in staging.topics


def test_a_missing_right_is_refused_before_anything_changes_and_acls_has_all(simulate, monkeypatch):
    owner = Owner(simulate)
    with monkeypatch.context() as patch:
        patch.setattr(admin, "_TOPIC_OPERATIONS", "READ WRITE DESCRIBE")
        assert "--role remover" in refused_removal(owner, expect=2)
    assert "Delete" not in owner.command("acls")
    assert "--operation Delete --topic shop.results" in owner.command("acls", "--role", "remover")
    rights = [one.right for one in needed(owner.run.pipeline, ["remover"]) if "Delete" in one.right.operations]
    plan = remove(owner, "--all")["plan"]
    assert {*plan["topics"]} <= {right.name for right in rights if right.kind == "topic"} - {"shop.in"}
    assert all(name.startswith(tuple(right.name for right in rights if right.prefixed)) for name in plan["groups"])


def test_a_lost_or_damaged_ledger_keeps_nothing_from_being_removed(simulate):
    owner = team(simulate)
    owner.rebuild()
    owner.edit("generation = 2\n", "")
    for file in owner.run.stack.savepoints_dir.glob("surecount-ledger/*/*-run-*"):
        file.write_text("{")
    remove(owner, "--all")
    assert (topics(owner), groups(owner), files(owner)) == ({"shop.in"}, set(), set())
    deploy(owner)
    owner.lose_state()
    remove(owner)
    deploy(owner)


def test_it_can_be_killed_again_and_again(simulate):
    owner = Owner(simulate, INGEST)
    owner.command("view", "--once")
    for kills in count():
        done = owner.run.attempt("remove", "--yes", kill_at=1 + kills // 4)
        if not done.killed:
            break
    assert done.code == 0 and kills > 5, done.err
    assert (topics(owner), groups(owner), files(owner)) == (BOOKS, set(), set())
    deploy(owner)
    assert owner.close_february() == (30, 20)


@pytest.mark.release
@pytest.mark.parametrize("arguments", [(), ("--all",)], ids=["kept", "all"])
def test_after_a_kill_at_each_write_a_deploy_refuses_or_bills_right_and_a_removal_continues(tmp_path, arguments):
    bill = 9_001 if arguments else 1
    for write in count(1):
        (folder := tmp_path / str(write)).mkdir()
        with ExitStack() as stack:
            owner = team(lambda toml: stack.enter_context(simulated(folder, toml)), INLINE)
            owner.send(1)
            owner.void(owner.send(9_000))
            owner.command("view", "--once")
            if not owner.run.attempt("remove", "--yes", *arguments, kill_at=write).killed:
                break
            if write % 2 and owner.run.attempt("deploy", "--yes").code == 0:
                owner.skip_to("2025-02-03")
                closed = owner.run.attempt("close", *JANUARY, "--name", "jan", "--json", "--dry-run")
                assert closed.code or closed.json()["totals"]["monthly"]["sum"]["amount"] in (1, bill), write
            remove(owner, *arguments)
            assert (topics(owner), files(owner)) == ({"shop.in"} if arguments else BOOKS, set()), write
            deploy(owner)
            assert january(owner) == bill, write
    assert write > 12
