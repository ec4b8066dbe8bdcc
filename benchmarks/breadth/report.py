"""The cells of the table, and whether a case meets its goals."""

from __future__ import annotations

from typing import NamedTuple

from benchmarks.breadth.cases import MAX_STREAMING_GROWTH, Case
from benchmarks.breadth.costs import Cost

_TICK_S = 0.01
"""Linux gives a server's CPU time in these steps, so a short request may show none."""


class Sizes(NamedTuple):
    """The costs of a program at a size, and at ten times that."""

    small: Cost
    large: Cost

    @property
    def added_s(self) -> float:
        """The CPU time of the further events, in which the program's start has no part."""
        return self.large.cpu_s - self.small.cpu_s

    @property
    def growth(self) -> float:
        return self.large.cpu_s / max(self.small.cpu_s, _TICK_S)

    @property
    def memory_growth(self) -> float:
        return self.large.peak_mb / self.small.peak_mb


def heads(seed: int, size: int) -> list[str]:
    """Return the heads of the columns."""
    sizes = [f"{unit}, {events:,}" for events in (size, 10 * size) for unit in ("CPU s", "MB")]
    return [f"interface (seed {seed})", *sizes, "growth", "baseline", "ratio", "without start"]


def cells(case: Case, size: int, own: Sizes, of_baseline: Sizes | None) -> list[str]:
    """Return the row of a case. Ratios are those of the larger size."""
    large, beside, ratio, without_start = own.large, "", "", ""
    if case.baseline and of_baseline:
        baseline = of_baseline.large
        beside = f"{case.baseline.title}: {baseline.cpu_s:.2f} s"
        ratio = f"{large.cpu_s / baseline.cpu_s:.2f}"
        if min(own.added_s, of_baseline.added_s) > _TICK_S:
            without_start = f"{own.added_s / of_baseline.added_s:.2f}"
        if case.also_in_memory:
            beside += f", {baseline.peak_mb:,.0f} MB"
            ratio += f"; MB {large.peak_mb / baseline.peak_mb:.2f}"
    if case.max_record_ms:
        # Such a case has a tenth of the sizes.
        ratio = f"{large.cpu_s * 1000 / size:.3f} ms a record"
        without_start = f"{own.added_s * 1000 / (0.9 * size):.3f} ms"
    figures = [text for cost in own for text in (f"{cost.cpu_s:.2f}", f"{cost.peak_mb:,.0f}")]
    title = case.program.title + (" (a tenth)" if case.is_tenth else " (from a tenth)" if case.from_tenth else "")
    return [title, *figures, f"{own.growth:.1f}; MB {own.memory_growth:.1f}", beside, ratio, without_start]


def missed_goals(case: Case, size: int, own: Sizes, of_baseline: Sizes | None) -> list[str]:
    """Return the goals that a case misses at the larger size."""
    large, goals = own.large, {f"growth {case.max_growth:g}": own.growth <= case.max_growth}
    if case.max_ratio and of_baseline:
        goals[f"{case.max_ratio:g} ×"] = large.cpu_s <= case.max_ratio * of_baseline.large.cpu_s
        if case.also_in_memory:
            goals[f"MB {case.max_ratio:g} ×"] = large.peak_mb <= case.max_ratio * of_baseline.large.peak_mb
    if case.max_record_ms:
        goals[f"{case.max_record_ms:g} ms"] = large.cpu_s * 1000 / size <= case.max_record_ms
    if case.streams:
        goals[f"MB growth {MAX_STREAMING_GROWTH:g}"] = own.memory_growth <= MAX_STREAMING_GROWTH
    return [goal for goal, is_met in goals.items() if not is_met]
