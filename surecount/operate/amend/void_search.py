"""Find the records that a void takes out: those of the named events, and copies of events that are void already."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

import pyarrow as pa

from surecount.answers.explain.trail import Found, Trail
from surecount.engine.dedup.ids import of_fields
from surecount.errors import SurecountError
from surecount.fates.rejects.event_ids import EventIds, words
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.table.queries import Traced, is_untraced
from surecount.history.journal.entries import Cut, EventId, Origin, offsets
from surecount.history.journal.log import Journal
from surecount.history.kept import scan_kept
from surecount.history.partitions import Partitions, between
from surecount.model.config import Pipeline
from surecount.model.refusals import NOT_FOUND, RECORDS_GONE
from surecount.operate.amend.void_request import Request, id_text, origin_text

_NAMED = 5
_MOST_PRINTS = 2_000
"""So many records of void ids get a fingerprint in one entry. A rebuild finds the others by their ids."""


@dataclass(frozen=True)
class Targets:
    """What a void has to do.

    - ``ids``, ``origins``: what becomes void. ``unknown``: those of the ids that no record has.
    - ``already``: how many of the named events are void already.
    - ``records``: the records that count, and must not. ``slipped``: how many of them belong to earlier voids.
    - ``may_stay``: those of the ids that a deleted record may keep in a total.
    - ``named``: the records of ``origins`` and ``ids`` that get a fingerprint, whether they count or not.
    """

    ids: tuple[EventId, ...] = ()
    origins: tuple[Origin, ...] = ()
    unknown: tuple[EventId, ...] = ()
    already: int = 0
    records: Sequence[Traced] = ()
    slipped: int = 0
    may_stay: tuple[EventId, ...] = ()
    named: Sequence[Traced] = ()


def may_slip(pipeline: Pipeline, journal: Journal) -> bool:
    """Whether a record of an earlier void may come to count."""
    return bool(_own_ids(journal) or _untaken(pipeline, journal))


def search(
    pipeline: Pipeline, journal: Journal, cut: Cut, trail: Trail, request: Request, on_note: Callable[[str], object]
) -> Targets:
    """Find the targets at a cut. Raises SurecountError if a named event has no record, or cannot be subtracted."""
    taken = {one.origin for void in journal.voids for one in void.taken}
    ids = [one for one in request.ids if one not in journal.void_ids]
    origins = [one for one in request.origins if one not in journal.void_origins and one not in taken]
    already = len(request.ids) + len(request.origins) - len(ids) - len(origins)
    late_ids = [*request.told_late, *_slipped_ids(pipeline, journal, cut, trail)]
    late_origins = _slipped_origins(pipeline, journal, cut)
    if not (ids or origins or late_ids or late_origins):
        return Targets(already=already)
    between = None if late_ids or late_origins else request.between
    found = _find(trail, [*ids, *late_ids], [*origins, *late_origins], between)
    deleted = " and ".join(sorted({gap.topic for gap in found.deleted}))
    id_at = {record.origin: record.event_id for record in found.records}
    if missing := [origin_text(pipeline, origin) for origin in origins if origin not in id_at]:
        why = f"Kafka has deleted early records of {deleted}" if deleted else "a job that does not run reads nothing"
        what = f"the jobs have read no record at {_listed(missing)}"
        raise SurecountError(what, f"`surecount explain` shows origins; {why}", exit_code=1)
    known = {*id_at.values()}
    unknown = tuple(one for one in ids if one not in known)
    if unknown and not request.accepts_unknown:
        gone = f"; Kafka has deleted early records of {deleted}, which cannot be subtracted" if deleted else ""
        texts = [text if text == text.strip() else repr(text) for text in map(id_text, unknown)]
        raise SurecountError(
            f"the jobs have read no record with the id {_listed(texts)}{' since --from' if between else ''}{gone}",
            f"check it with `surecount explain`; to void an event before it comes, add --accept {NOT_FOUND}",
            exit_code=1,
        )
    implied = [event_id for origin in origins if (event_id := id_at[origin]) is not None]
    already += sum(one in journal.void_ids for one in implied)
    new_ids = dict.fromkeys(one for one in (*ids, *implied) if one not in journal.void_ids)
    void_ids, void_origins = {*new_ids, *request.told_late, *journal.void_ids}, {*origins, *late_origins}
    records = [one for one in found.records if one.counted and (one.event_id in void_ids or one.origin in void_origins)]
    records.sort(key=lambda record: record.position)
    may_stay, staying = _left_in_totals(found, [*new_ids]) if deleted else ((), ())
    if staying and not request.accepts_gone:
        raise SurecountError(
            f"{_listed([*map(id_text, staying)])} would stay in the numbers: Kafka has deleted early records of"
            f" {deleted}, which tell what was counted",
            f"nothing was changed; to void it all the same, for later copies and recounts, add --accept {RECORDS_GONE}",
            exit_code=1,
        )
    if may_stay:
        on_note(
            f"Kafka has deleted early records of {deleted}: if {_listed([*map(id_text, may_stay)])} was counted by one"
            " of these, it stays in the numbers"
        )
    slipped = sum(one.event_id in journal.void_ids or one.origin in journal.void_origins for one in records)
    without_id = tuple(origin for origin in origins if id_at[origin] is None)
    marked = tuple(dict.fromkeys((*new_ids, *request.told_late)))
    named = _to_fingerprint(found, marked, without_id)
    return Targets(marked, without_id, unknown, already, records, slipped, may_stay, named)


def _to_fingerprint(found: Found, ids: Sequence[EventId], origins: Sequence[Origin]) -> list[Traced]:
    """The records at some origins, and those of some ids: first the counted ones, then the dropped ones."""
    wanted_ids, wanted_origins = {*ids}, {*origins}
    of_ids = [record for record in found.records if record.event_id in wanted_ids]
    of_ids.sort(key=lambda record: not record.counted)
    return [*(record for record in found.records if record.origin in wanted_origins), *of_ids[:_MOST_PRINTS]]


def _left_in_totals(found: Found, ids: Sequence[EventId]) -> tuple[tuple[EventId, ...], tuple[EventId, ...]]:
    """The ids that a deleted record may keep in a total, and those of them for which a remaining record shows it."""
    # By aggregate, since a recount tells of its own windows only.
    events = [(one.event_id, event) for one in found.records for event in one.events if event.account != "filtered"]
    counted_in = {(event_id, event.aggregate) for event_id, event in events if event.counts}
    uncounted = [(event_id, event) for event_id, event in events if (event_id, event.aggregate) not in counted_in]
    unknown = {event_id for event_id, event in events if event.account == "unknown"}
    taken_out = {event_id for event_id, _ in counted_in} - {event_id for event_id, _ in uncounted} - unknown
    untraced = {event_id for event_id, event in uncounted if is_untraced(event)}
    return tuple(one for one in ids if one not in taken_out), tuple(one for one in ids if one in untraced)


def _find(trail: Trail, ids: Sequence[EventId], origins: Sequence[Origin], between: tuple[int, int] | None) -> Found:
    """Look near the times of the events first. Their records may have come late, or be copies of earlier ones."""
    of_events = partial(trail.of_events, ids, origins, only_counting=True)
    if between is not None:
        found = of_events(between=between)
        counting = {record.event_id for record in found.records if record.counted}
        if counting >= {*ids, *(record.event_id for record in found.records)} and {*origins} <= {
            one.origin for one in found.records
        }:
            return found
        found = of_events(since_ms=between[0])
        events = (event for record in found.records for event in record.events)
        if not any(event.account in ("unknown", "rejected") or is_untraced(event) for event in events):
            return found
    return of_events()


def _own_ids(journal: Journal) -> list[EventId]:
    """The void ids whose markers this generation's job may have read late. A rebuild has settled the others."""
    return [*dict.fromkeys(event_id for void in journal.voids for event_id in void.ids)]


