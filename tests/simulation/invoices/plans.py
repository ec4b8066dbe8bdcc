"""Which histories to run."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from tests.simulation.invoices.actions import ACTIONS, KINDS, NOTHING, kind_of
from tests.simulation.invoices.changes import CHANGES
from tests.simulation.invoices.drift.files import is_drifting
from tests.simulation.invoices.losses import BREAK_THE_TRUTH
from tests.simulation.invoices.outbox import EXCUSES
from tests.simulation.invoices.planted import FINDERS
from tests.simulation.invoices.rules import DEPLOYED, MODES
from tests.simulation.invoices.running import History
from tests.simulation.invoices.team import plans as team_plans
from tests.simulation.invoices.team.files import TEAMS
from tests.simulation.invoices.team.life import MOMENTS

_SHARING = 10
"""So many pairs share their first action, and run one after the other."""
_MONTHS = 3
_OF_READERS = ("void", "late", "rehearsal", "view", "results_start", "corrections_start")
_DEPLOYED_MOMENTS = ("none rehearsal", "none state.older", "none storage.deleted", "calendar.east none")
_FURTHER = (
    *(f"{mode} none {action}" for mode in MODES for action in (NOTHING, "rehearsal", "kafka.moved")),
    *(f"ingest none {action}" for kind in ("dropped_gone", "dropped_end", "dropped_offsets") for action in KINDS[kind]),
    "team none none none types.float replay none",
    "inline none calendar.anchor",
    "no_voids none journal_gone.deleted",
    "no_voids none kafka_start.little",
    "inline replay_end.older kafka_start.much",
    "no_voids code.transform none",
    "no_ids none raw_offsets.mirrored",
    "ingest none dropped_start.cut",
    "ingest@last-state none dropped_end.older",
    "ingest none none none late.retry+raw_offsets.mirrored",
    "inline dropped_start.cut deduplication.remember",
    "inline dropped_start.cut late.retry",
    "inline late.retry rejects_end.cut",
    "inline late.retry replay_start.cut",
    "inline late.retry state.deleted",
    "inline ledger.deleted layout.replay",
    "inline ledger.older corrections_end.cut",
    "inline raw_end.cut raw_offsets.mirrored",
    "ingest raw_end.cut kafka.moved",
    "no_voids raw_end.cut storage.deleted",
    "inline raw_end.cut kafka_start.little",
    "inline results_end.older results_start.cut",
    "inline none dropped_start.cut time.field rehearsal+key.field.rebuilt corrections_end.older none",
    "inline none none calendar.east calendar.window",
    "no_voids results_start.cut none none none time.field none",
    "no_ids none none calendar.tzdata rehearsal calendar.west.rebuilt none",
    "inline late.retry results_start.cut none key.default.rebuilt",
    "inline time.text.rebuilt key.optional calendar.window none corrections_end.cut none",
    *(f"{mode} {moments}" for mode in DEPLOYED for moments in _DEPLOYED_MOMENTS),
)


def singles(mode: str) -> list[History]:
    """No action, and each action once: a rebuild or a loss after the month's end, and an upgrade within the month."""
    within = [name for name in ACTIONS if kind_of(name) in CHANGES and not name.endswith(".rebuilt")]
    after = [name for name in ACTIONS if name not in within]
    moments = [*((NOTHING, name) for name in (NOTHING, *after)), *((name, NOTHING) for name in within)]
    return [History(mode, pair) for pair in moments]


def of_a_release() -> list[History]:
    """All singles inline and of the team, those of other modes that take other ways, and those that once failed."""
    histories = {*singles("inline"), *map(team_plans.alone, team_plans.ALONE)}
    for line in (*FINDERS.values(), *_FURTHER):
        mode, *moments = line.split()
        histories.add(History(mode, tuple(moments)))
    return sorted(histories)


def pairs(mode: str, seed: int) -> list[list[History]]:
    """All ordered pairs of kinds, in shuffled groups. The seed also draws the action of each kind."""
    chance, groups = Random(seed), []
    for first_kind in KINDS:
        second_kinds = chance.sample([*KINDS], len(KINDS))
        for begin in range(0, len(second_kinds), _SHARING):
            first = chance.choice(KINDS[first_kind])
            seconds = [chance.choice(KINDS[kind]) for kind in second_kinds[begin : begin + _SHARING]]
            groups.append([History(mode, (first, second)) for second in seconds])
    chance.shuffle(groups)
    return groups


def seeded(seed: int) -> History:
    """Three months with several actions. In two of three histories, the truth stays whole."""
    chance = Random(seed)
    kinds = [kind for kind in KINDS if kind not in (*BREAK_THE_TRUTH, "journal_name")]
    kinds = [*KINDS] if chance.random() < 1 / 3 else kinds
    kinds += [*CHANGES.keys() & kinds, *["rehearsal", "void", "late"] * 3]
    kinds.sort()

    def moment() -> str:
        drawn = chance.choices(kinds, k=chance.choice((0, 0, 1, 1, 1, 2)))
        return "+".join(chance.choice(KINDS[kind]) for kind in drawn) or NOTHING

    return History([*MODES][seed % len(MODES)], tuple(moment() for _ in range(2 * _MONTHS)))


def with_reader(seed: int) -> History:
    """Two months with a reader of the outbox. In three of four histories, it has to follow through all actions."""
    chance = Random(seed)
    names = [name for name in ACTIONS if seed % 4 == 0 or not name.startswith(EXCUSES)]
    usual = [name for name in names if kind_of(name) in _OF_READERS]

    def moment() -> str:
        drawn = (chance.choice(chance.choice((names, usual, usual))) for _ in range(chance.choice((0, 1, 1, 2))))
        return "+".join(drawn) or NOTHING

    return History(f"{[*MODES][seed % 3]}:{seed}", tuple(moment() for _ in range(4)))


def shorter(history: History) -> Iterator[History]:
    """The history without its last month, without its first month if that is idle, and without each of its actions."""
    mode, moments = history
    month = MOMENTS if mode in TEAMS else 2
    if len(moments) > month and not is_drifting(mode):
        yield History(mode, moments[:-month])
        if moments[:month] == (NOTHING,) * month:
            yield History(mode, moments[month:])
    for at, moment in enumerate(moments):
        names = moment.split("+")
        for left_out in range(len(names) if moment != NOTHING else 0):
            rest = "+".join(names[:left_out] + names[left_out + 1 :]) or NOTHING
            yield History(mode, (*moments[:at], rest, *moments[at + 1 :]))
