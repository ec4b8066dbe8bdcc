"""What a rebuild finds in a closed period becomes the adjustments of its statement."""

import math

import pytest

from tests.simulation.meter import FORGETS
from tests.simulation.owner import INLINE, REBUILD, Owner


def test_what_differs_from_a_statement_becomes_its_adjustments(simulate):
    owner = Owner(simulate, f"{INLINE}\n{FORGETS}")
    owner.edit('"3 d"', '"30 d"')
    owner.send(50, at="2025-01-31")
    owner.edit('one_of = ["live"] }', 'one_of = ["live"] }, { field = "amount", min = 2 }')
    owner.set_generation(2)
    said = owner.command(*REBUILD, "--accept", "takes_out")
    assert "1 row of monthly differs, by count 0, amount 49" in said
    assert "shop.results → shop.g2.results" in said
    owner.send(100, at="2025-01-31")
    later = owner.ask("query", "monthly", "--period", "jan", "--adjustments")
    assert [(row.get("adjustment", {}).get("id"), row["sum"]["amount"]) for row in later["rows"]] == [
        ("rebuild-5", 49),
        (None, 100),
    ]
    assert (later["totals"]["now"]["sum"]["amount"], later["complete"]) == (152, True)


@pytest.fixture
def widened(simulate):
    """January was closed with 0.2 hours of ada. A rebuild has added 0.1 of bo and -0.3 of cy."""

    def with_hours(toml):
        hours = 'sum = [{ field = "hours", type = "float", default = 0.0 }]'
        return simulate(toml.replace('sum = ["amount"]\nwindow', f"{hours}\nwindow"))

    owner = Owner(with_hours, has_past=False)
    owner.send(1, hours=0.2)
    owner.send(1, hours=0.1, customer="bo", env="eu")
    owner.send(1, hours=-0.3, customer="cy", env="eu")
    owner.skip_to("2025-02-03")
    owner.close()
    owner.edit('["live"]', '["live", "eu"]')
    owner.rebuild()
    return owner


def test_the_float_differences_of_a_rebuild_add_up_exactly(widened):
    later = widened.ask("query", "daily", "--period", "jan", "--adjustments")
    assert later["totals"]["now"]["sum"]["hours"] == math.fsum([0.2, 0.1, -0.3])


def test_a_page_may_end_among_the_differences_of_a_rebuild(widened):
    question = ("query", "daily", "--period", "jan", "--adjustments", "--limit", 1)
    first = widened.ask(*question, expect=1)
    second = widened.ask(*question, "--after", first["next"], expect=1)
    assert [row["key"]["customer"] for row in first["rows"] + second["rows"]] == ["bo", "cy"]
    assert second["next"] is None
