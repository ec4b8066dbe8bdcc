"""The benchmark ``shards``: real shards of ``audit --follow`` on some seconds of the large meter, in turn."""

from __future__ import annotations

import time
import uuid

from benchmarks.audited_meter import Cost, command, fill, follow, pipeline_file
from benchmarks.catching_up import catch_up
from benchmarks.meter.records import Records
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.cli.console import out
from surecount.model import config

_EVENTS_PER_MS = 100
_CUSTOMERS = 1_000_000
_HOUR_MS = 3_600_000
_SHARDS = 20
_ROLES = {2: "counts all records", 3: "takes the subtotals", 1: "takes the subtotals, and judges all ids"}
"""By shard, in the order of their runs."""


def run(session: Session, events: int) -> None:
    """Print the cost of each shard. Raises SurecountError if one fails, or finds a difference."""
    on = session.stage(1)
    fewer = events // 4
    small = _measure(on, fewer)
    large = _measure(on, events)
    rows = []
    for shard, role in _ROLES.items():
        further_s = (large[shard].cpu_s - small[shard].cpu_s) / (events - fewer)
        rows.append([f"{shard}/{_SHARDS}", role, f"{further_s * 1e6:.1f}", f"{large[shard].peak_bytes >> 20:,}"])
    heads = "shard", "it", "CPU µs for each further event", "peak MiB"
    out.print(markdown(heads, rows), highlight=False, soft_wrap=True, markup=False)


def _measure(on: Stage, events: int) -> dict[int, Cost]:
    name = f"large{uuid.uuid4().hex[:8]}"
    begin_ms = (round(time.time() * 1000) // _HOUR_MS - 1) * _HOUR_MS
    fill(on, name, Records(events, _CUSTOMERS, has_old_copies=True), begin_ms, begin_ms + events // _EVENTS_PER_MS)
    file = pipeline_file(on, name)
    command(on, "submit", file)
    catch_up(config.load(file))
    command(on, "stop", file)
    state = "--state", str(on.folder / name)
    return {shard: follow(on, file, "--shard", f"{shard}/{_SHARDS}", *state) for shard in _ROLES}
