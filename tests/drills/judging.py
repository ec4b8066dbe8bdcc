"""What a drill expects, and whether it came. Pure functions of what Alertmanager has sent."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from surecount.cluster.local.monitoring import INTERVAL_S
from surecount.operate.monitor.exporter import COSTLY_EVERY

SeenBy = Literal["scrape", "collection", "costly"]
"""What shows a cause: the next scrape, the monitor's next collection, or the next one with costly facts."""


@dataclass(frozen=True)
class Notice:
    """A message of Alertmanager: an alert fires, or has ended. ``at_s`` is in seconds since 1970."""

    labels: Mapping[str, str]
    summary: str
    is_firing: bool
    at_s: float


@dataclass(frozen=True)
class Expected:
    """An alert that a cause has to raise.

    - ``labels``: labels that it has besides ``pipeline`` and ``severity``.
    - ``after_s``: the cause has to last this long before the rule's condition holds.
    - ``ends_after_s``: the condition may hold this long after the mend.
    """

    name: str
    pipeline: str
    labels: Mapping[str, str] = field(default_factory=dict)
    after_s: float = 0
    ends_after_s: float = 0
    seen_by: SeenBy = "collection"

    def is_in(self, notice: Notice) -> bool:
        """Whether a notice is about this alert."""
        wanted = {"alertname": self.name, "pipeline": self.pipeline, **self.labels}
        return wanted.items() <= notice.labels.items()

    def seen_within_s(self, every_s: float, longest_s: float) -> float:
        """The time until Prometheus can know of a change, and has evaluated the rules.

        The monitor collects after pauses of ``every_s``, and a collection takes up to ``longest_s``. A change may just
        miss one.
        """
        collected = {
            "scrape": 0.0,
            "collection": every_s + 2 * longest_s,
            "costly": COSTLY_EVERY * (every_s + longest_s) + longest_s,
        }
        return collected[self.seen_by] + 2 * INTERVAL_S


@dataclass(frozen=True)
class Outcome:
    """What became of an expected alert.

    - ``hold_ms``: how long the rule waits outside of drills.
    - ``limit_s``: the longest time allowed from the cause to the receiver.
    - ``arrived_s``, ``ended_s``: the time from the cause, and from the mend, to the receiver; None if never.
    """

    expected: Expected
    cause: str
    settings: str
    hold_ms: int
    limit_s: float
    arrived_s: float | None = None
    ended_s: float | None = None
    problem: str = ""


@dataclass(frozen=True)
class Span:
    """Alerts that may fire in some pipelines during a drill. Times are in seconds since 1970."""

    names: frozenset[str]
    pipelines: frozenset[str]
    began_s: float
    ended_s: float

    def allows(self, notice: Notice) -> bool:
        """Whether the drill explains a notice."""
        return (
            notice.labels["alertname"] in self.names
            and notice.labels["pipeline"] in self.pipelines
            and self.began_s <= notice.at_s <= self.ended_s
        )


def first(expected: Expected, notices: Iterable[Notice], since_s: float) -> Notice | None:
    """The first notice since a time that an alert fires."""
    return next((one for one in notices if one.is_firing and one.at_s >= since_s and expected.is_in(one)), None)


def ended(expected: Expected, notices: Iterable[Notice]) -> Notice | None:
    """The notice with which an alert has ended. None while it fires with any labels."""
    last = {tuple(sorted(one.labels.items())): one for one in notices if expected.is_in(one)}
    if not last or any(one.is_firing for one in last.values()):
        return None
    return max(last.values(), key=lambda one: one.at_s)


def wrong_text(notice: Notice) -> str:
    """What is wrong with the summary of an alert; empty if nothing is."""
    is_wrong = not notice.summary or any(text in notice.summary for text in ("{{", "<no value>", "<error", "%!"))
    return f"its summary is {notice.summary!r}" if is_wrong else ""


def false_alarms(notices: Iterable[Notice], spans: Sequence[Span]) -> list[Notice]:
    """The alerts that fired without a cause."""
    return [one for one in notices if one.is_firing and not any(span.allows(one) for span in spans)]
