"""When the session of a view publishes, and which windows it may delete meanwhile."""

from __future__ import annotations

from typing import Literal

from surecount.answers.view.database import Database
from surecount.answers.view.publishing.publisher import Publisher
from surecount.answers.view.store import Store
from surecount.model.config import Pipeline

Duty = Literal["none", "once", "follow"]
"""With ``once``, a session takes the topics from any other view, writes them, and leaves them."""


class Publishing:
    """The publishers of one session. Close it at the end. Its methods raise SurecountError.

    ``published_until``: the topics have all results of windows that end by this time, so ``keep`` may count from it.
    """

    def __init__(self, pipeline: Pipeline, database: Database, store: Store, duty: Duty) -> None:
        self._pipeline, self._database, self._store = pipeline, database, store
        self._duty = "none" if store.is_aside else duty
        self._publishers: list[Publisher] = []
        self._noted: tuple[int, str] | None = None
        self.published_until = ""
        if self._duty == "once":
            self._begin()

    @property
    def is_on_duty(self) -> bool:
        """Whether :meth:`step` has anything to do."""
        return bool(self._publishers)

    @property
    def is_done(self) -> bool:
        """Whether a session that publishes once has done so."""
        return self._duty != "once" or all(publisher.published_ms for publisher in self._publishers)

    def assign(self, *, has_first_partition: bool) -> None:
        """Of the views that share a database, the one that reads the first partition of results publishes."""
        if self._duty == "follow":
            self.close()
            if has_first_partition:
                self._begin()

    def _begin(self) -> None:
        names = self._pipeline.published
        self._publishers = [Publisher(self._pipeline, name, self._database, self._store) for name in names]

    def close(self) -> None:
        """Stop publishing."""
        while self._publishers:
            self._publishers.pop().close()

    def step(self, complete_ms: int, closed_until: str) -> None:
        """Write what has changed. The database has all that was committed by ``complete_ms``.

        ``closed_until`` is the latest end of a window that it has read.
        """
        # Other results of that window may be committed a moment later. So it counts only after the next round.
        self._noted = self._noted or (self._store.clock_ms(), closed_until)
        is_once = self._duty == "once"
        for publisher in self._publishers:
            if is_once and publisher.published_ms:
                continue
            if not publisher.is_leading and (is_once or publisher.may_take_over()):
                publisher.take_over()
            if publisher.is_leading:
                publisher.publish(complete_ms, is_last=is_once)
        leading = [publisher.published_ms for publisher in self._publishers if publisher.is_leading]
        if min([complete_ms, *leading]) >= self._noted[0]:
            self.published_until, self._noted = self._noted[1], None