def _untaken(pipeline: Pipeline, journal: Journal) -> set[Origin]:
    """The void origins that have never counted. The replay topic keeps the origin of a reject."""
    if not pipeline.deduplicates:
        return set()
    return journal.void_origins.keys() - {one.origin for void in journal.voids for one in void.taken}


def _searched_until(journal: Journal) -> Cut:
    """A cut before which no void record still counts."""
    void, settled = journal.voids[-1], journal.before_last_close
    return settled.cut if settled and settled.number > void.number else void.cut


def _slipped_origins(pipeline: Pipeline, journal: Journal, cut: Cut) -> list[Origin]:
    """The void origins that a replay may have sent again since the last search."""
    untaken, replay = _untaken(pipeline, journal), pipeline.topics.replay
    return sorted(untaken) if untaken and cut.read.get(replay) != _searched_until(journal).read.get(replay) else []


def _slipped_ids(pipeline: Pipeline, journal: Journal, cut: Cut, trail: Trail) -> list[EventId]:
    """The void ids that deduplication may have passed since the last search."""
    if not (events := [one for one in _own_ids(journal) if len(one) == len(pipeline.source.id_fields)]):
        return []
    last = _searched_until(journal)
    since = last.still_valid(last.inputs, cut.topic_ids)
    begins = {at: max(low, since.get(at, 0)) for at, low in Partitions(pipeline.kafka, cut.inputs).begins().items()}
    # The first word of the hash is enough: the trail decides.
    firsts = of_fields([pa.array(column, pa.string()) for column in zip(*events, strict=True)])[:, 0].tolist()
    wanted, seen, reader = {*firsts}, set[int](), EventIds(pipeline.spec())
    likely = trail.where_kept(between(begins, offsets(cut.inputs)), events)
    for runs in (runs for ranges in likely for runs in scan_kept(pipeline, ranges)):
        messages = [message for run in runs for message in run.messages]
        if pipeline.has_ingest:
            ids, _ = reader.of_clean(messages)
        else:
            ids = words([*filter(None, reader.of_raw(messages, partial(as_rejected, pipeline)))])
        seen |= wanted.intersection(ids[:, 0].tolist())
    return [one for one, word in zip(events, firsts, strict=True) if word in seen]


def _listed(texts: Sequence[str]) -> str:
    more = f" and {len(texts) - _NAMED:,} more" if len(texts) > _NAMED else ""
    return ", ".join(texts[:_NAMED]) + more
