"""The count of an aggregate job. Pure: records and state in, verdicts and state out.

Whenever input and outputs are read up to the same checkpoint, they must agree in each closed window. That holds for
late records and their corrections, too. So windows of the past need no state, except for their sets of distinct values.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter
from typing import TYPE_CHECKING

import numpy as np
from confluent_kafka import Message

from surecount._util.wording import plural
from surecount.audit.books.differences import Difference, Differences
from surecount.audit.books.running_books import RunningBooks
from surecount.audit.count.accounts import Accounts
from surecount.audit.count.marks import MarkRules
from surecount.audit.count.open_rejects import OpenRejects
from surecount.audit.count.output_columns import Outputs, WindowReader
from surecount.audit.count.residual_table import Forget, ResidualTable, Verdict
from surecount.audit.count.share import ALL, Selection
from surecount.audit.count.state import JournalState, State
from surecount.audit.count.verdicts import unproven_notes, window_differences
from surecount.audit.count.watermark import KnownWatermark
from surecount.audit.dedup.arrivals import take_out
from surecount.audit.dedup.listed import Listed
from surecount.audit.measures.value_sets import PARTS, ValueSets
from surecount.audit.outputs.contents import header_ms, headers_of
from surecount.audit.outputs.given_up import RecordId, given_up_notes
from surecount.audit.outputs.offsets.version_plans import Plans, spread_ms
from surecount.audit.outputs.rejects import Reject, is_of_recount, is_reject_of, parse_reject
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.inline.proof import ListProof
from surecount.audit.records.event_times import MAX_EVENT_TIME_MS, is_kafka_time
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.wide_ints import Ints
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.collector import Collector
from surecount.audit.subtotals.count import Detail, Inputs, messages_of, record_id
from surecount.audit.subtotals.subtotal import Rows, Subtotal
from surecount.audit.subtotals.times import Times, united
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of, where
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Clocks = Mapping[TopicPartition, int]
"""How far partitions are, in ms of event time."""

# The clock of a TaskManager, which limits watermarks, may be ahead of ours by this.
_CLOCKS_MS = 60_000
KEPT_VALUES = 2_000_000
"""A count that forgets eagerly keeps the sets of old windows until it has so many values."""


@dataclass(frozen=True)
class Findings:
    """What was found since the last findings: the first differences of each kind, the number of all, and notes."""

    differences: tuple[Difference, ...]
    count: int
    notes: tuple[str, ...]


class RunningCount:
    """Counts one aggregate job, from a state on.

    - ``versions``: those of the job's configuration, the oldest first; empty if the run ledger is unknown
    - ``share``: the windows and rejects that are compared
    - ``forget``: when even windows are dropped; with ``never``, matched rejects are kept, too
    - ``accounts``: books to keep of all records
    - ``left_out``: records that count in no window, as the job is known to have failed on them
    - ``listed``: the list of a job that deduplicates inline; ``proof`` gets what it needs to prove that list
    """

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion] = (),
        state: State | None = None,
        share: Selection = ALL,
        *,
        forget: Forget = "safely",
        accounts: Accounts | None = None,
        left_out: Collection[RecordId] = (),
        listed: Listed | None = None,
        proof: ListProof | None = None,
    ) -> None:
        self._listed, self._proof = listed, proof
        self.collector: Collector | None = None
        """Gets all that is counted."""
        self.needs_ids = proof is not None and proof.screened is None
        self.stored = 0
        """The number of records that stored subtotals stood for."""
        self.versions = versions or [ConfigVersion(pipeline)]
        self._state = replace(state or State(), tables={})
        self._share, self._accounts, self._left_out = share, accounts, left_out
        self._range = accounts.of_range if accounts else None
        self._forget, self._keeps_all = forget, forget == "never"
        self._max_ahead_ms = pipeline.source.max_ahead
        self._ingest, self._topics = pipeline.ingest_job.name, pipeline.topics
        self._plans = Plans(self.versions)
        self.spread_ms = spread_ms(pipeline, self._plans)
        self.inputs = Inputs(self.versions, self._plans, listed)
        self._identities = list(map(identity, self._plans.all))
        # Residuals of aggregates that no version has stay as they are.
        self._others = dict(state.tables) if state else {}
        self._tables = list(map(self._table, range(len(self._identities))))
        self._marks = MarkRules(self.versions, self._plans, has_ledger=any(one.is_recorded for one in versions))
        self._source = self.versions[-1].pipeline.source
        self._watermark = KnownWatermark(self.versions[-1].pipeline, self._state.watermarks)
        self.rejects = OpenRejects(self._state, share, keeps_all=self._keeps_all)
        self._readers = {
            self._topics.results: WindowReader(self._plans.all),
            self._topics.corrections: WindowReader(self._plans.all, are_late=True),
        }
        self._found = Differences()
        self._given_up: list[tuple[str, str, str | None]] = []
        self._unknown: Counter[str] = Counter()
        self._unproven: list[str] = []

    def _table(self, index: int) -> ResidualTable:
        plan, name = self._plans.all[index], self._identities[index]
        stored = {part: self._others.pop(f"{name} {part}") for part in PARTS if f"{name} {part}" in self._others}
        sets = ValueSets(windows_of(plan), stored, self._state.forgotten.get(name, NEVER))
        withdrawn = {
            measure: FOREVER if (ms := self.versions[number].started_ms) is None else self._latest(ms)
            for measure, number in self._plans.withdrawn(index).items()
        }
        return ResidualTable(plan, self._others.pop(name, None), self._forget, sets, withdrawn)

    def _latest(self, at_ms: int) -> int:
        """No watermark is further ahead at a time, and no event time with a right Kafka timestamp."""
        latest: int = at_ms + self._max_ahead_ms + _CLOCKS_MS
        return latest

    @property
    def state(self) -> State:
        """The present state, for another count that goes on from here."""
        tables = dict(self._others)
        for name, table in zip(self._identities, self._tables, strict=True):
            tables |= {name: table.rows, **{f"{name} {part}": one for part, one in table.sets.tables.items()}}
        return replace(self._state, tables=tables)

    @property
    def saved_rows(self) -> dict[str, int]:
        """For each set among the tables of the state, how many of its first rows it had at :meth:`note_saved`."""
        tables = dict(zip(self._identities, self._tables, strict=True))
        return {
            f"{name} {part}": rows for name, table in tables.items() for part, rows in table.sets.saved_rows.items()
        }

    def note_saved(self) -> None:
        """Note that the present state is saved."""
        for table in self._tables:
            table.sets.note_saved()

    def doubts(self) -> tuple[dict[str, Times], dict[str, list[int]]]:
        """By aggregate, the starts of the windows that are not proven, and of those without a verdict."""
        waiting: dict[str, list[int]] = {}
        for plan, table in zip(self._plans.all, self._tables, strict=True):
            waiting.setdefault(plan.name, []).extend(table.starts())
        return {**self._state.doubted}, waiting

    def _doubt(self, name: str, starts: Times) -> None:
        if starts:
            self._state.doubted[name] = united([*self._state.doubted.get(name, ()), *starts])

    @property
    def aggregates(self) -> int:
        """The number of aggregates that are counted."""
        return len(self._tables)

    @property
    def topic_ids(self) -> dict[str, str]:
        """The ids of the topics that were read, by name."""
        return self._state.topic_ids

    @property
    def journal(self) -> JournalState:
        """The part of the state that concerns the journal. It stays the same object in a count that goes on."""
        return self._state.journal

    @property
    def positions(self) -> Mapping[TopicPartition, int]:
        """The next offset to read, of each partition."""
        return self._state.positions

    def findings(self) -> Findings:
        """What was found since the last call. The state counts it already, so report it before the state is saved."""
        found, self._found = self._found, Differences()
        notes = [
            f"{plural(number, 'outputs are')} of aggregate {name!r}, which the pipeline does not have; "
            "they are not audited"
            for name, number in sorted(self._unknown.items())
        ]
        notes += given_up_notes(sorted(self._given_up, key=itemgetter(1)))
        notes, self._unproven = [*notes, *self._unproven], []
        self._given_up.clear()
        self._unknown.clear()
        return Findings(found.named, found.count, tuple(notes))

    def report(self, difference: Difference) -> None:
        """Add a difference that the caller has found."""
        self._state.differences += 1
        self._found.add(difference)

    def report_all(self, differences: Differences) -> None:
        """Add differences that the caller has found, also those that are not listed."""
        for difference in differences.named:
            self.report(difference)
        self._state.differences += (more := differences.count - len(differences.named))
        self._found.count += more

    def skip(self, topic_partition: TopicPartition, begin: int) -> None:
        """Go on at the offset ``begin``."""
        self._state.positions[topic_partition] = begin

    def allow_for(self, *, input_ms: int = NEVER, outputs_ms: int = NEVER) -> None:
        """Compare windows up to these times on one side only, as their input or their outputs may be deleted.

        Windows that are closed already stay proven, unless a late record or its correction makes one uneven.
        """
        for plan, name in zip(self._plans.all, self._identities, strict=True):
            closed, latest = self._state.closed_through.get(name, 0), max(input_ms, outputs_ms)
            self._doubt(plan.name, ((closed, latest + 1),) if closed <= latest else ())
        reach = self._state.reach
        self._state.reach = replace(reach, input=max(input_ms, reach.input), outputs=max(outputs_ms, reach.outputs))

    def skip_deleted(
        self, topic_partition: TopicPartition, begin: int, latest_ms: int, read_through: Mapping[TopicPartition, int]
    ) -> None:
        """Go on at the offset ``begin``, as records before it are deleted.

        They concern windows until ``latest_ms`` at most. Deleted rejects are of input before ``read_through``.
        """
        self.skip(topic_partition, begin)
        if topic_partition[0] == self._topics.rejects:
            self.rejects.drop_before(read_through)
        elif topic_partition[0] in self._readers:
            self.allow_for(outputs_ms=latest_ms)
        else:
            self._state.rejects_from[topic_partition] = max(begin, self._state.rejects_from.get(topic_partition, 0))
            self.allow_for(input_ms=latest_ms)

    def take_input(self, runs: Sequence[Run]) -> Clocks:
        """Count input records."""
        clocks: dict[TopicPartition, int] = {}
        detail = Detail.NONE if self._proof is None else self._proof.detail
        detail = Detail.DIGESTS if self.collector else detail
        with_timeline = self.collector is not None or self._range is not None
        for counted in self.inputs.counted(runs, self._left_out, detail, with_timeline=with_timeline):
            several, timestamps, judged, subtotal = counted
            self.take_subtotal(subtotal)
            if self._accounts:
                self._accounts.sample(several, judged, subtotal.version, 1)
            counts = judged.accepted
            self._advance(several, np.where(counts, judged.times, timestamps), clocks)
            if self._forget == "safely" and any(table.has_sets for table in self._tables):
                self._watermark.note_input(several, np.where(counts, np.minimum(judged.times, timestamps), NEVER))
            if self.collector is not None:
                self.collector.add(counted)
        return clocks

    def can_take(self, stored: Subtotal) -> bool:
        """Whether a stored count will do for its records.

        The first records that Kafka has kept tell what it may have deleted. And a reject for age is compared only while
        the list of dropped records has its record. The books of a range need a timeline.
        """
        if self._range is not None and stored.timeline is None:
            return False
        finder = self._accounts.read_time_finder if self._accounts else None
        if finder is not None and any(map(finder.needs_more, finder.topic_partitions)):
            return False
        return self._listed is None or not any(self._listed.has_forgotten(reject) for reject, _ in stored.rejects)

    def take_subtotal(self, subtotal: Subtotal) -> None:
        """Expect the outputs and the rejects of some records."""
        self._count(subtotal, 1)
        self.allow_for(input_ms=subtotal.forgotten_ms)
        for reject, timestamp_ms in subtotal.rejects:
            self.rejects.expect(reject, timestamp_ms)
        if self._accounts:
            self._accounts.take(subtotal)
        if self._proof is not None:
            self._proof.take(subtotal)

    def pass_time(self, clock_ms: int | None) -> None:
        """Note how far all input is, in ms of event time. An eager count then drops old sets, if they are large.

        If the job still had one of them, its window cannot be proven, and becomes a suspect.
        """
        if self._forget == "eagerly" and clock_ms is not None:
            for plan, table in zip(self._plans.all, self._tables, strict=True):
                if len(table.sets.values) > KEPT_VALUES:
                    kept_ms = plan.window.sets_kept_ms(self._source.horizon)
                    through = clock_ms - kept_ms - table.windows.longest_ms - self._source.out_of_orderness
                    through -= through % (kept_ms // 4 + 1)  # each step copies the sets
                    table.sets.forget(table.windows.start_of(max(0, min(through, MAX_EVENT_TIME_MS))))

    def take_given_up(self, runs: Sequence[Run], given_up: Mapping[RecordId, Reject]) -> None:
        """Accept the rejects of counted records that the job has failed on. Other records of ``runs`` are ignored."""

        def is_given_up(run: Run, message: Message) -> bool:
            reject = given_up.get((*run.topic_partition, offset_of(message)))
            return reject is not None and reject == self.inputs.reject_of(message, reject.reason)

        chosen = [Run(run.topic_partition, [one for one in run.messages if is_given_up(run, one)]) for run in runs]
        for version, several, messages, timestamps, judged in self.inputs.judged(
            [run for run in chosen if run.messages]
        ):
            self._count(self.inputs.subtotal(version, several, judged), -1)
            if self._accounts:
                self._accounts.sample(several, judged, version, -1)
            failed: dict[int, str] = {}
            for row, message in enumerate(messages):
                reject, verdict = given_up[record_id(message)], judged.rejected.get(row)
                if verdict is not None and self.rejects.is_surplus(reject[:3]):
                    continue
                self.rejects.accept(reject[:3])
                failed[row] = reject.reason
                if self._share.reports(reject[:3]):
                    self._given_up.append((reject.reason, where(message), verdict))
                if self._accounts:
                    self._accounts.give_up(reject, version, verdict)
            if self._range is not None:
                self._range.take(version, self.inputs.timeline(version, several, timestamps, judged), -1)
                for row, reason in failed.items():
                    take_out(judged, [row], reason)
                self._range.take(version, self.inputs.timeline(version, several, timestamps, judged))

    def _count(self, subtotal: Subtotal, sign: int) -> None:
        """Expect accepted records in outputs. With the ``sign`` -1, they are found, as the job has failed on them."""
        for own, plan in self._plans.by_version[subtotal.version]:
            filtered = subtotal.filtered[plan.number]
            self._state.filtered += sign * filtered
            for index, rows in self.inputs.placed(subtotal.windows[plan.number], own, plan):
                if self._accounts:
                    others = (filtered, subtotal.more_events) if index == own else (0, 0)
                    self._accounts.accept(index, rows, *others, sign)
                if sign > 0:
                    self._tables[index].expect(self._shared(index, rows))
                else:
                    self._tables[index].give_up(self._shared(index, rows))

    def _shared(self, index: int, rows: Rows) -> Rows:
        chosen = self._share.has_windows(index, rows.starts, rows.keys)
        return rows if chosen is None else rows.only(chosen)

    def take_outputs(self, runs: Sequence[Run], now_ms: int) -> Clocks:
        """Add results, corrections and rejects. They were written before ``now_ms``."""
        clocks: dict[TopicPartition, int] = {}
        topics: dict[str, list[Run]] = {}
        for run in runs:
            topics.setdefault(run.topic_partition[0], []).append(run)
        for topic, several in topics.items():
            messages = messages_of(several)
            if topic not in self._readers:
                self._advance(several, np.array(list(map(self._take_reject, messages)), np.int64), clocks)
                continue
            outputs = self._readers[topic].read(list(map(Message.key, messages)), list(map(Message.value, messages)))
            self._take_windows(outputs, messages, now_ms, are_results=topic == self._topics.results)
            if self._accounts:
                self._accounts.find(several, outputs, are_results=topic == self._topics.results)
            self._advance(several, outputs.clocks, clocks)
        return clocks

    def _take_windows(self, outputs: Outputs, messages: Sequence[Message], now_ms: int, *, are_results: bool) -> None:
        closed, wrong = self._state.closed_through, dict(outputs.malformed)
        latest = self._latest(now_ms)  # so a wrong result of the far future closes nothing
        for written in outputs.written:
            index, rows = written.aggregate, self._marks.check(written, messages, wrong)
            # All buckets share one watermark. An output of a window proves that all earlier windows are closed.
            name, ends = self._identities[index], self._tables[index].windows.end_of(rows.starts)
            closed[name] = int(ends[ends <= latest].max(initial=closed.get(name, 0)))
            watermarks = (ends - 1 + written.late_by)[self._marks.have_true_lateness(written)]
            self._watermark.note_outputs(int(watermarks[watermarks < latest].max(initial=NEVER)))
            self._tables[index].find(shared := self._shared(index, rows))
            self._state.results += len(shared.starts) if are_results else 0
        self._unknown.update(outputs.unknown)
        for watch in self._state.journal.watched.values():  # after a restore, a late record may get a result
            watch.late += int(((watch.begin <= outputs.starts) & (outputs.starts < watch.end)).sum())
        seen = self._state.journal.adjustments
        for entry, number in Counter(outputs.adjustments.values()).items():
            seen[entry] = seen.get(entry, 0) + number
        for row, detail in wrong.items():
            topic, partition, offset = record_id(messages[row])
            window = self._plans.all[outputs.aggregates[row]].name, int(outputs.starts[row])
            if not (self._accounts and self._accounts.is_replaced((topic, partition), offset, *window)):
                self.report(Difference("malformed", detail, where(messages[row])))

    def _take_reject(self, message: Message) -> int:
        """Add a record of the rejects topic. Returns the Kafka timestamp of the rejected record, or -1."""
        headers = headers_of(message)
        if is_reject_of(self._ingest, headers) or is_of_recount(headers):
            return -1
        try:
            reject = parse_reject(headers, message.key(), message.value())
            if (limit := self.inputs.reject_limit(reject[:3])) is not None:
                reject = parse_reject(headers, message.key(), message.value(), limit)
            timestamp_ms = header_ms(headers, "timestamp")
        except MalformedError as error:
            self.report(Difference("malformed", str(error), where(message)))
            return -1
        if self._proof is not None:
            self._proof.take_reject(message)
        if not (is_forgotten := self._listed is not None and self._listed.has_forgotten(reject)):
            self.rejects.find(reject, timestamp_ms)
        if self._accounts:
            version = self.inputs.version_of(reject[:3])
            self._accounts.find_reject(message, reject, version, timestamp_ms, is_forgotten=is_forgotten)
        return timestamp_ms if is_kafka_time(timestamp_ms) else -1

    def _advance(self, runs: Sequence[Run], times: Ints, clocks: dict[TopicPartition, int]) -> None:
        """Move positions past some runs, and note the time in the middle of each. -1 stands for no time."""
        begin = 0
        for run in runs:
            end = begin + len(run.messages)
            self._state.positions[run.topic_partition] = offset_of(run.messages[-1]) + 1
            if (middle := int(times[(begin + end) // 2])) >= 0:
                clocks[run.topic_partition] = middle
            begin = end

    def judge(
        self, read_through: Mapping[TopicPartition, int], now_ms: int, *, is_final: bool, bounded: bool = False
    ) -> list[Verdict]:
        """Judge all closed windows, once input and outputs are read up to one checkpoint.

        ``read_through`` are its input offsets. With ``is_final``, no offset is moving. There is no verdict if offsets
        are moving, but the job has completed no checkpoint since the last one. With ``bounded`` all windows are closed,
        except those of an aggregate that was removed. Returns the verdict on each aggregate.
        """
        state, verdicts = self._state, []
        is_next = state.judged_at != read_through
        state.judged_at = dict(read_through)
        state.windows = state.results
        watermark = self._watermark.settled(read_through, now_ms, is_next=is_next, is_final=is_final)
        for index, plan in enumerate(self._plans.all):
            closes_all = bounded and not self._plans.ended(index)
            closed_through = FOREVER if closes_all else state.closed_through.get(self._identities[index], 0)
            verdict = self._tables[index].judge(closed_through, state.reach, is_next=is_next, is_final=is_final)
            verdicts.append(verdict)
            self._report_windows(plan, verdict)
            if (table := self._tables[index]).has_sets and self._forget == "safely":
                # The job keeps a set while its watermark is at most so far past the window's last millisecond.
                kept_ms = plan.window.sets_kept_ms(self._source.horizon)
                through = min(watermark - kept_ms, closed_through, MAX_EVENT_TIME_MS)
                table.sets.forget(table.windows.start_of(through) if through > 0 else NEVER)
                state.forgotten[self._identities[index]] = table.sets.forgotten
        for difference in self.rejects.judge(is_next=is_next, is_final=is_final):
            self.report(difference)
        if is_next or is_final:
            state.verdict_ms = now_ms
        return verdicts

    def read_totals(
        self, keys: Sequence[bytes], values: Sequence[bytes], messages: Sequence[Message]
    ) -> tuple[list[tuple[int, Rows]], dict[int, str]]:
        """Read running totals that are spelled as results. Returns rows by aggregate, and what is malformed."""
        outputs = self._readers[self._topics.results].read(keys, values)
        wrong = dict(outputs.malformed)
        return [(one.aggregate, self._marks.check(one, messages, wrong)) for one in outputs.written], wrong

    def judge_totals(
        self, names: Collection[str], totals: Mapping[int, Sequence[Rows]]
    ) -> Iterator[tuple[AggregatePlan, RunningBooks, Verdict]]:
        """Judge the running totals of some aggregates. Call it last: the open windows are used up."""
        for index, plan in enumerate(self._plans.all):
            if plan.name in names and not self._plans.ended(index):
                closed_through = self._state.closed_through.get(self._identities[index], 0)
                yield plan, *self._tables[index].judge_open(totals.get(index, ()), closed_through, self._state.reach)

    def _report_windows(self, plan: AggregatePlan, verdict: Verdict) -> None:
        self._state.unjudged += verdict.before_cut.windows + verdict.outputs_deleted.windows + verdict.unproven_windows
        self._state.differences += len(verdict.uneven)
        self._doubt(plan.name, verdict.doubted)
        self._found.count += len(verdict.uneven) - len(verdict.named)
        for difference in window_differences(plan, verdict, is_whole=self._keeps_all):
            self._found.add(difference)
        self._unproven += unproven_notes(plan, verdict)


def identity(plan: AggregatePlan) -> str:
    """A text that is the same for aggregates with the same name, window, keys and first measures."""
    return json.dumps(plan.shape)
