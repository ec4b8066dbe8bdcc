"""How a rebuild reports, and asks."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from surecount.operate.amend.moves.summary import Moves
    from surecount.operate.rebuild.outcome import Rebuilt
    from surecount.operate.rebuild.plan import Plan


class Observer:
    """Is told how a rebuild proceeds, and agrees to its switch. Subclasses override what they need."""

    def __init__(self, on_note: Callable[[str], object] = lambda _: None) -> None:
        self._on_note = on_note

    def step(self, text: str) -> None:
        """A step begins."""

    def progress(self, done: int, total: int) -> None:
        """The present step has done so many units."""

    def note(self, text: str) -> None:
        """There is something that the user has to know."""
        self._on_note(text)

    def planned(self, plan: Plan) -> None:
        """The plan is made; nothing is started yet."""

    def moved(self, moves: Moves) -> None:
        """The records that change their account are known. A refusal follows if they need consent."""

    def compared(self, found: Rebuilt) -> None:
        """The differences are known. A refusal follows if one of its doubts is not accepted."""

    def confirm(self, found: Rebuilt) -> None:
        """The generation is proven, and its differences are explained. Raise to prevent the switch."""
