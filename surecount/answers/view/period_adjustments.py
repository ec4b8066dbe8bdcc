"""List what came for a period since it was closed.

The rows of earlier generations are those that the switches have stored. Those of the current one are from Kafka, and
from the view where Kafka has deleted them.
"""

from __future__ import annotations

import pickle
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace
from functools import partial
from hashlib import sha256
from itertools import islice
from typing import Any, NamedTuple

from surecount._util.sorting import Sorted
from surecount._util.spreadsheet import Cell
from surecount.answers.view import period_doubts, period_source
from surecount.answers.view.chosen_measures import narrowed_output
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.period_answers import Adjustments, as_of
from surecount.answers.view.period_corrections import cause_of, from_kafka, has_deleted_ones, has_read, with_id
from surecount.answers.view.period_doubts import ListDoubt, Marks
from surecount.answers.view.period_store import key_of, read_for
from surecount.answers.view.places import stores_of
from surecount.answers.view.queries import BadQueryError, Query
from surecount.answers.view.snapshots import Range
from surecount.answers.view.spans import local_time
from surecount.cluster.kafka.partition import named
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import SurecountError
from surecount.fates.rejects.event_keys import AskedKey
from surecount.fates.rejects.since_close import RejectsSince
from surecount.history.deletions.outputs import deleted_from
from surecount.history.evidence import continuous
from surecount.history.generations import of_generation
from surecount.history.journal.entries import Close, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.history.outputs.measures import KINDS, REMAINDER
from surecount.history.outputs.totals import read_sums
from surecount.history.outputs.values import format_ms, moment, ms_of
from surecount.history.periods import later, restated, rows
from surecount.history.periods.rows import Totals
from surecount.history.periods.shapes import covers, has_key_of, shape_of
from surecount.history.scope import Scope
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate

Row = dict[str, Any]
Place = tuple[int, int, int, int]
"""What sorts rows: start, generation, partition and offset. A switch does not move a row."""

CAUSE_HEADS = ("cause", "reason", "at", "replaced", "id")

_MEMORY_BYTES = 16 << 20
_REPLACED = [name for name, kind in KINDS.items() if not kind.is_additive]


class ListedAdjustments(NamedTuple):
    """An answer without its rows. Each call of ``rows`` reads them again, in constant memory."""

    answer: Adjustments
    rows: Callable[[], Iterator[Row]]


