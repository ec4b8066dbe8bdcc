"""A reader of an outbox is told each change once, and no change that is none."""

import csv
import io
import json
import shutil
from collections import Counter
from contextlib import closing
from decimal import Decimal

import pytest

from surecount import Client, SurecountError
from surecount.answers.outbox import comparison, told
from tests.simulation import commands
from tests.simulation.histories.rules import DAY, HOUR
from tests.simulation.losses import mirror
from tests.simulation.meter import JANUARY
from tests.simulation.owner import TRUTH, Owner
from tests.support.examples import full_suite_only

pytestmark = full_suite_only

TOPIC = "shop.outboxes"
DAILY = 'window = "1 d"\n'
RUNNING = 'running = "10 s"\n'
READER = ("daily", "--reader", "billing")


class Billed(Owner):
    """Its days go to a receiver, which keeps each item that it has ``accepted`` by its id."""

    def __init__(self, simulate, settings=RUNNING, edit=lambda toml: toml):
        super().__init__(lambda toml: simulate(edit(toml.replace(DAILY, DAILY + settings))), has_past=False)
        self.accepted = {}

    def view(self, *options):
        self.world.advance(30_000)
        assert self.cluster.settle()
        self.command("view", *(options or ["--once"]))

    def take(self, *options):
        return self.ask("outbox take", *READER, *options)

    def accept(self, item):
        assert self.accepted.setdefault(item["id"], item) == item

    def pass_on(self, *options):
        """Fill the view, and pass a batch on. Returns the differences of ada's amounts, by the day of the month."""
        self.view()
        batch = self.take(*options)
        for item in batch["items"]:
            self.accept(item)
        if batch["batch"]:
            self.command("outbox ack", *READER, batch["batch"])
        return amounts(batch["items"])

    def refused(self, *options, code=1):
        before = len([*self.world.kafka.records(TOPIC)]) if TOPIC in self.world.kafka.topics else 0
        message = " ".join(self.command("outbox take", *(options or READER), expect=code).split())
        assert before == (len([*self.world.kafka.records(TOPIC)]) if TOPIC in self.world.kafka.topics else 0)
        return message

    def items(self):
        return Client(self.run.file, directory=self.run.stack.directory).outbox("daily", reader="billing")

    def lose_database(self, pattern="shop.db*"):
        for file in self.world.folder.glob(pattern):
            file.unlink()

    def check(self):
        [row] = [row for row in self.run.attempt("doctor", "--json").json() if row["id"] == "outboxes"]
        return row["state"], row["findings"][0]["seen"]


def amounts(items):
    by_day = Counter()
    for item in items:
        if item["key"]["customer"] == "ada":
            by_day[int(item["start"][8:10])] += Decimal(item["sum"]["amount"])
    return dict(by_day)


