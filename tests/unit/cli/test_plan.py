"""The plan that `surecount check` prints."""

from __future__ import annotations

from io import StringIO
from pathlib import Path

from surecount import config
from surecount.cli import plan
from surecount.cli.console import SafeConsole


def test_the_plan_names_topics_aggregates_and_costs() -> None:
    found = StringIO()
    content = {**plan.plan(config.load(Path("examples/shop.toml"))), "warnings": ["take care"]}
    SafeConsole(file=found, width=80).print(plan.view(content))
    lines = found.getvalue().splitlines()
    assert lines[0].rstrip() == "warning: take care"
    for part in ("shop.orders", "shop.rejects", "per_country", "tax (decimal, scale 2)", "20 s", "5 s"):
        assert part in " ".join(lines)
    assert max(map(len, lines)) <= 80


def test_a_horizon_shorter_than_a_window_is_a_warning() -> None:
    def warnings(**source: str) -> list[str]:
        aggregate = {"name": "a", "key": ["k"], "window": "1 d"}
        settings = {"name": "shop", "source": {"topics": ["raw"], **source}, "aggregate": [aggregate]}
        return plan.warnings(config.parse(settings, "test"))

    assert 'set horizon = "1 d"' in warnings(event_id="id")[0]
    assert warnings() == warnings(event_id="id", horizon="1 d") == warnings(event_id="id", horizon="400 d") == []


def test_the_plan_names_the_registry_the_transform_and_all_measures() -> None:
    source = {"topics": ["in"], "format": "avro", "registry": {"url": "http://127.0.0.1:1"}}
    source |= {"transform": "articles:items", "fields": ["sku"]}
    aggregate = {"name": "a", "key": [], "max": ["price"], "distinct": ["sku"], "window": "1 min"}
    content = plan.plan(config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test"))
    SafeConsole(file=(found := StringIO()), width=300).print(plan.view(content))
    for part in ("http://127.0.0.1:1", "articles:items makes events of sku", "max of price", "distinct of sku"):
        assert part in found.getvalue()
