"""Decide what becomes of void ids in a new generation.

An id means something only under the rule that has read it. If the new generation has that rule, the id *holds*.
Otherwise it *ends*, and all raw records that have it under the old rule are void in its place.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from surecount.audit.dedup.markers import generation_of, marked, marked_time
from surecount.audit.outputs.contents import headers_of
from surecount.cluster.kafka import topics
from surecount.fates.rejects.event_ids import of_texts
from surecount.history.evidence.doubts import Doubt
from surecount.history.journal.entries import EventId, Void
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.refusals import NOT_FOUND
from surecount.operate.amend.void_request import id_text
from surecount.operate.doctor.formatting import first_few
from surecount.operate.rebuild.named_records import Located, Locator, named_by
from surecount.operate.rebuild.raw_records import RawRecord, RawTopics
from surecount.operate.rebuild.readings import Past, Reading

_VOID_AGAIN = "after the rebuild, void what `surecount explain` still shows of them"


class Marker(NamedTuple):
    """A void marker in the replay topic."""

    event_id: EventId
    entry: str
    generation: int


class Unsure(NamedTuple):
    """Voids that a new generation may not keep: their ``names``, and the doubt that follows."""

    names: Sequence[str]
    doubt: Doubt


def unsure(names: Sequence[str], problem: str, fix: str) -> list[Unsure]:
    """The doubt about some voids, if there are any."""
    return [Unsure(names, Doubt(NOT_FOUND, f"{problem}: {first_few(names)}", fix))] if names else []


@dataclass
class CarriedIds:
    """The ids that hold, the generations whose ids end, and the records that are void in place of those."""

    holding: list[EventId] = field(default_factory=list)
    ended: list[int] = field(default_factory=list)
    records: list[RawRecord] = field(default_factory=list)
    unsure: list[Unsure] = field(default_factory=list)


@dataclass
class _Group:
    """The void ids of a generation that have one number of fields. ``entries`` names the entry of each id."""

    generation: int
    size: int
    entries: dict[EventId, str] = field(default_factory=dict)
    voids: list[Void] = field(default_factory=list)

    def named(self, ids: Iterable[EventId]) -> list[str]:
        return [f"{id_text(event_id)} of {self.entries[event_id]}" for event_id in ids]


def unexplained_markers(pipeline: Pipeline, journal: Journal) -> list[Marker]:
    """The void markers whose ids still hold, and that no entry has. Raises SurecountError."""
    kafka, log = pipeline.kafka, KafkaLog(pipeline.kafka)
    if not (names := topics.existing(kafka, [pipeline.topics.replay])):
        return []
    old = journal.of_generation(journal.current)
    written = {(one.generation, its) for one in journal.entries if isinstance(one, Void) for its in one.ids}
    # After the loss of a journal, a rebuild has voided the ids of the markers again.
    generations = {*journal.switched, pipeline.generation}
    repeated = {event_id for generation, event_id in written if generation in generations}
    unexplained: dict[tuple[int, EventId], Marker] = {}
    for message in log.messages(log.bounds(topics.offsets(kafka, names))):
        headers = headers_of(message)
        if (stated := marked(message, headers)) is None or marked_time(headers) is not None:
            continue
        (entry, event_id), generation = stated, generation_of(headers)
        if not ((generation, event_id) in written or event_id in repeated or generation in old.ended_ids):
            unexplained.setdefault((generation, event_id), Marker(event_id, entry, generation))
    return [*unexplained.values()]


class IdCarrier:
    """Carries the void ids of a journal to the generation of ``present``. The methods raise SurecountError."""

    def __init__(self, journal: Journal, raw: RawTopics, past: Past, present: Reading) -> None:
        self._journal, self._raw, self._past, self._present = journal, raw, past, present
        self._locator = Locator(raw, past, present)
        self._witnesses: dict[tuple[int, int], Located] = {}

    def carry(self, markers: Iterable[Marker]) -> CarriedIds:
        """Decide for each earlier generation. ``markers`` have the ids that the journal has lost."""
        carried = CarriedIds()
        for generation, groups in self._groups(markers).items():
            if generation in self._abandoned:  # they only repeat earlier voids, perhaps by a wrong rule
                carried.ended.append(generation)
            elif all(map(self._holds, groups)):
                for group in groups:
                    carried.holding += group.entries
                    carried.unsure += self._unconfirmed(group)
            else:
                carried.ended.append(generation)
                for group in groups:
                    self._end(group, carried)
        return carried

    @cached_property
    def _voids(self) -> list[Void]:
        return [entry for entry in self._journal.entries if isinstance(entry, Void)]

    @cached_property
    def _abandoned(self) -> set[int]:
        """The generations whose rebuild has never switched."""
        return {void.generation for void in self._voids} - self._journal.switched

    def _groups(self, markers: Iterable[Marker]) -> Mapping[int, list[_Group]]:
        """The ids that have not ended yet, by generation."""
        groups: dict[tuple[int, int], _Group] = {}

        def add(generation: int, event_id: EventId, entry: str) -> _Group:
            key = generation, len(event_id)
            group = groups.setdefault(key, _Group(*key))
            group.entries.setdefault(event_id, entry)
            return group

        ended = self._journal.of_generation(self._journal.current).ended_ids
        for void in self._journal.earlier_voids:
            if void.ids and void.generation not in ended:
                for event_id in void.ids:
                    group = add(void.generation, event_id, void.id)
                group.voids.append(void)
        for marker in markers:
            add(min(marker.generation, self._journal.generation - 1), marker.event_id, marker.entry)
        by_generation: dict[int, list[_Group]] = {}
        for group in groups.values():
            by_generation.setdefault(group.generation, []).append(group)
        return by_generation

    def _recorded_rule(self, group: _Group) -> Reading | None:
        """The configuration that has read these ids, if the journal or the ledger has it."""
        readings = self._past.readings(group.generation)
        return next((reading for reading in readings if len(reading.id_fields) == group.size), None)

    def _likely_rule(self, group: _Group) -> Reading | None:
        """The recorded rule, or else that of the first later generation in which the ids have held."""
        later = sorted(generation for generation in self._journal.switched if generation > group.generation)
        readings = (reading for generation in (group.generation, *later) for reading in self._past.readings(generation))
        return next((reading for reading in readings if len(reading.id_fields) == group.size), None)

    def _holds(self, group: _Group) -> bool:
        present, recorded = self._present, self._recorded_rule(group)
        if recorded is not None and recorded.surely_has_ids_of(present):
            return True
        likely = self._likely_rule(group)
        if len(present.id_fields) != group.size or (likely is not None and likely.id_fields != present.id_fields):
            return False
        return not self._is_refuted(present, group)

    def _located(self, group: _Group) -> Located:
        """The records that are known to have had a void id."""
        key = group.generation, group.size
        if key not in self._witnesses:
            without_id = self._journal.of_generation(group.generation).void_origins
            named = [one for void in group.voids for one in named_by(void) if one.origin not in without_id]
            self._witnesses[key] = self._locator.locate(named)
        return self._witnesses[key]

    def _is_refuted(self, reading: Reading, group: _Group) -> bool:
        """Whether a configuration gives one of those records another id. A user's function may have changed."""
        # An entry also takes out copies that belong to earlier ones.
        void_ids = {of_texts(event_id) for void in self._voids for event_id in void.ids}
        hashed = reading.hashed_ids(self._located(group).records)
        return any(one is not None and one not in void_ids for one in hashed)

    def _unconfirmed(self, group: _Group) -> list[Unsure]:
        """Old voids may have no known rule, and no digest. Then an event with their id and time has to confirm it."""
        if self._recorded_rule(group) is not None or self._located(group).records:
            return []
        times = {named.event_time for named in self._located(group).missing}
        for _, record in self._present.with_ids(self._raw, group.entries) if times else ():
            if not times.isdisjoint(self._present.event_times([record])[0]):
                return []
        problem = "void events cannot be found again by the present source.event_id, and may count"
        fix = f"if source.event_id has changed, rebuild with the old one first; or, {_VOID_AGAIN}"
        return unsure(group.named(group.entries) if times else [], problem, fix)

    def _end(self, group: _Group, carried: CarriedIds) -> None:
        """Add the records of ids that end."""
        rule, known = self._likely_rule(group), self._located(group).records
        carried.records += known
        if rule is None or not rule.is_usable or self._is_refuted(rule, group):
            carried.records += self._equal_records(group)
            problem = "the rule that has read these void ids is not known, or its code has changed, so copies may count"
            fix = f"if only source.event_id has changed, rebuild with the old one first; or, {_VOID_AGAIN}"
            carried.unsure += unsure(group.named(group.entries), problem, fix)
            return
        until_ms, seen = self._in_force_until(group, rule), set[EventId]()
        for event_id, record in rule.with_ids(self._raw, group.entries):
            if until_ms is None or record.timestamp <= until_ms:
                carried.records.append(record)
                seen.add(event_id)
        without_record = [event_id for event_id in group.entries if event_id not in seen]
        problem = "these void ids of the old source.event_id have no record, and one that comes later would count"
        fix = "wait until their records have come; or void them by their new ids after the rebuild"
        carried.unsure += unsure(group.named(without_record), problem, fix)

    def _equal_records(self, group: _Group) -> Iterator[RawRecord]:
        """The copies that can be found without a rule: those with the same key, value and headers."""
        digests = {one.digest for void in group.voids for one in void.fingerprints if one.origin not in void.origins}
        digests |= {record.digest for record in self._located(group).records}
        return (record for _, record in self._raw.with_digests(digests))

    def _in_force_until(self, group: _Group, rule: Reading) -> int | None:
        """When another rule took over. A rebuild of 0.4.0 has not ended the ids, but later records were not void."""
        for generation in sorted(self._journal.switched):
            switch, readings = self._journal.of_generation(generation).switch, self._past.readings(generation)
            if generation > group.generation and switch and readings and readings[0].id_fields != rule.id_fields:
                return switch.at
        return None
