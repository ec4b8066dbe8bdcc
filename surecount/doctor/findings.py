"""Checks and findings: a check applies a rule to facts, and the rule yields findings."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Literal

from surecount.doctor.facts import Facts, UnknownFactError

State = Literal["ok", "unknown", "warn", "fail"]
_ORDER: tuple[State, ...] = ("ok", "unknown", "warn", "fail")


@dataclass(frozen=True)
class Finding:
    """One observation. ``mend`` replaces the check's general advice."""

    state: State
    seen: str
    mend: str = ""


Rule = Callable[[Facts], Iterable[Finding]]


@dataclass(frozen=True)
class Check:
    """What a check looks at, why it matters, and how to mend it.

    Those ``before_start`` need no running job. Those that are ``costly`` need facts that take a JVM and seconds.
    """

    id: str
    looks_at: str
    why: str
    mend: str
    rule: Rule
    before_start: bool = False
    costly: bool = False


@dataclass(frozen=True)
class Row:
    """A check with its findings. Its state is that of the worst finding."""

    check: Check
    findings: tuple[Finding, ...]

    @property
    def state(self) -> State:
        return max((finding.state for finding in self.findings), key=_ORDER.index)

    @property
    def notable(self) -> tuple[Finding, ...]:
        """The findings that are not ok, or all if every one is."""
        return tuple(finding for finding in self.findings if finding.state != "ok") or self.findings

    @property
    def mends(self) -> list[str]:
        """How to mend the findings that warn or fail."""
        return list(dict.fromkeys(f.mend or self.check.mend for f in self.findings if f.state in ("warn", "fail")))


def examine(checks: Iterable[Check], facts: Facts) -> list[Row]:
    """Run checks. A fact that is unknown becomes a finding."""
    return [Row(check, _findings(check.rule, facts)) for check in checks]


def _findings(rule: Rule, facts: Facts) -> tuple[Finding, ...]:
    found: list[Finding] = []
    try:
        for finding in rule(facts):
            found.append(finding)  # noqa: PERF402  # keep those before an UnknownFactError
    except UnknownFactError as error:
        found.append(Finding("unknown", str(error)))
    return tuple(found) or (Finding("unknown", "there was nothing to check"),)
