"""The pipeline file of the reference meter: twelve aggregates of CloudEvents, with ids."""

from __future__ import annotations

PARTITIONS = 8
CHECKPOINT_S = 10
TYPES = {f"tokens_{number}": f"request.{number}" for number in range(12)}
"""The event type that each aggregate counts, by its name."""
MONTHLY = list(TYPES)[::2]
"""These aggregates are monthly, and have a maximum and a distinct count. The others are hourly."""
LONG_MEMORY = 'deduplicate = "inline"\nhorizon = "1 d"\nremember = "400 d"'

_SOURCE = """
[source]
topics = ["{topic}"]
format = "cloudevents"
{ids}

[topics]
retention = "400 d"

[checkpoint]
interval = "{checkpoint_s} s"
"""
_AGGREGATE = """
[[aggregate]]
name = "{name}"
where = [{{ field = "type", equals = "{kind}" }}]
key = ["subject"]
sum = [{{ field = "data.tokens", name = "tokens" }}]
"""
_OF_HOURLY = 'window = "1 h"\n'
_OF_MONTHLY = """window = "1 month"
max = [{ field = "data.tokens", name = "tokens" }]
distinct = [{ field = "data.user", name = "users" }]
"""


def toml(topic: str, ids: str = LONG_MEMORY) -> str:
    """Return the pipeline file, without name and ``[kafka]``. ``ids`` has the settings of deduplication."""
    parts = [_SOURCE.format(topic=topic, ids=ids, checkpoint_s=CHECKPOINT_S)]
    for name, kind in TYPES.items():
        parts.append(_AGGREGATE.format(name=name, kind=kind))
        parts.append(_OF_MONTHLY if name in MONTHLY else _OF_HOURLY)
    return "".join(parts)
