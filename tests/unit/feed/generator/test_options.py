"""The options of `surecount generate`."""

from __future__ import annotations

from typing import Any

import pytest

from surecount.errors import SurecountError
from surecount.feed.generator.options import Options, parse_start


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"events": 0}, "--events 0 is outside of 1 to"),
        ({"events": 5, "keys": 6}, "--keys 6 is outside of 1 to 5"),
        ({"late": 1.5}, "--late 1.5 is not from 0 to 1"),
        ({"late": 0.6}, "--late 0.6 is over 0.5"),
        ({"bad": float("nan")}, "--bad nan is not from 0 to 1"),
        ({"duplicates": -0.1}, "--duplicates -0.1 is not from 0 to 1"),
        ({"rate": 0.0}, "--rate 0 is outside"),
        ({"rate": float("inf")}, "--rate inf is outside"),
        ({"disorder_ms": 86_400_001}, "--disorder 86400001 ms is outside"),
        ({"partitions": 0}, "--partitions 0 is outside"),
        ({"start_ms": -1}, "--start is before 1970"),
        ({"seed": -1}, "--seed -1 is outside"),
        ({"huge": True}, "--huge needs --bad"),
    ],
)
def test_options_out_of_range_are_named(options: dict[str, Any], message: str) -> None:
    with pytest.raises(SurecountError, match=message):
        Options(**{"events": 10, **options})


def test_start_is_read_exactly() -> None:
    assert parse_start("1970-01-01T00:00:00.001Z") == 1
    assert parse_start("2026-01-31T01:00:00+01:00") == parse_start("2026-01-31") == 1_769_817_600_000
    with pytest.raises(SurecountError, match="--start 'yesterday': not a time"):
        parse_start("yesterday")
