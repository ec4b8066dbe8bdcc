"""Take a reader's batches, and acknowledge them. A batch is in Kafka before any of its items is handed out."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cached_property

from surecount._util import clock
from surecount.answers.outbox import items, source
from surecount.answers.outbox.comparison import Comparison
from surecount.answers.outbox.items import OutboxItem, Step
from surecount.answers.outbox.state import ReaderState, check_reader, name_of
from surecount.answers.outbox.told import ToldItems, record_key
from surecount.answers.outbox.topic import OutboxTopic, OutboxWriter
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.places import is_absent, stores_of, url_of
from surecount.answers.view.records import shown_key
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.generations import of_generation
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_journal
from surecount.history.outputs.values import format_ms, ms_of
from surecount.history.periods.bounds import parse_time, shown
from surecount.model.config import Pipeline, Store
from surecount.model.spec import Aggregate

_STORE_EVERY_S = 0.5


class Outbox:
    """The outbox of one reader of an aggregate. Close it at the end. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline, aggregate: str, reader: str, on_note: Callable[[str], object]) -> None:
        check_reader(reader)
        self._pipeline, self._aggregate_name, self._reader, self._on_note = pipeline, aggregate, reader, on_note
        self._name = name_of(aggregate, reader)
        self._topic = OutboxTopic(pipeline)
        self._told: ToldItems | None = None
        self._state: ReaderState | None = None

    def close(self) -> None:
        """Close its clients."""
        self._topic.close()
        if self._told is not None:
            self._told.close()

    @cached_property
    def _writer(self) -> OutboxWriter:
        return OutboxWriter(self._pipeline, self._name)

    def take(self, since: str | None = None) -> ReaderState:
        """Make a new batch, unless the last one has unacknowledged items. ``since`` is for the first batch."""
        self._take(since)
        assert self._state is not None
        return self._state

    def pending(self) -> Iterator[OutboxItem]:
        """The items of the batch that :meth:`take` has returned, from the first unacknowledged one on."""
        assert self._told is not None and self._state is not None
        return self._told.pending(self._state)

    def follow(self, since: str | None = None) -> Iterator[OutboxItem]:
        """Yield the rest of the last batch, and then a new one. To ask for an item acknowledges those before it."""
        is_new = False
        while not is_new:
            is_new = self._take(since)
            assert self._state is not None
            if self._state.pending:
                yield from _acknowledged(self.pending(), self._state, self._writer)

    def acknowledge(self, batch: str) -> int:
        """Acknowledge a batch. Returns the number of its items that were not acknowledged before."""
        # A wrong or repeated id must not fence the process that works on the present batch.
        if not self._awaiting(batch):
            return 0
        writer = self._writer
        if (state := self._awaiting(batch)) is None:
            return 0
        writer.send(replace(state, acked=state.items))
        return state.pending

    def _awaiting(self, batch: str) -> ReaderState | None:
        state = self._topic.state(self._name) if self._topic.exists() else None
        if state is None:
            known = ", ".join(f"{other.reader} of {other.aggregate}" for other in self._topic.states().values())
            raise SurecountError(
                f"{self._pipeline.name} has no reader {self._reader!r} of {self._aggregate_name!r}",
                f"its readers are {known}" if known else "`surecount outbox take` begins one",
            )
        if not state.has_made(batch):
            raise SurecountError(
                f"{batch!r} is no batch of the reader {self._reader} of {self._aggregate_name}",
                f"its unacknowledged batch is {state.batch}" if state.pending else "it has acknowledged all batches",
            )
        return state if state.pending and batch == state.batch else None

    def _take(self, since: str | None) -> bool:
        """Returns whether it has compared the totals."""
        known = self._topic.state(self._name) if self._topic.exists() else None
        # An aggregate that is removed still hands out its last batch.
        since_ms = None if known and known.pending and since is None else self._first_start(since, known)
        problems: list[UnavailableError] = []
        for store in stores_of(self._pipeline).values():
            try:
                if known is None and is_absent(self._pipeline.name, store):  # perhaps it is the wrong folder
                    raise UnavailableError(f"{url_of(self._pipeline.name, store)}: no view has filled it yet")
                return self._take_with(store, since_ms)
            except UnavailableError as error:
                problems.append(error)
        first, message = problems[0], "; ".join(problem.message for problem in problems)
        raise UnavailableError(message, first.hint or source.START_VIEW, exit_code=first.exit_code)

    def _take_with(self, store: Store, since_ms: int | None) -> bool:
        # 1. Fence the reader's other processes. From then on, only this one changes its state.
        writer = self._writer
        self._state = state = self._topic.state(self._name)
        if self._told is not None:
            self._told.close()
        self._told = told = ToldItems(self._pipeline.name, store, self._name)
        told.catch_up(self._topic, state)
        if state is not None and state.pending:
            return False

        # 2. Write the differences. Each transaction leaves a whole batch, which only lacks the later rows.
        journal = read_journal(self._pipeline)
        with source.opened(self._pipeline, self._aggregate(), store) as view:
            is_new, state = state is None, state or view.new_reader(self._reader, since_ms, journal)
            view.check(state)
            comparison = Comparison(self._of_generation(view.as_of.generation, journal), view, state, told)
            state, batch_ms = comparison.begun(), max(clock.now_ms(), state.batch_ms + 1)
            for steps in filter(None, comparison.steps()):
                state, records = _with_steps(state, batch_ms, steps, journal)
                writer.send(state, records)
            self._state = state = comparison.finished(state)
            writer.send(state)

        # 3. Items are handed out as Kafka has them, so a repeated batch takes the same way as a new one.
        told.catch_up(self._topic, state)
        if is_new:
            self._on_note(f"{self._reader} is a new reader of {state.aggregate}, from {view.shown(state.since)} on")
        for note in comparison.notes():
            self._on_note(note)
        return True

    def _of_generation(self, generation: int, journal: Journal) -> Pipeline:
        if generation == self._pipeline.generation:
            return self._pipeline
        return of_generation(self._pipeline, journal.of_generation(generation), None)

    def _aggregate(self) -> Aggregate:
        known = self._pipeline.spec().by_name
        if self._aggregate_name not in known:
            raise SurecountError(
                f"{self._aggregate_name!r} is no aggregate of {self._pipeline.name}",
                f"choose one of {', '.join(known)}",
            )
        return known[self._aggregate_name]

    def _first_start(self, since: str | None, known: ReaderState | None) -> int | None:
        """Check the aggregate, and read the time with which a reader is to begin."""
        aggregate = self._aggregate()
        if since is None:
            return None
        zone = aggregate.window.zone_name
        ms = parse_time("from", since, zone, [aggregate])
        if known is not None and ms != ms_of(known.since):
            raise SurecountError(
                f"from {since!r}: the reader {self._reader} has begun at {shown(ms_of(known.since), zone)}",
                "leave that option out: it is only for a reader's first batch",
            )
        if (start := window_bounds.start(aggregate.window, ms)) != ms:
            bounds = (shown(bound, zone) for bound in (start, window_bounds.end(aggregate.window, ms)))
            raise SurecountError(f"from {since!r}: no window starts at this time", f"choose {' or '.join(bounds)}")
        return ms


