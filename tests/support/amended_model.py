"""A plain model of a pipeline that is recounted, voided and upgraded: each event that is not void counts once."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

HOUR = 3_600_000
BLOCK = 2 * HOUR
"""The longest window. Commands get ranges of whole blocks."""

_IDS = 'event_id = "id"\ndeduplicate = "ingest"\nremember = "5 h"'
_FILE = """
[source]
topics = ["NAME.in"]
event_time = {{ field = "ts", unit = "ms" }}
{event_id}
out_of_orderness = "1 s"
idle_after = "1 d"
horizon = "5 h"
where = [{{ field = "env", one_of = {envs} }}]

[checkpoint]
interval = "2 s"

[[aggregate]]
name = "hourly"
key = ["who"]
window = "1 h"
sum = ["amount", {{ field = "price", type = "decimal", scale = 2 }}]
max = ["amount"]
latest = [{{ field = "user", type = "string" }}]
distinct = ["user"]
"""
_ADDED = """min = ["amount"]
avg = ["amount"]

[[aggregate]]
name = "large"
where = [{ field = "amount", min = 50 }]
key = ["who", "env"]
window = "2 h"
sum = ["amount"]
distinct = ["user"]
"""


def iso(ms: int) -> str:
    return datetime.fromtimestamp(ms / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%S.000Z")


def ms_of(text: str) -> int:
    return round(datetime.fromisoformat(text).timestamp() * 1000)


@dataclass
class Model:
    """``stale`` are the blocks that need a recount: they have a backfill, or began before the upgrade."""

    has_ids: bool
    is_upgraded: bool = False
    events: dict[str, dict[str, Any]] = field(default_factory=dict)
    void: set[str] = field(default_factory=set)
    stale: set[int] = field(default_factory=set)

    @property
    def envs(self) -> list[str]:
        """The upgrade widens the filter by one value, and narrows it by another."""
        return ["live", "beta"] if self.is_upgraded else ["live", "test"]

    @property
    def aggregates(self) -> list[str]:
        return ["hourly", "large"] if self.is_upgraded else ["hourly"]

    def file(self) -> str:
        text = _FILE.format(event_id=_IDS if self.has_ids else "", envs=str(self.envs).replace("'", '"'))
        return text + (_ADDED if self.is_upgraded else "")

    def rows(self, aggregate: str, blocks: set[int]) -> dict[tuple[Any, ...], dict[str, Any]]:
        """The totals of an aggregate in some blocks, by start and key, as `surecount query --json` spells them."""
        groups = defaultdict(list)
        for event in [*self.events.values()]:
            if event["id"] in self.void or event["env"] not in self.envs or block_of(event["ts"]) not in blocks:
                continue
            if aggregate == "hourly":
                groups[event["ts"] // HOUR * HOUR, event["who"]].append(event)
            elif event["amount"] >= 50:
                groups[block_of(event["ts"]), event["who"], event["env"]].append(event)
        return {key: self._totals(aggregate, events) for key, events in groups.items()}

    def _totals(self, aggregate: str, events: list[dict[str, Any]]) -> dict[str, Any]:
        amounts = [event["amount"] for event in events]
        totals = {"count": len(events), "sum.amount": sum(amounts), "distinct.user": len({e["user"] for e in events})}
        if aggregate == "hourly":
            totals["sum.price"] = str(sum(Decimal(event["price"]) for event in events))
            totals["max.amount"] = max(amounts)
            totals["latest.user"] = max((event["ts"], event["user"]) for event in events)[1]
            if self.is_upgraded:
                totals["min.amount"] = min(amounts)
                totals["avg_of.amount"] = {"sum": sum(amounts), "count": len(amounts)}
        return totals


def block_of(ms: int) -> int:
    return ms // BLOCK * BLOCK


def differences(expected: dict[tuple[Any, ...], dict[str, Any]], rows: list[dict[str, Any]], blocks: set[int]) -> list:
    """How the rows of an answer differ from the model's. Measures that a row marks as uncertain are left out."""
    found = {
        (ms_of(row["start"]), *row["key"].values()): row for row in rows if block_of(ms_of(row["start"])) in blocks
    }
    wrong: list = [("missing", key, expected[key]) for key in expected.keys() - found.keys()]
    wrong += [("surplus", found[key]) for key in found.keys() - expected.keys()]
    for key in expected.keys() & found.keys():
        row = found[key]
        marks = [row.get(mark, {}) for mark in ("lower_bound", "unsettled")]
        uncertain = {f"{kind}.{name}" for mark in marks for kind, names in mark.items() for name in names}
        for name, value in expected[key].items():
            kind, _, of = name.partition(".")
            if name not in uncertain and (row[kind][of] if of else row[kind]) != value:
                wrong.append((name, value, row))
        if row.get("partial"):
            wrong.append(("partial", row))
    return wrong
