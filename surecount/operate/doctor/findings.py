"""Checks and findings: a check applies a rule to facts, and the rule yields findings."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Literal

from surecount.cluster.flink.launchers import for_application
from surecount.cluster.flink.subtasks import Subtasks
from surecount.model.refusals import accepts_unchecked, unchecked_code
from surecount.operate.doctor.applications import is_of_application
from surecount.operate.doctor.facts import Broken, Facts, Hidden, Unknown, UnknownFactError
from surecount.operate.doctor.hiccups import confirmed

State = Literal["ok", "unknown", "warn", "broken", "fail"]
ORDER: tuple[State, ...] = ("ok", "unknown", "warn", "broken", "fail")
ALARMS: tuple[State, ...] = ("broken", "fail")
"""The states for which ``doctor`` and ``status`` exit with 1."""

_BROKEN_FIX = "fix the error above; until then, this check cannot find its hazard"
_HIDDEN_FIX = "grant the rights of `surecount acls PIPELINE`; if that cannot help, add --accept {code}"


@dataclass(frozen=True)
class Finding:
    """One observation. ``mend`` replaces the check's general advice. ``subtasks`` are the figures behind ``seen``.

    An unknown one ``is_hidden`` if the check applies, but was not allowed to look. ``check`` is the name by which
    ``--accept`` takes it.
    """

    state: State
    seen: str
    mend: str = ""
    subtasks: Subtasks | None = None
    is_hidden: bool = field(default=False, compare=False)
    check: str = field(default="", compare=False)

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON."""
        content: dict[str, Any] = {"state": self.state, "seen": self.seen}
        if self.subtasks is not None:
            content["subtasks"] = asdict(self.subtasks)
        return content


def unchecked(fact: Unknown, subject: str = "") -> Finding:
    """The finding for a fact that is unknown. ``subject`` comes before the reason."""
    seen = f"{subject}: {fact.why}" if subject else fact.why
    if isinstance(fact, Broken):
        return Finding("broken", seen, _BROKEN_FIX)
    return Finding("unknown", seen, is_hidden=isinstance(fact, Hidden))


def _alarming(findings: Iterable[Finding], accept: Collection[str]) -> list[Finding]:
    """The findings for a command that must not succeed without each check, unless it is to ``accept`` that."""
    judged = []
    for finding in findings:
        if finding.is_hidden and not accepts_unchecked(finding.check, accept):
            fix = _HIDDEN_FIX.format(code=unchecked_code(finding.check))
            judged.append(replace(finding, state="broken", mend=fix))
        else:
            judged.append(finding)
    return judged


def is_blind(findings: Iterable[Finding]) -> bool:
    """Whether broken findings are the only alarms."""
    return {finding.state for finding in findings}.intersection(ALARMS) == {"broken"}


type Rule[F] = Callable[[F], Iterable[Finding]]


def apply_rule[F](check: str, rule: Rule[F], facts: F) -> list[Finding]:
    """The findings of a rule, with the name of its check. A fact that it needs, and that is unknown, is one, too."""
    found: list[Finding] = []
    try:
        for finding in rule(facts):
            found.append(finding)  # noqa: PERF402  # keep those before an UnknownFactError
    except UnknownFactError as error:
        found.append(unchecked(error.fact))
    return [replace(finding, check=check) for finding in found]


def run_checks[F](
    look: Callable[[], Iterable[F]],
    findings_of: Rule[F],
    accept: Collection[str],
    is_in_doubt: Callable[[F, list[Finding]], bool] = lambda _, findings: is_blind(findings),
) -> list[tuple[F, list[Finding]]]:
    """Look at some subjects, and return the facts about each with its findings. ``doctor`` and ``status`` call this.

    While an error that has kept a check from looking is a subject's only alarm, it looks again. A check that may not
    look is then broken, too, unless ``accept`` has its code.
    """
    checked = confirmed(
        lambda: [(facts, [*findings_of(facts)]) for facts in look()],
        lambda subjects: any(is_in_doubt(*subject) for subject in subjects),
    )
    return [(facts, _alarming(findings, accept)) for facts, findings in checked]


@dataclass(frozen=True)
class Check:
    """What a check looks at, why it matters, and how to mend it.

    Those ``before_start`` need no running job. Those that are ``costly`` need facts that take a JVM and seconds.
    """

    id: str
    looks_at: str
    why: str
    mend: str
    rule: Rule[Facts]
    before_start: bool = False
    costly: bool = False


@dataclass(frozen=True)
class Row:
    """A check with its findings. Its state is that of the worst finding."""

    check: Check
    findings: tuple[Finding, ...]

    @property
    def state(self) -> State:
        return max((finding.state for finding in self.findings), key=ORDER.index)

    @property
    def notable(self) -> tuple[Finding, ...]:
        """The findings that are not ok, or all if every one is."""
        return tuple(finding for finding in self.findings if finding.state != "ok") or self.findings

    @property
    def is_broken(self) -> bool:
        """Whether an error kept the check from looking at something, whatever else it has found."""
        return any(finding.state == "broken" for finding in self.findings)

    @property
    def mends(self) -> list[str]:
        """How to fix the findings that warn or are alarms."""
        return list(dict.fromkeys(f.mend or self.check.mend for f in self.findings if f.state in ("warn", *ALARMS)))

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON."""
        findings = [finding.to_dict() for finding in self.findings]
        return {
            "id": self.check.id,
            "state": self.state,
            "findings": findings,
            "why": self.check.why,
            "mend": self.mends,
        }


def examine(checks: Iterable[Check], facts: Facts) -> list[Row]:
    """Run checks. A fact that is unknown becomes a finding. During an outage none is broken: that is the one alarm."""
    rows = []
    for check in checks:
        nothing = Finding("unknown", "there was nothing to check", check=check.id)
        rows.append(Row(check, tuple(apply_rule(check.id, check.rule, facts)) or (nothing,)))
    if is_of_application(facts):
        rows = [*map(_for_application, rows)]
    return [Row(row.check, tuple(map(_explained, row.findings))) for row in rows] if facts.has_outage else rows


def _for_application(row: Row) -> Row:
    """Let a row advise no command that the cluster of an application refuses."""
    reworded = [
        # Each finding takes the check's advice along, since findings are put into rows again.
        replace(finding, seen=for_application(finding.seen), mend=for_application(finding.mend or row.check.mend))
        for finding in row.findings
    ]
    return Row(row.check, tuple(reworded))


def _explained(finding: Finding) -> Finding:
    return replace(finding, state="unknown", mend="") if finding.state == "broken" else finding
