"""A producer renames its fields. Aliases, an upgrade and a replay settle the rejects, and all commands follow."""

import json

import pytest

from tests.simulation.meter import JANUARY
from tests.simulation.owner import INGEST, INLINE, Owner
from tests.support.examples import cases_in_ci


def send_renamed(owner, event_id, amount):
    event = {"uid": event_id, "at": owner.world.now_ms, "tenant": "ada", "env": "live", "usage": {"n": amount}}
    owner.run.produce("shop.in", json.dumps(event))
    assert owner.cluster.settle()


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_aliases_settle_the_rejects_of_renamed_fields(simulate, ids):
    owner = Owner(simulate, ids, has_past=False)
    first = owner.send(1)
    send_renamed(owner, "rejected", 20)

    owner.edit('event_id = "id"', 'event_id = { field = "id", aliases = ["uid"] }')
    owner.edit('field = "ts",', 'field = "ts", aliases = ["at"],')
    owner.edit('key = ["customer"]', 'key = [{ field = "customer", aliases = ["tenant"] }]')
    owner.edit('sum = ["amount"]\nmax', 'sum = [{ field = "amount", aliases = ["usage.n"] }]\nmax')
    assert "ada" in owner.run.attempt("rejects count", "--by", "customer").out
    assert "amount (int, from amount or usage.n)" in " ".join(owner.command("upgrade", "--yes").split())

    owner.command("rejects replay")
    send_renamed(owner, first, 1)  # a copy
    send_renamed(owner, "later", 300)
    send_renamed(owner, "void", 9_000)
    owner.skip_to("2025-02-03")
    owner.command("void", "--id", "void", "--reason", "a test event", "--yes", "--wait", 0)
    owner.command("audit")
    explained = owner.command("explain", "monthly", "--key", "customer=ada", *JANUARY)
    assert "later" in explained and "rejected" in explained

    owner.command("recount", *JANUARY, "--reason", "renamed fields", "--yes")
    assert owner.close()["accepted"] == []
    [row] = owner.ask("query", "monthly", "--period", "jan", "--key", "customer=ada")["rows"]
    assert (row["count"], row["sum"]["amount"]) == (3, 321)

    owner.rebuild()
    assert [row["sum"]["amount"] for row in owner.rows()] == [321]
