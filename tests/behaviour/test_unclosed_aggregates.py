"""An aggregate with ``close = false`` is in a period only if it is named."""

from tests.simulation.owner import FEBRUARY, Owner

HOURLY = '[[aggregate]]\nname = "hourly"\nkey = ["customer"]\nsum = ["amount"]\nwindow = "1 h"\n'


def test_periods_leave_it_out_without_a_deploy_and_after_a_rebuild(simulate):
    owner = Owner(simulate, has_past=False, more=HOURLY)
    owner.send(5)
    owner.skip_to("2025-02-03")
    owner.edit('name = "hourly"', 'name = "hourly"\nclose = false')
    january = ("close", "--from", "2025-01-01", "--to", "2025-02-01")

    assert not owner.ask("deploy", "--yes")["changed"]
    closed = owner.ask(*january, "--name", "jan")
    assert ("hourly" in closed["totals"], "monthly" in closed["totals"], closed["accepted"]) == (False, True, [])
    named = owner.ask(*january, "--name", "hours", "--aggregate", "hourly")
    assert named["totals"]["hourly"]["sum"] == {"amount": 5}

    owner.rebuild()
    owner.edit("generation = 2\n", "")
    owner.skip_to("2025-03-03")
    assert "hourly" not in owner.ask("close", *FEBRUARY, "--name", "feb")["totals"]
