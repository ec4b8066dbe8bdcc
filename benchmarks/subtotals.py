"""The benchmark ``subtotals``: the real commands on a month of the reference meter, which the audit has followed."""

from __future__ import annotations

import json
import shutil
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

import numpy as np

from benchmarks.events import SLICE, producing
from benchmarks.live import reference
from benchmarks.meter.records import Records, draw, uuids
from benchmarks.rebuild import catch_up
from benchmarks.sampling import Usage
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount import config
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from surecount.history.stores import SUBTOTALS

_LIMIT_S = 7_200
_MEASURED = """
import atexit, os, re, runpy, sys, time
began = time.monotonic()
def own(file, name):
    return re.findall(name + r":\\s+(\\d+)", open("/proc/self/" + file).read())[0]
def report():
    cpu_s, wall_s = sum(os.times()[:4]), time.monotonic() - began
    print(cpu_s, own("status", "VmHWM"), own("io", "write_bytes"), wall_s, file=sys.stderr)
atexit.register(report)
runpy.run_module("surecount.cli.main", run_name="__main__")
"""


class _Cost(NamedTuple):
    cpu_s: float
    peak_bytes: int = 0
    written_bytes: int = 0
    wall_s: float = 0.0


def run(session: Session, sizes: Sequence[int]) -> None:
    """Print the cost of each command at each size. Raises SurecountError if one fails, or the statement is wrong."""
    on = session.stage(1)
    rows: list[list[str]] = []
    before: tuple[int, dict[str, _Cost]] = 0, {}
    for events in sizes:
        costs, stored = _measure(on, events, counts_each_way=not rows)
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


def _measure(on: Stage, events: int, *, counts_each_way: bool) -> tuple[dict[str, _Cost], int]:
    """Returns the cost of the job and of each command, and the size of the store.

    One follower always counts all records. With ``counts_each_way``, two audits and two shards do so before it.
    """
    name = f"kept{uuid.uuid4().hex[:8]}"
    end = datetime.now(UTC).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    begin = (end - timedelta(days=1)).replace(day=1)
    event_id, tokens = _fill(on, name, events, *(round(one.timestamp() * 1000) for one in (begin, end)))
    file = on.folder / f"{name}.toml"
    file.write_text(
        f'name = "{name}"\n{reference.toml(name)}\n[kafka]\nbootstrap_servers = "{on.stack.bootstrap_servers}"\n'
    )
    month = "--from", f"{begin:%Y-%m-%d}", "--to", f"{end:%Y-%m-%d}"
    costs = {}
    with Usage(lambda: on.processes("jobmanager", "taskmanager")) as usage:
        began = time.time()
        _command(on, "submit", file)
        catch_up(config.load(file))
        ended = time.time()
    costs["the job"] = _Cost(usage.cpu_between(began, ended))
    _command(on, "stop", file)
    store = on.stack.savepoints_dir / SUBTOTALS / f"{name}.aggregate"
    if counts_each_way:
        _, costs["audit --fresh"] = _command(on, "audit", file, "--fresh", "--json")
        _, costs["the first audit"] = _command(on, "audit", file, "--json")
        shutil.rmtree(store)
        costs |= _follow_in_shards(on, file)
        shutil.rmtree(store)
    costs["audit --follow"] = _follow(on, file)
    stored = sum(one.stat().st_size for one in store.glob("*.*"))
    _, costs["audit --from --to"] = _command(on, "audit", file, *month, "--json")
    said, costs["close"] = _command(on, "close", file, *month, "--name", "month", "--json")
    closed = json.loads(said)
    totals = [
        sum(one["count"] for one in closed["totals"].values()),
        closed["audit"]["unproven"],
        closed["audit"]["proof"],
    ]
    if totals != [events, [], "subtotals"] or sum(one["sum"]["tokens"] for one in closed["totals"].values()) != tokens:
        raise SurecountError(f"the month is unproven or wrong: {said}", exit_code=1)
    monthly = next(one for one in config.load(file).spec().aggregates if one.window.months)
    said, _ = _command(on, "query", file, monthly.name, "--period", "month", "--limit", "1", "--json")
    [[field, customer]] = json.loads(said)["rows"][0]["key"].items()
    one_row = monthly.name, "--period", "month", "--key", f"{field}={customer}", "--json"
    _, costs["query --period --key"] = _command(on, "query", file, *one_row)
    err.print(f"the statement has {sum(one['rows'] for one in closed['totals'].values()):,} rows")
    void = "--id", event_id, "--reason", "a benchmark", "--yes", "--wait", "0"
    _, costs["void --id"] = _command(on, "void", file, *void)
    err.print(f"{events:,}: {costs}", highlight=False, soft_wrap=True, markup=False)
    return costs, stored


