"""The plan that `surecount check` prints."""

from __future__ import annotations

from io import StringIO
from pathlib import Path

from surecount.cli import plan
from surecount.cli.console import SafeConsole
from surecount.model import config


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
    def warnings(**source: object) -> list[str]:
        aggregate = {"name": "a", "key": ["k"], "window": "2 d"}
        settings = {"name": "shop", "source": {"topics": ["raw"], **source}, "aggregate": [aggregate]}
        return plan.warnings(config.parse(settings, "test"))

    assert 'set horizon = "2 d"' in warnings(topics=[], pathway=[{"name": "one", "topics": ["raw"]}])[0]
    assert warnings() == warnings(event_id="id") == warnings(event_id="id", horizon="400 d") == []


def test_the_plan_names_the_registry_the_transform_and_all_measures() -> None:
    source = {"topics": ["in"], "format": "avro", "registry": {"url": "http://127.0.0.1:1"}}
    source |= {"transform": "articles:items", "fields": ["sku"]}
    aggregate = {"name": "a", "key": [], "max": ["price"], "distinct": ["sku"], "window": "1 min"}
    content = plan.plan(config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test"))
    SafeConsole(file=(found := StringIO()), width=300).print(plan.view(content))
    for part in ("http://127.0.0.1:1", "articles:items makes events of sku", "max of price", "distinct of sku"):
        assert part in found.getvalue()


def monthly(measures=(), **source):
    source = {"topics": ["raw"], "event_id": "id", "event_time": {"field": "ts"}, **source}
    aggregate = {"name": "a", "key": ["k"], "window": "1 month", **dict(measures)}
    return config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")


def test_a_long_window_needs_remember_unless_copies_get_new_times():
    [advice] = plan.warnings(monthly(remember="7 d"))
    assert advice.startswith("source.remember (7 d) is shorter")
    assert advice.endswith('set remember = "31 d"')
    assert plan.warnings(monthly()) == plan.warnings(monthly(remember="31 d")) == []
    assert "with a new timestamp counts again" in plan.warnings(monthly(event_time="kafka", remember="31 d"))[0]


def test_the_plan_offers_remember_for_a_long_horizon_and_names_the_price():
    advice = plan.plan(monthly(horizon="35 d"))["costs"]["horizon"]
    assert 'horizon = "1 d" and remember = "69 d"' in advice
    assert "distinct" not in advice
    assert "lower bound" in plan.plan(monthly({"distinct": ["user"]}, horizon="35 d"))["costs"]["horizon"]
    content = plan.plan(monthly(horizon="1 d", remember="400 d"))
    SafeConsole(file=(printed := StringIO()), width=300).print(plan.view(content))
    assert "by id within 1 d of each other, up to an age of 400 d" in printed.getvalue()
    assert "horizon" not in content["costs"]
