"""The adjustments of a period are complete only if they are exact, and no reject that came after its close is open."""

import pytest

from tests.simulation.meter import JANUARY
from tests.simulation.owner import INGEST, INLINE, MODES, Owner

LATER = ("query", "monthly", "--period", "jan", "--adjustments")
DISMISS = ("rejects dismiss", "--note", "no usage", *JANUARY, "--yes")
FORGETS = '\nremember = "3 d"'


def after_january(simulate, ids=INLINE):
    owner = Owner(simulate, ids, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    return owner


def doubts_of(owner):
    done = owner.run.attempt(*LATER, "--json")
    later = done.json()
    assert later["complete"] == (done.code == 0) == (not later["doubts"])
    return later["doubts"], later["rejects"]


@MODES
def test_an_open_reject_shows_until_it_is_dismissed(simulate, ids):
    owner = after_january(simulate, ids)
    owner.close()
    owner.send("of February")
    assert doubts_of(owner) == ([], {})

    owner.send("many", at="2025-01-31")
    assert doubts_of(owner) == (["open_rejects"], {"mistyped_field": 1})
    said = owner.refusal(*LATER)
    assert "open rejects 1 mistyped_field" in said and "`surecount rejects dismiss PIPELINE --note TEXT --from" in said

    owner.command(*DISMISS)
    assert doubts_of(owner) == ([], {})


@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_a_replay_turns_an_event_that_was_too_old_into_an_adjustment(simulate, ids):
    owner = after_january(simulate, ids + FORGETS)
    owner.close()
    owner.send(7, at="2025-01-10")
    assert doubts_of(owner) == (["open_rejects"], {"beyond_horizon": 1})

    owner.command("rejects replay", "--reason", "beyond_horizon")
    assert owner.cluster.settle()
    assert owner.ask(*LATER)["totals"]["now"]["sum"] == {"amount": 8}


@MODES
def test_an_open_reject_is_a_doubt_only_for_the_keys_that_it_may_have(simulate, ids):
    owner = after_january(simulate, ids)
    owner.close()
    owner.send("many", at="2025-01-31")
    assert owner.ask(*LATER, "--key", "customer=ada", expect=1)["rejects"] == {"mistyped_field": 1}
    assert owner.ask(*LATER, "--key", "customer=bob")["rejects"] == {}
    owner.send(1, at="2025-01-31", customer=7)
    assert owner.ask(*LATER, "--key", "customer=bob", expect=1)["rejects"] == {"mistyped_field": 1}


def test_rejects_that_the_close_has_accepted_do_not_count_again(simulate):
    owner = after_january(simulate)
    owner.send("many", at="2025-01-31")
    owner.close("--accept", "open_rejects")
    assert doubts_of(owner) == ([], {})
    owner.rebuild()
    assert doubts_of(owner) == ([], {})

    owner.send("more", at="2025-01-31")
    assert doubts_of(owner) == (["open_rejects"], {"mistyped_field": 1})


def test_deleted_rejects_are_a_doubt_only_if_they_came_after_the_close(simulate):
    owner = after_january(simulate, INLINE + FORGETS)

    def let_kafka_delete_rejects(date):
        owner.keep(1, "rejects")
        owner.skip_to(date)
        owner.world.kafka.apply_retention()
        assert not owner.world.kafka.records("shop.rejects")

    owner.send("many", at="2025-01-31")
    owner.command(*DISMISS)
    owner.close()
    let_kafka_delete_rejects("2025-02-06")
    assert doubts_of(owner) == ([], {})

    owner.send(7, at="2025-01-10")
    let_kafka_delete_rejects("2025-02-09")
    assert doubts_of(owner) == (["rejects_gone"], {})

    owner.command("recount", *JANUARY, "--reason", "lost rejects", "--yes")
    assert owner.ask(*DISMISS)["deleted_of"] == ["jan"]
    assert owner.ask(*LATER)["totals"]["now"]["sum"] == {"amount": 8}
    assert owner.ask(*DISMISS)["id"] is None
    owner.command("audit")


@pytest.mark.parametrize("cure", ["recount", "rebuild"])
def test_a_lower_bound_is_not_complete(simulate, cure):
    with_users = '[[aggregate]]\nname = "users"\nkey = ["customer"]\nwindow = "1 d"\n'
    with_users += 'distinct = [{ field = "user", optional = true }]\n'
    owner = Owner(simulate, INLINE, has_past=False, more=with_users)
    owner.send(1, user="ann")
    owner.skip_to("2025-02-03")
    owner.close()
    owner.send(1, at="2025-01-01", user="bo")
    users = ("query", "users", "--period", "jan", "--adjustments")

    later = owner.ask(*users, expect=1)
    assert later["doubts"] == ["inexact"] and "`surecount recount PIPELINE" in later["notes"][-1]
    assert doubts_of(owner) == ([], {})

    if cure == "recount":
        owner.command("recount", *JANUARY, "--reason", "a late user", "--yes")
    else:
        owner.rebuild()
    assert owner.ask(*users)["rows"][-1]["adjustment"]["total"]["distinct"] == {"user": 2}
