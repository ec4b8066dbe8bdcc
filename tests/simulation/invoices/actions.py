"""All that may happen to a meter, by names like ``KIND.MEMBER``. With ``.rebuilt``, a rebuild makes the change."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from tests.simulation.invoices.changes import CHANGES, HIDE_THE_TRUTH
from tests.simulation.invoices.life import Life
from tests.simulation.invoices.losses import BREAK_THE_TRUTH, LOSSES
from tests.simulation.invoices.outbox import EXCUSES

NOTHING = "none"
_TAKE_NOTHING_OUT = (
    "void",
    "rehearsal",
    "view",
    "results_start",
    "corrections_start",
    "state",
    "ledger",
    "storage",
    "kafka",
)
Action = Callable[[Life], object]


def _actions() -> Iterator[tuple[str, Action]]:
    for kind, changes in CHANGES.items():
        for name, edits in changes.items():
            yield f"{kind}.{name}", partial(Life.change, edits=edits, rebuilds=False)
            yield f"{kind}.{name}.rebuilt", partial(Life.change, edits=edits, rebuilds=True)
    for kind, losses in LOSSES.items():
        for name, loss in losses.items():
            yield f"{kind}.{name}", partial(Life.lose, loss=loss)
    yield "rehearsal", lambda life: life.owner.rebuild()
    yield "void", Life.void
    yield "late.retry", Life.send_retry
    yield "late.straggler", Life.send_old_straggler


ACTIONS = dict(_actions())


def kind_of(name: str) -> str:
    return name.partition(".")[0]


KINDS = {kind: [name for name in ACTIONS if kind_of(name) == kind] for kind in map(kind_of, ACTIONS)}


def act(life: Life, moment: str) -> None:
    """Take the actions of one moment, whose names are joined by ``+``."""
    for name in moment.split("+"):
        if name == NOTHING:
            continue
        life.owner.story.append(f"> {name}")
        if kind_of(name) in (*BREAK_THE_TRUTH, *HIDE_THE_TRUTH):
            life.owner.is_truth_whole = False
        if life.reader:
            life.reader.is_excused |= name.startswith(EXCUSES)
            life.reader.may_take_out |= kind_of(name) not in _TAKE_NOTHING_OUT
        ACTIONS[name](life)
        if life.reader:
            life.reader.come()
