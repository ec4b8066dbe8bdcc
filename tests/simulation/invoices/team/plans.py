"""Which histories of the team to run."""

from __future__ import annotations

from random import Random

from tests.simulation.invoices.actions import NOTHING
from tests.simulation.invoices.running import History
from tests.simulation.invoices.team.behaviours import BEHAVIOURS
from tests.simulation.invoices.team.changes import CHANGES
from tests.simulation.invoices.team.files import TEAMS
from tests.simulation.invoices.team.life import CHORES, MOMENTS

_MONTHS = 3
"""The last one is billed 61 days after the start. A monthly meter must remember all of that time."""
_MODES = (*TEAMS, "team", "team", "team")
"""Half of the histories have the first file."""
_WITHOUT_FAULT = (*CHORES, *CHANGES, "spool.live")
_IN_JANUARY = "team none none none {} none none"

ALONE = {
    **{name: _IN_JANUARY.format(name) for name in (NOTHING, *BEHAVIOURS, *CHORES, *CHANGES)},
    "dates": "team.dates none none none none none none",
    "late.month": "team file.history none late.month",
    "late.many": "team file.history none late.many+replay",
    "late.users": "team.users.no_ids late.users recount rebuild",
    "repeat.weeks": "team none none none repeat.weeks replay none",
    "file.history": "team file.history none none",
    "file.moved": "team.no_ids file.moved none none",
    "file.again": "team.no_ids file.again none none",
    "spool.history": "team spool.history none none none none none",
}
"""For each behaviour, a history with only what it needs to matter. Most need only to happen on 10 January."""


def alone(name: str) -> History:
    mode, *moments = ALONE[name].split()
    return History(mode, tuple(moments))


def seeded(seed: int) -> History:
    """December to February. In one of five histories, no producer makes a fault."""
    chance = Random(seed)
    names = _WITHOUT_FAULT if seed % 5 == 0 else (*BEHAVIOURS, *CHORES * 3, *CHANGES)
    moments = [chance.choice((NOTHING, "file.history", "spool.history", chance.choice(names)))]
    while len(moments) < _MONTHS * MOMENTS:
        drawn = chance.choices(names, k=chance.choice((0, 0, 0, 1, 1, 2)))
        moments.append("+".join(drawn) or NOTHING)
    return History(_MODES[seed % len(_MODES)], tuple(moments))
