"""Decide on every reject before a replay writes: to send it, to leave it out, or to withhold it.

A reject is *withheld* if nothing shows that a replay would count its event only once. It stays open, and an entry of
the journal keeps all later replays from sending it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.transactional_producer import Record
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.fates.rejects.covered import EntryDraft
from surecount.fates.rejects.event_search import COUNTED, IN_CLEAN, IN_REPLAY, EventSearch
from surecount.fates.rejects.forgotten_events import remembered_from_ms
from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.reset_clocks import RESET_CLOCK_MS, before_newest_ms
from surecount.fates.rejects.states import BY_LIMITS, PRESENT
from surecount.fates.rejects.table import RejectTable, Selection
from surecount.fates.rejects.targets import LeftOutError
from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Span

REPEATED = "another reject is sent for its event"
_RECOUNTED = " has counted its event"
_MAY = "its event may have been recounted, but "
_RESET_CLOCK = "its event time is over 400 days before that of the newest records, so its clock may be wrong"

_KNOWN = """
CREATE TABLE known AS
WITH accepted AS (
    -- Without id fields, the records of an event are equal, so the job takes all of them or none.
    SELECT place, event_id, written_ms FROM sought
    WHERE is_deduplicated AND event_id NOT NULL
        AND ({all_alike} OR place IN (SELECT place FROM wanted WHERE recount = {present}))
)
SELECT place, rejects.reason, rejects.written_ms, rejects.kafka_ms, digest, times, dismissal, withheld,
    findings.place NOT NULL AS is_chosen, void, counted, recounted_by, lacks, gap,
    place IN (SELECT place FROM accepted) AS is_accepted,
    coalesce(sought.is_deduplicated AND first_place <> place, false) AS is_repeated,
    coalesce(sought.event_id IN (FROM unsure_events), false) AS is_unsure
FROM rejects
JOIN selected USING (place)
LEFT JOIN covers USING (place)
LEFT JOIN sought USING (place)
LEFT JOIN findings USING (place)
LEFT JOIN hidden USING (place)
LEFT JOIN (SELECT event_id, arg_min(place, (written_ms, place)) AS first_place FROM accepted GROUP BY event_id) firsts
    ON firsts.event_id = sought.event_id