def _with_steps(
    state: ReaderState, batch_ms: int, steps: list[Step], journal: Journal
) -> tuple[ReaderState, list[tuple[bytes, bytes]]]:
    """Add items to the batch of a time. Returns the new state, and their records."""
    if state.batch_ms != batch_ms:
        state = replace(state, batch_ms=batch_ms, items=0, acked=0)
    periods = [close for close in journal.periods.values() if state.aggregate in close.aggregates]
    period_of = {}
    for start in {step.at[1] for step in steps}:
        # A month may lie within a quarter that is closed, too.
        around = [close for close in periods if close.begin <= ms_of(start) < close.end]
        period_of[start] = min(around, key=lambda close: close.end - close.begin).name if around else None
    fields, batch, taken_at, records = [name for name, _ in state.shape["key"]], state.batch, format_ms(batch_ms), []
    for number, step in enumerate(steps, state.items):
        values, start, end = step.at
        key = dict(zip(fields, map(shown_key, values), strict=True))
        count, sums = items.differences_of(step)
        item = OutboxItem(
            f"{batch}-{number}",
            key,
            start,
            end,
            count,
            sums,
            step.before,
            step.after,
            period_of[start],
            taken_at,
            batch,
        )
        records.append((record_key(state.name, step.at), items.written(item).encode()))
    rows = state.rows + sum(step.is_first for step in steps)
    return replace(state, items=state.items + len(steps), rows=rows), records


def _acknowledged(pending: Iterator[OutboxItem], state: ReaderState, writer: OutboxWriter) -> Iterator[OutboxItem]:
    """Yield items, and store how many the caller has finished. A thread does that, since one item may take long."""
    finished = stored = state.acked
    has_ended, failures = threading.Event(), list[SurecountError]()

    def store() -> None:
        nonlocal stored
        if (count := finished) > stored and not failures:
            try:
                writer.send(replace(state, acked=count))
                stored = count
            except SurecountError as error:
                failures.append(error)

    def keep_storing() -> None:
        while not clock.wait(has_ended, _STORE_EVERY_S):
            store()

    thread = threading.Thread(target=keep_storing, name=f"outbox {state.name}", daemon=True)
    thread.start()
    try:
        for item in pending:
            if failures:
                break
            yield item
            finished += 1
    finally:
        # Also if the caller has left its loop. The item that it had then is not acknowledged.
        has_ended.set()
        thread.join()
        store()
    if failures:
        raise failures[0]
    if finished < state.items:  # the next batch has replaced items in the database
        raise SurecountError(f"the outbox {state.name}: another process of this reader took over", exit_code=1)
