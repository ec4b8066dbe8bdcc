"""A rebuild keeps a distinct count exact, however late its job reads the values."""

import pytest

from tests.simulation.flink import sources
from tests.simulation.meter import JANUARY
from tests.simulation.owner import INLINE, NO_IDS, Owner
from tests.support.examples import cases_in_ci

USERS = '[[aggregate]]\nname = "users"\nkey = ["customer"]\ndistinct = ["id"]\nwindow = "1 month"\n'


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, NO_IDS], ids=["inline", "no ids"])
@pytest.mark.parametrize("is_closed_before", [True, False])
def test_values_that_came_after_their_set_was_gone_are_counted(simulate, monkeypatch, ids, is_closed_before):
    monkeypatch.setattr(sources, "_ALL", 1)  # so the watermark moves between the records of a backlog, too
    owner = Owner(simulate, ids, has_past=False, more=USERS)
    owner.send(1)
    for date in ("2025-03-10", "2025-03-11", "2025-03-12"):
        owner.skip_to(date)
    owner.send(1, at="2025-01-20")
    owner.send(1, at="2025-01-21")
    assert "lower_bound" in owner.rows("users")[0]
    if is_closed_before:
        owner.command("recount", *JANUARY, "--reason", "stragglers", "--yes")
        owner.close()

    owner.rebuild()

    [row] = owner.rows("users")
    assert (row["distinct"], {"lower_bound", "unsettled"} & row.keys()) == ({"id": 3}, set())
    if is_closed_before:
        assert owner.ask("query", "users", "--period", "jan", "--adjustments")["rows"] == []
