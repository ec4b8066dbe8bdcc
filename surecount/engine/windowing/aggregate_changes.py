"""How a job's aggregates differ from those of the runs whose state it continues."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from surecount.model.spec import Aggregate, Measure, Spec
from surecount.model.state_rules import StateRules


@dataclass(frozen=True)
class AggregateChanges:
    """The changes that make windows partial.

    - ``removed``: aggregates of earlier runs that the job lacks. State may still have their open windows.
    - ``started``: names of aggregates that are new since the last run, or have another window or other rules.
    - ``earlier_runs``: the number of earlier runs. It tells this change from an earlier one of the same aggregate.
    - ``added``: the measures that are new since the last run, each with the name of its aggregate.
    - ``first``: the aggregates of earlier runs, each as it was in its first run.
    """

    removed: tuple[Aggregate, ...] = ()
    started: tuple[str, ...] = ()
    earlier_runs: int = 0
    added: tuple[tuple[str, Measure], ...] = ()
    first: tuple[Aggregate, ...] = ()

    @classmethod
    def between(cls, earlier: Sequence[Spec | StateRules], spec: Spec | StateRules) -> AggregateChanges:
        """Compare a job's spec with those of its earlier runs, the oldest first."""
        if not earlier:
            return cls()
        known = {aggregate.name: aggregate for run in earlier for aggregate in run.aggregates}
        windows = {aggregate.name: aggregate.window for aggregate in earlier[-1].aggregates}
        last, now = earlier[-1].by_name, spec.by_name
        return cls(
            tuple(aggregate for name, aggregate in known.items() if name not in spec.by_name),
            tuple(name for name, aggregate in spec.by_name.items() if windows.get(name) != aggregate.window),
            len(earlier),
            tuple((name, new) for name in last if name in now for new in added_measures(last[name], now[name])),
            tuple({aggregate.name: aggregate for run in reversed(earlier) for aggregate in run.aggregates}.values()),
        )

    @classmethod
    def of_stored(cls, lineage: Sequence[StateRules]) -> AggregateChanges:
        """Compare the rules that a state has had. The last are the job's. This serves a job without a ledger."""
        *earlier, now = lineage
        counted = earlier[-1].counting if earlier else now.counting
        started = tuple(name for name, digest in now.counting.items() if counted.get(name) != digest)
        return replace(cls.between(earlier, now), started=started)

    def with_other_rules(self, was: Spec, now: Spec, *, has_other_code: bool = False) -> AggregateChanges:
        """Add the aggregates whose open windows would have records by both of two specs of the raw topics.

        A spec has only the names of the user's functions. ``has_other_code`` says that their files have changed.
        """
        shared = [name for name in now.by_name if name in was.by_name]
        changed = [name for name in shared if has_other_code or _rules(was, name) != _rules(now, name)]
        return replace(self, started=tuple(dict.fromkeys((*self.started, *changed))))


def _rules(spec: Spec, name: str) -> tuple[object, ...]:
    """What decides whether a record counts in an aggregate, and in which window."""
    of_source = {*spec.where}, {*spec.checks}, spec.event_time, spec.decode, spec.transform
    return *of_source, {*spec.by_name[name].where}


def added_measures(was: Aggregate, now: Aggregate) -> list[Measure]:
    """Return the measures of ``now`` that ``was`` lacks, by kind and name."""
    had = {(measure.kind, measure.field.name) for measure in was.measures}
    return [measure for measure in now.measures if (measure.kind, measure.field.name) not in had]


def measure_name(measure: Measure) -> str:
    """Return the name by which state knows a measure."""
    return f"{measure.kind} {measure.field.name}"


NO_CHANGES = AggregateChanges()
