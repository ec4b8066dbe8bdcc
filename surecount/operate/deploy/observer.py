"""How a deploy reports, and asks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from surecount.fates.rejects.replay import Summary
from surecount.operate.amend import recount
from surecount.operate.deploy.plan import DeployPlan
from surecount.operate.rebuild import observer as rebuild


class DeployObserver:
    """Is told how a deploy proceeds, and agrees to it. Subclasses override what they need.

    It gets the differences of dry recounts before :meth:`confirm`. If it ``asks``, a person has seen them.
    """

    asks = False

    def __init__(self, on_note: Callable[[str], object] = lambda _: None) -> None:
        self._on_note = on_note

    def note(self, text: str) -> None:
        """There is something that the user has to know."""
        self._on_note(text)

    def planned(self, plan: DeployPlan) -> None:
        """The plan is made; nothing is changed yet."""

    def confirm(self) -> None:
        """Raise to change nothing."""

    def started(self, name: str, job_id: str) -> None:
        """A job runs."""

    def replayed(self, summary: Summary) -> None:
        """Rejects were sent again."""

    @contextmanager
    def working(self, _step: str, /) -> Iterator[Callable[[str], None]]:
        """A step lasts for this block. Yields the function that is told of its parts."""
        yield lambda _: None

    @contextmanager
    def recounting(self, *, is_rehearsal: bool) -> Iterator[recount.Observer]:  # noqa: ARG002
        """Yield the observer of a recount, which must not ask. A real one repeats what its rehearsal has shown."""
        yield recount.Observer(self.note)

    @contextmanager
    def rebuilding(self) -> Iterator[rebuild.Observer]:
        """Yield the observer of a rebuild."""
        yield rebuild.Observer(self.note)
