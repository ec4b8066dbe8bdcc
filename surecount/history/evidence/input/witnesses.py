"""Ask all that remembers a pipeline's past what its jobs have missed, or have read and Kafka has lost since.

``start``, ``doctor``, ``audit`` and ``close`` ask here. ``recount`` and ``rebuild`` add what :mod:`.rereading` finds.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property

from surecount._util import clock
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import reads
from surecount.cluster.kafka.reader import DeletedError, NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import SurecountError
from surecount.history.deletions.topic_identity import recreated_or_deleted
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input import compaction, failed_jobs, noted, overwritten, remembered
from surecount.history.evidence.input.gaps import REBUILD_FIX, Gap
from surecount.history.evidence.input.landmarks import Landmark, Landmarks, lacking_in_copies
from surecount.history.evidence.input.memories import (
    Memory,
    ViewMemory,
    in_order,
    latest_event_ms,
    of_entry,
    of_outputs,
    of_run,
    recovered_ms,
)
from surecount.history.journal import removals
from surecount.history.journal.log import Journal
from surecount.history.stores import Folder
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Kafka, Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import TOPIC_MADE_ANEW
from surecount.model.spec import MAX_EVENT_TIME_MS

VIEW_FIX = (
    f"{REBUILD}; or, if that database is of an earlier pipeline of this name, run "
    "`surecount view PIPELINE --rebuild --accept records_gone`"
)


@dataclass(frozen=True)
class Witnesses:
    """Those of one generation: the ``history`` in its run ledger and its subtotals, the journal, and the ``views``.

    Flink's ``savepoints`` folder has the notes on compaction. It need only be named if the ledger has no run.
    The methods ask Kafka, and raise SurecountError.
    """

    pipeline: Pipeline
    history: History
    journal: Journal = Journal()  # noqa: RUF009  # it is frozen
    views: Sequence[ViewMemory] = ()
    savepoints: Folder | None = None

    def losses(self) -> list[Gap]:
        """The records that the jobs have missed, and those that they have read and that Kafka has lost since."""
        gaps = [
            *self._replaced_under_jobs(),
            *self._deleted_unread(),
            *self._recreated_inputs(),
            *self.written_again(),
            *self.compacted(self.pipeline),
        ]
        return first_of_each(gaps)

    def of_start(self) -> Iterator[Doubt]:
        """Why no job should start, as far as no snapshot knows it. Snapshots have their own rules."""
        pipeline = self.pipeline
        self.compacted(pipeline)  # notes the setting, also if the start is refused for it
        own = self.journal.of_generation(pipeline.generation).own
        if not self.history and removals.of_generation(pipeline, self.journal, pipeline.generation):
            raise SurecountError(
                f"{pipeline.journal_topics.journal} is that of a removed pipeline, whose voids and closed periods "
                "this job would not know",
                "`surecount deploy PIPELINE` continues its books, or begins new ones for other raw records; "
                "`surecount remove PIPELINE --all` deletes them",
                exit_code=1,
            )
        if own and not self.history:
            problem = (
                f"{pipeline.journal_topics.journal} has {own[-1].id}, but the run ledger has no run of the pipeline: "
                "a new job would count void events, and nothing would compare it with the closed periods"
            )
            yield Doubt(TOPIC_MADE_ANEW, problem, f"restore Flink's savepoint folder; or {REBUILD}")
        for gap in self.missed_landmarks():
            if not gap.is_accepted:
                yield Doubt(TOPIC_MADE_ANEW, gap.why, gap.hint)

    def written_again(self) -> list[Gap]:
        """The partitions that have lost their end, whether or not other records have got these offsets."""
        gaps = [*remembered.shortened(self.memories, self.topic_ids, self._ends), *self.missed_landmarks()]
        gaps = gaps or self._overwritten_inputs()
        # A job knows least about a loss: only its last record.
        pasts, alarming = self.history.values(), {gap.topic for gap in gaps if not gap.is_accepted}
        gaps += [gap for gap in failed_jobs.gaps(pasts, self.max_ahead_ms) if gap.topic not in alarming]
        return [*gaps, *failed_jobs.accepted_gaps(pasts, self.max_ahead_ms)]

    def lost_outputs(self, since: int = 0) -> list[Gap]:
        """The results and corrections that Kafka has lost, and that a view knew, or an entry from a number on."""
        return self._lost_ends([self.pipeline.topics.results, self.pipeline.topics.corrections], since)

    def lost_corrections(self, since: int) -> list[Gap]:
        """Like :meth:`lost_outputs`, but only for the topic that has the adjustments of closed periods."""
        return self._lost_ends([self.pipeline.topics.corrections], since)

    def _lost_ends(self, outputs: Sequence[str], since: int) -> list[Gap]:
        pipeline = self.pipeline
        own = self.journal.of_generation(pipeline.generation).own
        entries = [of_outputs(entry) for entry in own if entry.number >= since]
        memories = [*entries[:1], *overwritten.newest(entries[1:]), *(view for view in self.views if view.at_ms)]
        topic_ids = topics.ids_of(pipeline.kafka, outputs)
        gaps = [*remembered.shortened(memories, topic_ids, ends_of(pipeline.kafka, [*topic_ids]))]
        return gaps or [gap for _, gap in overwritten.overwritten(pipeline.kafka, memories, topic_ids)]

    def behind_group(self) -> list[Gap]:
        """The partitions that end before the offsets of a job's last checkpoint. Such a job restarts without end."""
        gaps: list[Gap] = []
        kafka = self.pipeline.kafka
        for job in self.pipeline.jobs if self.recovered_ms < MAX_EVENT_TIME_MS else ():
            topic_ids = self.history.get(job.short_name, NO_PAST).topic_ids
            if job.is_relay or not (names := [topic for topic in self.inputs if topic in topic_ids]):
                continue
            read = consumer_groups.committed(kafka, job.group_id, ends_of(kafka, names))
            group = Memory(f"the group {job.group_id}", clock.now_ms(), topic_ids, read, None, self.max_ahead_ms)
            # The job may still run, so the ends are asked for after its offsets.
            gaps += remembered.shortened([group], self.topic_ids, ends_of(kafka, names))
        return gaps

    def missed_landmarks(self) -> list[Gap]:
        """Those of these gaps that the subtotals know."""
        if (store := self.history.get("aggregate", NO_PAST).store) is None:
            return []
        try:
            return [*map(self._gap_of, Landmarks(store, self.pipeline.kafka).missed())]
        except (NoBrokerError, NoAnswerError, DeletedError):
            raise  # a look without an answer does not show that Kafka has the records
        except SurecountError:
            return []  # if the store is down, no subtotal is used either

    def lacking_in_copies(self, names: Collection[str]) -> list[Gap]:
        """The last records that the audit has read, and that some raw topics or their copies lack."""
        landmarks, lacking = [], []
        if (store := self.history.get("aggregate", NO_PAST).store) is not None:
            with suppress(SurecountError):  # the store is down
                landmarks = Landmarks(store, self.pipeline.kafka).known(names)
            # Kafka's errors pass: a look without an answer does not show that a copy has the records.
            lacking = lacking_in_copies(self.pipeline.kafka, landmarks)
        # Only a landmark can show that a copy has a lost record.
        judged = {landmark.where for landmark in landmarks}
        gaps = [gap for gap in noted.gaps(self.pipeline, names) if gap.where not in judged]
        for landmark in lacking:
            why = f"{landmark.topic} was replaced, and lacks the record that the audit read at {landmark.where}"
            until = latest_event_ms(landmark.missed_ms or clock.now_ms(), self.max_ahead_ms)
            gaps.append(Gap(until, why, kind="written_again", where=landmark.where))
        return gaps

    def _gap_of(self, missed: Landmark) -> Gap:
        """The gap of a landmark that Kafka no longer has."""
        return remembered.as_accepted(missed.gap(self.max_ahead_ms), self.memories, missed.missed_ms or clock.now_ms())

    def of_views(self) -> list[Gap]:
        """The outputs that a view has read, and that Kafka has lost. Nothing else may know that there were any."""
        outputs = [self.pipeline.topics.results, self.pipeline.topics.corrections]
        gaps: list[Gap] = []
        for view in in_order(self.views, self.recovered_ms):
            topic_ids = topics.ids_of(self.pipeline.kafka, outputs)
            ends = ends_of(self.pipeline.kafka, [*topic_ids])
            deleted_too = dict.fromkeys(outputs, "") | topic_ids
            lost = [*remembered.recreated([view], deleted_too), *remembered.shortened([view], topic_ids, ends)]
            why = f"{view.witness} has read outputs that Kafka no longer has"
            until = latest_event_ms(view.at_ms, self.max_ahead_ms)
            gaps += [replace(gap, until=until, why=f"{why}, in {gap.where}", hint=VIEW_FIX) for gap in lost[:1]]
        return gaps

    # What the witnesses remember

    @cached_property
    def runs(self) -> list[Run]:
        """Those of the jobs that read topics of the pipeline's own cluster, the oldest first."""
        runs = [run for job in ("ingest", "aggregate") for run in self.history.get(job, NO_PAST).runs]
        return sorted(runs, key=lambda run: run.started_ms)

    @cached_property
    def recovered_ms(self) -> int:
        """Memories from before this time are of topics that a recovery has replaced by copies."""
        return max(recovered_ms(self.history.get(job, NO_PAST).runs) for job in ("ingest", "aggregate"))

    @cached_property
    def memories(self) -> list[Memory]:
        """Those of the runs and of the journal, since the last recovery."""
        entries = self.journal.of_generation(self.pipeline.generation).own
        of_entries = [of_entry(entry, self.pipeline) for entry in entries]
        return in_order([*map(of_run, self.runs), *of_entries], self.recovered_ms)

    @cached_property
    def max_ahead_ms(self) -> int:
        """The greatest ``source.max_ahead`` of the file and the runs."""
        limits: list[int] = [self.pipeline.source.max_ahead, *(run.pipeline().source.max_ahead for run in self.runs)]
        return max(limits)

    # What Kafka has

    @cached_property
    def inputs(self) -> list[str]:
        """The topics of the pipeline's own cluster that its jobs read, as far as they exist."""
        names = {topic for job in self.pipeline.jobs if not job.is_relay for topic in reads(job)[1]}
        return topics.existing(self.pipeline.kafka, sorted(names)) if self.memories else []

    @cached_property
    def topic_ids(self) -> dict[str, str]:
        """Those of the :attr:`inputs`."""
        return topics.ids_of(self.pipeline.kafka, self.inputs) if self.inputs else {}

    @cached_property
    def _ends(self) -> dict[TopicPartition, int]:
        is_remembered = any(offset > 0 for memory in self.memories for offset in memory.offsets.values())
        return ends_of(self.pipeline.kafka, self.inputs) if is_remembered else {}

    # The gaps

    def _replaced_under_jobs(self) -> Iterator[Gap]:
        """The topics that were deleted or recreated since a job's newest run began. Skips clusters that are down."""
        for job in self.pipeline.jobs:
            if (past := self.history.get(job.short_name)) is None:
                continue
            with suppress(NoBrokerError):
                now = {**topics.ids_of(self.pipeline.kafka, job.outputs), **topics.ids_of(*reads(job))}
                for topic, why in recreated_or_deleted({**past.output_ids, **past.topic_ids}, now, past.topic_ids):
                    yield Gap(MAX_EVENT_TIME_MS, why, REBUILD_FIX, "topic_made_anew", topic)

    def _overwritten_inputs(self) -> list[Gap]:
        """The loss may have happened at any time since the memory, up to the start that has accepted it."""
        gaps = []
        asked = overwritten.newest(self.memories)
        for memory, gap in overwritten.overwritten(self.pipeline.kafka, asked, self.topic_ids):
            known = remembered.as_accepted(gap, self.memories, memory.at_ms + 1)
            until = latest_event_ms(clock.now_ms(), self.max_ahead_ms)
            gaps.append(known if known.is_accepted else replace(gap, until=until))
        return gaps

    def _recreated_inputs(self) -> Iterator[Gap]:
        for gap in remembered.recreated(self.memories, self.topic_ids):
            yield replace(gap, hint=REBUILD_FIX)

    def _deleted_unread(self) -> Iterator[Gap]:
        for past in self.history.values():
            started_ms = {run.number: run.started_ms for run in past.runs}
            for lost in past.unread:
                until = latest_event_ms(started_ms.get(lost.run, MAX_EVENT_TIME_MS), self.max_ahead_ms)
                where = f"{lost.topic}-{lost.partition}@{lost.begin}"
                yield Gap(until, str(lost), REBUILD_FIX, "deleted_unread", where, lost.accepted)

    def compacted(self, pipeline: Pipeline) -> list[Gap]:
        """The raw topics of a pipeline, which may be of the next generation, that are or were compacted."""
        savepoints = self.savepoints or self.history.get("aggregate", NO_PAST).savepoints
        return compaction.look(pipeline, savepoints, self.runs)


def first_of_each(gaps: Sequence[Gap]) -> list[Gap]:
    """Several witnesses may tell of one gap."""
    firsts: dict[tuple[str, str], Gap] = {}
    for gap in gaps:
        firsts.setdefault((gap.kind, gap.where), gap)
    return [*firsts.values()]


def ends_of(kafka: Kafka, names: Sequence[str]) -> dict[TopicPartition, int]:
    """The high watermarks of some topics. Raises SurecountError."""
    return {at: end for at, (_, end) in topics.offsets(kafka, names).items()} if names else {}
