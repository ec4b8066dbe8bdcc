"""How `surecount size` shows an estimate."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from surecount.cli.size import amount
from surecount.operate.lifecycle.sizing import Need, Unit
from tests.support.terminal import invoke, refusal

LOAD = ("--rate", 1_000, "--keys", 10, "--value-bytes", 100)


@pytest.mark.parametrize(
    ("number", "unit", "shown"),
    [(1_000, "", "1,000"), (999, "B", "999 B"), (1_000, "B/s", "1.0 kB/s"), (2 * 10**18, "B", "2,000.0 PB")],
)
def test_an_amount_has_the_largest_unit_that_fits(number: int, unit: Unit, shown: str) -> None:
    assert amount(Need("disk", "state", number, unit, "")) == shown


def test_the_table_has_each_setting_of_the_json(shop: Path) -> None:
    shown = " ".join(invoke("size", shop, *LOAD).split())
    settings = json.loads(invoke("size", shop, *LOAD, "--json"))["settings"]
    assert settings and all(f"{name}: {value}" in shown for name, value in settings.items())


def test_a_wrong_retention_is_named(shop: Path) -> None:
    assert refusal("size", shop, *LOAD, "--retention", "week").startswith("--retention: 'week' is not a duration")


def test_an_infinite_rate_is_refused(shop: Path) -> None:
    assert refusal("size", shop, *LOAD, "--rate", "inf").startswith("--rate inf: not a rate")


def test_it_plans_a_given_parallelism_and_says_how_uneven_that_is(shop: Path) -> None:
    shown = " ".join(invoke("size", shop, *LOAD, "--parallelism", 5).split())
    assert "aggregate can use 16 subtasks (16 buckets, even placement); at parallelism 5, the busiest has 4" in shown
    subtasks = json.loads(invoke("size", shop, *LOAD, "--parallelism", 5, "--json"))["subtasks"]["aggregate"]
    assert (subtasks["usable"], subtasks["busiest_share"]) == (16, 1.25)


def test_topics_keep_their_records_for_the_memory_of_the_pipeline(shop: Path) -> None:
    shop.write_text(
        'name = "p"\n[source]\ntopics = ["in"]\n[[aggregate]]\nname = "a"\nkey = []\nwindow = "1 month"\n', "utf-8"
    )
    assert invoke("size", shop, *LOAD) == invoke("size", shop, *LOAD, "--retention", "69 d")