def read_adjustments(
    pipeline: Pipeline, close: Close, query: Query, journal: Callable[[], Journal], files: ExitStack, *, searches: bool
) -> ListedAdjustments:
    """The corrections of a question's windows since a period was closed. Raises BadQueryError and SurecountError.

    The rows can be read until ``files`` is closed. Unless it ``searches`` the source topics, a reject is open even if
    another record of its event counts.
    """
    if query.is_grouped or query.order:
        raise BadQueryError("adjustments are listed one by one", "ask without grouping and order; their totals follow")
    begin = close.begin if query.since is None else ms_of(query.since)
    span = Span(query.aggregate.name, begin, close.end if query.until is None else ms_of(query.until))
    seen = journal()
    seen = seen.of_generation(seen.current)
    problem = continuous.why_incomplete(seen, close, span)
    if seen.current == pipeline.generation:
        problem = problem or _why_not_counted(pipeline, close, query.aggregate)
    else:
        pipeline = of_generation(pipeline, seen, None)
    switch = seen.switch if close.generation < seen.current else None
    since = later.since(pipeline, switch or close)
    listing = _Listing(query, _place(query.after), pipeline.generation, files)
    remarks = [*continuous.remarks(seen, close, span.aggregate)]
    if since.is_another:
        problem = problem or (
            f"{pipeline.topics.corrections} is another topic than when the period was closed, as after a recovery. So "
            "only those adjustments of recounts and voids are listed that it has, and no late records"
        )
    elif since.deleted:
        listing, lacking = _from_view(pipeline, span, since, listing)
        problem = problem or lacking
        if listing.totals.rows:
            remarks.append("rows that Kafka has deleted are from the view, which lacks replaced values and some times")
    for earlier in continuous.switches_of(seen, close):
        for generation, row, is_listed in restated.stored_rows(pipeline, earlier, close):
            if is_listed and span.has(row["aggregate"], rows.ms_of(row["start"])):
                listing.add(with_id(row, generation), generation)
    for row in from_kafka(pipeline, since, (switch or close).number, [span]):
        listing.add(row, pipeline.generation)
    if span.aggregate not in close.aggregates and not switch and _had_outputs(pipeline, close, span, seen):
        problem = problem or f"the statement lacks {span.aggregate}, which may have had numbers at that time"
    frozen = _of_statement(pipeline, close, query, span)
    now = Totals.of_all(query.aggregate, [frozen, listing.totals])
    if now.marked["without_sum"]:
        remarks.append("some rows lack a sum that an upgrade has added or removed; the totals leave them out")
    doubts = [*period_doubts.of_lost_rows(close, problem), *period_doubts.of_marks(close, span, listing.marks)]
    rejects, of_rejects = _rejects(RejectsSince(pipeline, seen), close, query, span, searches=searches)
    totals = {
        "statement": _numbers(frozen),
        "adjustments": {"rows": listing.totals.rows, **_numbers(listing.totals)},
        "now": None if problem else _numbers(now),
    }
    # Read last, so that it has the entry of each adjustment.
    newest = journal()
    if newest.current != seen.current:  # the old generation may have written rows that the switch has not kept
        return read_adjustments(pipeline, close, query, journal, files, searches=searches)
    page = partial(listing.page, {entry.id: format_ms(entry.at) for entry in newest.entries})
    count, more = listing.page_end()
    doubts += [*of_rejects, *period_doubts.of_cut(count, listing.totals.rows)]
    remarks += [doubt.note for doubt in doubts]
    digest = sha256(repr((close.digest, more, totals, remarks)).encode())
    for row in page():
        digest.update(repr(row).encode())
    version = digest.hexdigest()[:16]
    positions = {named(at): end for at, (_, end) in sorted(since.kept.items())}
    answer = Adjustments(
        [], replace(as_of(close), complete_until=None, positions=positions, version=version), more,
        Range(format_ms(span.begin), format_ms(span.end)), query.zone_name,
        close=close, totals=totals, remarks=tuple(remarks), rejects=dict(sorted(rejects.items())),
        doubts=tuple(dict.fromkeys(doubt.code for doubt in doubts)),
    )  # fmt: skip
    return ListedAdjustments(answer, page)


def _rejects(
    since: RejectsSince, close: Close, query: Query, span: Span, *, searches: bool
) -> tuple[Counter[str], list[ListDoubt]]:
    """The open rejects that came after a close, by reason, and all doubts about rejects."""
    key = AskedKey([*query.key], partial(_is_asked_key, query)) if query.key else None
    try:
        reasons = +since.open_ones(close, query.aggregate, span, searches=searches, key=key).reasons
        doubts = [*period_doubts.of_open_rejects(close, span, reasons, has_key=key is not None)]
    except (NoBrokerError, NoAnswerError):
        raise
    except SurecountError as error:  # the rows are right without them
        reasons, doubts = Counter(), [period_doubts.of_unread_rejects(error.message)]
    if since.has_deleted(close):
        doubts.append(period_doubts.of_deleted_rejects(close, span))
    return reasons, doubts


@dataclass
class _Listing:
    """Adds up all rows of a question, and sorts those behind its position. Many wait in temporary files."""

    query: Query
    after: Place | None
    generation: int
    files: ExitStack
    totals: Totals = field(init=False)
    marks: Marks = field(init=False)
    _rows: Sorted[tuple[Place, int, bytes]] = field(init=False)

    def __post_init__(self) -> None:
        self.totals = Totals(self.query.aggregate)
        self.marks = Marks(self.query.aggregate, self.files.enter_context(Sorted(_MEMORY_BYTES)))
        self._rows = self.files.enter_context(Sorted(_MEMORY_BYTES))

    def add(self, row: Row, generation: int) -> None:
        if not _has_key(self.query, row["key"]):
            return
        if self.query.chosen_from is not None:
            row = narrowed_output(self.query.aggregate, row)
        self.totals.add(row | {"late": row["count"]})
        place = rows.ms_of(row["start"]), generation, row["partition"], row["offset"]
        if generation == self.generation:  # its switch has replaced the measures of earlier ones
            self.marks.add(row)
        if self.after is None or place > self.after:
            # The row's number keeps rows of the same place in their order.
            self._rows.extend([(place, self.totals.rows, pickle.dumps(row))])

    def page(self, times: Mapping[str, str]) -> Iterator[Row]:
        """The rows of the page. ``times`` are those of the journal's entries."""
        for _, _, pickled in islice(self._rows, self.query.limit):
            yield _listed(pickle.loads(pickled), times)  # only this object has the files

    def page_end(self) -> tuple[int, str | None]:
        """The number of the page's rows, and the position of the next page."""
        count = 0
        position = None
        for place, _, _ in self._rows:
            if count == self.query.limit:
                return count, position and "_".join(map(str, position))
            count += 1
            position = place
        return count, None


