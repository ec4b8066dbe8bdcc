"""Give each record its account: by what the jobs did, then by recounts, then by voids. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from surecount.answers.explain.collecting import Topics
from surecount.answers.explain.records import Account, Event, Position, Seen, Story, Traced, Verdict, origin_text
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history import dropped
from surecount.history.journal.entries import EventId, Origin, Positions, Recount, Void
from surecount.history.journal.log import Journal

Outcome = tuple[Account, str]

_NOT_CLEAN: Outcome = "unknown", "no clean record of its event was found"
_UNNAMED: Outcome = "duplicate", "of a record that was not found"
_FATES: dict[int | None, Outcome] = {
    dropped.TOO_OLD: ("rejected", "beyond_horizon"),
    dropped.UNREAD: ("pending", "the aggregate job has not committed it yet"),
    dropped.UNKNOWN: ("unknown", "the list of dropped records no longer has it"),
}


@dataclass
class Accounts:
    """Records with their accounts.

    - ``by_job``: the events that the aggregate job has counted, also if they were taken out since
    - ``unexplained``: the records with ids that have no clean record, while none of their copies was found to have one
    """

    records: list[Traced] = field(default_factory=list)
    by_job: list[Event] = field(default_factory=list)
    unexplained: list[Traced] = field(default_factory=list)


def _is_before(position: Position, cut: Positions) -> bool:
    topic, partition, offset = position
    return partition < len(ends := cut.get(topic, ())) and offset < ends[partition]


def _has_read(entry: Recount, position: Position) -> bool:
    return _is_before(position, entry.cut.read) and not _is_before(position, entry.begins)


def _recounted(entry: Recount, story: Story) -> Seen:
    """The record that stands for an origin in a recount. A replay may have a valid timestamp, unlike its original."""
    valid = (seen for seen in story.copies if seen.recounted[entry.number].is_accepted)
    return next((seen for seen in valid if _has_read(entry, seen.position)), story.first)


class Accountant:
    """Books the records of ``stories``. ``ingested`` says how far ingest has read each raw partition."""

    def __init__(
        self,
        topics: Topics,
        journal: Journal,
        recounts: Sequence[Recount],
        stories: Mapping[Origin, Story],
        given_up: Mapping[Position, str],
        ingested: Mapping[TopicPartition, int],
    ) -> None:
        self._topics, self._journal, self._recounts = topics, journal, recounts
        self._stories, self._given_up, self._ingested = stories, given_up, ingested
        self._recount_of = lru_cache(maxsize=None)(journal.recount_of)
        self._taken = {taken.origin: void for void in journal.voids for taken in void.taken}
        self._replayed = {entry.number: {*entry.replayed} for entry in recounts}
        self._clean: dict[EventId, list[Origin]] = {}
        for origin in sorted(origin for origin, story in stories.items() if story.inputs):
            if (event_id := stories[origin].first.verdict.event_id) is not None:
                self._clean.setdefault(event_id, []).append(origin)
        self._chosen = {entry.number: self._chosen_by(entry) for entry in recounts}
        self._names_pathways = len(topics.pipeline.pathways) > 1

    def accounts(self, is_wanted: Callable[[Event], bool] | None = None) -> Accounts:
        """The records that have a wanted event, with only those; or else all."""
        found = Accounts()
        for origin, story in self._stories.items():
            events, first = self._by_jobs(story), story.first
            found.by_job += [event for event in events if event.counts and (not is_wanted or is_wanted(event))]
            for entry in self._recounts:
                events = self._after_recount(entry, story, events)
            self._after_voids(story, events)
            if is_wanted and not (events := [*filter(is_wanted, events)]):
                continue
            event_id = first.verdict.event_id
            position = story.inputs[-1].position if story.inputs else self._raw_position(story) or first.position
            time = max((event.time for event in events), default=None)
            content = event_id, first.value, events, first.schema_header
            record = Traced(origin, position, first.timestamp, time, *content, story.bundle)
            found.records.append(record)
            if event_id is not None and any(one.account == "unknown" or _lacks_original(one) for one in events):
                found.unexplained.append(record)
        return found

    def _raw_position(self, story: Story) -> Position | None:
        return story.raw.position if story.raw else self._topics.position_of(story.first.origin)

    def _named(self, origin: Origin) -> str:
        return origin_text(origin, with_pathway=self._names_pathways)

    def _by_jobs(self, story: Story) -> list[Event]:
        if story.inputs:
            attempts = [self._by_aggregate_job(seen, story) for seen in story.inputs]
            counting = [event for events in attempts if any(one.counts for one in events) for event in events]
            return counting or attempts[-1]
        verdict = story.first.verdict
        if refusal := (story.reject.refusal if story.reject else verdict.reason):
            return _booked([*verdict.events, *verdict.near], "rejected", refusal)
        return [*_booked(verdict.events, *self._not_clean(story)), *_booked(verdict.near, "filtered")]

    def _by_aggregate_job(self, seen: Seen, story: Story) -> list[Event]:
        verdict = seen.verdict
        written = story.reject.refusal if story.reject and not self._topics.pipeline.deduplicates else None
        if refusal := (written or self._given_up.get(seen.position) or verdict.reason):
            return _booked([*verdict.events, *verdict.near], "rejected", refusal)
        return [*_booked(verdict.events, "counted", source=seen), *_booked(verdict.near, "filtered")]

    def _not_clean(self, story: Story) -> Outcome:
        """Why a valid raw record has no clean record, or was not counted inline."""
        topic, partition, offset = story.first.position
        event_id = story.first.verdict.event_id
        if refusal := self._given_up.get(story.first.position if story.copies else story.first.origin[1:]):
            return "rejected", refusal
        if story.first.fate in _FATES:
            return _FATES[story.first.fate]
        if event_id is not None and event_id in self._clean:
            return "duplicate", f"of {self._named(self._nearest(self._clean[event_id], story))}"
        if story.copies:
            return _UNNAMED
        if offset >= self._ingested.get((topic, partition), 0):
            return "pending", "ingest has not committed it yet"
        return _NOT_CLEAN

    def _nearest(self, clean: Sequence[Origin], copy: Story) -> Origin:
        """An id that is used again beyond the horizon has several clean records."""
        time = _event_time(copy)
        return min(clean, key=lambda origin: abs(_event_time(self._stories[origin]) - time))

    def _is_read(self, entry: Recount, story: Story) -> bool:
        cut, position = entry.cut, self._raw_position(story)
        counted = [seen.position for seen in story.inputs if _is_before(seen.position, cut.inputs)]
        if story.first.origin in self._replayed[entry.number]:
            return False
        if self._topics.has_ingest and any(position is None or not _is_before(one, cut.clean) for one in counted):
            return True
        return any(one and _has_read(entry, one) for one in (position, *(seen.position for seen in story.copies)))

    def _void_of(self, origin: Origin, verdict: Verdict) -> Void | None:
        voids = (self._journal.void_origins.get(origin), self._journal.void_ids.get(verdict.event_id or ()))
        return min(filter(None, voids), key=lambda void: void.number, default=None)

    def _chosen_by(self, entry: Recount) -> dict[EventId, Origin]:
        """Of each event, the copy that a recount counts."""
        best: dict[EventId, tuple[bool, int, Origin]] = {}
        for origin, story in self._stories.items():
            verdict = _recounted(entry, story).recounted[entry.number]
            if verdict.event_id is None or not verdict.is_accepted or not self._is_read(entry, story):
                continue
            if (void := self._void_of(origin, verdict)) is None or void.number > entry.number:
                is_clean = any(_is_before(seen.position, entry.cut.inputs) for seen in story.inputs)
                rank = not is_clean, _recounted(entry, story).timestamp, origin
                best[verdict.event_id] = min(rank, best.get(verdict.event_id, rank))
        return {event_id: rank[2] for event_id, rank in best.items()}

    def _left_out(self, entry: Recount, story: Story) -> Outcome | None:
        """Why a recount has not counted a record in the aggregates that want it."""
        origin, verdict = story.first.origin, _recounted(entry, story).recounted[entry.number]
        if not self._is_read(entry, story):
            return "unknown", f"{entry.id} has not read it"
        if verdict.reason:
            return "rejected", verdict.reason
        if (void := self._void_of(origin, verdict)) is not None and void.number < entry.number:
            return _voided(void)
        chosen = self._chosen[entry.number].get(verdict.event_id or (), origin)
        return None if chosen == origin or not verdict.is_accepted else ("duplicate", f"of {self._named(chosen)}")

    def _after_recount(self, entry: Recount, story: Story, events: list[Event]) -> list[Event]:
        """Replace the events of the windows whose newest recount this is."""

        def is_covered(event: Event) -> bool:
            return self._recount_of(event.aggregate, event.start) is entry

        is_read, verdict = self._is_read(entry, story), _recounted(entry, story).recounted[entry.number]
        kept, earlier, uncounted = list[Event](), list[Event](), list[Event]()
        for event in events:
            if not is_covered(event):
                kept.append(event)
            elif event.source is not None:
                (earlier if _is_before(event.source.position, entry.cut.inputs) else kept).append(event)
            else:
                (uncounted if is_read else kept).append(event)
        if (first := self._chosen[entry.number].get(verdict.event_id or ())) is not None:
            # Ingest has dropped a later copy, since the recount has told it of the event.
            _booked([*filter(_lacks_original, kept)], "duplicate", f"of {self._named(first)}")
        why_not = self._left_out(entry, story)
        own = [*filter(is_covered, verdict.events)] if is_read else []
        near = [*filter(is_covered, verdict.near)] if is_read else []
        _booked(own, *(why_not or ("correction", f"taken in by {entry.id}: {entry.reason}")))
        _booked(near, *(why_not if why_not and why_not[0] == "rejected" else ("filtered", "")))
        for event in own:
            same = (one for one in earlier if _window(one) == _window(event))
            if event.counts and (twin := next(same, None)) is not None:
                earlier.remove(twin)
                event.book(
                    "counted", "" if twin.values == event.values else f"with the values of {entry.id}"
                ).twin = twin
            elif event.account == "duplicate" and (
                old := next((o for o in uncounted if o.account == "rejected"), None)
            ):
                event.book("rejected", f"{old.detail}; for {entry.id}, a duplicate {event.detail}")
        for event in earlier:
            account, detail = why_not or ("filtered", "")
            event.book(account, "; ".join(filter(None, (detail, f"taken out by {entry.id}: {entry.reason}"))))
        shown = {*map(_window, (*earlier, *(one for one in kept if one.counts)))}
        judged = [one for one in (*own, *near) if one.counts or _window(one) not in shown]
        for event in (*judged, *earlier):
            if event.account == "rejected" and story.reject and (story.reject.refusal or "").startswith(event.detail):
                event.detail = story.reject.refusal or ""
        return [*kept, *earlier, *judged]

    def _after_voids(self, story: Story, events: list[Event]) -> None:
        """A record counts until a void has taken it, even if its id is void."""
        first = story.first
        taker = self._taken.get(first.origin)
        void = taker or self._void_of(first.origin, first.verdict)
        for event in events if void else ():
            assert void is not None
            if (event.account, event.detail) == _FATES[dropped.UNKNOWN]:  # it may still count
                continue
            if (taker and event.counts) or event.account in ("duplicate", "unknown"):
                event.book(*_voided(void))
            elif event.counts:
                event.detail = f"void by {void.id}, but not taken out yet: run `surecount void --settle`"


def is_untraced(event: Event) -> bool:
    """Whether deduplication has read a valid record, and the copy that it has passed was not found."""
    return _lacks_original(event) or (event.account, event.detail) == _FATES[dropped.UNKNOWN]


def _lacks_original(event: Event) -> bool:
    return (event.account, event.detail) in (_NOT_CLEAN, _UNNAMED)


def _event_time(story: Story) -> int:
    verdict = story.first.verdict
    return max((event.time for event in (*verdict.events, *verdict.near)), default=0)


def _window(event: Event) -> tuple[object, ...]:
    return event.aggregate, event.key, event.start


def _voided(void: Void) -> Outcome:
    return "voided", f"by {void.id}: {void.reason}"


def _booked(events: list[Event], account: Account, detail: str = "", *, source: Seen | None = None) -> list[Event]:
    for event in events:
        event.book(account, detail)
        event.source, event.twin = source, None
    return events
