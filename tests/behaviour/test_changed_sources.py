"""The numbers stay explainable after an upgrade that changes which records count."""

import json

from tests.simulation.meter import JANUARY
from tests.simulation.owner import MODES, REBUILD, Owner
from tests.support.examples import cases_in_ci


@MODES
def test_a_window_that_was_counted_by_two_sets_of_rules_is_marked(simulate, ids):
    owner = Owner(simulate, ids, has_past=False)
    owner.send(1)
    owner.upgrade('["live"]', '["live", "eu"]')
    owner.send(10, env="eu")
    for date in ("2025-02-03", "2025-03-03"):
        owner.skip_to(date)
        owner.send(100)
    assert [row.get("partial") for row in owner.rows()] == [True, None]
    assert "books balance" in owner.command("audit")


@cases_in_ci(1)
@MODES
def test_a_topic_is_retired_when_it_is_read_and_its_numbers_stay_explainable(simulate, ids):
    both = 'topics = ["NAME.in", "NAME.old"]'
    owner = Owner(lambda toml: simulate(toml.replace('topics = ["NAME.in"]', both)), ids, has_past=False)

    def send_old(amount):
        event = {"id": f"old{amount}", "ts": owner.world.now_ms, "customer": "ada", "env": "live", "amount": amount}
        owner.run.produce("shop.old", json.dumps(event))

    send_old(300)
    owner.send(20)
    owner.command("stop")
    send_old(4_000)
    owner.edit(', "shop.old"', "")
    assert "shop.old-0 has records from offset 1 on" in owner.refusal("start")
    owner.edit('["shop.in"]', '["shop.in", "shop.old"]')
    owner.command("start")
    owner.send(1)
    owner.upgrade(', "shop.old"', "")
    send_old(50_000)
    owner.command("rescale", "--parallelism", 2)
    owner.skip_to("2025-02-03")
    assert owner.follow() == []
    assert owner.ask("recount", *JANUARY, "--reason", "check", "--yes")["adjustments"] == 0
    closed = owner.close()
    assert (closed["totals"]["monthly"]["sum"]["amount"], closed["audit"]["unproven"]) == (4_321, [])
    explained = owner.ask("explain", "monthly", "--key", "customer=ada", *JANUARY)
    assert explained["verdict"] == "adds_up" and "came after it was retired" in explained["notes"][0]
    owner.set_generation(2)
    assert "shop.old was counted before" in owner.refusal(*REBUILD)