def _has_key(query: Query, key: Mapping[str, Any]) -> bool:
    return has_key_of(query.aggregate, key) and (not query.key or query.key.items() <= key_of(key).items())


def _is_asked_key(query: Query, values: Mapping[str, Any]) -> bool:
    """Whether the asked fields have these values. Where a long text is cut depends on the number of all fields."""
    whole = dict.fromkeys(field.name for field in query.aggregate.key) | dict(values)
    return query.key.items() <= key_of(whole).items()


def _place(after: str | None) -> Place | None:
    if after is None:
        return None
    if (match := re.fullmatch(r"(-?\d{1,18})_(\d{1,18})_(-?\d{1,18})_(\d{1,18})", after, re.ASCII)) is None:
        raise BadQueryError("after: not a position in these rows", "copy `next` from the page before")
    return int(match[1]), int(match[2]), int(match[3]), int(match[4])


def _listed(output: Row, times: Mapping[str, str]) -> Row:
    row = {name: value for name, value in output.items() if name not in ("aggregate", REMAINDER)}
    row |= {"start": moment(row["start"]), "end": moment(row["end"]), "at": row.get("at")}
    if (adjustment := row.get("adjustment")) is not None:
        del row["late_by_ms"]
        row["adjustment"] = {name: value for name, value in adjustment.items() if name not in ("as_of", "open")}
        row["at"] = times.get(adjustment["id"], row["at"])
    return row


def _from_view(pipeline: Pipeline, span: Span, since: later.Since, empty: _Listing) -> tuple[_Listing, str | None]:
    """Read the deleted offsets from the database that has most of them. Says why it does not have all."""
    best, problems = empty, []
    for store, setting in stores_of(pipeline).items():
        listing = _Listing(empty.query, empty.after, empty.generation, empty.files)
        try:
            with period_source.opened(pipeline.name, setting) as source:
                if not has_read(source, pipeline.topics.corrections, since.topic_id):
                    problems.append(f"the {store} store has not read this topic")
                    continue
                for row in source.corrections(empty.query.aggregate, span.begin, span.end, since.deleted):
                    listing.add(with_id(row, pipeline.generation), pipeline.generation)
        except UnavailableError as error:
            problems.append(f"the {store} store does not answer ({error.message})")
            continue
        if has_deleted_ones(source, [span], since):
            return listing, None
        problems.append(f"the {store} store does not have all of them")
        best = max(best, listing, key=lambda candidate: candidate.totals.rows)
    gone = ", ".join(f"{named(at)} from {low:,} to {high - 1:,}" for at, (low, high) in sorted(since.deleted.items()))
    return best, f"Kafka has deleted the offsets of {gone}, and {' and '.join(problems)}"


def _why_not_counted(pipeline: Pipeline, close: Close, asked: Aggregate) -> str | None:
    """Late records reach the list only while the pipeline has the aggregate of the statement."""
    name = asked.name
    stated, present = close.aggregates.get(name), pipeline.spec().by_name.get(name)
    if stated is None:
        return None
    if present is not None and covers(present, stated | {"measures": _sums_of(shape_of(asked))}):
        return None
    return f"the pipeline no longer has {name} with the key, the windows and the sums of the statement"


