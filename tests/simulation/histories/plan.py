"""The steps of a seed. A plan is plain data, and any part of it is a plan, too: so a failing one can be shortened."""

from __future__ import annotations

from dataclasses import dataclass, replace
from random import Random

from tests.simulation.histories.rules import Rules

YEAR_DAYS = 365
PARALLELISMS = (1, 2, 3)
"""With 3, a subtask has no partition, and one has no bucket."""

_KINDS = {
    "late": 3, "copies": 2, "old": 3, "junk": 1, "kill": 2, "pause": 1, "upgrade": 3, "replay": 2, "void": 5,
    "settle": 1, "recount": 4, "close": 4, "new_view": 1, "query": 3, "explain": 3, "periods": 2, "audit": 1,
    "follow": 1, "backfill": 2, "dispute": 2,
}  # fmt: skip
"""How often each kind of step is taken, beside ``days``."""
_WRITING = ("pause", "rescale", "upgrade", "replay", "void", "settle", "recount", "close", "new_view", "query")
_TROUBLES = ("", "", "killed", "killed", "killed", "jobs_killed", "twice", "late", "lost_answers")
_RETENTIONS = ((None, None),) * 4 + ((400, 7), (40, 40), (40, 40), (7, 7), (7, 7), (40, 400))


@dataclass(frozen=True, repr=False)
class Step:
    """``kind`` is a method of the owner, and ``seed`` makes its choices."""

    kind: str
    seed: int = 0
    days: int = 0
    trouble: str = ""
    at: int = 0
    """The write of the command at which the trouble comes."""

    def __repr__(self) -> str:
        given = (f", {name}={value!r}" for name in ("days", "trouble", "at") if (value := getattr(self, name)))
        return f"Step({self.kind!r}, {self.seed}{''.join(given)})"


@dataclass(frozen=True)
class Plan:
    seed: int
    rules: Rules
    steps: tuple[Step, ...]
    input_days: int | None = None
    """How long Kafka keeps raw and clean records. None is forever, or the setting topics.retention."""
    output_days: int | None = None
    is_followed: bool = False
    """Whether the continuous audit reads everything before Kafka deletes it."""
    parallelism: int = 1
    """That of the first run."""
    reads_replays_last: bool = False
    """Whether a job reads the replay topic only when it has read all else. Otherwise chance decides."""


def plan_of(seed: int) -> Plan:
    """A year, in which the pipeline may be rebuilt. A plan's early steps are likelier: Kafka still has all then."""
    plan, random = plain_plan_of(seed), Random(f"{seed} rebuilds")
    steps = [*plan.steps]
    for _ in range(random.choice([0, 1, 1, 2])):
        last = len(steps) - 4 if plan.input_days in (None, 400) else len(steps) // 4
        steps.insert(random.randint(1, max(1, last)), _step(random, "rebuild"))
    rules = replace(plan.rules, publishes=Random(f"{seed} publish").random() < 0.5)
    steps, random = [*_with_outages(steps, Random(f"{seed} outages"))], Random(f"{seed} wishes")
    steps.insert(random.randint(1, len(steps) - 4), Step("wish", random.randrange(1000)))
    return replace(plan, rules=rules, steps=tuple(steps))


def _with_outages(steps: list[Step], random: Random) -> tuple[Step, ...]:
    """Some come while days pass, and so while windows close. Others come with late events."""
    steps = [replace(one, trouble="outage") if one.kind == "days" and random.random() < 0.3 else one for one in steps]
    for _ in range(random.choice([0, 1, 1, 2])):
        steps.insert(random.randint(1, len(steps) - 4), Step("outage", random.randrange(1000)))
    return tuple(steps)


def plain_plan_of(seed: int) -> Plan:
    """A year, with one to three steps between its stretches of days."""
    random = Random(seed)
    has_ids = random.random() < 0.7
    rules = Rules(has_ids, has_ids and random.random() < 0.5, random.choice(["UTC", "Europe/Berlin"]))
    steps, days = [], 0
    while days < YEAR_DAYS:
        stretch = min(YEAR_DAYS + 1 - days, random.choice([1, 2, 9, 20, 33, 60, 120, 240]))
        steps.append(Step("days", random.randrange(1000), days=stretch))
        days += stretch
        chosen = random.choices([*_KINDS], [*_KINDS.values()], k=random.randint(1, 3))
        steps += [_step(random, kind) for kind in chosen]
    kinds = ("query", "periods", *["recount_all"] * (random.random() < 0.4), "audit", "tamper")
    ending = (Step(kind, random.randrange(1000)) for kind in kinds)
    input_days, output_days = random.choice(_RETENTIONS)
    has_setting = input_days is None and random.random() < 0.7
    is_followed = bool(input_days) and random.random() < 0.2
    rules = replace(rules, is_inline=has_ids and random.random() < 0.5, has_running=random.random() < 0.2)
    if has_setting:
        rules = replace(rules, retention_days=random.choice([400, 400, 70]))
        is_followed = random.random() < 0.6
    parallelism = random.choice([1, 1, *PARALLELISMS])
    if parallelism > 1:
        steps.insert(random.randint(1, len(steps)), _step(random, "rescale"))
    return Plan(seed, rules, (*steps, *ending), input_days, output_days, is_followed, parallelism)


def _step(random: Random, kind: str) -> Step:
    trouble = random.choice(_TROUBLES) if kind in (*_WRITING, "rebuild") else ""
    at = random.randint(1, random.choice([4, 10, 30])) if trouble else 0
    return Step(kind, random.randrange(1000), 0, trouble, at)
