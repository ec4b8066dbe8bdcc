"""When the session of a view publishes, and which windows it may delete meanwhile."""

from __future__ import annotations

from typing import Literal

from surecount.answers.view.database import Database
from surecount.answers.view.publishing.former import former_topics
from surecount.answers.view.publishing.publisher import Publisher
from surecount.answers.view.store import Store
from surecount.errors import DeniedError, SurecountError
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
        self._has_begun = False
        self._noted: tuple[int, str] | None = None
        self.published_until = ""
        if self._duty == "once":
            self._begin()

    @property
    def is_on_duty(self) -> bool:
        """Whether :meth:`step` has anything to do."""
        return self._has_begun and self.has_topics

    @property
    def has_topics(self) -> bool:
        """Whether this view or another one publishes from these tables."""
        return bool(self._pipeline.published or self._publishers or self._noted_topics())

    def _noted_topics(self) -> list[str]:
        return [topic for entry in self._store.entries.values() for topic in entry.published]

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
        pipeline = self._pipeline
        names = {topic: name for name, topic in pipeline.published.items()} | former_topics(pipeline, self._store)
        self._store.note_published(dict.fromkeys(self._noted_topics()) | names)
        self._has_begun = True
        self._publishers = [
            Publisher(pipeline, name, topic, self._database, self._store) for topic, name in names.items()
        ]

    def _drop(self, publisher: Publisher) -> None:
        self._publishers.remove(publisher)
        publisher.close()

    def close(self) -> None:
        """Stop publishing."""
        self._has_begun = False
        while self._publishers:
            self._publishers.pop().close()

    def step(self, complete_ms: int, closed_until: str) -> None:
        """Write what has changed. The database has all that was committed by ``complete_ms``.

        ``closed_until`` is the latest end of a window that it has read.
        """
        # Other results of that window may be committed a moment later. So it counts only after the next round.
        self._noted = self._noted or (self._store.clock_ms(), closed_until)
        for publisher in [*self._publishers]:
            try:
                self._step(publisher, complete_ms)
            except SurecountError as error:
                # A former topic may have another use by now, or other rights. That must not end the view.
                is_lasting = type(error) is SurecountError or isinstance(error, DeniedError)
                if not (publisher.is_former and is_lasting):
                    raise
                self._drop(publisher)
                continue
            # In a new database, a removed aggregate gets its tables only with its first result.
            self._store.note_published({publisher.topic: None if publisher.has_ended else publisher.aggregate})
            if publisher.has_ended:
                self._drop(publisher)
        if self._duty == "once" and self.is_done:
            for publisher in self._publishers:
                if publisher.refusal is not None:
                    raise publisher.refusal
        leading = [publisher.published_ms for publisher in self._publishers if publisher.is_leading]
        if min([complete_ms, *leading]) >= self._noted[0]:
            # The holder of a topic may be dead. This database must then still have the windows that it has missed.
            waiting = (one for one in self._publishers if not (one.is_leading or one.is_former))
            self.published_until = min([self._noted[1], *(publisher.others_published_until for publisher in waiting)])
            self._noted = None

    def _step(self, publisher: Publisher, complete_ms: int) -> None:
        is_once = self._duty == "once"
        if is_once and publisher.published_ms:
            return
        if not publisher.is_leading:
            if (is_once and not publisher.is_former) or publisher.may_take_over():
                publisher.take_over()
            elif is_once and not publisher.has_ended:
                self._drop(publisher)  # the file of the view that holds it may still name it
        if publisher.is_leading:
            publisher.publish(complete_ms, is_last=is_once)
