"""Find the records that voids have to take out, count what they leave, and judge their windows."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

import numpy as np

from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.findings import Wrong, compared, listed
from surecount.audit.proofs.adjustments.merging import Output, is_before
from surecount.audit.proofs.adjustments.outputs import Stated, Window
from surecount.audit.proofs.adjustments.records import Batch, Events, ids_of, judge, within
from surecount.audit.proofs.adjustments.sheets import Role, Sheet, add_tally
from surecount.audit.proofs.adjustments.stored_voids import StoredVoids
from surecount.audit.proofs.adjustments.tally import ADDITIVE, Fields, Name, Tally, additive, tallies_of_events
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.subtotals.choice import Piece
from surecount.audit.subtotals.count import record_id
from surecount.audit.subtotals.days import stretches_of
from surecount.cluster.kafka.ranges import Ranges
from surecount.history import run_code
from surecount.history.journal.entries import Entry, EventId, Recount, Void
from surecount.history.scope import Scope
from surecount.model.spec import FOREVER, NEVER


class Voids:
    """Counts for all voids. ``touched`` has the voids with an adjustment in each window."""

    def __init__(self, context: Context, touched: Mapping[Window, Sequence[Void]]) -> None:
        self._context, self._touched, journal = context, touched, context.journal
        self.windows = {*touched}
        """The windows that voids have changed, or had to change."""
        self._ids = journal.void_ids
        self._origins = {context.numbers.of(origin): void for origin, void in journal.void_origins.items()}
        self._takers: defaultdict[int, list[Void]] = defaultdict(list)
        for void in journal.voids:
            for taken in void.taken:
                self._takers[context.numbers.of(taken.origin)].append(void)
        self._starts: defaultdict[str, set[int]] = defaultdict(set)
        for window in touched:
            if _has_extremes(context.shapes.of(window).fields):
                self._starts[window[0]].add(window[2])
        self._reported: set[str] = set()
        self._truths: dict[int, Truth] = {}
        with_extremes = {window: voids for window, voids in touched.items() if window[2] in self._starts[window[0]]}
        self._stored = StoredVoids(context, with_extremes)

    @property
    def can_use_files(self) -> bool:
        """Whether subtotals tell where void records are. Behind an ingest job, they have neither ids nor origins."""
        return self._context.subtotals is not None and not self._context.pipeline.has_ingest

    def read_job(self) -> None:
        """Count the input of the aggregate job. A subtotal stands in for records among which none is void."""
        for stretch in stretches_of(self._pieces()):
            without_voids = {file.name for file in stretch.files if self._stored.positions(file) == []}
            if len(without_voids) == len(stretch.pieces) and self._stored.count_merged_rest(stretch):
                continue
            for ranges, file in stretch.pieces:
                if file is not None and file.name in without_voids and self._stored.count_rest(file):
                    continue
                for batch, ids in self._batches(ranges):
                    self.count_batch(batch, ids, np.ones(len(ids), bool), None)

    def count_batch(self, batch: Batch, ids: Sequence[EventId | None], chosen: Mask, source: Recount | None) -> None:
        """Add those of the chosen records that are void, or in a window whose other values a void needs."""
        if not self._context.journal.voids:
            return
        anywhere = within(self._context.spans[source.id]) if source else self._anywhere

        def is_touched(aggregate: str, starts: Ints) -> Mask:
            are_touched = np.isin(starts, [*self._starts[aggregate]])
            return are_touched & anywhere(aggregate, starts) if source else are_touched

        are_void = self._are_void(batch, ids)
        for scope, its in ((anywhere, chosen & are_void), (is_touched, chosen & ~are_void)):
            for events in batch.events(scope, its):
                self.count(events, batch, ids, source)

    def _are_void(self, batch: Batch, ids: Sequence[EventId | None]) -> Mask:
        pairs = zip(ids, batch.origins.tolist(), strict=True)
        return np.array([event in self._ids or origin in self._origins for event, origin in pairs], bool)

    def counted_positions(self) -> Iterator[tuple[str, int, int]]:
        """Where the void records are that the job has counted in the windows to prove, and maybe some others."""
        for ranges, file in self._pieces():
            if file is not None and (stored := self._stored.positions(file)) is not None:
                yield from stored
                continue
            for batch, ids in self._batches(ranges):
                for events in batch.events(self._anywhere, self._are_void(batch, ids)):
                    yield from (record_id(batch.messages[record]) for record in events.records)

    def _anywhere(self, _: str, starts: Ints) -> Mask:
        return self._context.scope.has(starts) if self._context.scope else np.ones(len(starts), bool)

    def _pieces(self) -> list[Piece]:
        context, scope = self._context, self._context.scope or Scope(NEVER, FOREVER)
        if context.subtotals is None:
            return [Piece(context.inputs)]
        pieces = context.pieces(context.inputs, scope.begin, scope.end)
        return pieces if self.can_use_files else [Piece(ranges) for ranges, _ in pieces]

    def _batches(self, ranges: Ranges) -> Iterator[tuple[Batch, Sequence[EventId | None]]]:
        """The job's input, with the id of each record."""
        context = self._context
        for runs in context.log.read(ranges):
            for version, batch in context.as_the_job(runs):
                ids: Sequence[EventId | None] = [None] * len(batch.origins)
                if self._ids:
                    truth, clean = self._with_ids(version), context.pipeline.topics.clean
                    identified = batch  # inline, the job reads the ids itself
                    if context.listed is None:
                        identified = judge(truth, context.numbers, batch.runs, batch.origins, clean)
                    ids = ids_of(truth, identified)
                yield batch, ids

    def _with_ids(self, version: int) -> Truth:
        if version not in self._truths:
            config = self._context.versions_of("aggregate")[version]
            spec = replace(run_code.aggregate_spec_of(config), event_id=config.pipeline.spec().event_id)
            self._truths[version] = Truth(config.pipeline, spec=spec)
        return self._truths[version]

    def count(self, events: Events, batch: Batch, ids: Sequence[EventId | None], source: Recount | None) -> None:
        """Add events that a recount has counted, or else the job."""
        context = self._context
        positions = context.numbers.positions_of(batch)
        origins, needs_rest = batch.origins.tolist(), _has_extremes(events.fields)
        rows: defaultdict[tuple[Window, Role], list[int]] = defaultdict(list)
        for row, (record, window) in enumerate(zip(events.records, events.windows, strict=True)):
            void = self._ids.get(ids[record] or ()) or self._origins.get(origins[record])
            others = self._touched.get(window, ()) if needs_rest else ()
            if not (void or others):
                continue

            place = context.numbers.place(int(positions[record]))

            def has(entry: Entry, place: tuple[str, int, int] = place) -> bool:
                """Whether the record counted at the cut of an entry. If that is not known, it may have."""
                if source or entry.id in context.foreign:
                    return not source or entry.number > source.number
                topic, partition, offset = place
                return is_before(entry.cut.inputs.get(topic, ()), partition, offset)

            if not source and (recount := context.recount_of(window[0], window[2])) and has(recount):
                continue
            taker = None
            if void:
                takers = [one for one in self._takers.get(origins[record], ()) if one.number >= void.number]
                # Of copies that agree, a recount may have counted any, and the void names that one.
                taker = next(filter(has, [*takers, void] if source and ids[record] in self._ids else takers), None)
                if taker:
                    self.windows.add(window)
                    rows[window, ("taken", taker.number)].append(row)
                elif (position := "{}-{}@{}".format(*place)) not in self._reported:
                    self._reported.add(position)
                    self._still_counts(void, window, position)
            for other in others:
                if has(other) and (taker is None or taker.number > other.number):
                    rows[window, ("rest", other.number)].append(row)
        found = tallies_of_events(events.fields, events.times, events.columns, rows.values()) if rows else ()
        for (window, role), tally in zip(rows, found, strict=True):
            add_tally(context.sheets, window, role, tally)

    def _still_counts(self, void: Void, window: Window, position: str) -> None:
        if void.number > self._context.proven or void.id in self._context.again:
            wrong = "this record is void, but still counts; run `surecount void --settle`", ()
            self._context.found.differs_in("void_counts", void.id, window, wrong, position)


