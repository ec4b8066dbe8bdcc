"""Which periods can be closed."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock

import pytest

from surecount.errors import SurecountError
from surecount.history.periods import bounds
from surecount.history.periods.rows import ms_of
from surecount.history.periods.shapes import aggregate_of, shape_of
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.amend.close import Closer

BERLIN = {"zone": "Europe/Berlin"}


def pipeline(**aggregates: dict[str, Any]) -> Pipeline:
    listed = [{"name": name, "key": ["who"], **settings} for name, settings in aggregates.items()]
    source = {"topics": ["in"], "event_time": {"field": "ts"}}
    return config.parse({"name": "shop", "source": source, "aggregate": listed}, "shop.toml")


def test_times_are_read_in_the_zone_of_the_aggregates() -> None:
    shop = pipeline(daily={"window": "1 day", **BERLIN}, hourly={"window": "1 h"})
    with pytest.raises(SurecountError, match="zones Europe/Berlin and UTC"):
        bounds.parse(shop, "march", "2026-03-01", "2026-04-01")
    for choice in ({"zone": "Europe/Berlin"}, {"aggregates": ["daily"]}):
        period = bounds.parse(shop, "march", "2026-03-01", "2026-04-01", **choice)  # type: ignore[arg-type]
        assert (period.begin, period.end) == (ms_of("2026-02-28T23:00:00Z"), ms_of("2026-03-31T22:00:00Z"))
        bounds.check_fits(period)


@pytest.mark.parametrize(
    ("name", "since", "until", "problem"),
    [
        ("a b", "2026-01-01", "2026-02-01", "not a name"),
        ("a", "January", "2026-02-01", "not a time"),
        ("a", "2026-01-01", "9999-12-31", "not a time"),
        ("a", "2026-01-01", "2026-01-01", "empty"),
    ],
)
def test_wrong_usage(name: str, since: str, until: str, problem: str) -> None:
    with pytest.raises(SurecountError, match=problem) as raised:
        bounds.parse(pipeline(hourly={"window": "1 h"}), name, since, until)
    assert raised.value.exit_code == 2


def test_refusals_name_the_windows() -> None:
    shop = pipeline(hourly={"window": "1 h"}, yearly={"window": "1 year"})
    with pytest.raises(bounds.RefusedError, match=r"(?s)yearly has windows of 1 year.*--aggregate hourly$"):
        bounds.check_fits(bounds.parse(shop, "p", "2026-01-01", "2026-02-01"))
    period = bounds.parse(shop, "p", "2026-01-01", "2026-02-01", aggregates=["hourly"])
    bounds.check_closed(shop, period, period.end)
    with pytest.raises(bounds.RefusedError, match=r"(?s)hourly from 2026-01-31T23:00:00Z.*2026-02-01T00:00:05Z"):
        bounds.check_closed(shop, period, period.end - 1)


@pytest.mark.parametrize("has_finished", [True, False])
def test_a_finished_bounded_run_is_audited_as_one(has_finished: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its group may stay behind forever, so the audit must not wait for that."""
    shop, audit = pipeline(hourly={"window": "1 h"}), Mock(side_effect=SurecountError("asked"))
    monkeypatch.setattr("surecount.operate.amend.close.finished_run", lambda *_: Mock() if has_finished else None)
    monkeypatch.setattr("surecount.operate.amend.close.audit", audit)
    closer = Closer(pipeline=shop, flink=Mock(running=lambda _: None), history={})
    with pytest.raises(SurecountError, match="asked"):
        closer._audit(bounds.parse(shop, "p", "2026-01-01", "2026-02-01"), None)
    assert audit.call_args.kwargs["bounded"] is has_finished


@pytest.mark.parametrize(
    "window", [{"window": "5 min"}, {"window": "1 month", **BERLIN}, {"window": "1 day", "anchor": "2026-01-01T06:00"}]
)
def test_a_shape_describes_its_aggregate(window: dict[str, Any]) -> None:
    measures = {"sum": [{"field": "x", "type": "decimal", "scale": 2}], "distinct": ["user"]}
    [aggregate] = pipeline(a=window | measures).spec().aggregates
    again = aggregate_of("a", shape_of(aggregate))
    assert (again.window, again.key, again.measures) == (aggregate.window, aggregate.key, aggregate.measures)


@pytest.mark.parametrize(
    ("text", "instant"),
    [
        ("2026-01-31", "2026-01-30T23:00:00Z"),
        ("20260131", "2026-01-30T23:00:00Z"),
        ("2026-01-31 10:00", "2026-01-31T09:00:00Z"),
        ("2026-01-31T10:00:00.123Z", "2026-01-31T10:00:00.123Z"),
        ("2026-01-31T10:00-05:00", "2026-01-31T15:00:00Z"),
        ("2026-03-29T02:30", "2026-03-29T01:00:00Z"),  # the clock jumps over it
        ("2026-10-25T02:30", "2026-10-25T00:30:00Z"),  # the clock shows it twice
    ],
)
def test_a_time_without_an_offset_is_the_first_at_which_the_clock_reaches_it(text: str, instant: str) -> None:
    assert bounds.parse_time("from", text, "Europe/Berlin") == ms_of(instant)


def test_a_range_may_begin_with_1970_in_any_zone() -> None:
    shop = pipeline(daily={"window": "1 day", **BERLIN})
    assert bounds.optional_range(shop, "1970-01-01", "1970-01-02", None) == (-3_600_000, 82_800_000)


def test_only_utc_is_written_with_z() -> None:
    assert bounds.shown(1_769_817_600_000, "UTC") == "2026-01-31T00:00:00Z"
    assert bounds.shown(1_769_817_600_000, "Europe/London") == "2026-01-31T00:00:00+00:00"
    assert bounds.shown(1_769_817_600_050, "Asia/Kolkata") == "2026-01-31T05:30:00.050+05:30"
