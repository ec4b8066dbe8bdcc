"""Rules: whether one set of rules has counted some windows. Pure.

The :class:`Rules` of an aggregate are all that decides its numbers, apart from the records. They have a digest for each
*part*, so that a message can say what has changed. The run ledger and the journal tell who has counted by which.

The digests are kept in the journal. They must stay the same in all releases, also when the spec gets new fields.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from functools import cached_property
from hashlib import sha256
from itertools import pairwise, zip_longest
from typing import Any, NamedTuple

from surecount.history.evidence.input import memories
from surecount.history.journal.entries import Close, Rebuild, Recount, Span
from surecount.history.journal.log import Journal, without
from surecount.history.versions import NO_PAST, ConfigVersion, History
from surecount.model.config import Pipeline
from surecount.model.config.stored import pipeline_of
from surecount.model.spec import MAX_EVENT_TIME_MS, NEVER, Aggregate, EventTime, Field, Spec
from surecount.model.widening import widened

Parts = Mapping[str, str]
"""The digest of each part of an aggregate's rules, by its name. Each measure is a part, too, such as ``sum bytes``."""

SOURCE, SCHEMA, CODE, KEY, WINDOW, WHERE = "source", "schema", "code", "key", "window", "where"
EVENT_TIME = "event time"
_MIXING = (SOURCE, EVENT_TIME, SCHEMA, CODE, KEY, WINDOW, WHERE)
"""An upgrade that changes one of these parts leaves windows with records by both rules."""
FORMAT, ZONE, HORIZON, OTHER_FIELDS = "format", "zone rules", "horizon", "fields of other aggregates"
_FROM_NOW_ON = (FORMAT, ZONE, HORIZON, OTHER_FIELDS)
"""An upgrade applies these to later records only. But a rebuild applies them to all, and may get other numbers."""
AGGREGATE = "aggregate"
"""Stands for all parts of an aggregate that did not exist."""

UNRECORDED = "unknown settings before the run ledger began"
"""Stands for all parts, in the windows that a job without a run ledger may have counted."""
_ALL_TIME = NEVER, MAX_EVENT_TIME_MS
_DIGITS = 16


