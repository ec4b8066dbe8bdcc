"""The benchmark ``subtotals``: the real commands on a month of the reference meter, which the audit has followed."""

from __future__ import annotations

import json
import shutil
import time
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

from benchmarks.audited_meter import Cost, command, fill, follow, pipeline_file
from benchmarks.catching_up import catch_up
from benchmarks.meter.records import Records
from benchmarks.sampling import Usage
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.audit.follow import digest_files
from surecount.audit.follow.shelf import Shelf
from surecount.cli.console import err, out
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.history.journal.entries import offsets
from surecount.history.stores import SUBTOTALS
from surecount.model import config

_EVENTS_PER_MS = 1
"""The rate of the reference meter."""


def run(session: Session, sizes: Sequence[int], *, is_thin: bool) -> None:
    """Print the cost of each command at each size. Raises SurecountError if one fails, or the statement is wrong.

    The events are the last of their month, at the meter's rate. In a month that ``is_thin``, they are spread over all.
    """
    on = session.stage(1)
    rows: list[list[str]] = []
    before: tuple[int, dict[str, Cost]] = 0, {}
    for events in sizes:
        costs, stored = _measure(on, events, is_thin=is_thin, counts_each_way=not rows)
        for name, cost in costs.items():
            further_s = cost.cpu_s - before[1][name].cpu_s if name in before[1] else None
            further = "" if further_s is None else f"{further_s / (events - before[0]) * 1e6:.1f}"
            peak = f"{cost.peak_bytes >> 20:,}" if cost.peak_bytes else ""
            written = f"{cost.written_bytes / events:.0f}" if cost.peak_bytes else ""
            kept = f"{stored / events:.1f}" if name == "audit --follow" else ""
            wall = f"{cost.wall_s:.1f}" if cost.wall_s and not name.startswith("audit --follow") else ""
            rows.append([f"{events:,}", name, wall, f"{cost.cpu_s:.1f}", further, peak, written, kept])
        before = events, costs
    heads = "events", "program", "s", "CPU s", "µs for each further event", "peak MiB", "B written", "B stored"
    out.print(markdown(heads, rows), highlight=False, soft_wrap=True, markup=False)


def _measure(on: Stage, events: int, *, is_thin: bool, counts_each_way: bool) -> tuple[dict[str, Cost], int]:
    """Returns the cost of the job and of each command, and the size of the store.

    One follower always counts all records. With ``counts_each_way``, two audits and two shards do so again.
    """
    name = f"kept{uuid.uuid4().hex[:8]}"
    end = datetime.now(UTC).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    begin = (end - timedelta(days=1)).replace(day=1)
    records = Records(events, has_old_copies=True)
    first = begin if is_thin else max(begin, end - timedelta(milliseconds=events // _EVENTS_PER_MS))
    event_id, tokens = fill(on, name, records, *(round(one.timestamp() * 1000) for one in (first, end)))
    file = pipeline_file(on, name)
    month = "--from", f"{begin:%Y-%m-%d}", "--to", f"{end:%Y-%m-%d}"
    costs = _count_and_follow(on, file)
    store = on.stack.savepoints_dir / SUBTOTALS / f"{name}.aggregate"
    stored = sum(one.stat().st_size for one in store.glob("*.*"))
    if counts_each_way:
        followed = store.rename(on.folder / f"{name}.followed")
        _, costs["audit --fresh"] = command(on, "audit", file, "--fresh", "--json")
        _, costs["the first audit"] = command(on, "audit", file, "--json")
        shutil.rmtree(store)
        costs |= _follow_in_shards(on, file)
        shutil.rmtree(store)
        followed.rename(store)
    _, costs["audit --from --to"] = command(on, "audit", file, *month, "--json")
    said, costs["close"] = command(on, "close", file, *month, "--name", "month", "--json")
    closed = json.loads(said)
    totals = [
        sum(one["count"] for one in closed["totals"].values()),
        closed["audit"]["unproven"],
        closed["audit"]["proof"],
    ]
    if totals != [events, [], "subtotals"] or sum(one["sum"]["tokens"] for one in closed["totals"].values()) != tokens:
        raise SurecountError(f"the month is unproven or wrong: {said}", exit_code=1)
    monthly = next(one for one in config.load(file).spec().aggregates if one.window.months)
    said, _ = command(on, "query", file, monthly.name, "--period", "month", "--limit", "1", "--json")
    [[field, customer]] = json.loads(said)["rows"][0]["key"].items()
    one_row = monthly.name, "--period", "month", "--key", f"{field}={customer}", "--json"
    _, costs["query --period --key"] = command(on, "query", file, *one_row)
    err.print(f"the statement has {sum(one['rows'] for one in closed['totals'].values()):,} rows")
    void = "--id", event_id, "--reason", "a benchmark", "--yes", "--wait", "0"
    _, costs["void --id"] = command(on, "void", file, *void)
    err.print(f"{events:,}: {costs}", highlight=False, soft_wrap=True, markup=False)
    return costs, stored


def _count_and_follow(on: Stage, file: Path) -> dict[str, Cost]:
    """The job and its follower at the same time, so that a change of the machine's speed concerns both."""
    pipeline = config.load(file)
    ends = {at: end for at, (_, end) in topics.offsets(pipeline.kafka, pipeline.source.topics).items()}
    proofs = on.stack.directory / "audit" / f"{pipeline.name}.{digest_files.SUFFIX}"

    def count() -> tuple[Cost, float]:
        catch_up(pipeline)
        cost = Cost(usage.cpu_between(began, time.time()))
        command(on, "stop", file)
        return cost, time.time() * 1000

    def is_proven(verdict_ms: int) -> bool:
        if not job.done() or verdict_ms < job.result()[1]:
            return False
        return ends.items() <= offsets(Shelf(proofs).head["inputs"]).items()

    with Usage(lambda: on.processes("jobmanager", "taskmanager")) as usage, ThreadPoolExecutor(1) as thread:
        began = time.time()
        command(on, "submit", file)
        job = thread.submit(count)
        of_follower = follow(on, file, is_done=is_proven)
    return {"the job": job.result()[0], "audit --follow": of_follower}


def _follow_in_shards(on: Stage, file: Path) -> dict[str, Cost]:
    """Two shards at once. As on two hosts, they have only the store in common."""

    def of_shard(shard: int) -> Cost:
        return follow(on, file, "--shard", f"{shard}/2", "--state", str(on.folder / f"host{shard}"))

    with ThreadPoolExecutor(2) as threads:
        first, second = threads.map(of_shard, (1, 2))
    return {"audit --follow --shard 1/2": first, "audit --follow --shard 2/2": second}
