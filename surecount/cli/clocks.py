"""Write times for people, as the clock of an aggregate's zone shows them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from surecount.answers.view.spans import local_time
from surecount.history.journal import advice
from surecount.history.journal.entries import Span
from surecount.history.periods.bounds import shown
from surecount.model.config import Pipeline


class Clocks(NamedTuple):
    """The zone of each aggregate by its name. A time of no aggregate is in the zone that all share, or else in UTC."""

    zones: Mapping[str, str]

    @classmethod
    def of(cls, pipeline: Pipeline) -> Clocks:
        """The zones of a pipeline's aggregates."""
        return cls({aggregate.name: aggregate.window.zone_name for aggregate in pipeline.spec().aggregates})

    def zone(self, aggregate: str = "") -> str:
        """The name of the zone for an aggregate's times."""
        shared = {*self.zones.values()}
        return self.zones.get(aggregate) or (shared.pop() if len(shared) == 1 else "UTC")

    def at(self, ms: int, aggregate: str = "") -> str:
        """Write ms since 1970 as RFC 3339, with the zone's offset."""
        return shown(ms, self.zone(aggregate))

    def local(self, time: str, aggregate: str = "") -> str:
        """The same for RFC 3339. Any other text stays as it is."""
        try:
            return local_time(time, self.zone(aggregate))
        except ValueError:
            return time

    def named(self, span: Span) -> str:
        """Name some windows of an aggregate."""
        return advice.named(span, self.zone(span.aggregate))


IN_UTC = Clocks({})