def _fill(on: Stage, topic: str, events: int, begin_ms: int, end_ms: int) -> tuple[str, int]:
    """Send a month, and an event after it. Returns the id of an event of an hourly aggregate, and all tokens."""
    drawn = draw(Records(events, has_old_copies=True), end_ms - begin_ms)
    times = drawn.ms + begin_ms
    with producing(on.stack.bootstrap_servers, topic, reference.PARTITIONS) as send:
        for first in range(0, len(drawn.event), SLICE):
            values = reference.values(drawn, drawn.event[first : first + SLICE], times)
            stamps = (drawn.arrival_ms[first : first + SLICE] + begin_ms).tolist()
            for partition in range(reference.PARTITIONS):
                send(partition, stamps[partition :: reference.PARTITIONS], values[partition :: reference.PARTITIONS])
        later = draw(Records(reference.PARTITIONS, seed=2))
        later_times = np.full(reference.PARTITIONS, end_ms + 600_000)
        for partition, value in enumerate(reference.values(later, np.arange(reference.PARTITIONS), later_times)):
            send(partition, [end_ms + 600_000], [value])
    row = events // 2 + int(np.argmax(drawn.type[events // 2 :] % 2))
    return json.dumps(["api-gateway", uuids(drawn.ids[[row]])[0].as_py()]), int(drawn.tokens.sum())


def _follow_in_shards(on: Stage, file: Path) -> dict[str, _Cost]:
    """Two shards at once. As on two hosts, they have only the store in common."""

    def follow(shard: int) -> _Cost:
        return _follow(on, file, "--shard", f"{shard}/2", "--state", str(on.folder / f"host{shard}"))

    with ThreadPoolExecutor(2) as threads:
        first, second = threads.map(follow, (1, 2))
    return {"audit --follow --shard 1/2": first, "audit --follow --shard 2/2": second}


def _follow(on: Stage, file: Path, *arguments: str) -> _Cost:
    """Follow until all is judged, and the ids are proven."""
    line = _line(on, "audit", file, "--follow", "--json", *arguments)
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        verdicts = set()
        for progress in map(json.loads, process.stdout):
            if progress["difference_count"]:
                process.kill()
                raise SurecountError(f"{file.stem} differs: {progress}", exit_code=1)
            verdicts.add(progress["verdict_ms"])
            if len(verdicts - {0}) > 1:  # a step begins after the turn before it
                break
        process.send_signal(signal.SIGINT)
        return _cost_in(process.communicate(timeout=_LIMIT_S)[1])


def _command(on: Stage, command: str, file: Path, *arguments: str) -> tuple[str, _Cost]:
    line = _line(on, command, file, *arguments)
    done = subprocess.run(line, capture_output=True, text=True, check=False, timeout=_LIMIT_S)
    if done.returncode:
        raise SurecountError(
            f"surecount {command} has failed: {done.stdout[-2_000:]}{done.stderr[-2_000:]}", exit_code=1
        )
    return done.stdout, _cost_in(done.stderr)


def _line(on: Stage, command: str, file: Path, *arguments: str) -> list[str]:
    return [sys.executable, "-c", _MEASURED, command, str(file), "--dir", str(on.stack.directory), *arguments]


def _cost_in(errors: str) -> _Cost:
    cpu_s, peak_kib, written, wall_s = errors.split()[-4:]
    return _Cost(float(cpu_s), int(peak_kib) << 10, int(written), float(wall_s))