def test_the_items_add_up_through_late_events_voids_a_recount_a_rebuild_and_a_lost_database(simulate):
    owner = Billed(simulate)
    owner.send(1)
    owner.send(400, env="eu")
    assert owner.pass_on() == {1: 1}
    owner.send(2)
    owner.send(4)
    assert owner.pass_on() == {1: 6}

    owner.skip_to("2025-01-02")
    only_one = owner.send(20)
    assert owner.pass_on() == {2: 20}  # the result of the first day is no change
    owner.skip_to("2025-01-03")
    owner.send(8, at="2025-01-01")
    still_open = owner.send(300)
    assert owner.pass_on() == {1: 8, 3: 300}

    owner.void(only_one)
    owner.void(still_open)
    owner.lose_database()
    assert owner.pass_on() == {2: -20, 3: -300}

    owner.upgrade('["live"]', '["live", "eu"]')
    owner.skip_to("2025-02-03")
    owner.command("recount", *JANUARY, "--reason", "a test", "--yes")
    owner.close()
    assert "differs from jan in" in owner.command("outbox list", "--period", "jan", expect=1)
    assert owner.pass_on() == {1: 400}
    assert "has acknowledged jan with its adjustments" in owner.command("outbox list", "--period", "jan")

    owner.send(50)
    owner.send(7_000, env="eu")
    owner.send(5, env="eu", customer="bob")
    assert owner.pass_on() == {3: 7_050}
    owner.edit('["live", "eu"]', '["live"]')
    owner.rebuild(2, "--accept", "takes_out", "--accept", "fails_trial")
    assert owner.pass_on() == {1: -400, 3: -7_000}
    owner.command("outbox list", "--period", "jan")
    assert owner.pass_on() == {}

    # Only the end of his window shows that the new generation has nothing for bob.
    owner.skip_to("2025-02-04")
    assert owner.pass_on() == {}
    assert [item["sum"]["amount"] for item in owner.accepted.values() if item["key"]["customer"] == "bob"] == [5, -5]
    of_first_day = [item for item in owner.accepted.values() if amounts([item]).keys() == {1}]
    assert [item["period"] for item in of_first_day] == [None, None, None, "jan", "jan"]
    totals = [(item["before"]["sum"]["amount"], item["after"]["sum"]["amount"]) for item in of_first_day]
    assert totals == [(0, 1), (1, 7), (7, 15), (15, 415), (415, 15)]


def test_a_credit_does_not_wait_when_all_results_of_its_window_are_partial(simulate):
    owner = Billed(simulate)
    owner.send(1)
    mistaken = owner.send(20)
    owner.upgrade('["live"]', '["live", "eu"]')
    assert owner.pass_on() == {1: 21}
    owner.skip_to("2025-01-02")
    owner.void(mistaken)
    assert owner.pass_on() == {1: -20}


def test_a_batch_comes_again_until_it_is_acknowledged_and_wrong_input_changes_nothing(simulate):
    owner = Billed(simulate)
    assert "no view has filled it yet" in owner.refused(code=2)
    owner.send(1, customer="=1+1")
    owner.view()
    assert "choose one of daily, monthly" in owner.refused("weekly", "--reader", "billing", code=2)
    assert "not a valid name" in owner.refused("daily", "--reader", "a/b", code=2)
    assert "choose 2025-01-01T00:00:00Z or 2025-01-02" in owner.refused(*READER, "--from", "2025-01-01T06:00", code=2)
    assert "has no reader" in owner.command("outbox ack", *READER, "1-2", expect=2)
    assert TOPIC not in owner.world.kafka.topics

    first = owner.take()
    owner.send(2, customer="=1+1")
    owner.view()
    assert owner.take() == first == owner.take("--from", "2025-01-01")
    assert "has begun at 2025-01-01" in owner.refused(*READER, "--from", "2025-01-02", code=2)
    [row] = csv.DictReader(io.StringIO(owner.run.attempt("outbox take", *READER, "--csv").out))
    assert (row["key.customer"], row["sum.amount"], row["batch"]) == ("'=1+1", "1", first["batch"])
    assert f"outbox ack shop.toml daily --reader billing {first['batch']}" in owner.command("outbox take", *READER)

    other = owner.ask("outbox take", "daily", "--reader", "quota")
    assert other["items"][0]["sum"] == {"amount": 3} and other["items"][0]["id"] != first["items"][0]["id"]
    assert f"its unacknowledged batch is {first['batch']}" in owner.command(
        "outbox ack", *READER, other["batch"], expect=2
    )
    wrong = owner.command("outbox ack", "monthly", "--reader", "billing", first["batch"], expect=2)
    assert "billing of daily, quota of daily" in wrong
    assert [reader["unacknowledged"] for reader in owner.ask("outbox list")] == [1, 1]

    assert owner.ask("outbox ack", *READER, first["batch"])["acknowledged"] == 1
    second = owner.take()
    assert owner.ask("outbox ack", *READER, first["batch"])["acknowledged"] == 0
    assert owner.take() == second and second["items"][0]["sum"] == {"amount": 2}


