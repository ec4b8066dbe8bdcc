"""Compare surecount with other programs on the same work, in alternating runs, and check all results."""

from __future__ import annotations

import json
import platform
import timeit
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

import psutil

from benchmarks import threads
from benchmarks.cases import CASES, Case
from benchmarks.driver import Driver, Run
from benchmarks.fairness import BestSettings
from benchmarks.peers.catalog import PEERS
from benchmarks.peers.floor.peer import FLOOR
from benchmarks.peers.on_flink import FlinkPeer
from benchmarks.peers.peer import Peer
from benchmarks.session import RELEASED, Session, check_names
from benchmarks.tables import markdown
from surecount.cli.console import out

PROGRAMS = (*PEERS, FLOOR)


@dataclass(frozen=True)
class Plan:
    """What to compare. ``sizes``, if any, replace those of all cases. ``limit_s`` is the longest time of a run."""

    cases: Sequence[str]
    programs: Sequence[str]
    rounds: int
    limit_s: float
    sizes: Sequence[int] = ()
    profile: bool = False


def run(session: Session, plan: Plan, to: Path) -> None:
    """Print each run, then a table. Table and runs are also written to the folder ``to``.

    Raises SurecountError for an unknown case or program.
    """
    check_names(plan.programs, PROGRAMS)
    check_names(plan.cases, CASES)
    runs: list[Run] = []
    guarantees = {FLOOR: "–"}
    try:
        for name in plan.cases:
            for ran in _compare(session, plan, CASES[name]):
                runs.append(ran)
                if ran.peer not in guarantees:
                    guarantees[ran.peer] = session.peer(ran.peer).about.guarantee
    finally:
        keep(to, "compared", runs, "\n".join([table(runs, guarantees), *profiles(runs)]))


def _compare(session: Session, plan: Plan, case: Case) -> Iterator[Run]:
    """Run all rounds of a case, programs alternating. A program that fails is left out from then on."""
    driver = Driver(session.stage(case.slots), case, plan.limit_s, profile=plan.profile)
    names = [*plan.programs, *([RELEASED] if session.released else [])]
    peers = {name: session.peer(name) for name in names if name != FLOOR}
    peers = {name: peer for name, peer in peers.items() if case.needs <= peer.about.supports}
    sizes = sorted(plan.sizes) or case.sizes
    warm_up(session, driver, peers, sizes[0])
    for size in sizes:
        best = BestSettings()
        for number in range(plan.rounds):
            # Flink's JVM is still getting faster, so going first is a disadvantage.
            for name, peer in list(peers.items())[:: -1 if number % 2 else 1]:
                ran = best.run(name, peer.variants(), partial(driver.run, name, count=size))
                report(f"round {number + 1}", ran)
                if ran.wrong:
                    del peers[name]
                yield ran
        if FLOOR in plan.programs:
            yield report("once", driver.floor(size))
        driver.clear()


def warm_up(session: Session, driver: Driver, peers: Mapping[str, Peer], size: int) -> None:
    """Run each program that is new to the session's Flink once. Other programs start new processes for each run."""
    for name, peer in peers.items():
        if isinstance(peer, FlinkPeer) and peer.about.name not in session.warm:
            report("warm-up", driver.run(name, peer, size))
            session.warm.add(peer.about.name)


def keep(to: Path, name: str, runs: Sequence[Any], text: str) -> None:
    """Print a table, and write it to the folder ``to``, with all runs as JSON."""
    if not runs:
        return
    page = f"{machine()}\n\n{text}"
    to.mkdir(parents=True, exist_ok=True)
    stem = f"{name}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    to.joinpath(f"{stem}.json").write_text(json.dumps([asdict(one) for one in runs], indent=1) + "\n")
    to.joinpath(f"{stem}.md").write_text(page)
    out.print(page, highlight=False, soft_wrap=True, markup=False)
    out.print(f"written to {to / stem}.*", highlight=False, soft_wrap=True)


def machine() -> str:
    """Describe the machine in a line. Virtual machines of one size differ much, so a loop tells its speed."""
    loop_s = min(timeit.repeat("sum(i * i for i in range(1_000_000))", number=1, repeat=3))
    memory = psutil.virtual_memory().total / 2**30
    where = f"{psutil.cpu_count()} cores, {memory:.0f} GiB, {platform.system()}, Python {platform.python_version()}"
    return f"{where}, {loop_s * 1000:.0f} ms to add a million squares"


def report(when: str, ran: Run) -> Run:
    """Print a run, and return it."""
    out.print(f"{when}: {ran.line()}", highlight=False, soft_wrap=True, markup=False)
    return ran


def table(runs: Sequence[Run], guarantees: Mapping[str, str]) -> str:
    """Return a Markdown table of medians, with a row per case, size and program. Wrong results have no figures."""
    groups = _grouped(runs)
    rows = []
    for (case, count, peer), found in groups.items():
        failed = any(one.wrong for one in found)
        figures = ["–"] * 5 if failed else _figures(found, groups.get((case, count, "surecount"), []))
        settings = found[0].named_settings("{:.1f} s")
        rows.append([case, f"{count:,}", peer, *figures, guarantees[peer], verdict(found), settings])
    heads = (
        "case", "records", "program", "s", "× surecount", "all s", "CPU s", "peak MB", "guarantee", "results",
        "consumer settings",
    )  # fmt: skip
    return markdown(heads, rows)


def verdict(runs: Sequence[Run]) -> str:
    """Say in a few words how the results of a program's runs compare with the truth."""
    if wrong := "; ".join(one.wrong for one in runs if one.wrong):
        return wrong
    if rounded := max(one.rounded for one in runs):
        return f"{rounded:,} inexact float sums"
    return "–" if runs[0].peer == FLOOR else "exact"


def profiles(runs: Sequence[Run]) -> Iterator[str]:
    """Return a Markdown table for each case and size whose runs have a profile: median CPU seconds by threads."""
    columns: dict[tuple[str, int], dict[str, dict[str, float]]] = defaultdict(dict)
    for (case, count, peer), found in _grouped([one for one in runs if one.threads]).items():
        names = {name for one in found for name in one.threads}
        columns[case, count][peer] = {name: median(one.threads.get(name, 0.0) for one in found) for name in names}
    for (case, count), by_peer in columns.items():
        yield threads.table(f"CPU s, {case}, {count:,} records", by_peer)


def _grouped(runs: Sequence[Run]) -> dict[tuple[str, int, str], list[Run]]:
    groups: dict[tuple[str, int, str], list[Run]] = defaultdict(list)
    for one in runs:
        groups[one.case, one.count, one.peer].append(one)
    return groups


def _figures(runs: Sequence[Run], ours: Sequence[Run]) -> list[str]:
    times, our_times = ([one.seconds for one in some if one.seconds] for some in (runs, ours))
    peak = max(one.peak_bytes for one in runs)
    return [
        f"{median(times):.1f}",
        f"{median(times) / median(our_times):.2f}" if our_times else "–",
        " ".join(f"{seconds:.1f}" for seconds in times),
        f"{median(one.cpu_s for one in runs):.1f}",
        f"{peak / 1e6:,.0f}" if peak else "–",
    ]
