"""A pipeline with fields of all types, and records for the audit's rules."""

from __future__ import annotations

import json
from typing import Any

from surecount.model.config import Pipeline, parse
from tests.support.verdicts import Truth

NOW = 1_790_000_000_000


def pipeline(*, event_time: Any = None, **source: Any) -> Pipeline:
    return parse(
        {
            "name": "shop",
            "source": {
                "topics": ["shop.orders"],
                "event_time": event_time or {"field": "ts"},
                "max_ahead": "1 min",
                "max_value": "4 KiB",
                **source,
            },
            "aggregate": [
                {
                    "name": "by_who",
                    "key": ["who.name", {"field": "shard", "type": "int"}],
                    "sum": [
                        "amount",
                        {"field": "tax", "type": "decimal", "scale": 2},
                        {"field": "weight", "type": "float"},
                    ],
                    "window": "1 min",
                },
                {"name": "by_shard", "key": [{"field": "shard", "type": "int"}], "window": "1 h"},
            ],
        },
        "test",
    )


GOOD: dict[str, Any] = {
    "ts": NOW,
    "who": {"name": "ada", "x": 1},
    "shard": 7,
    "amount": 3,
    "tax": 1.25,
    "weight": 0.5,
    "free": "text",
}

TRUTH = Truth(pipeline())


def text(**changed: str) -> bytes:
    """GOOD as JSON, with the texts of some fields replaced. An empty text removes the field."""
    fields = {name: json.dumps(value) for name, value in GOOD.items()} | changed
    return ("{" + ",".join(f'"{name}":{value}' for name, value in fields.items() if value) + "}").encode()