def test_items_have_exact_differences_and_all_measures(simulate):
    sums = '["amount", { field = "price", type = "decimal", scale = 2 }, { field = "weight", type = "float" }]'
    measures = f'key = [{{ field = "team", optional = true }}]\nsum = {sums}\nmax = ["amount"]\ndistinct = ["user"]'
    owner = Billed(simulate, edit=lambda toml: toml.replace('key = ["customer"]\nsum = ["amount"]', measures, 1))
    owner.send(2**62, price="0.10", weight=1e16, user="u1")
    owner.view()
    owner.command("outbox ack", *READER, owner.take()["batch"])
    for user in ("u1", "u2"):
        owner.send(2**62, price="0.10", weight=0.25, user=user)
    owner.view()

    [item] = owner.take()["items"]

    assert (item["key"], item["count"]) == ({"team": None}, 2)
    assert item["sum"] == {"amount": 2**63, "price": "0.20", "weight": 0.5}
    assert (item["before"]["distinct"], item["after"]["distinct"]) == ({"user": 1}, {"user": 2})
    assert (item["after"]["sum"]["amount"], item["after"]["max"]) == (3 * 2**62, {"amount": 2**62})


def test_a_new_reader_does_not_bill_history(simulate):
    owner = Billed(simulate)
    owner.send(1)
    owner.skip_to("2025-02-02")
    owner.send(20)
    owner.skip_to("2025-02-03")
    owner.send(300)
    assert owner.pass_on() == {3: 300}
    owner.close()
    assert amounts(owner.ask("outbox take", "daily", "--reader", "later")["items"]) == {2: 20, 3: 300}
    assert "no reader was told" in owner.command("outbox list", "--period", "jan", expect=1)

    everything = owner.ask("outbox take", "daily", "--reader", "all", "--from", "2025-01-01")
    assert amounts(everything["items"]) == {1: 1, 2: 20, 3: 300}
    [compared] = owner.ask("outbox list", "--period", "jan", "--reader", "all", expect=1)  # it is not acknowledged
    assert [(row["told"]["sum"], row["period"]["sum"]) for row in compared["period"]["examples"]] == [
        ({"amount": 0}, {"amount": 1})
    ]


def test_a_view_that_lags_or_lacks_outputs_takes_nothing_back(simulate):
    owner = Billed(simulate)
    owner.send(1)
    owner.skip_to("2025-01-02")
    assert owner.pass_on("--from", "2025-01-01") == {1: 1}
    shutil.copy(owner.world.folder / "shop.db", older := owner.world.folder / "older")
    owner.send(20, at="2025-01-01")
    owner.send(300)
    assert owner.pass_on() == {1: 20, 2: 300}

    owner.lose_database()
    shutil.copy(older, owner.world.folder / "shop.db")
    assert "is behind what the reader billing of daily was told" in owner.refused()
    assert owner.pass_on() == {}

    # A new database cannot know that a topic with another id once had a correction.
    owner.command("stop")
    corrections = owner.world.kafka.topics["shop.corrections"]
    owner.world.kafka.delete_topic("shop.corrections")
    owner.world.kafka.create_topic("shop.corrections", len(corrections.logs), corrections.own)
    owner.lose_database()
    owner.view()
    done = owner.run.attempt("outbox take", *READER, "--json")
    assert done.json()["items"] == [] and "left out: 1 row with a lower count" in done.err


