"""What all parts of a proof know: the journal, the topics, the job's configurations, and what Kafka has deleted."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.dedup.listed import FORGOTTEN, Listed, rows_with
from surecount.audit.outputs.contents import headers_of
from surecount.audit.outputs.offsets.origins import Origins
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.outputs.rejects import is_of_recount, is_reject_of, parse_reject
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.findings import Findings
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.adjustments.merging import AsOf, Merged, Output, merged
from surecount.audit.proofs.adjustments.outputs import Shapes, Stated, Window
from surecount.audit.proofs.adjustments.records import Batch, Numbers
from surecount.audit.proofs.adjustments.sheets import Sheet, by_window
from surecount.audit.proofs.adjustments.tally import Fields, fields_of
from surecount.audit.proofs.adjustments.unrelated_input import UnrelatedInput
from surecount.audit.records.reasons import GIVEN_UP
from surecount.audit.records.truth import Truth
from surecount.audit.records.windows import windows_of
from surecount.audit.scratch.by_key import ByKey
from surecount.audit.subtotals.choice import Piece
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import meets
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history import run_code
from surecount.history.deletions.outputs import voided_times
from surecount.history.deletions.retention import Reach, trimmed
from surecount.history.earlier_ids import pipeline_of_recount
from surecount.history.journal.entries import Close, Entry, OfRejects, Positions, Rebuild, Recount, Span, Void, offsets
from surecount.history.journal.log import Journal, without
from surecount.history.scope import Scope
from surecount.history.versions import ConfigVersion
from surecount.model.spec import DAY_MS

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


@dataclass
class Context:
    """One proof of the entries after the number ``proven``, and of the recounts whose ids are in ``again``.

    - ``versions``: the configurations of each job, by its short name
    - ``inputs``, ``outputs``: what Kafka has of the aggregate job's input, and of results and corrections
    - ``reach``: the windows that deleted records of these may concern
    - ``scope``: the windows to prove, if not all. ``skipped``: the partitions that begin later for it
    - ``listed``: the list of inline deduplication
    """

    pipeline: Pipeline
    journal: Journal
    log: Log
    versions: Mapping[str, Sequence[ConfigVersion]]
    inputs: Ranges
    outputs: Ranges
    reach: Reach
    proven: int = 0
    is_part: bool = False
    again: Collection[str] = ()
    numbers: Numbers = field(default_factory=Numbers)
    sheets: ByKey[Window, Sheet] = field(default_factory=by_window)
    found: Findings = field(default_factory=Findings)
    lacks_input: set[str] = field(default_factory=set)
    """The recounts of whose input Kafka has deleted something."""
    scope: Scope | None = field(default=None, kw_only=True)
    skipped: frozenset[TopicPartition] = field(default=frozenset(), kw_only=True)
    listed: Listed | None = field(default=None, kw_only=True)
    subtotals: Subtotals | None = field(default=None, kw_only=True)
    counted_before: set[str] = field(default_factory=set, kw_only=True)
    """The entries that an earlier audit has compared with their records. Their outputs are compared again."""
    _has_forgotten: bool = field(default=False, kw_only=True)
    _recounts: dict[tuple[str, int], Recount | None] = field(default_factory=dict)
    _truths: dict[int, Truth] = field(default_factory=dict)

    def versions_of(self, job: str) -> Sequence[ConfigVersion]:
        """The configurations of a job, the oldest first."""
        return self.versions.get(job) or [ConfigVersion(self.pipeline)]

    @cached_property
    def configs(self) -> dict[str, Pipeline]:
        """The pipeline of each recount."""
        versions = self.versions_of(self.pipeline.reading_job.short_name)
        return {one.id: pipeline_of_recount(one, self.pipeline, versions) for one in self.journal.recounts}

    @cached_property
    def shapes(self) -> Shapes:
        """The aggregates of all configurations."""
        job = self.versions_of("aggregate")
        # Without the run ledger, only the journal knows earlier configurations.
        known = job[0].is_recorded and "aggregate" in self.versions
        of_recounts = [*map(ConfigVersion, self.configs.values())]
        return Shapes(Plans([*job, *of_recounts] if known else [*of_recounts, *job]).all)

    @cached_property
    def foreign(self) -> dict[str, str]:
        """The entries whose positions are in a topic that has another id now, each with that topic."""
        now = self.log.ids({topic for entry in self.journal.own for topic in entry.cut.topic_ids})
        pairs = ((entry.id, *pair) for entry in self.journal.own for pair in entry.cut.topic_ids.items())
        return {entry: topic for entry, topic, was in pairs if now.get(topic) != was}

    @cached_property
    def spans(self) -> dict[str, list[Span]]:
        """The windows of each recount that no later one has counted."""
        found: dict[str, list[Span]] = {}
        for recount in self.journal.recounts:
            for span in recount.spans:
                found = {entry: [rest for one in its for rest in without(one, span)] for entry, its in found.items()}
            found[recount.id] = [*recount.spans]
        if (scope := self.scope) is not None:
            for entry, its in found.items():
                clipped = (Span(name, max(begin, scope.begin), min(end, scope.end)) for name, begin, end in its)
                found[entry] = [span for span in clipped if span.begin < span.end]
        return found

    def has(self, start: int) -> bool:
        """Whether a window is to be proven."""
        return self.scope is None or bool(self.scope.has(start))

    def concerns(self, entry: Entry) -> bool:
        """Whether an entry may have such a window. The adjustments of these entries are read."""
        if isinstance(entry, OfRejects):
            return False
        if (scope := self.scope) is None or isinstance(entry, Rebuild):
            return True
        if isinstance(entry, Close):
            return entry.begin < scope.end and scope.begin < entry.end
        if isinstance(entry, Recount) and not any(b < scope.end and scope.begin < e for _, b, e in entry.spans):
            return False
        return entry.at >= scope.outputs_ms + DAY_MS // 2

    def may_lack_outputs(self, window: Window) -> bool:
        """Whether Kafka may have deleted outputs of a window. An entry adjusts an open one long before its result."""
        _, _, start, end, _ = window
        return end <= self.reach.outputs or bisect_left(self._voided, start) < bisect_left(self._voided, end)

    @cached_property
    def _voided(self) -> list[int]:
        topic = self.pipeline.topics.corrections
        lows = {at: low for at, (low, _) in self.outputs.items() if at[0] == topic and at not in self.skipped}
        return sorted(voided_times(self.journal.own, lows))

    def recount_of(self, aggregate: str, start: int) -> Recount | None:
        """The newest recount of a window."""
        if (aggregate, start) not in self._recounts:
            self._recounts[aggregate, start] = self.journal.recount_of(aggregate, start)
        return self._recounts[aggregate, start]

    @cached_property
    def fields(self) -> dict[tuple[str, str, tuple[str, ...]], Fields]:
        """The measures by recount, aggregate, and names of the key fields."""
        return {
            (entry, one.name, tuple(key.path for key in one.key)): fields_of(one.measures)
            for entry, pipeline in self.configs.items()
            for one in pipeline.spec().aggregates
        }

    def ingest_truth(self, version: int) -> Truth:
        """The rules of one configuration of ingest."""
        if version not in self._truths:
            spec = run_code.spec_of(self.versions_of("ingest")[version])
            self._truths[version] = Truth(self.pipeline, spec=spec)
        return self._truths[version]

    def merged_at(self, entry: Entry, aggregate: str, outputs: Sequence[Output]) -> tuple[Merged, Stated | None]:
        """The outputs of a window before an entry's cut, with the entry's own; and the total that these have."""
        as_of = self.as_of(entry.cut.outputs)
        own = [one for one in outputs if one.adjustment and one.adjustment.entry == entry.id]
        total = next((one.adjustment.total for one in own if one.adjustment), None)
        earlier = [one for one in outputs if one.is_before(as_of)]
        return self.merged(aggregate, [*earlier, *own]), total

    def merged(self, aggregate: str, outputs: Sequence[Output]) -> Merged:
        """Merge outputs of a window."""
        return merged(outputs, self.pipeline.spec().sets_kept_ms(aggregate))

    def is_due(self, entry: Entry) -> bool:
        """Whether an entry is to be proven, and its positions mean something."""
        return (
            (entry.number > self.proven or entry.id in self.again)
            and entry.id not in self.foreign
            and entry.generation == self.journal.generation
            and self.concerns(entry)
        )

    def bounds_of(self, entry: Entry) -> list[int]:
        """Times between which the windows of an entry start. There are none if that is not known."""
        if isinstance(entry, Close):
            return [entry.begin, entry.end - 1]
        if isinstance(entry, Rebuild | OfRejects):
            return []
        if isinstance(entry, Recount):
            return [time for span in self.spans[entry.id] for time in (span.begin, span.end - 1)]
        plans = [plan for plan in self._judges[1].all if plan.name in entry.counts]
        starts = [windows_of(plan).start_of(taken.event_time) for plan in plans for taken in entry.taken]
        return [*starts, *(time for span in entry.settled for time in (span.begin, span.end - 1))]

    def starts_of(self, void: Void) -> list[int]:
        """The starts of all windows that can have the records which a void has taken."""
        return [windows_of(plan).start_of(taken.event_time) for plan in self._judges[1].all for taken in void.taken]

    def as_of(self, positions: Positions) -> AsOf:
        """The offsets of results and corrections among some positions."""
        topics = self.pipeline.topics
        return {"results": positions.get(topics.results, []), "corrections": positions.get(topics.corrections, [])}

    def may_lack_input(self, recount: Recount | None, start: int) -> bool:
        """Whether Kafka may have deleted records of a window, which has this newest recount."""
        if recount is None:
            return start <= self.reach.input
        is_lost = recount.id in self.foreign or (recount.id in self.lacks_input and self.pipeline.deduplicates)
        return is_lost or start <= self.reach.input

    @property
    def is_input_whole(self) -> bool:
        """Whether Kafka has all that the aggregate job has read, and the list for the records judged so far."""
        return not (trimmed(self.inputs) - self.skipped or self._has_forgotten)

    @cached_property
    def _judges(self) -> tuple[Inputs, Plans]:
        plans = Plans(versions := self.versions_of("aggregate"))
        return Inputs(versions, plans, self.listed), plans

    @cached_property
    def _failed(self) -> Origins:
        """The positions of the records that the aggregate job has failed on."""
        failed, ingest = [], self.pipeline.ingest_job.name
        for runs in self.log.read(self.log.narrowed(self.log.ranges([self.pipeline.topics.rejects]), self.scope)):
            for headers in (headers_of(message) for run in runs for message in run.messages):
                with suppress(MalformedError):  # the audit of the job reports it
                    is_own = not (is_reject_of(ingest, headers) or is_of_recount(headers))
                    if is_own and (one := parse_reject(headers, None, None))[3] in GIVEN_UP:
                        failed.append(self.numbers.position(*one[:3]))
        return np.array(failed, np.uint64)

    def pieces(self, ranges: Ranges, begin: int, end: int) -> list[Piece]:
        """Divide some of the job's input. Files without events in windows from ``begin`` to ``end`` are left out."""
        if self.subtotals is None:
            return [Piece(ranges)]
        until = end + max(windows_of(plan).longest_ms for plan in self._judges[1].all)

        def matters(file: File) -> bool:
            return file.has_forgotten or meets(file.times, begin, until)

        found = []
        for own, file in self.subtotals.around(ranges, matters):
            if file is None or file.has_forgotten:
                found.append(Piece(own))
            elif matters(file):
                found.append(Piece(own, file))
        return found

    def unrelated(self, entry: Recount, truth: Truth, ranges: Ranges) -> list[Ranges]:
        """The stretches of a recount's input that have nothing to do with its windows. ``truth`` has its rules."""
        # The copy of a replayed record may be anywhere.
        if self.subtotals is None or entry.replayed or not (spans := self.spans[entry.id]):
            return []
        windows = [(plan.name, windows_of(plan)) for plan in (*truth.plans, *self._judges[1].all)]
        ends = (one.end_of(one.start_of(end - 1)) for name, _, end in spans for its, one in windows if its == name)
        times = min(span.begin for span in spans), max(ends)
        names = {span.aggregate for span in spans}
        return UnrelatedInput(self.subtotals, self.log, self.configs[entry.id], truth, names, times).within(ranges)

    def has_failed_in(self, ranges: Ranges) -> bool:
        """Whether the job has failed on a record in some ranges."""
        firsts = {at: self.numbers.position(*at, 0) for at in ranges}
        return any(
            ((firsts[at] + begin <= self._failed) & (self._failed < firsts[at] + end)).any()
            for at, (begin, end) in ranges.items()
        )

    def as_the_job(self, runs: Sequence[Run]) -> Iterator[tuple[int, Batch]]:
        """Judge the job's input as it did. Yields each version of its configuration with its records."""
        inputs, plans = self._judges
        for version, several, _, _, judged in inputs.judged(runs):
            if forgotten := rows_with(judged, FORGOTTEN):
                self.reach = replace(self.reach, input=max(self.reach.input, int(judged.times[forgotten].max())))
                self._has_forgotten, self.found.is_exact = True, False
            if len(self._failed):
                are_failed = np.isin(self.numbers.positions(several), self._failed)
                judged.leave_out(are_failed)
                judged.rejected |= dict.fromkeys(np.flatnonzero(are_failed).tolist(), "")
            own = [plan for _, plan in plans.by_version[version]]
            yield version, Batch(several, self.numbers.origins(self.pipeline, several), judged, own)


def between(kept: Ranges, begins: Positions, ends: Positions | None = None) -> Ranges:
    """The part of what Kafka has that is between two positions. Without ``ends``, it goes to the end."""
    first, last = offsets(begins), None if ends is None else offsets(ends)
    return {
        one: (max(begin, first.get(one, 0)), end if last is None else min(end, last.get(one, 0)))
        for one, (begin, end) in kept.items()
    }