def _sums_of(shape: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [measure for measure in shape["measures"] if KINDS[measure["kind"]].is_additive]


def _had_outputs(pipeline: Pipeline, close: Close, span: Span, journal: Journal) -> bool:
    """Whether an aggregate that a statement lacks may have had outputs in its period. `close` may have left it out."""
    ends = offsets(close.positions)
    with closing(KafkaLog(pipeline.kafka)) as log:
        kept = {at: (low, max(low, ends[at])) for at, (low, _) in log.bounds(ends).items()}
        if deleted_from(pipeline, log, kept, journal).until >= span.begin:
            return True
        ranges = Scope.of(span.begin, span.end, [pipeline]).ranges(pipeline, log, kept)
    return any(later.outputs(pipeline, ranges, [span]))


def _of_statement(pipeline: Pipeline, close: Close, query: Query, span: Span) -> Totals:
    totals = Totals(query.aggregate)
    if span.aggregate not in close.aggregates:
        return totals
    stated = close.totals[span.aggregate]
    # The totals do not say which sum their rows lack.
    may_lack_others = query.chosen_from is not None and "without_sum" in stated.get("marked", {})
    if not (query.key or may_lack_others) and (span.begin, span.end) == (close.begin, close.end):
        totals.count = stated["count"]
        totals.sums = read_sums(stated)
        totals.marked.update(stated.get("marked", {}))
        return totals
    for row in map(rows.read, read_for(pipeline, close, query)):
        if span.has(row["aggregate"], rows.ms_of(row["start"])) and _has_key(query, row["key"]):
            totals.add(row)
    return totals


def _numbers(totals: Totals) -> dict[str, Any]:
    return {"count": totals.count, "sum": totals.to_dict()["sum"]}


def sheet(query: Query, listed: ListedAdjustments) -> tuple[list[str], Iterable[list[Cell]]]:
    """The heads and the cells of adjustments in CSV."""
    keys, sums = [field.name for field in query.aggregate.key], sums_in(query, listed)
    heads = ["start", "end", *(f"key.{name}" for name in keys), "count", *(f"sum.{name}" for name in sums)]

    def cells() -> Iterator[list[Cell]]:
        for row in listed.rows():
            numbers = [row["count"], *map(row["sum"].get, sums)]
            yield [row["start"], row["end"], *row["key"].values(), *numbers, *cause_cells(row)]

    return [*heads, *CAUSE_HEADS], cells()


def cause_cells(row: Row) -> list[Cell]:
    """The cells of a row below :data:`CAUSE_HEADS`."""
    return [cause_of(row), row.get("adjustment", {}).get("reason"), row["at"], _replaced(row) or None, row["id"]]


def table(query: Query, listed: ListedAdjustments) -> tuple[list[str], list[str], list[list[Cell]]]:
    """The heads of texts, the heads of numbers, and the cells of adjustments for people."""
    sums, has_replaced = sums_in(query, listed), any(map(_replaced, listed.rows()))
    texts = ["start", *(field.name for field in query.aggregate.key), "cause", "reason", "at"]
    cells: list[list[Cell]] = [
        [
            local_time(row["start"], query.zone_name), *row["key"].values(), cause_of(row),
            row.get("adjustment", {}).get("reason", "-"),
            local_time(f"{row['at'][:19]}Z", query.zone_name) if row["at"] else "-",
            *([_replaced(row) or "-"] if has_replaced else []), row["count"], *map(row["sum"].get, sums),
        ]
        for row in listed.rows()
    ]  # fmt: skip
    return [*texts, *(["replaced"] if has_replaced else [])], ["count", *sums], cells


def sums_in(query: Query, listed: ListedAdjustments) -> list[str]:
    """The names of the period's sums, and those that an upgrade has added since."""
    later_ones = (name for row in listed.rows() for name in row["sum"])
    return [*dict.fromkeys([*(field.name for field in query.aggregate.sums), *later_ones])]


def _replaced(row: Row) -> str:
    """The new values of the measures that have no difference, as ``max.tokens=7``."""
    total = row.get("adjustment", {}).get("total", {})
    values = ((kind, name, value) for kind in _REPLACED for name, value in total.get(kind, {}).items())
    return " ".join(f"{kind}.{name}={rows.dumps(value).decode()}" for kind, name, value in values)