@pytest.mark.parametrize("loss", ["keep", "retention"])
def test_windows_that_the_view_no_longer_has_still_get_their_corrections(simulate, loss):
    owner = Billed(simulate, RUNNING + ('keep = "2 d"\n' if loss == "keep" else ""))
    owner.send(1)
    wrong = owner.send(9_000)
    assert owner.pass_on() == {1: 9_001}
    for day in range(2, 7):
        owner.skip_to(f"2025-01-0{day}")
        assert owner.pass_on() == {}
    if loss == "retention":
        owner.run.delete_before("shop.results", 2)
        owner.lose_database()
    assert owner.pass_on() == {}
    assert "deleted_before" in owner.ask("query", "daily", expect=1)

    owner.send(20, at="2025-01-01")
    owner.void(wrong)
    assert owner.pass_on() == {1: -8_980}
    assert owner.pass_on() == {}
    assert [*owner.accepted.values()][-1]["after"] == {"count": 2, "sum": {"amount": 21}}


def test_windows_that_are_deleted_before_the_reader_has_come_are_refused(simulate):
    owner = Billed(simulate, 'keep = "2 d"\n')
    assert owner.pass_on() == {}
    for day in range(2, 7):
        owner.send(day)
        owner.skip_to(f"2025-01-0{day}")
    owner.view()
    assert "lacks the windows from 2025-01-01T00:00:00.000Z to 2025-01-04" in owner.refused()

    owner.edit('keep = "2 d"', 'keep = "20 d"')
    owner.view("--rebuild")
    assert owner.pass_on() == {1: 2, 2: 3, 3: 4, 4: 5, 5: 6}


def test_another_key_needs_another_reader(simulate):
    owner = Billed(simulate)
    owner.send(1)
    assert owner.pass_on() == {1: 1}
    owner.edit('key = ["customer"]', 'key = ["customer", "env"]')
    owner.rebuild()
    owner.view()
    assert "begin a reader with another name" in owner.refused()
    [item] = owner.ask("outbox take", "daily", "--reader", "second")["items"]
    assert item["key"] == {"customer": "ada", "env": "live"}


def test_a_loop_acknowledges_the_items_that_it_has_finished(simulate, monkeypatch):
    owner = Billed(simulate)
    monkeypatch.chdir(owner.world.folder)
    for customer in "abcd":
        owner.send(1, customer=customer)
    owner.view()

    with closing(owner.items()) as items:
        first, second = next(items), next(items)
        owner.world.sleep(1)  # the second item takes long
        assert owner.ask("outbox list")[0]["unacknowledged"] == 3
        third = next(items)
    owner.send(20, customer=first.key["customer"])
    owner.view()

    again, fourth, new = owner.items()
    assert again == third and len({first.id, second.id, third.id, fourth.id, new.id}) == 5
    assert (new.key, new.sum, new.before["sum"]) == (first.key, {"amount": 20}, {"amount": 1})
    assert [*owner.items()] == []


def test_of_two_processes_of_a_reader_the_earlier_one_fails(simulate, monkeypatch):
    owner = Billed(simulate)
    monkeypatch.chdir(owner.world.folder)
    for customer in "abc":
        owner.send(1, customer=customer)
    owner.view()
    earlier = owner.items()
    first = next(earlier)
    assert [*owner.items()][:1] == [first]
    with pytest.raises(SurecountError, match="another process of this reader took over"):
        list(earlier)

    owner.send(20)
    owner.view()

    def overtake(process):
        process.at_write(4, lambda: owner.accepted.update(later=owner.take()))

    assert "took over" in owner.run.attempt("outbox take", *READER, prepare=overtake).err
    assert owner.take() == owner.accepted["later"] and amounts(owner.take()["items"]) == {1: 20}


def test_a_take_may_be_killed_at_each_write(simulate, monkeypatch):
    for module in (comparison, told):
        monkeypatch.setattr(module, "_AT_ONCE", 1)  # a batch of several transactions
    owner = Billed(simulate)
    for writes in range(1, 100):
        owner.send(1)
        owner.send(1, customer="bob")
        owner.view()
        done = owner.run.attempt("outbox take", *READER, kill_at=writes)
        if writes % 3 == 0:
            owner.lose_database("shop.db-outboxes*")
        while (batch := owner.take())["batch"]:
            for item in batch["items"]:
                owner.accept(item)
            owner.command("outbox ack", *READER, batch["batch"])
        assert sum(item["count"] for item in owner.accepted.values()) == 2 * writes
        if not done.killed:
            break
    assert 10 < writes < 99


