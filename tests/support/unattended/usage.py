"""What each process holds, over time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from statistics import median

import psutil

SLACK = {"MiB": 32, "heap MiB": 16, "files": 8, "connections": 4, "threads": 8, "tokens": 4}
"""So much may a flat figure grow, besides a tenth of itself."""


class Usage:
    """Samples by process and figure. The first half of them is the time to settle."""

    def __init__(self) -> None:
        self._samples: defaultdict[tuple[str, str], list[float]] = defaultdict(list)

    def add(self, name: str, figure: str, value: float) -> None:
        self._samples[name, figure].append(value)

    def sample(self, pids: Mapping[str, int]) -> None:
        for name, pid in pids.items():
            with suppress(psutil.NoSuchProcess):
                process = psutil.Process(pid)
                self.add(name, "MiB", process.memory_info().rss >> 20)
                self.add(name, "files", process.num_fds())
                self.add(name, "connections", len(process.net_connections("tcp")))
                self.add(name, "threads", process.num_threads())

    def growing(self) -> list[tuple[str, str]]:
        """The figures that are higher in the last sixth of the time than in the fourth."""
        return [key for key, parts in self._sixths() if parts[5] > 1.1 * parts[3] + SLACK[key[1]]]

    def __str__(self) -> str:
        rows = (
            f"{name:24}{figure:12}" + "".join(f"{one:8.0f}" for one in parts)
            for (name, figure), parts in self._sixths()
        )
        return "\n".join(["medians of each sixth of the time", *rows])

    def _sixths(self) -> Iterator[tuple[tuple[str, str], list[float]]]:
        for key, samples in sorted(self._samples.items()):
            if (size := len(samples)) >= 6:
                yield key, [median(samples[part * size // 6 : (part + 1) * size // 6]) for part in range(6)]


def cpu_seconds(process: psutil.Process) -> float:
    """Return the CPU time of a process and its descendants, including those that have ended."""
    seconds = 0.0
    for member in (process, *process.children(recursive=True)):
        with suppress(psutil.NoSuchProcess):
            times = member.cpu_times()
            seconds += times.user + times.system + times.children_user + times.children_system
    return seconds
