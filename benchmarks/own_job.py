"""Compare surecount's operator with PyFlink's own windows in the same job: the same source, watermarks and sink.

The programs differ too much for one number of events. So each gets a number that takes it some seconds, and its rate is
taken from the time that it needs beyond a run with very few events.
"""

from __future__ import annotations

from dataclasses import replace
from statistics import median

from benchmarks.cases import CASES
from benchmarks.compare import machine, report
from benchmarks.driver import Driver
from benchmarks.peers.operator.peer import Operator
from benchmarks.peers.peer import Peer
from benchmarks.peers.pyflink_windows.peer import PyFlinkWindows
from benchmarks.stage import stage
from benchmarks.tables import markdown
from surecount.cli.console import out
from surecount.errors import SurecountError

_FEW = 2_000
_LIMIT_S = 180.0


def run(rounds: int, scale: float, *, after_map: bool) -> None:
    """Print each run, then a table. Raises SurecountError if a program's results are wrong."""
    case = CASES["kafka-time"]
    # With 100 keys, each has many events in the smaller run, too.
    case = replace(case, events=replace(case.events, keys=100))
    with stage(slots=1) as on:
        driver = Driver(on, case, _LIMIT_S)
        sizes: dict[Peer, int] = {PyFlinkWindows(on): 50_000, Operator(on): 3_000_000}
        if after_map:
            sizes[Operator(on, after_map=True)] = 250_000
        sizes = {peer: max(int(size * scale), 2 * _FEW) for peer, size in sizes.items()}

        def seconds(when: str, peer: Peer, count: int) -> float:
            ran = report(when, driver.run(peer.about.name, peer, count))
            if ran.seconds is None:
                raise SurecountError(f"{ran.peer}: {ran.wrong}", exit_code=1)
            return ran.seconds

        seconds("warm-up", Operator(on), _FEW)
        starts = {peer: seconds("start", peer, _FEW) for peer in sizes}
        times: dict[Peer, list[float]] = {peer: [] for peer in sizes}
        for number in range(rounds):
            for peer, size in sizes.items():
                times[peer].append(seconds(f"round {number + 1}", peer, size))
    rates = {peer: (size - _FEW) / (median(times[peer]) - starts[peer]) for peer, size in sizes.items()}
    theirs = next(iter(rates.values()))
    rows = [
        [
            *(peer.about.name, f"{size:,}", " ".join(f"{taken:.1f}" for taken in times[peer]), f"{starts[peer]:.1f}"),
            *(f"{rates[peer]:,.0f}", f"{rates[peer] / theirs:.1f}", "exact"),
        ]
        for peer, size in sizes.items()
    ]
    heads = "program", "records", "all s", "start s", "records/s", "× PyFlink", "results"
    out.print(f"{machine()}\n\n{markdown(heads, rows)}", highlight=False, soft_wrap=True, markup=False)