"""
_NEEDED_RECOUNTS = """
SELECT aggregate, min(start_ms), max(end_ms), count(DISTINCT place) FROM missing JOIN findings USING (place)
WHERE void IS NULL AND counted IS NULL GROUP BY aggregate ORDER BY aggregate
"""


class _Known(NamedTuple):
    """A row of ``known``."""

    place: int
    reason: str
    written_ms: int
    kafka_ms: int
    digest: str
    times: list[int]
    dismissal: int | None
    withheld: int | None
    is_chosen: bool
    void: str | None
    counted: str | None
    recounted_by: str | None
    lacks: str | None
    gap: str | None
    is_accepted: bool
    is_repeated: bool
    is_unsure: bool


class LeftOut(NamedTuple):
    """Why a reject is not sent. If that ``is_final``, the offset of its reason moves past it."""

    why: str
    is_final: bool = True
    is_withheld: bool = False
    can_be_recounted: bool = False


def is_duplicate(why: str) -> bool:
    """Whether a reject is left out because its event counts, or will."""
    return why in (IN_CLEAN, IN_REPLAY, REPEATED, COUNTED) or why.endswith(_RECOUNTED)


class ReplayPlan:
    """The decisions on the rejects in some ``ranges``. ``record_of`` raises LeftOutError for one that is not chosen.

    After :meth:`decide`, ``withheld`` has the rejects for a new entry, and ``whys`` their explanations. ``recounts``
    are the commands that count some of them. ``has_earlier`` says whether an earlier replay has withheld others.
    """

    def __init__(self, table: RejectTable, ranges: Ranges, record_of: Callable[[Reject], Record]) -> None:
        self._table, self._pipeline, self._ranges, self._record_of = table, table.pipeline, ranges, record_of
        self._search = EventSearch(table, for_replay=True)
        self._entry_ids = {entry.number: entry.id for entry in table.journal.of_rejects}
        self._to_recount: dict[str, Span] = {}
        self.withheld = EntryDraft(table.pipeline, ranges)
        self.whys: set[str] = set()
        self.recounts: list[str] = []
        self.has_earlier = False

    def decide(self) -> None:
        """Search for the events of the rejects. Raises SurecountError if something keeps it from looking."""
        table, database = self._table, self._table.database
        table.fill(self._ranges, Selection(), with_ids=True)
        database.run("CREATE TABLE to_send (place BIGINT)")
        for rejects, rows in table.read("SELECT place FROM rejects ANTI JOIN covers USING (place)"):
            for reject, row in zip(rejects, rows, strict=True):
                with suppress(LeftOutError):
                    self._record_of(reject)
                    database.append("to_send", [row])
        if table.failure is not None and database.has("FROM to_send"):  # without times and ids, nothing can be checked
            raise table.failure
        self._search.run("FROM to_send")
        database.run(_KNOWN.format(all_alike=not self._pipeline.source.id_fields, present=PRESENT))
        if self._note_withheld() and (gaps := self._gaps()):
            raise SurecountError(
                f"the rejects cannot be checked for events that count already: {'; '.join(gaps)}",
                "let the jobs run, use their pipeline file and the rights that `surecount acls PIPELINE` prints, and "
                "run the same command again",
            )
        for name, begin, end, number in database.rows(_NEEDED_RECOUNTS):
            self.recounts.append(
                f"{name} needs a recount for {number:,} of the rejects that were left out; once the windows "
                f"have closed, run `{recount_command(Span(name, begin, end))}`"
            )
        self.recounts += [f"run `{recount_command(span)}`" for span in self._to_recount.values()]

    def rejects(self) -> Iterator[tuple[Reject, LeftOut | None]]:
        """Read all the rejects, each with why it is not sent, or None."""
        for rejects, rows in self._table.read("FROM known"):
            yield from zip(rejects, map(self._left_out, map(_Known._make, rows)), strict=True)

    def _note_withheld(self) -> bool:
        """Returns whether a chosen reject is left whose event was not found."""
        has_unfound = False
        for known in map(_Known._make, self._table.database.rows("FROM known ORDER BY place")):
            left_out = self._left_out(known)
            self.has_earlier |= known.withheld is not None and known.dismissal is None
            has_unfound |= known.is_chosen and (left_out is None or left_out.is_withheld or left_out.why == REPEATED)
            if left_out is not None and left_out.is_withheld:
                self.whys.add(left_out.why)
                self.withheld.add(known.reason, known.digest, known.times)
                if left_out.can_be_recounted:
                    self._note_recount(known.times)
        return has_unfound

    def _gaps(self) -> list[str]:
        topic = self._pipeline.journal_topics.journal
        hidden = [f"this user may not read {topic}, which names what was recounted or is void"]
        return [*self._search.gaps, *(hidden if self._table.journal.is_hidden else ())]

    def _left_out(self, known: _Known) -> LeftOut | None:
        if known.dismissal is not None:
            return LeftOut(f"{self._entry_ids[known.dismissal]} has written it off", is_final=False)
        if known.withheld is not None:
            return LeftOut(f"{self._entry_ids[known.withheld]} keeps it from replays", is_final=False)
        if not known.is_chosen:
            return None
        # These are final, since a later replay might not find the event any more.
        if known.void or known.counted:
            return LeftOut(f"{known.void} has taken out its event" if known.void else known.counted or "")
        if known.recounted_by and not known.lacks and known.reason not in BY_LIMITS:
            return LeftOut(known.recounted_by + _RECOUNTED)
        unchecked = self._unchecked(known)
        if why := _doubt_of_recounts(known):
            return LeftOut(why, is_withheld=True, can_be_recounted=bool(unchecked and unchecked.can_be_recounted))
        if unchecked is None and self._is_of_reset_clock(known):
            return LeftOut(_RESET_CLOCK, is_withheld=True)
        return unchecked or (LeftOut(REPEATED) if known.is_repeated else None)

    def _unchecked(self, known: _Known) -> LeftOut | None:
        """Why the job may have counted the event of a reject, although the search has not found it."""
        if not known.is_accepted:
            return None  # the job will reject or filter it
        # Without id fields, the copies of a record have its timestamp, and the job remembers them by that.
        has_ids = bool(self._pipeline.source.id_fields) or known.reason == BEYOND_HORIZON
        time_ms = min(known.times) if has_ids else max(0, known.kafka_ms)
        if known.reason != BEYOND_HORIZON and time_ms >= self._remembered_from_ms:
            return None  # the job drops it if it is a copy
        earliest_ms = min(time_ms, max(0, known.kafka_ms)) - self._table.ids.reach_ms
        for topic, until_ms in self._search.deleted_until_ms.items():
            if earliest_ms <= until_ms:
                why = f"Kafka has deleted records of {topic} that may have counted its event"
                return LeftOut(why, is_withheld=True)
        if known.is_unsure:
            why = f"{self._pipeline.dropped_topic} no longer tells whether another record of its event counts"
            return LeftOut(why, is_withheld=True, can_be_recounted=True)
        return None

    def _is_of_reset_clock(self, known: _Known) -> bool:
        if known.reason == BEYOND_HORIZON:  # the user has named this reason
            return False
        return max(known.times) < known.written_ms - RESET_CLOCK_MS and max(known.times) < self._earliest_ms

    @cached_property
    def _remembered_from_ms(self) -> int:
        return remembered_from_ms(self._pipeline, self._table.history)

    @cached_property
    def _earliest_ms(self) -> int:
        return before_newest_ms(self._pipeline)

    def _note_recount(self, times: list[int]) -> None:
        for aggregate in self._pipeline.spec().aggregates:
            begin = window_bounds.start(aggregate.window, min(times))
            end = window_bounds.end(aggregate.window, max(times))
            known = self._to_recount.get(aggregate.name, Span(aggregate.name, begin, end))
            self._to_recount[aggregate.name] = Span(aggregate.name, min(known.begin, begin), max(known.end, end))


def _doubt_of_recounts(known: _Known) -> str:
    """Why a recount may have counted the event of a reject, or a part of it."""
    if not known.recounted_by:
        return f"{_MAY}{known.gap}" if known.gap else ""
    if known.reason in BY_LIMITS:
        return f"{_MAY}the recount may have rejected it, too"
    return f"{known.recounted_by}{_RECOUNTED}, but not in all windows of {known.lacks}"
