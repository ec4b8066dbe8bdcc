"""Find the records of some keys and windows: read where they should be, and widen the search until they add up."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterator, Mapping, Sequence
from statistics import median_low

from confluent_kafka import Message

from surecount._util import clock
from surecount.answers.explain import balance
from surecount.answers.explain.balance import Balance
from surecount.answers.explain.collecting import Choice, Collector
from surecount.answers.explain.deletions import Lack, LostOutputs, of_records
from surecount.answers.explain.lateness import tell_late
from surecount.answers.explain.proof import Proof, outcome_of
from surecount.answers.explain.reading import Gap, Moment, Reading
from surecount.answers.explain.search import Interval, Intervals, Search, Steps, merged, within
from surecount.answers.explain.written import Outputs, closed_end
from surecount.audit.records.windows import windows_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.needles import sift
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.errors import DeniedError
from surecount.fates.records.events import Question
from surecount.fates.records.judges import Judges
from surecount.fates.records.topics import stated_offset
from surecount.fates.table.accounts import NOT_CLEAN, UNNAMED
from surecount.fates.table.database import unpacked
from surecount.fates.table.filling import FateTable
from surecount.fates.table.queries import lacks_fates
from surecount.history.journal.entries import offsets
from surecount.history.scope import since
from surecount.history.versions import History
from surecount.model.spec import DAY_MS, FOREVER, NEVER

_GROWTH = 4
_EDGE_STEPS = 12
_MAX_HINTS = 16
"""So many times of corrections are looked up in Kafka's time index."""
_DELAY_MS = 10_000
"""A job usually writes a correction within this time after its record was sent."""
_RECENT_MS = 15 * 60_000
_PATIENCE_S = 30.0
_IDS_AT_ONCE = 500_000

_TABLES = """
CREATE TABLE likely (begin_place BIGINT, end_place BIGINT);
CREATE TABLE sought (event_id BLOB, round INT);
"""
_UNEXPLAINED = f"account = 'unknown' OR booked(account, detail) = booked{UNNAMED}"
_FAR = """
SELECT arg_min(stories.origin, leader), arg_min(kafka_ms, leader)
FROM stories JOIN records ON records.record = leader
WHERE last_passed IS NOT NULL AND {is_far}
GROUP BY part_of(stories.origin), offset_of(stories.origin) // {leaf}
ORDER BY min(leader)
"""
_IS_UNLIKELY = """NOT EXISTS (
    FROM likely
    WHERE part_of(begin_place) = part_of(stories.origin) AND stories.origin BETWEEN begin_place AND end_place - 1
)"""


