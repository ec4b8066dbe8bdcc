"""Compare surecount with other programs on the same work, in alternating runs, and check all results."""

from __future__ import annotations

import json
import platform
import timeit
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from datetime import UTC, datetime
from itertools import zip_longest
from pathlib import Path
from statistics import median

import psutil

from benchmarks.driver import Case, Driver, Run
from benchmarks.events import Events
from benchmarks.peers.catalog import PEERS
from benchmarks.peers.peer import About, Peer
from benchmarks.stage import Stage, stage
from surecount.cli.console import err, out
from surecount.errors import SurecountError

_FEW = Events(0, keys=1_000, per_window=1_000)
_SIZES = (20_000, 200_000, 2_000_000, 10_000_000)
_FEWER = (*_SIZES[:3], 5_000_000)

CASES = {
    case.name: case
    for case in (
        Case("few", _FEW, _SIZES),
        Case("many", Events(0, keys=1_000_000, per_window=1), (*_SIZES[:2], 1_000_000, 5_000_000)),
        Case("large", replace(_FEW, size=1_000), _FEWER),
        Case("aggregates", replace(_FEW, aggregates=3), _FEWER),
        Case("slots", _FEW, _SIZES, slots=2),
        Case("kafka-time", _FEW, _SIZES, event_time="kafka"),
    )
}


def run(
    cases: Sequence[str],
    only: Sequence[str],
    rounds: int,
    limit_s: float,
    quick: bool,
    to: Path,
    given: Sequence[int] = (),
) -> None:
    """Print each run, then a table. Table and runs are also written to the folder ``to``.

    ``given`` replaces the sizes of all cases. ``quick`` runs only the two smallest. Raises SurecountError for an
    unknown case or program.
    """
    check_names(only, PEERS)
    check_names(cases, CASES)
    runs: list[Run] = []
    abouts: dict[str, About] = {}
    try:
        for case in (CASES[name] for name in cases):
            with stage(slots=case.slots) as on:
                peers = prepare(on, only or list(PEERS))
                abouts |= {name: peer.about for name, peer in peers.items()}
                capable = {name: peer for name, peer in peers.items() if case.needs <= peer.about.supports}
                sizes = sorted(given) or (case.sizes[:2] if quick else case.sizes)
                runs.extend(_compare(Driver(on, case, limit_s), capable, sizes, rounds))
    finally:
        keep(to, "compared", runs, table(runs, abouts))


def check_names(given: Iterable[str], known: Iterable[str]) -> None:
    """Raise SurecountError for an unknown name."""
    if unknown := sorted({*given} - {*known}):
        raise SurecountError(f"unknown name: {unknown[0]}", f"use one of {', '.join(known)}")


def prepare(on: Stage, names: Iterable[str]) -> dict[str, Peer]:
    """Return programs that are ready to start on a stage."""
    peers = {name: PEERS[name](on) for name in names}
    for name, peer in peers.items():
        with err.status(f"preparing {name}"):
            peer.prepare()
    return peers


def keep(to: Path, name: str, runs: Sequence[Run], text: str, picture: str = "") -> None:
    """Print a table, and write it to the folder ``to``, with all runs as JSON and an optional SVG chart."""
    if not runs:
        return
    page = f"{machine()}\n\n{text}"
    to.mkdir(parents=True, exist_ok=True)
    stem = f"{name}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    to.joinpath(f"{stem}.json").write_text(json.dumps([asdict(one) for one in runs], indent=1) + "\n")
    to.joinpath(f"{stem}.md").write_text(page)
    if picture:
        to.joinpath(f"{stem}.svg").write_text(picture)
    out.print(page, highlight=False, soft_wrap=True, markup=False)
    out.print(f"written to {to / stem}.*", highlight=False, soft_wrap=True)


def machine() -> str:
    """Return date and machine, in a line. Virtual machines of one size differ much, so a loop tells its speed."""
    loop_s = min(timeit.repeat("sum(i * i for i in range(1_000_000))", number=1, repeat=3))
    memory = psutil.virtual_memory().total / 2**30
    where = f"{psutil.cpu_count()} cores, {memory:.0f} GiB, {platform.system()}, Python {platform.python_version()}"
    return f"{datetime.now(UTC):%Y-%m-%d}, {where}, {loop_s * 1000:.0f} ms to add a million squares"


def _compare(driver: Driver, peers: Mapping[str, Peer], sizes: Sequence[int], rounds: int) -> Iterator[Run]:
    """Run all rounds, programs alternating. Runs that failed on the way are included."""
    chosen: dict[str, Sequence[int]] = {}
    for name, peer in peers.items():
        done: list[int] = []
        for size, larger in zip_longest(sizes, sizes[1:]):
            ran = report("sizing", driver.run(name, peer, size))
            if ran.elapsed_s is None:
                yield ran
                break
            done.append(size)
            # A small run mostly measures the program's start, so expect a third of the proportional time.
            if larger and ran.elapsed_s * larger / size / 3 > driver.limit_s:
                break
        chosen[name] = done[-2:]
    for number in range(rounds):
        for name, peer in peers.items():
            for size in chosen[name]:
                yield report(f"round {number + 1}", driver.run(name, peer, size))


def report(when: str, ran: Run) -> Run:
    """Print a run, and return it."""
    out.print(f"{when}: {ran.line()}", highlight=False, soft_wrap=True, markup=False)
    return ran


def table(runs: Sequence[Run], abouts: Mapping[str, About]) -> str:
    """Return a Markdown table of medians, with a row per case, size and program.

    The ratio compares with surecount, by the time until results are written: they become readable only at checkpoints.
    A size with wrong results has no figures.
    """
    rows: dict[tuple[str, int, str], list[Run]] = defaultdict(list)
    for one in sorted(runs, key=lambda one: (one.case, one.count)):
        rows[one.case, one.count, one.peer].append(one)
    head = (
        "case", "events", "program", "guarantee", "started s", "written s", "× surecount", "readable s", "CPU s",
        "peak MB", "results",
    )  # fmt: skip
    lines = [row(head), row(["---"] * len(head))]
    for (case, count, peer), found in rows.items():
        wrong = "; ".join(one.wrong for one in found if one.wrong)
        figures = ["–"] * 6 if wrong else _figures(found, rows.get((case, count, "surecount"), []))
        lines.append(row([case, f"{count:,}", peer, abouts[peer].guarantee, *figures, wrong or "exact"]))
    return "\n".join(lines) + "\n"


def _figures(runs: Sequence[Run], ours: Sequence[Run]) -> list[str]:
    written_s = median(one.written_s or 0.0 for one in runs)
    our_times = [one.written_s for one in ours if one.written_s]
    return [
        f"{median(one.started_s for one in runs):.1f}",
        f"{written_s:.1f}",
        f"{written_s / median(our_times):.2f}" if our_times else "–",
        f"{median(one.elapsed_s or 0.0 for one in runs):.1f}",
        f"{median(one.cpu_s for one in runs):.1f}",
        f"{max(one.peak_bytes for one in runs) / 1e6:,.0f}",
    ]


def row(cells: Sequence[object]) -> str:
    """Return a row of a Markdown table."""
    return f"| {' | '.join(str(cell) for cell in cells)} |"
