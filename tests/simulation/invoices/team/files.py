"""The team's pipeline file in each mode. It has only what a monthly meter must say."""

from __future__ import annotations

from tests.simulation.invoices.rules import RAW, Rules

_SHORTEST = Rules(
    {
        "source": {"topics": [RAW], "event_time": {"field": "time", "unit": "rfc3339"}, "event_id": "id"},
        "aggregate": [{"name": "monthly", "key": ["customer"], "sum": ["tokens"], "window": "1 month"}],
    }
)
TEAMS = {
    "team": _SHORTEST,
    "team.users": _SHORTEST.edited({"aggregate.distinct": ["user"]}),
    "team.dates": _SHORTEST.edited(
        {"source.event_time": {"field": "time", "unit": "d"}, "aggregate.zone": "America/New_York"}
    ),
    "team.no_ids": _SHORTEST.edited({"source.event_id": None}),
    "team.users.no_ids": _SHORTEST.edited({"aggregate.distinct": ["user"], "source.event_id": None}),
}
"""The rules of each mode."""