def test_what_was_told_outlives_compaction_and_a_move_and_its_loss_is_refused(simulate):
    owner = Billed(simulate)
    for amount in (1, 20):
        owner.send(amount)
        assert owner.pass_on() == {1: amount}
    owner.world.advance(60 * DAY)
    owner.world.kafka.apply_retention()
    for log in owner.world.kafka.topics[TOPIC].logs:
        log.compact(owner.world.now_ms, 0)
    mirror(owner.world, owner.cluster, owner.kafka, (*TRUTH, TOPIC))
    owner.lose_database()
    owner.rebuild()
    owner.send(300, at="2025-01-01")
    assert owner.pass_on() == {1: 300}

    items = owner.world.kafka.log(TOPIC, 1)
    items.delete_before(items.end)
    owner.lose_database("shop.db-outboxes*")
    assert "has lost some of the items of daily.billing" in owner.refused()


def test_a_backup_restores_the_outboxes_only_with_consent(simulate):
    owner = Billed(simulate)
    owner.send(1)
    assert owner.pass_on() == {1: 1}
    owner.send(20)
    owner.view()
    pending = owner.take()
    owner.command("stop")
    assert "the outboxes of 1 reader" in owner.command("backup", "backup")
    assert json.loads((owner.world.folder / "backup/backup.json").read_text())["version"] == 3
    owner.world.kafka.delete_topic(TOPIC)
    assert "has lost the batch of 2025-01-01" in owner.refused()
    owner.lose_state()
    owner.lose_database()

    recovery = (owner.world, owner.cluster, "recover", "backup", owner.run.file.name)
    assert "--accept outbox_behind" in commands.run(*recovery).err
    assert commands.run(*recovery, "--accept", "outbox_behind").code == 0
    assert owner.take() == pending
    owner.send(300)
    assert (owner.pass_on(), owner.pass_on()) == ({1: 20}, {1: 300})


def test_a_removal_keeps_what_was_told(simulate):
    owner = Billed(simulate)
    owner.void(owner.send(9_000))
    owner.send(1)
    assert owner.pass_on() == {1: 1}
    assert f"{TOPIC}: what the readers of outboxes were told" in owner.command("remove", "--yes")
    assert not [*owner.world.folder.glob("shop.db*")]

    owner.command("deploy", "--yes")
    owner.send(20)
    assert owner.pass_on() == {1: 20}
    assert "may be told the same usage again" in owner.command("remove", "--yes", "--all")
    assert TOPIC not in owner.world.kafka.topics


def test_a_reader_that_has_fallen_behind_fails_a_check(simulate):
    owner = Billed(simulate)
    assert owner.check() == ("ok", "no reader uses an outbox")
    owner.send(1)
    owner.view()
    batch = owner.take()["batch"]
    assert owner.check()[0] == "ok"
    owner.world.advance(2 * HOUR)
    assert owner.check() == ("fail", "the reader billing of daily has not acknowledged 1 item for 2 h")
    metrics = owner.command("monitor", "--once")
    assert 'surecount_check_state{check="outboxes",pipeline="shop"} 2' in metrics  # this raises SurecountCheckFails
    status = owner.status()
    assert status.code == 1 and "the reader billing of daily has not acknowledged" in status.err

    owner.command("outbox ack", *READER, batch)
    assert owner.check()[0] == "ok"
    owner.world.advance(DAY + HOUR)
    assert owner.check() == ("fail", "the reader billing of daily has got no current batch for 27 h")
    owner.world.kafka.groups["shop.outbox.daily.billing"].offsets.clear()
    assert owner.check() == ("ok", "no reader uses an outbox")
