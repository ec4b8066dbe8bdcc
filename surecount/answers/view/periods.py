"""Answer questions about closed periods. An answer comes from the statement in Kafka, never from the view's tables."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from typing import Any

from surecount._util import clock
from surecount._util.wording import plural
from surecount.answers.view import queries
from surecount.answers.view.answers import Answers
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.period_adjustments import ListedAdjustments, read_adjustments
from surecount.answers.view.period_answers import PeriodAnswer, as_of
from surecount.answers.view.period_store import Loaded, lines_of, read_for
from surecount.answers.view.queries import BadQueryError, Query
from surecount.answers.view.snapshots import Into, tally_of
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.history.journal.entries import Close, Recount
from surecount.history.journal.log import Journal
from surecount.history.journal.parts import read_statement
from surecount.history.journal.reading import read_journal
from surecount.history.outputs.values import format_ms
from surecount.history.periods.shapes import aggregate_of
from surecount.history.periods.statement import summary
from surecount.history.periods.stored import NoPeriodError, period_in
from surecount.model.config import Pipeline

_FRESH_S = 5.0
_KEPT = 4
_QUERY_S = 60.0


class Periods:
    """The closed periods of a pipeline. May be used by several threads.

    With ``keeps``, the last few aggregates that were asked about stay loaded. Otherwise each question loads its rows,
    and may read the source topics to settle rejects.
    """

    def __init__(self, answers: Answers, *, keeps: bool = True) -> None:
        self._pipeline: Pipeline = answers.pipeline
        self._keeps = keeps
        self._journal, self._read_s = Journal(), float("-inf")
        self._loaded: dict[tuple[str, str], Loaded] = {}
        self._lock, self._loading = threading.Lock(), threading.Lock()

    def close(self) -> None:
        """Delete the temporary files."""
        with self._lock:
            while self._loaded:
                self._loaded.popitem()[1].close()

    def listed(self) -> list[dict[str, Any]]:
        """The periods as JSON, the oldest first. Empty if this user may not read the journal. Raises SurecountError."""
        if clock.monotonic() - self._read_s > _FRESH_S:
            self._read(if_allowed=True)
        return [summary(close) | {"aggregates": [*close.aggregates]} for close in self._journal.periods.values()]

    def period(self, name: str) -> Close:
        """The entry of a period. Raises BadQueryError, or UnavailableError if Kafka does not answer."""
        journal = self._journal if name in self._journal.periods else self._read()
        try:
            return period_in(journal, self._pipeline.name, name)
        except NoPeriodError as error:
            raise BadQueryError(error.message, error.hint) from None

    def parse(self, name: str, aggregate: str | None, **texts: Any) -> Query:
        """Read a question, like :func:`.parse`, about an aggregate as the period has it."""
        if texts.get("with_open"):
            raise BadQueryError("open: a closed period has no open windows", "ask without one of them")
        close = self.period(name)
        if aggregate is None and len(close.aggregates) == 1:
            [aggregate] = close.aggregates
        if aggregate in close.aggregates:
            asked = aggregate_of(aggregate, close.aggregates[aggregate], self._pipeline.spec().aggregates)
        elif aggregate is not None and self._is_recounted(close, aggregate):
            asked = self._pipeline.spec().by_name[aggregate]
        else:
            problem = (
                f"has {plural(len(close.aggregates), 'aggregates')}" if aggregate is None else f"lacks {aggregate!r}"
            )
            raise BadQueryError(f"period {name} {problem}", f"choose one of {', '.join(close.aggregates)}")
        texts.pop("former", None)
        query = queries.parse(self._pipeline, asked, **texts)
        begin, end = format_ms(close.begin), format_ms(close.end)
        since, until = (bound and min(max(bound, begin), end) for bound in (query.since, query.until))
        return replace(query, since=since, until=until)

    def ask(self, name: str, query: Query, adjustments: bool = False, into: Into | None = None) -> PeriodAnswer:
        """Answer as of the closing of a period, or list what came since. Raises SurecountError.

        ``into`` is as for :meth:`Answers.ask`. It gets no adjustments.
        """
        if adjustments:
            with self.adjustments(name, query) as listed:
                return replace(listed.answer, rows=[*listed.rows()])
        close = self.period(name)
        with _from_kafka():
            if query.aggregate.name not in close.aggregates:
                hint = "a recount has added it since: ask for the period's adjustments"
                raise BadQueryError(f"period {name} lacks {query.aggregate.name!r}", hint)
            if self._keeps:
                answer = self._kept(close, query).ask(query, _QUERY_S, into)
            else:
                lines = read_for(self._pipeline, close, query)
                with closing(
                    Loaded(self._pipeline, query.chosen_from or query.aggregate, lines, only_for=query)
                ) as loaded:
                    answer = loaded.ask(query, into=into)
        streamed = None if into is None else tally_of(answer)
        return PeriodAnswer(
            answer.rows, as_of(close), answer.next, answer.covers, answer.zone, _streamed=streamed, close=close
        )

    @contextmanager
    def adjustments(self, name: str, query: Query) -> Iterator[ListedAdjustments]:
        """List what came since a period was closed, with the rows in temporary files. Raises SurecountError."""
        if query.at_least:
            raise BadQueryError("at least: adjustments are differences, not totals", "ask without one of them")
        close = self.period(name)
        with ExitStack() as files:
            with _from_kafka():
                listed = read_adjustments(self._pipeline, close, query, self._read, files, searches=not self._keeps)
            yield listed

    def _is_recounted(self, close: Close, aggregate: str) -> bool:
        """Whether an aggregate of the pipeline file was recounted in a period since it was closed."""
        return aggregate in self._pipeline.spec().by_name and any(
            span.aggregate == aggregate and span.begin < close.end and close.begin < span.end
            for recount in self._read().entries[close.number :]
            if isinstance(recount, Recount)
            for span in recount.spans
        )

    def _read(self, *, if_allowed: bool = False) -> Journal:
        with _from_kafka():
            self._journal, self._read_s = read_journal(self._pipeline, if_allowed=if_allowed), clock.monotonic()
        return self._journal

    def _kept(self, close: Close, query: Query) -> Loaded:
        """One statement is loaded at a time. A file that is dropped stays until its last question is answered."""
        key = close.digest, query.aggregate.name
        if (loaded := self._loaded.get(key)) is None:
            with self._loading:
                if (loaded := self._loaded.get(key)) is None:
                    lines = lines_of(query.aggregate, read_statement(self._pipeline, close))
                    # The next question may be about other measures.
                    loaded = self._loaded[key] = Loaded(self._pipeline, query.chosen_from or query.aggregate, lines)
        with self._lock:
            others = [item for item in self._loaded.copy().items() if item[0] != key]
            self._loaded = dict([*others, (key, loaded)][-_KEPT:])
        return loaded


@contextmanager
def _from_kafka() -> Iterator[None]:
    try:
        yield
    except (NoBrokerError, NoAnswerError) as error:
        raise UnavailableError(f"closed periods are in Kafka: {error.message}", error.hint) from None