def _has_extremes(fields: Fields) -> bool:
    return any(kind not in ADDITIVE for kind, _ in fields)


def judge_void(context: Context, entry: Void, window: Window, sheet: Sheet, outputs: Sequence[Output]) -> None:
    """Judge a window in which a void has, or had to have, an adjustment. No later recount has counted it."""
    found, fields = context.found, context.shapes.of(window).fields
    own = [one for one in outputs if one.adjustment and one.adjustment.entry == entry.id]
    change, taken = Tally(), sheet.tallies.get(("taken", entry.number), Tally())
    for output in own:
        change.add(output.stated.tally)
    lacks_input = context.may_lack_input(context.recount_of(window[0], window[2]), window[2])
    lacks_outputs = context.may_lack_outputs(window)
    is_counted = entry.id not in context.counted_before
    taken = taken if is_counted else change.negated()
    wrong = compared("it differs from the void records", taken.negated(), change, fields, additive(fields))
    is_unknown = entry.id in context.foreign or bool(wrong and lacks_input)
    found.moves[window[0]]["voided"] += -change.count if is_unknown else taken.count
    if not context.is_due(entry):
        return
    found.judge("void_differs", entry.id, window, wrong, may_be_deleted=lacks_input or (lacks_outputs and not own))
    if wrong or not own or not (adjustment := own[0].adjustment):
        return
    rest = sheet.tallies.get(("rest", entry.number), Tally())
    whole, total = context.merged_at(entry, window[0], outputs)
    if total:
        names = [name for name in additive(fields) if name in total.has]
        wrong = compared("its total is not what the outputs add up to", whole.added, total.tally, fields, names)
        found.judge("adjustment_differs", entry.id, window, wrong, may_be_deleted=lacks_outputs)
        as_of = context.as_of(entry.cut.outputs)
        before = context.merged(window[0], [one for one in outputs if one.is_before(as_of)]).answer
        wrong = None if wrong or not is_counted else _wrong_total(rest, total, before, fields)
    else:
        wrong = _lacks_mark(rest, taken, whole.answer.unsettled, fields) if is_counted else None
        if adjustment.unsettled and not any(span.has(window[0], window[2]) for span in entry.unsettled):
            found.differs_in("void_differs", entry.id, window, ("the entry does not name it as unsettled", ()))
    found.judge("void_differs", entry.id, window, wrong, may_be_deleted=lacks_input or (lacks_outputs and not total))


def _wrong_total(rest: Tally, total: Stated, before: Stated, fields: Fields) -> Wrong | None:
    """Compare min, max, latest and distinct with the records that are left."""
    if total.tally.count and (lacking := before.has - total.has):
        return f"its total lacks the {listed(lacking)}", ()
    if not _has_extremes(fields):
        return None
    names = [name for name in fields if name in total.has - total.unsettled and name[0] not in ADDITIVE]
    names = [name for name in names if name not in total.lower_bound or total.tally.value(name) > rest.value(name)]
    rest = replace(rest, count=total.tally.count)  # a fault of the job may have changed the count
    return compared("its total differs from the records that are left", rest, total.tally, fields, names)


def _lacks_mark(rest: Tally, taken: Tally, marked: frozenset[Name], fields: Fields) -> Wrong | None:
    both = Tally()
    for tally in (rest, taken):
        both.add(Tally(0, {name: {*one} if isinstance(one, set) else one for name, one in tally.values.items()}))
    changed = {name for name in fields if name[0] not in ADDITIVE and not both.agrees(rest, name)} - marked
    return (f"it changes the {listed(changed)}, but has no total, and no mark `unsettled`", ()) if changed else None
