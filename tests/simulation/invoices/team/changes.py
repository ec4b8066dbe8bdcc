"""How the team changes its file. Each change is applied by `deploy --yes` alone, and leaves the right invoice as is."""

from __future__ import annotations

from collections.abc import Callable

from tests.simulation.invoices.team.producers import Producers
from tests.simulation.invoices.team.scripts import Scripts

Change = Callable[[Scripts, Producers], None]


def _add_measure(scripts: Scripts, _: Producers) -> None:
    scripts.deploy({"aggregate.max": ["tokens"]})


def _report(scripts: Scripts, key: list[str]) -> None:
    """Keep a second aggregate, which is not billed."""
    zone = {"zone": scripts.rules.billed["zone"]} if "zone" in scripts.rules.billed else {}
    scripts.deploy({"aggregate.next": {"name": "report", "key": key, "sum": ["tokens"], "window": "1 day", **zone}})


def _add_aggregate(scripts: Scripts, _: Producers) -> None:
    _report(scripts, ["customer"])


def _change_key(scripts: Scripts, _: Producers) -> None:
    """The state cannot take the second step."""
    _report(scripts, ["customer"])
    _report(scripts, ["customer", "user"])


def _mistake(scripts: Scripts, producers: Producers, setting: str) -> None:
    """Deploy a condition that keeps a new customer out, and take it back after that customer's first events."""
    customer = f"change.{setting}/{len(scripts.uses)}"
    scripts.deploy({f"source.{setting}": [{"field": "customer", "not_one_of": [customer]}]})
    producers.produce([producers.use(customer, producers.now) for _ in range(3)])
    scripts.wait_for_jobs()
    scripts.deploy({f"source.{setting}": None})


CHANGES: dict[str, Change] = {
    "change.measure": _add_measure,
    "change.aggregate": _add_aggregate,
    "change.key": _change_key,
    "change.where": lambda scripts, producers: _mistake(scripts, producers, "where"),
    "change.check": lambda scripts, producers: _mistake(scripts, producers, "check"),
}
