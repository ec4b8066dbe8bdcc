"""Measure how cost grows with one quantity at a time, with a table and a chart for each."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from io import StringIO
from pathlib import Path
from statistics import median

from benchmarks.compare import check_names, keep, prepare, report, row
from benchmarks.driver import Case, Driver, Run
from benchmarks.events import Events
from benchmarks.peers.catalog import PEERS
from benchmarks.peers.peer import Peer
from benchmarks.stage import stage

_COUNT = 2_000_000
_FEW = Events(0, keys=1_000, per_window=1_000)


@dataclass(frozen=True)
class Axis:
    """A quantity that grows, with a case for each of its values. ``title`` names it."""

    title: str
    cases: Mapping[int, Case]


def _axis(title: str, cases: Mapping[int, tuple[Events, int, int, int]]) -> Axis:
    """Build an axis. ``cases`` has events, their number, partitions and slots by value."""
    made = {
        value: Case(f"{title} {value:,}", events, (count,), partitions=partitions, slots=slots)
        for value, (events, count, partitions, slots) in cases.items()
    }
    return Axis(title, made)


AXES = {
    "records": _axis("records", {n: (_FEW, n, 2, 1) for n in (500_000, 1_000_000, 2_000_000, 5_000_000, 10_000_000)}),
    "keys": _axis(
        "keys", {n: (Events(0, n, 1_000_000 // n), _COUNT, 2, 1) for n in (100, 1_000, 10_000, 100_000, 1_000_000)}
    ),
    "windows": _axis(
        "windows of each key", {n: (Events(0, 1_000, 2_000 // n), _COUNT, 2, 1) for n in (2, 10, 50, 200)}
    ),
    "aggregates": _axis("aggregates", {n: (Events(0, 1_000, 1_000, aggregates=n), _COUNT, 2, 1) for n in (1, 2, 3, 5)}),
    "partitions": _axis("partitions of the input", {n: (_FEW, _COUNT, n, 1) for n in (1, 2, 5, 10, 20)}),
    "slots": _axis("slots", {n: (_FEW, 5_000_000, 4, n) for n in (1, 2, 4)}),
}


def run(axes: Sequence[str], only: Sequence[str], rounds: int, limit_s: float, to: Path) -> None:
    """Print each run, then a table per axis. Tables and charts are also written to the folder ``to``.

    Raises SurecountError for an unknown axis or program.
    """
    check_names(axes, AXES)
    check_names(only, PEERS)
    for name in axes:
        runs = _measure(AXES[name], only, rounds, limit_s)
        every = [one for found in runs.values() for one in found]
        keep(to, f"growth-{name}", every, table(AXES[name].title, runs), chart(AXES[name].title, runs))


def _measure(axis: Axis, only: Sequence[str], rounds: int, limit_s: float) -> dict[int, list[Run]]:
    """Run all values of an axis on a new stack."""
    runs: dict[int, list[Run]] = {}
    with stage(slots=max(case.slots for case in axis.cases.values())) as on:
        peers = prepare(on, only)
        drivers = {value: Driver(on, case, limit_s) for value, case in axis.cases.items()}
        # Warm up the JVMs that all later runs share.
        _turn("warm-up", axis.cases[max(drivers)], drivers[max(drivers)], peers)
        for number in range(rounds):
            for value, driver in drivers.items():
                runs.setdefault(value, []).extend(_turn(f"round {number + 1}", axis.cases[value], driver, peers))
    return runs


def _turn(when: str, case: Case, driver: Driver, peers: Mapping[str, Peer]) -> list[Run]:
    """Run each program once."""
    (count,) = case.sizes
    return [report(when, driver.run(name, peer, count)) for name, peer in peers.items()]


def table(title: str, runs: Mapping[int, Sequence[Run]]) -> str:
    """Return a Markdown table of medians, with a row per value and program."""
    head = (title, "program", "readable s", "written s", "CPU s", "peak MB", "results")
    lines = [row(head), row(["---"] * len(head))]
    for value, found in runs.items():
        for peer, of_peer in _by_peer(found).items():
            wrong = "; ".join(one.wrong for one in of_peer if one.wrong)
            right = [one for one in of_peer if one.elapsed_s is not None]
            figures = (
                f"{median(one.elapsed_s or 0 for one in right):.1f}",
                f"{median(one.written_s or 0 for one in right):.1f}",
                f"{median(one.cpu_s for one in right):.1f}",
                f"{max(one.peak_bytes for one in right) / 1e6:,.0f}",
            ) if right else ("–",) * 4  # fmt: skip
            lines.append(row([f"{value:,}", peer, *figures, wrong or "exact"]))
    return "\n".join(lines) + "\n"


def chart(title: str, runs: Mapping[int, Sequence[Run]]) -> str:
    """Return an SVG chart of medians: seconds until the results were written, and CPU seconds.

    Runs with wrong results are left out. The time until results are readable would mostly show the checkpoint interval.
    """
    # To import it takes a second.
    import matplotlib as mpl
    from matplotlib.figure import Figure

    figure = Figure(figsize=(9, 3.4), layout="constrained")
    for axes, label in zip(figure.subplots(1, 2), ("written s", "CPU s"), strict=True):
        points: dict[str, dict[int, float]] = defaultdict(dict)
        for value, found in runs.items():
            for peer, of_peer in _by_peer(found).items():
                times = [one.written_s if label == "written s" else one.cpu_s for one in of_peer if one.elapsed_s]
                if times:
                    points[peer][value] = median(time or 0 for time in times)
        for peer, of_peer_points in points.items():
            axes.plot(list(of_peer_points), list(of_peer_points.values()), marker="o", label=peer)
        if max(runs) / min(runs) > 50:
            axes.set_xscale("log")
        axes.set(xlabel=title, ylabel=label, ylim=(0, None))
        axes.grid(alpha=0.3)
        axes.legend()
    file = StringIO()
    # Make the file reproducible, and keep text as text.
    with mpl.rc_context({"svg.hashsalt": "surecount", "svg.fonttype": "none"}):
        figure.savefig(file, format="svg", metadata={"Date": None})
    return file.getvalue()


def _by_peer(found: Sequence[Run]) -> dict[str, list[Run]]:
    return {peer: [one for one in found if one.peer == peer] for peer in dict.fromkeys(one.peer for one in found)}
