"""Collect what billing was told about a closed period, so that it outlives the topics of the old generation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import nullcontext, suppress
from dataclasses import replace
from itertools import groupby

from surecount._util.sorting import Sorted
from surecount.answers.view import period_source, places
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.period_corrections import Row, cause_of, from_kafka, has_deleted_ones, has_read, with_id
from surecount.cluster.kafka import topics
from surecount.history.evidence import continuous
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.journal.entries import Close, Rebuild, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError
from surecount.history.outputs.parsing import parse
from surecount.history.periods import later, restated, rows
from surecount.history.periods.shapes import aggregate_of
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

_RUN_BYTES = 8 << 20
_KAFKA, _VIEW = 0, 1
_GONE = later.Since({}, {}, None, is_another=True)


class Told:
    """The rows in a period's list of adjustments, in temporary files. ``journal`` is seen from the ``old`` generation.

    ``lost`` says why the old generation may have written more rows than these.

    Call :meth:`read` once, and :meth:`close` at the end. The methods raise SurecountError.
    """

    def __init__(self, old: Pipeline, journal: Journal, period: Close) -> None:
        self._old, self._journal, self.period = old, journal, period
        self._switch = journal.switch if period.generation < journal.generation else None
        self._base: Close | Rebuild = self._switch or period
        self._aggregates = {
            **old.spec().by_name,
            **{name: aggregate_of(name, shape, old.spec().aggregates) for name, shape in period.aggregates.items()},
        }
        self._spans = [Span(name, period.begin, period.end) for name in self._aggregates]
        self._since = _GONE
        self._seen: set[str] = set()
        self._sorted = Sorted[tuple[str, int, bytes, int, int, int, int, bool, bytes]](_RUN_BYTES)
        self.lost: str | None = None

    def close(self) -> None:
        """Delete the files."""
        self._sorted.__exit__()

    def read(self, *, may_lack_stored: bool = False) -> None:
        """Read what earlier switches have stored, and what the old generation has written since."""
        for switch in continuous.switches_of(self._journal, self.period):
            with suppress(DamagedError) if may_lack_stored else nullcontext():
                for generation, row, _ in restated.stored_rows(self._old, switch, self.period):
                    self._add(row, generation, is_new=False)
        with Sorted[tuple[str, int, bytes]](_RUN_BYTES) as by_id:
            # The view comes first, so that Kafka has all that it has.
            sources = [*self._read_views(by_id)]
            self._since = since = self._ask_since()
            by_id.extend(_by_id(from_kafka(self._old, since, self._base.number, self._spans), _KAFKA))
            is_ahead = False
            for _, same in groupby(by_id, lambda item: item[0]):
                _, store, line = next(same)
                self._add(row := parse(line), self._old.generation, is_new=True)
                is_ahead = is_ahead or (store == _VIEW and not self._is_deleted(row))
        has_all = not since.deleted or any(has_deleted_ones(source, self._spans, since) for source in sources)
        if since.is_another or is_ahead or not has_all or self._has_lost_its_end():
            self.lost = f"{self._old.topics.corrections} was lost or cut, and billing may have settled its rows"

    def has_grown(self) -> bool:
        """Whether the old generation has written a further row."""
        now = self._ask_since()
        read_to = {at: end for at, (_, end) in self._since.kept.items()}
        ranges = {at: (max(low, read_to.get(at, 0)), end) for at, (low, end) in now.kept.items()}
        return any(from_kafka(self._old, replace(now, kept=ranges), self._base.number, self._spans))

    def unseen(self, aggregate: str) -> continuous.Unseen:
        """The voids and recounts whose rows are not here. A switch that has compared stands for those before it."""
        span = Span(aggregate, self.period.begin, self.period.end)
        is_settled = self._switch is None or not continuous.why_not_compared(self._switch, self.period, span)
        after = self._base.number if is_settled else self.period.number
        return continuous.Unseen(continuous.told_entries(self._journal, after), self._seen)

    def lines(self, *, only_new: bool = False) -> Iterator[bytes]:
        """The rows in the order of a statement, and then of the list. The new ones are those that no switch has."""
        return (line for *_, is_new, line in self._sorted if is_new or not only_new)

    def _add(self, row: Row, generation: int, *, is_new: bool) -> None:
        self._seen.add(cause_of(row))
        line = rows.dumps({"generation": generation} | row) + b"\n"
        self._sorted.extend([(*rows.order_of(row), generation, row["partition"], row["offset"], is_new, line)])

    def _ask_since(self) -> later.Since:
        exists = topics.existing(self._old.kafka, [self._old.topics.corrections])
        return later.since(self._old, self._base) if exists else _GONE

    def _has_lost_its_end(self) -> bool:
        """Whether an entry knew corrections that Kafka no longer has. No view may have read them."""
        return bool(Witnesses(self._old, {}, self._journal).lost_corrections(self._base.number))

    def _is_deleted(self, row: Row) -> bool:
        _, first_kept = self._since.deleted.get((self._old.topics.corrections, row["partition"]), (0, 0))
        return bool(row["offset"] < first_kept)

    def _read_views(self, by_id: Sorted[tuple[str, int, bytes]]) -> Iterator[period_source.Source]:
        """Add the rows of each database that has read the topic of that time, and yield it."""
        old, base = self._old, self._base
        topic = old.topics.corrections
        frozen = offsets(base.positions if isinstance(base, Close) else base.cut.outputs)
        for setting in places.stores_of(old).values():
            with suppress(UnavailableError):
                with period_source.opened(old.name, setting) as source:
                    if not has_read(source, topic, base.cut.topic_ids.get(topic)):
                        continue
                    ranges = {at: (frozen.get(at, 0), FOREVER) for at in source.positions if at[0] == topic}
                    for aggregate in self._aggregates.values():
                        stored = source.corrections(aggregate, self.period.begin, self.period.end, ranges)
                        by_id.extend(_by_id((with_id(row, old.generation) for row in stored), _VIEW))
                yield source


def _by_id(told: Iterable[Row], store: int) -> Iterator[tuple[str, int, bytes]]:
    return ((row["id"], store, rows.dumps(row)) for row in told)