class Difference(NamedTuple):
    """How later rules of an aggregate differ: the parts that have ``changed``, and the measures that were ``added``."""

    changed: tuple[str, ...] = ()
    added: tuple[str, ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """All of these parts. There are none if both rules count alike."""
        return *self.changed, *self.added


@dataclass(frozen=True)
class Rules:
    """The rules of a pipeline. ``code`` is the digest of the user's code and files, and empty without any."""

    spec: Spec
    code: str = ""
    remember_ms: int | None = None

    @classmethod
    def of(cls, pipeline: Pipeline, code: str = "", *, behind_ingest: bool = False) -> Rules:
        """Those for raw records, or those that are left for the aggregate job ``behind_ingest``."""
        spec = pipeline.aggregate_spec() if behind_ingest else pipeline.spec()
        return cls(spec, code, pipeline.source.remember)

    @cached_property
    def parts(self) -> dict[str, Parts]:
        """The parts of each aggregate's rules, by its name."""
        return {aggregate.name: {**self.of_source, **self._own_parts(aggregate)} for aggregate in self.spec.aggregates}

    @cached_property
    def of_source(self) -> Parts:
        """The parts that all aggregates share. Neither the address of a registry nor the layout of state is a rule."""
        spec, schemas = self.spec, self.spec.schemas
        return {
            SOURCE: _digest(
                replace(spec, aggregates=(), buckets=0, horizon_ms=0, schemas=None, event_time=EventTime())
            ),
            # Most records with a date_zone have no dates. So it counts among the zone rules, which mix nothing.
            EVENT_TIME: _digest(replace(spec.event_time, date_zone=None)),
            SCHEMA: _digest(schemas and schemas.schema, schemas and schemas.message),
            FORMAT: _digest(spec.format.kind),
            CODE: self.code,
            HORIZON: _digest(spec.horizon_ms, self.remember_ms),
        }

    def _own_parts(self, aggregate: Aggregate) -> dict[str, str]:
        editions = (*aggregate.window.rules, *self.spec.event_time.rules)
        # A record that lacks a field of one aggregate is rejected for all.
        demands = {
            _digest(field, other.where)
            for other in self.spec.aggregates
            for field in _fields([other]) - _fields([aggregate])
        }
        parts = {
            KEY: _digest(aggregate.key),
            WINDOW: _digest(aggregate.window),
            WHERE: _digest(aggregate.where),
            ZONE: _digest([(edition.tzif.hex(), edition.since_ms) for edition in editions]),
            OTHER_FIELDS: _digest(sorted(demands)),
        }
        for measure in aggregate.measures:
            parts[f"{measure.kind} {measure.field.name}"] = _digest(measure.field)
        return parts

    def since_upgrade(self, earlier: Rules, name: str, *, can_replay: bool = True) -> Difference:
        """How they differ for an aggregate from ``earlier`` rules of the same generation.

        What only accepts more records is no difference if one ``can_replay`` the rejects of the earlier rules.
        """
        difference = compare((earlier._widened(self) if can_replay else earlier).parts.get(name), self.parts[name])
        changed = [part for part in difference.changed if part in _MIXING]
        # A measure that has changed is a new one, which the earlier rules lacked.
        added = [part for part in difference.names if part not in (*_MIXING, *_FROM_NOW_ON)]
        return Difference(tuple(changed), tuple(added))

    def _widened(self, later: Rules) -> Rules:
        spec = widened(self.spec, later.spec)
        return self if spec == self.spec else replace(self, spec=spec)

    def _accepting_as_far_ahead(self, later: Rules) -> Rules:
        if self.spec.max_ahead_ms >= later.spec.max_ahead_ms:
            return self
        return replace(self, spec=replace(self.spec, max_ahead_ms=later.spec.max_ahead_ms))

    def defines_alike(self, other: Rules, name: str) -> bool:
        """Whether both have an aggregate with the same key, windows, filter and measures."""
        return self.spec.by_name.get(name) == other.spec.by_name.get(name)

    def source_unlike(self, earlier: Rules) -> list[str]:
        """The shared parts that differ, as far as an upgrade would mix them. A longer ``max_ahead`` does not."""
        theirs = earlier._accepting_as_far_ahead(self).of_source
        return [part for part in _MIXING if self.of_source.get(part) != theirs.get(part)]

    def chooses_other_records(self, earlier: Rules) -> bool:
        """Whether a setting has changed which records count. The job then marks its open windows as partial."""
        if {*self.source_unlike(earlier)} - {CODE}:
            return True
        shared = self.parts.keys() & earlier.parts.keys()
        return any(self.parts[name][WHERE] != earlier.parts[name][WHERE] for name in shared)


def compare(earlier: Parts | None, later: Parts) -> Difference:
    """Compare the rules of an aggregate in all parts. ``earlier`` is None if the aggregate did not exist."""
    if earlier is None:
        return Difference(added=(AGGREGATE,))
    changed = [part for part in later if part in earlier and earlier[part] != later[part]]
    added = [part for part in later if part not in earlier]
    # Records that were rejected for the field of a dropped measure may count now.
    if earlier.keys() - later.keys() and OTHER_FIELDS not in changed:
        changed.append(OTHER_FIELDS)
    return Difference(tuple(changed), tuple(added))


def code_of_jobs(history: History) -> str | None:
    """The digest of the code in the aggregate job's newest run. None without a run ledger."""
    versions = history.get("aggregate", NO_PAST).versions
    return versions[-1].code if versions and versions[-1].is_recorded else None


def latest_event_ms(pipeline: Pipeline, until_ms: int | None) -> int:
    """The latest event time that a job can have read before ``until_ms``. None stands for a job that still runs."""
    if until_ms is None:
        return MAX_EVENT_TIME_MS
    return memories.latest_event_ms(until_ms, pipeline.source.max_ahead)


class Counting(NamedTuple):
    """The numbers of ``span`` may have records that a job or a recount has counted by ``rules``.

    ``until_ms`` is the time of the upgrade that has ended these rules, or None. Unless the counting
    ``is_recorded``, a job without a run ledger has done it, and its ``rules`` are assumed. One ``can_replay`` what a
    job has rejected, but not what a recount has.
    """

    span: Span
    rules: Rules
    until_ms: int | None
    is_behind_ingest: bool = False
    is_recorded: bool = True
    can_replay: bool = True


def countings(pipeline: Pipeline, history: History, journal: Journal, spans: Sequence[Span]) -> Iterator[Counting]:
    """All that has counted some windows, as far as no recount has replaced it. Nothing without a run ledger."""
    if code_of_jobs(history) is None:
        return
    for job in ("ingest", "aggregate"):
        versions = history.get(job, NO_PAST).versions
        for version, later in zip_longest(versions, versions[1:]):
            if later and later.begin and later.begin == version.begin:  # it has read nothing
                continue
            is_behind_ingest = job == "aggregate" and version.pipeline.has_ingest
            rules = Rules.of(version.pipeline, version.code, behind_ingest=is_behind_ingest)
            until_ms = later.began_ms if later else None
            reached = _clipped(spans, NEVER, latest_event_ms(version.pipeline, until_ms) + 1)
            recounts = [recount for recount in journal.recounts if until_ms and recount.at >= until_ms]
            for span in _not_recounted(reached, recounts):
                yield Counting(span, rules, until_ms, is_behind_ingest, version.is_recorded)
    yield from _of_recounts(pipeline, history, journal, spans)


def _of_recounts(pipeline: Pipeline, history: History, journal: Journal, spans: Sequence[Span]) -> Iterator[Counting]:
    """A recount may have had rules by which no job has read a record."""
    versions = [*history["aggregate"].versions, *history.get("ingest", NO_PAST).versions]
    for number, recount in enumerate(journal.recounts):
        asked = [part for done in recount.spans for part in _shared(spans, done)]
        if not (own := _not_recounted(asked, journal.recounts[number + 1 :])):
            continue
        # Entries of earlier releases do not name their code. A recount was refused unless it had that of the job.
        of_job = _version_at(history["aggregate"].versions, recount.at)
        stored = pipeline_of(recount.config, recount.zones, pipeline, recount.id)
        rules = Rules.of(stored, recount.code or of_job.code)
        upgrades = [version.began_ms for version in versions if version.began_ms and version.began_ms > recount.at]
        rejecting = [one for one in journal.recounts[: number + 1] if _may_have_rejected(one)]
        for span in own:
            can_replay = not any(_shared(one.spans, span) for one in rejecting)
            yield Counting(span, rules, max(upgrades, default=None), can_replay=can_replay)


def _may_have_rejected(recount: Recount) -> bool:
    return recount.moves is None or recount.moves.rejected + recount.moves.exposed > 0


class OtherRules(NamedTuple):
    """The windows of ``span`` may have records that were counted before the upgrade at ``until_ms``; None if it is due.

    ``difference`` says how the present rules differ from those. ``deployed_ms`` is when the last deploy has ended.
    """

    span: Span
    until_ms: int | None
    difference: Difference
    deployed_ms: int | None = None

    @property
    def may_be_left(self) -> bool:
        """Whether each record counts once, by known rules. Earlier windows may overlap the present ones."""
        return self.until_ms is not None and {WINDOW, UNRECORDED}.isdisjoint(self.difference.changed)

    @property
    def is_left(self) -> bool:
        """Whether a deploy has followed the upgrade, and has left these windows as they are."""
        return self.may_be_left and self.deployed_ms is not None and (self.until_ms or 0) <= self.deployed_ms

    @property
    def is_partial(self) -> bool:
        """Whether the aggregate or some of its measures did not exist then, and nothing else was different."""
        return not self.difference.changed

    @property
    def is_code_only(self) -> bool:
        """Whether only the user's code was different. A count by the present code shows whether that matters."""
        return self.difference.names == (CODE,)


def other_rules(
    pipeline: Pipeline, history: History, journal: Journal, spans: Sequence[Span], *, code: str | None = None
) -> Iterator[OtherRules]:
    """Yield the parts of ``spans`` that were counted by other rules than ``pipeline`` has, and not recounted since.

    The present ``code`` is by default that of the newest run.
    """
    code = code_of_jobs(history) if code is None else code
    present = {behind: Rules.of(pipeline, code or "", behind_ingest=behind) for behind in (False, True)}
    deployed_ms = history.get("aggregate", NO_PAST).deployed_ms
    for span, rules, until_ms, is_behind_ingest, is_recorded, can_replay in countings(
        pipeline, history, journal, spans
    ):
        difference = present[is_behind_ingest].since_upgrade(rules, span.aggregate, can_replay=can_replay)
        if not is_recorded:
            difference = difference._replace(changed=(*difference.changed, UNRECORDED))
        if difference.names:
            yield OtherRules(span, until_ms, difference, deployed_ms)


def had_other_event_time(pipeline: Pipeline, history: History, since_ms: int) -> bool:
    """Whether a job has read records by another event time, which may concern windows from ``since_ms`` on.

    A recount moves such an event between these windows and any others, so both need one.
    """
    present = pipeline.spec().event_time
    for job in ("ingest", "aggregate"):
        for version, later in pairwise(history.get(job, NO_PAST).versions):
            is_reached = since_ms <= latest_event_ms(version.pipeline, later.began_ms)
            if is_reached and version.pipeline.spec().event_time != present:
                return True
    return False


class GenerationChanges:
    """How the rules of ``pipeline`` and ``code`` differ from those by which an earlier generation has counted.

    ``history`` and ``journal`` are those of the earlier generation. If its run ledger is lost, its entries tell.
    """

    def __init__(self, pipeline: Pipeline, code: str, history: History, journal: Journal) -> None:
        self._pipeline = pipeline
        self._rules = Rules.of(pipeline, code)
        self._journal = journal
        self._has_ledger = code_of_jobs(history) is not None
        self._parts_of_entries: dict[int, Mapping[str, Parts]] = {}
        self._by_ledger: dict[str, list[tuple[Span, Difference]]] = {name: [] for name in self._rules.parts}
        behind_ingest = Rules.of(pipeline, code, behind_ingest=True)
        spans = [Span(name, *_ALL_TIME) for name in self._rules.parts]
        for counting in countings(pipeline, history, journal, spans):
            name = counting.span.aggregate
            if counting.is_behind_ingest and not pipeline.has_ingest:
                # Its spec names other places for the same fields. Ingest has had the rules for raw records.
                continue
            present = behind_ingest if counting.is_behind_ingest else self._rules
            self._by_ledger[name].append((counting.span, compare(counting.rules.parts.get(name), present.parts[name])))

    def of_windows(self, span: Span) -> tuple[str, ...]:
        """The parts of the rules that may explain a difference from the earlier generation's numbers in some windows.

        If the old run ledger is lost, there may be more.
        """
        if self._has_ledger:
            differences = [difference for own, difference in self._by_ledger[span.aggregate] if _shared([own], span)]
            return _names(differences)
        differences, unknown = [], [span]
        for entry in reversed(self._journal.own):
            if isinstance(entry, Close | Recount) and (parts := self._parts_of(entry)):
                for known in _spans_of(entry):
                    if _shared(unknown, known):
                        differences.append(self._since(parts, span.aggregate))
                        unknown = [rest for left in unknown for rest in without(left, known)]
        if unknown and (newest := self._newest_parts()):  # an upgrade may have followed
            differences.append(self._since(newest, span.aggregate))
        return _names(differences)

    def _since(self, parts: Mapping[str, Parts], aggregate: str) -> Difference:
        return compare(parts.get(aggregate), self._rules.parts[aggregate])

    def _newest_parts(self) -> Mapping[str, Parts]:
        """The newest rules that entries tell of each aggregate."""
        newest: dict[str, Parts] = {}
        for entry in self._journal.own:
            if isinstance(entry, Close | Recount | Rebuild):
                newest |= self._parts_of(entry)
        return newest

    def _parts_of(self, entry: Close | Recount | Rebuild) -> Mapping[str, Parts]:
        """The rules in an entry. Those of earlier releases have none for a closed period, or with code of the user."""
        if isinstance(entry, Close):
            return entry.rules
        if entry.number not in self._parts_of_entries:
            stored = pipeline_of(entry.config, entry.zones, self._pipeline, entry.id)
            is_known = bool(entry.code) or not stored.source.functions
            self._parts_of_entries[entry.number] = Rules.of(stored, entry.code).parts if is_known else {}
        return self._parts_of_entries[entry.number]


def _has_one_set(close: Close) -> bool:
    return {"mixed_rules", "partial"}.isdisjoint(close.accepted)


def _spans_of(entry: Close | Recount) -> Sequence[Span]:
    """The windows that an entry shows to be counted by its rules alone."""
    if isinstance(entry, Recount):
        return entry.spans
    return [Span(name, entry.begin, entry.end) for name in entry.rules] if _has_one_set(entry) else []


def _names(differences: Sequence[Difference]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(name for difference in differences for name in difference.names))


def _version_at(versions: Sequence[ConfigVersion], at_ms: int) -> ConfigVersion:
    begun = [version for version in versions if (version.began_ms or 0) <= at_ms]
    return begun[-1] if begun else versions[0]


def _clipped(spans: Sequence[Span], begin: int, end: int) -> list[Span]:
    parts = (Span(span.aggregate, max(span.begin, begin), min(span.end, end)) for span in spans)
    return [part for part in parts if part.begin < part.end]


def _shared(spans: Sequence[Span], other: Span) -> list[Span]:
    return _clipped([span for span in spans if span.aggregate == other.aggregate], other.begin, other.end)


def _not_recounted(spans: list[Span], recounts: Sequence[Recount]) -> list[Span]:
    for done in (span for recount in recounts for span in recount.spans):
        spans = [rest for span in spans for rest in without(span, done)]
    return spans


def _fields(aggregates: Sequence[Aggregate]) -> set[Field]:
    return {field for aggregate in aggregates for field in (*aggregate.key, *aggregate.measured)}


def _digest(*values: object) -> str:
    return sha256(json.dumps(_plain(values), sort_keys=True).encode()).hexdigest()[:_DIGITS]


def _plain(value: Any) -> Any:
    """A JSON value. It leaves out the fields that have their default, so a new one changes no digest."""
    if is_dataclass(value):
        compared = (field for field in fields(value) if field.compare)
        given = (field.name for field in compared if getattr(value, field.name) != field.default)
        return {name: _plain(getattr(value, name)) for name in given}
    if isinstance(value, tuple | list):
        return [*map(_plain, value)]
    return value
