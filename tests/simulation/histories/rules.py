"""The pipeline of the histories, in the versions that upgrades give it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any
from zoneinfo import ZoneInfo

MINUTE = 60_000
HOUR = 60 * MINUTE
DAY = 24 * HOUR
HORIZON = 3 * DAY
ENVS = ("live", "test", "beta")
LARGE = 50

Event = dict[str, Any]

_FILE = """name = "{name}"
generation = {generation}

[kafka]
bootstrap_servers = "{servers}"

[source]
topics = ["{name}.in"]
event_time = {{ field = "ts", unit = "ms" }}
out_of_orderness = "1 s"
idle_after = "2 s"
horizon = "3 d"
where = [{{ field = "env", one_of = {envs} }}]
{ids}

[checkpoint]
interval = "1 s"

[state]
buckets = 2

[[aggregate]]
name = "monthly"
key = ["who"]
window = "1 month"
zone = "{zone}"
sum = ["amount", {{ field = "seconds", type = "float" }}]
max = ["amount"]
distinct = ["user"]

[[aggregate]]
name = "daily"
key = ["who"]
window = "1 day"
zone = "{zone}"
sum = ["amount", {{ field = "price", type = "decimal", scale = 2 }}, {{ field = "seconds", type = "float" }}]
latest = [{{ field = "user", type = "string" }}]
"""
_ADDED_MEASURES = """min = ["amount"]
avg = [{ field = "seconds", type = "float" }]
"""
_ADDED_AGGREGATE = """
[[aggregate]]
name = "large"
where = [{{ field = "amount", min = {large} }}]
key = ["who", "env"]
window = "1 day"
zone = "{zone}"
sum = ["amount"]
distinct = ["user"]
"""
_RETENTION = '\n[topics]\nretention = "{hours} h"\n'

ADDED = ("min.amount", "avg_of.seconds")
"""The figures of ``daily`` that an upgrade adds."""


@dataclass(frozen=True)
class Rules:
    """One version of the pipeline file."""

    has_ids: bool = True
    remembers: bool = False
    zone: str = "UTC"
    envs: tuple[str, ...] = ENVS[:2]
    has_added_measures: bool = False
    has_added_aggregate: bool = False
    retention_days: int | None = None
    """Of the setting topics.retention."""
    is_inline: bool = False
    has_running: bool = False
    generation: int = 1
    publishes: bool = False

    def text(self, name: str, servers: str) -> str:
        mode = "inline" if self.is_inline else "ingest"
        remember = "500 d" if self.remembers else "3 d"
        ids = f'event_id = "id"\ndeduplicate = "{mode}"\nremember = "{remember}"' if self.has_ids else ""
        envs = str([*self.envs]).replace("'", '"')
        text = _FILE.format(name=name, servers=servers, envs=envs, ids=ids, zone=self.zone, generation=self.generation)
        added = _ADDED_AGGREGATE.format(large=LARGE, zone=self.zone) * self.has_added_aggregate
        text += _ADDED_MEASURES * self.has_added_measures + added
        if self.retention_days is not None:
            text += _RETENTION.format(hours=kept_ms(self.retention_days) // HOUR)
        if self.publishes:
            text = re.sub(r'(?<=\[\[aggregate]]\n)name = "(\w+)"', rf'\g<0>\npublish = "{name}.totals.\1"', text)
        return text.replace("\nwindow = ", '\nrunning = "1 s"\nwindow = ') if self.has_running else text

    @property
    def aggregates(self) -> tuple[str, ...]:
        return ("monthly", "daily", "large") if self.has_added_aggregate else ("monthly", "daily")

    def passes(self, event: Event) -> bool:
        return event["env"] in self.envs

    def counts(self, aggregate: str, event: Event) -> bool:
        return self.passes(event) and (aggregate != "large" or event["amount"] >= LARGE)

    def key(self, aggregate: str, event: Event) -> tuple[str, ...]:
        return (event["who"], event["env"]) if aggregate == "large" else (event["who"],)

    def figures(self, aggregate: str) -> tuple[str, ...]:
        """The numbers of a row, as paths into the JSON of `surecount query`."""
        if aggregate == "monthly":
            return "count", "sum.amount", "sum.seconds", "max.amount", "distinct.user"
        if aggregate == "large":
            return "count", "sum.amount", "distinct.user"
        return "count", "sum.amount", "sum.price", "sum.seconds", "latest.user", *ADDED * self.has_added_measures

    def window(self, aggregate: str, ms: int) -> tuple[int, int]:
        return _window(self.zone, aggregate == "monthly", ms)


def kept_ms(days: int) -> int:
    """A retention that ends far from the hour at which events come."""
    return days * DAY + 12 * HOUR


@lru_cache(maxsize=1 << 14)
def _window(zone: str, is_month: bool, ms: int) -> tuple[int, int]:
    start = datetime.fromtimestamp(ms // 1000, ZoneInfo(zone)).replace(hour=0, minute=0, second=0)
    start = start.replace(day=1) if is_month else start
    end = (start + timedelta(days=32)).replace(day=1) if is_month else start + timedelta(days=1)
    return round(start.timestamp()) * 1000, round(end.timestamp()) * 1000


def iso(ms: int) -> str:
    return datetime.fromtimestamp(ms // 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def ms_of(text: str) -> int:
    return round(datetime.fromisoformat(text).timestamp() * 1000)