class Inquiry:
    """Answers one question."""

    def __init__(
        self,
        reading: Reading,
        judges: Judges,
        question: Question,
        steps: Steps,
        history: History | None = None,
    ) -> None:
        self._history = history or {}
        self._reading, self._judges, self._question, self._steps = reading, judges, question, steps
        self._notes: list[str] = []
        self._begin(reading.look())

    def _begin(self, now: Moment) -> None:
        question, self._now = self._question, now
        self._topics, self._names = now.topics, now.topics.pipeline.topics
        self._recounts = [entry for entry in now.journal.recounts if any(map(question.meets, entry.spans))]
        self._plans = self._judges.plans(question.aggregate, self._recounts)
        self._lists = self._reading.cut is None
        """An amendment only adds the records up. It takes its totals from Kafka alone."""
        self.table = FateTable(
            now.topics, now.journal, self._recounts, [question.aggregate], question, with_values=self._lists
        )
        self._database, self._collector = self.table.database, Collector(self.table, self._judges)
        self._database.run(_TABLES + balance.TABLES)
        self._booked: tuple[int, Moment] | None = None
        self._balanced: tuple[object, Balance] | None = None
        self._take, self._needles = self._collector.taker(Choice(question)), self._collector.needles(Choice(question))
        self._reading.expect(now.whole({*self._topics.inputs, *self._topics.raw}), self._needles)
        self._outputs = Outputs(self._database, question, self._plans)
        self._read: Intervals = {}
        self._rounds = 0
        self._likely: Intervals = {}
        self._unreadable = 0
        self._sources = Search(lambda at: self._reading.probe(self._now, self._collector.clock)(at), self._steps)
        self._results = Search(lambda at: self._reading.probe(self._now, _usual_end)(at), self._steps)
        last = min(question.end, clock.now_ms() + 100 * 365 * DAY_MS) - 1
        windows = [windows_of(plan) for plan in self._plans]
        self._end = max((one.end_of(one.start_of(max(0, last))) for one in windows), default=question.end)
        self._lost = LostOutputs(self._reading.log, now, self._history, question, self._plans, self._end)
        if self._lists:
            self._lost.replace(self._outputs, self._reading.log)

    def answer(self, *, everything: bool) -> Proof:
        """Read, compare, and widen."""
        # 1. Most records are near the times of their windows. Corrections and the journal point to the others.
        self._read_likely(everything=everything)
        found = self._compare()
        if found.differences and not everything:
            self._read_hints()
            found = self._compare()
        # 2. Read ever more, until the numbers agree or all is read.
        margin, is_last = self._steps.leaf, False
        while found.differences and not is_last:
            is_last = self._is_read(self._now.of([*self._needed(), *self._names.all]))
            if self._look_again(patient=is_last or found.exceeds):
                self._read_likely(everything=everything)
            margin *= _GROWTH
            self._widen(FOREVER if is_last else margin)
            found = self._compare()
        # 3. Copies change no sum, so the balance does not show that some are missing.
        if self._topics.pipeline.source.remember is not None and self._read_sent_again():
            found = self._compare()
        if found.differences and self._recounts:  # the copy that a recount has chosen may have another key or time
            self._read_copies("counts(account)")
            found = self._compare()
        if self._topics.pipeline.source.id_fields:
            self._read_copies(_UNEXPLAINED)
            found = self._compare()
        if self._lists:
            tell_late(self.table, self._plans)
        return self._proof(found)

    def _read_likely(self, *, everything: bool) -> None:
        """Read the outputs, the records near the windows' times, and the rejects."""
        now, topics, begin = self._now, self._topics, self._question.begin
        source = topics.pipeline.source
        # An output is not written before its record was sent. A day allows for wrong clocks.
        earliest = NEVER if everything else begin - source.max_ahead - DAY_MS
        results = self._since(earliest, [self._names.results])
        self._read_outputs(self._since(earliest, [self._names.corrections]))
        if not everything:
            bounds = {partition: some[0] for partition, some in results.items()}
            self._read_outputs(self._results.find(bounds, [(begin + 1, self._end + 1)]))
        if everything or not self._outputs.kinds["results"]:
            self._read_outputs(results)
        names = {*topics.inputs, *topics.raw}
        times = [(begin - source.out_of_orderness, self._end + source.out_of_orderness)]
        wanted = now.whole(names) if everything else self._sources.find(now.of(names), times)
        if topics.pipeline.deduplicates:  # copies come later than their events
            raw = now.of(topics.raw)
            more = self._steps.whole // 4 // max(1, len(raw))
            wanted |= {one: [*wanted[one], *((b, e + more) for b, e in self._inner(wanted[one]))] for one in raw}
        self._likely = wanted
        self._read_records(wanted)
        self._reading.read(now, self._since(earliest, [topics.rejects]), self._take_rejects, self._read)
        if topics.clean is not None:
            self._read_clean_copies({one: self._inner(wanted[one]) for one in now.of(topics.inputs)})

    def _inner(self, found: list[Interval]) -> list[Interval]:
        """What a search has found, without the leaves that it adds at the ends of each partition."""
        return [(begin, end) for begin, end in found if end - begin > self._steps.leaf * 5 // 4] or found

    def _read_clean_copies(self, chosen: Intervals) -> None:
        """Read on from the edges of the chosen clean records, while valid raw records lack theirs.

        Ingest sorts each batch by bucket, so the clean records of a time are spread over a whole batch.
        """
        step = max(1, min(self._steps.whole, self._topics.pipeline.performance.batch_records) // 8 // len(chosen))
        middle, before, after = (self._question.begin + self._end) // 2, 0, 0
        for _ in range(_EDGE_STEPS):
            self._book()
            first, last = self._database.row(
                f"SELECT min(time_ms), max(time_ms) FROM by_jobs WHERE booking = booked{NOT_CLEAN}"
            )
            if first is None:
                return
            before += max(step, before // 3) * (first < middle)
            after += max(step, after // 3) * (last >= middle)
            self._read_records({one: [(b - before, e + after) for b, e in some] for one, some in chosen.items()})

    def _since(self, ms: int, topics: Collection[str]) -> Intervals:
        """The offsets from the first record with a timestamp on."""
        bounds = self._now.of(topics)
        if sum(end - begin for begin, end in bounds.values()) <= self._steps.whole:
            return self._now.whole(topics)
        return {partition: [later] for partition, later in since(self._reading.log, bounds, ms).items()}

    def _read_outputs(self, wanted: Intervals) -> None:
        def take(run: Run) -> None:
            self._outputs.take(run, "results" if run.topic_partition[0] == self._names.results else "corrections")

        self._reading.read(self._now, wanted, take, self._read)
        if self._now.journal.is_hidden and self._outputs.kinds["adjustments"]:
            topic = self._topics.pipeline.journal_topics.journal
            raise DeniedError(
                f"this number has adjustments, and this user may not read their journal, {topic}",
                "`surecount acls PIPELINE` prints the rights to grant",
            )

    def _read_records(self, wanted: Intervals) -> None:
        self._reading.read(self._now, wanted, self._take, self._read, self._needles)

    def _take_rejects(self, run: Run) -> None:
        near = run.messages
        if not self._topics.relays:  # most rejects are ruled out by their offset alone, which is faster to read
            read = merged(one for (topic, _), some in self._read.items() if topic in self._topics.raw for one in some)
            bounds = [bound for one in read for bound in one]
            near = [message for message in near if bisect_right(bounds, stated_offset(message)) % 2]
        near = [*filter(self._is_near, near)]
        # The raw record stands for a reject. One that has lost its value has no needle, and a relay's may be unread.
        known = [] if self._topics.relays else [message for message in near if message.value()]
        self._collector.add_refusals(sift(known, self._needles))
        taken = {*map(offset_of, known)}
        others = [message for message in run.messages if offset_of(message) not in taken]
        self._take(Run(run.topic_partition, others))
        if near and self._lists:
            batch = self._judges.batch(self._topics, near)
            self._unreadable += self._judges.first[-1].unreadable(batch, self._question.aggregate)

    def _is_near(self, reject: Message) -> bool:
        """Whether a reject's record is among the offsets read. That of a relayed pathway may be."""
        origin = self._topics.origin_of(reject)
        if self._topics.position_of(origin) is None:
            return origin.topic != self._topics.clean
        return any(begin <= origin.offset < end for begin, end in self._read.get(origin[1:3], ()))

    def _read_hints(self) -> None:
        """Read where corrections and the journal suggest that further records are."""
        now, topics, leaf = self._now, self._topics, self._steps.leaf
        inputs, disorder = now.of(topics.inputs), topics.pipeline.source.out_of_orderness
        marks, written_ms = set[int](), set[int]()
        for start, correction in self._outputs.corrections():
            # A late record came when the watermark was so far past the end of its window.
            marks.add(windows_of(self._plans[-1]).end_of(start) + correction.value.get("late_by_ms", 0))
            written_ms.add(correction.written_ms)
        wanted = self._sources.find(inputs, [(mark, mark + 2 * disorder + 1) for mark in marks]) if marks else {}
        for taken in (taken for void in now.journal.voids for taken in void.taken):
            if self._question.begin <= taken.event_time < self._end and taken.position[:2] in now.bounds:
                wanted.setdefault(taken.position[:2], []).append((taken.position[2], taken.position[2] + 1))
        for entry in self._recounts:
            for partition, end in offsets(entry.cut.read).items():
                if partition in now.bounds:
                    wanted.setdefault(partition, []).append((end - leaf, end))
        self._read_records(wanted)
        if not self._compare().lacks:
            return
        wanted = {}
        for first, last in merged((ms - _DELAY_MS, ms) for ms in written_ms)[:_MAX_HINTS]:
            begins, ends = (self._reading.log.at_time(inputs, ms) for ms in (first, last))
            for partition, begin in begins.items():
                end = ends.get(partition, inputs[partition][1])
                wanted.setdefault(partition, []).append((max(begin, end - self._steps.whole), end))
        self._read_records(wanted)

    def _read_sent_again(self) -> bool:
        """Read the raw records around those that count, but came far from their time. Whether there are any.

        With ``source.remember``, the other records of a day that was sent again are duplicates, and no rejects.
        """
        topics, leaf, raw = self._topics, self._steps.leaf, self._now.of(self._topics.raw)
        if self._is_read(raw):
            return False
        far = []  # one record of each leaf, with its Kafka timestamp
        is_far = _IS_UNLIKELY if topics.pipeline.is_inline else "raw IS NULL"
        self._database.replace("likely", self._likely_places())
        for place, sent_ms in self._database.rows(_FAR.format(is_far=is_far, leaf=leaf)):
            origin = self.table.places.origin(place)
            if topics.position_of(origin) and origin[1:3] in raw:
                far.append((origin[1:3], origin.offset, sent_ms))
        wanted: Intervals = {}
        for partition, offset, sent_ms in far[:: len(far) // _MAX_HINTS + 1]:
            places = {**self._reading.log.at_time(raw, sent_ms), partition: offset}
            places = {one: at for one, at in places.items() if raw[one][0] <= at < raw[one][1]}
            self._sources.sample(places)
            for one, at in places.items():
                wanted.setdefault(one, []).append((at - leaf, at + leaf))
        if wanted:
            self._read_records(wanted)
            self._read_records(self._sources.find(raw, [(self._question.begin, self._end)]))
        return bool(wanted)

    def _likely_places(self) -> Iterator[tuple[int, int]]:
        place_of = self.table.places.of_position
        for partition, intervals in self._likely.items():
            for begin, end in intervals:
                yield place_of((*partition, begin)), place_of((*partition, end))

    def _needed(self) -> list[str]:
        """The topics whose records count."""
        return [*self._topics.inputs, *(self._topics.raw if self._recounts else ())]

    def _is_read(self, bounds: Mapping[TopicPartition, Interval]) -> bool:
        return all(within(self._read.get(one, ()), whole) == merged([whole]) for one, whole in bounds.items())

    def _look_again(self, *, patient: bool) -> bool:
        """Take the present offsets, since a commit may have been half done. Whether the search begins again."""
        if self._reading.cut is not None:
            return False
        entries = self._now.journal.entries
        waits = not self._notes and (patient or (entries and entries[-1].at > clock.now_ms() - _RECENT_MS))
        if waits and not self._reading.await_commits(self._now, self._names.all[:2], _PATIENCE_S):
            self._notes.append("an open transaction hides the newest results or corrections")
        now = self._reading.look()
        if len(now.journal.entries) != len(entries) or now.topics.raw != self._topics.raw:
            self.table.close()
            self._begin(now)
            return True
        self._now = now
        return False

    def _widen(self, margin: int) -> None:
        """Read so many offsets more around all that was read, and at both ends of each partition."""

        def around(topics: Collection[str]) -> Intervals:
            wanted = {}
            for partition, (begin, end) in self._now.of(topics).items():
                known: list[Interval] = [(begin, begin), *self._read.get(partition, ()), (end, end)]
                wanted[partition] = [(first - margin, last + margin) for first, last in known]
            return wanted

        self._read_outputs(around(self._names.all[:2]))
        self._read_records(around(self._needed()))
        self._reading.read(self._now, around([self._topics.rejects]), self._take_rejects, self._read)

    def _read_copies(self, condition: str) -> None:
        """Read again what was read, for the ids of the events that meet a condition, with any key and time."""
        self._rounds += 1
        self._database.run(f"""
            INSERT INTO sought SELECT DISTINCT event_id, {self._rounds}
            FROM stories SEMI JOIN (FROM accounts WHERE is_asked AND ({condition})) USING (origin)
            ANTI JOIN sought USING (event_id) WHERE event_id IS NOT NULL
        """)
        wanted = {partition: some for partition, some in self._read.items() if partition[0] in self._needed()}
        for page in self._database.pages(f"SELECT event_id FROM sought WHERE round = {self._rounds}", _IDS_AT_ONCE):
            choice = Choice(ids={unpacked(event_id) for (event_id,) in page})
            self._reading.read(
                self._now, wanted, self._collector.taker(choice), needles=self._collector.needles(choice)
            )

    def _book(self) -> None:
        """Give each record its account, unless nothing has changed. Many steps of a search find no record."""
        now = self._now
        if self._booked != (self.table.additions, now):
            self.table.book(now.counted, now.ingested, now.fates)
            self._booked = self.table.additions, now

    def _compare(self) -> Balance:
        self._book()
        cut = self._reading.cut
        closed_until = cut.closed_until if cut else max(self._outputs.closed_until, self._lost.closed_until)
        compared = self._booked, self._outputs.kinds.total(), closed_until
        if self._balanced is None or self._balanced[0] != compared:
            self._balanced = compared, balance.balance(self.table, self._plans, closed_until)
        return self._balanced[1]

    def _proof(self, found: Balance) -> Proof:
        log, now, lost = self._reading.log, self._now, self._lost
        inputs, outputs = of_records(log, now, self._needed(), self._question, self._history), lost.lack
        is_unlisted = False
        if lacks_fates(self.table):
            inputs += Lack([now.gap_in_list()])
            is_unlisted = self._database.has("FROM listed WHERE account = 'unknown'")
        notes = [*self._notes, *(f"{where} is no result or correction" for where in self._outputs.malformed[:5])]
        if raw := of_records(log, now, self._topics.raw.keys() - self._needed(), self._question):
            notes.append(f"duplicates and filtered records may be missing: Kafka has deleted {raw}")
        if lost.periods:
            names = ", ".join(close.name for close in lost.periods)
            notes.append(f"what was written is taken from the statement of {names}: Kafka has deleted {outputs}")
        verdict, why = outcome_of(found, inputs, lost, is_unlisted=is_unlisted)
        lack = inputs + outputs if verdict == "deleted" else Lack()
        if verdict == "differs":  # a record with a far event time may have been in any deleted stretch
            lack = Lack([Gap(*one, begin) for one, (begin, _) in now.of(self._needed()).items() if begin])
        bounds = {partition: [whole] for partition, whole in self._now.bounds.items()}
        read = {one: some for one in bounds if (some := within(self._read.get(one, ()), bounds[one][0]))}
        return Proof(
            self.table, verdict, why, lack.gaps, found, self._plans, read, bounds, self._unreadable, notes,
            lack.until, [close.name for close in lost.periods],
        )  # fmt: skip


def _usual_end(results: Sequence[Message]) -> int | None:
    ends = [*filter(None, map(closed_end, results))]
    return median_low(ends) if ends else None
