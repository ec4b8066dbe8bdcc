"""Look for the other records of the events of some rejects. An event may count although one of its records is rejected.

The job takes a replayed record of any age, also if it has forgotten the ids of that time. And it does not learn which
rejects a recount has taken in. So whoever settles or replays a reject has to look in the topics themselves.

They are read once, from the horizon before the oldest event on, and only for ids. The few records with a sought id are
read again and put into the table of fates, which tells whether they count.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from functools import cached_property, partial
from itertools import compress

import numpy as np
from confluent_kafka import Message

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import reads
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.fates.records.judging import Judge
from surecount.fates.rejects import states
from surecount.fates.rejects.event_ids import batch_of_rejects, replayed_ms, stated_ms
from surecount.fates.rejects.forgotten_events import deleted_until_ms
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.rejects.reading import Reject, committed_ranges, read_messages
from surecount.fates.rejects.recounted import RecountedRanges, add_own_records
from surecount.fates.rejects.states import PRESENT
from surecount.fates.rejects.table import RejectTable
from surecount.fates.table.accounts import JOB
from surecount.history.dropped import KEPT, UNKNOWN, UNREAD
from surecount.history.kept import CommittedFates, without_markers
from surecount.history.log import KafkaLog
from surecount.history.partitions import Partitions
from surecount.history.scope import since
from surecount.history.versions import aggregate_versions

IN_CLEAN = "the clean topic already has its event"
COUNTED = "the job has already counted its event"
IN_REPLAY = "an earlier replay has sent its event"

_MARKS = 1 << 25
_COMMIT_S, _LONGEST_WAIT_S = 5.0, 120.0

_SOUGHT = """
CREATE TABLE sought AS
SELECT place, reason, recount, kafka_ms, written_ms, is_deduplicated, event_id, list_min(times) AS first_ms
FROM rejects JOIN selected USING (place) SEMI JOIN ({query}) USING (place);
INSERT INTO origins SELECT place, origin, 0 FROM rejects SEMI JOIN sought USING (place);
CREATE VIEW roots AS SELECT place, arg_min(origin, (-depth, origin)) AS root FROM origins GROUP BY place;
"""
_BEFORE_REPLAYS = """
INSERT INTO origins
SELECT replays.place, rejects.origin, 1 FROM replays SEMI JOIN sought USING (place)
JOIN contents ON contents.place = earlier AND contents.content = replays.content
JOIN rejects ON rejects.place = earlier
"""
_ORIGINS_AS_IDS = "UPDATE sought SET event_id = encode(root::TEXT) FROM roots WHERE roots.place = sought.place"
_COPIES = """
CREATE TABLE copies AS SELECT DISTINCT place, event_id FROM candidates SEMI JOIN sought USING (event_id);
INSERT INTO given_up SELECT read_at, '' FROM rejects WHERE read_at IN (SELECT place FROM copies);
"""
_TO_JUDGE = """
SELECT place, event_id, list(recount) FILTER (recount IS NOT NULL) FROM (
    SELECT place, event_id, recount FROM copies JOIN cuts ON part = part_of(place) AND has_read(cuts, place)
    UNION ALL SELECT place, event_id, NULL FROM copies ANTI JOIN given_up USING (place) WHERE {is_inline}
)
GROUP BY place, event_id
"""
_UNREJECTED = """
FROM seen SEMI JOIN (FROM sought WHERE is_deduplicated) USING (event_id) WHERE is_copy AND given_up IS NULL
"""
_SENT_BEFORE = f"""
-- A replayed record may count unless it was rejected again. That is not known for one before the oldest reject.
INSERT INTO counted_events
SELECT event_id, '{IN_REPLAY}', 1 FROM sent ANTI JOIN (FROM rejects WHERE is_deduplicated) USING (replay_of)
WHERE written_ms >= (SELECT min(written_ms) FROM rejects)
"""


class EventSearch:
    """Makes the table ``findings`` of ``states``, for the rejects whose places a query selects.

    A search ``for_replay`` waits for the jobs' commits, and also finds out what can no longer be known. Afterwards,
    ``gaps`` says what has kept it from looking, and ``deleted_until_ms`` has, by topic, the Kafka timestamp up to which
    records may be gone. Its methods raise SurecountError.
    """

    def __init__(self, table: RejectTable, *, for_replay: bool = False) -> None:
        self._table, self._database, self._pipeline = table, table.database, table.pipeline
        self._for_replay = for_replay
        interval_s = table.pipeline.checkpoint.interval / 1000
        self._wait_s = min(2 * interval_s + _COMMIT_S, _LONGEST_WAIT_S) if for_replay else 0
        self.gaps: list[str] = []
        self.deleted_until_ms: dict[str, int] = {}

    def run(self, query: str) -> None:
        """Search."""
        table, database = self._table, self._database
        database.run(states.SEARCH_TABLES + _SOUGHT.format(query=query))
        database.append("present_aggregates", ((aggregate.name,) for aggregate in self._pipeline.aggregate))
        if database.has("FROM sought"):
            self._trace_origins()
            recounted = RecountedRanges(table)
            inputs = self._inputs() if database.has("FROM sought WHERE is_deduplicated AND event_id NOT NULL") else {}
            self._find_candidates([inputs, recounted.searched])
            self._judge_copies(recounted)
            if inputs:
                self._note_counted(inputs)
            self._note_wanted(recounted)
        database.run(states.FINDINGS + (states.HIDDEN_BY_GAPS if self._for_replay else ""))

    def _trace_origins(self) -> None:
        """Only the job that deduplicates states the origin. Any other states where it has read the record."""
        table, database, pipeline = self._table, self._database, self._pipeline
        if not pipeline.deduplicates:
            database.run(_BEFORE_REPLAYS)
        depth = 0
        # A replay of the aggregate job's reject states its first position in the clean topic.
        while (table.journal.recounts or table.journal.voids) and (clean := self._parts_of(pipeline.topics.clean)):
            step = f"FROM origins WHERE depth = {depth} AND part_of(origin) IN {clean}"
            if not database.has(step):
                break
            depth += 1
            database.run("CREATE OR REPLACE TABLE stated (origin BIGINT, earlier BIGINT)")
            for messages, rows in table.messages(f"SELECT DISTINCT origin {step}"):
                read = table.fates.topics.origins_of(messages)
                earlier = table.places.of_origins(read.sources, read.stated_offsets)
                database.insert("stated", len(messages), origin=[place for (place,) in rows], earlier=earlier)
            database.run(f"""
                INSERT INTO origins SELECT place, earlier, {depth} FROM ({step}) JOIN stated USING (origin)
                WHERE (place, earlier) NOT IN (SELECT (place, origin) FROM origins)
            """)
        if not pipeline.source.id_fields:
            database.run(_ORIGINS_AS_IDS)
        # The job could read the id of these. Others without an id will be rejected again.
        too_old = f"FROM sought WHERE is_deduplicated AND reason = '{BEYOND_HORIZON}'"
        if unread := database.row(f"SELECT count(*) {too_old} AND event_id IS NULL")[0]:
            self.gaps.append(f"this pipeline file finds no event id in {unread:,} of the rejects")

    def _parts_of(self, topic: str) -> list[int]:
        return [part for part, source in enumerate(self._table.places.sources) if source[1] == topic]

    def _inputs(self) -> Ranges:
        """What the aggregate job reads. Of the clean topic, that is all that ingest has written so far."""
        pipeline, topic = self._pipeline, self._pipeline.topics.clean
        if pipeline.is_inline:
            return KafkaLog(pipeline.kafka).bounds(topics.offsets(*reads(pipeline.aggregate_job)))
        clean = Partitions(pipeline.kafka, [topic])
        try:
            clean.await_stable(clean.ends(), self._wait_s, f"a commit in {topic}")
        except WaitTimeoutError:
            self.gaps.append(f"an open transaction hides the newest records of {topic}")
        return committed_ranges(pipeline, topic)

    @cached_property
    def _marks(self) -> np.ndarray:
        """Set for a hash of each sought id, so that most other ids never reach the database."""
        marks = np.zeros(_MARKS, bool)
        for page in self._database.pages("SELECT event_id FROM sought WHERE event_id NOT NULL"):
            marks[[hash(event_id) % _MARKS for (event_id,) in page]] = True
        return marks

    def _marked(self, ids: Sequence[bytes | None]) -> list[int]:
        """The indexes of the ids that may be sought."""
        hashes = np.fromiter(map(hash, ids), np.int64, len(ids))
        return [row for row in np.flatnonzero(self._marks[hashes % _MARKS]).tolist() if ids[row] is not None]

    def _ids_of(self, messages: Sequence[Message]) -> list[bytes | None]:
        table, pipeline = self._table, self._pipeline
        if not pipeline.source.id_fields:
            read = table.fates.topics.origins_of(messages)
            return [b"%d" % place for place in table.places.of_origins(read.sources, read.stated_offsets).tolist()]
        topic = messages[0].topic()
        states_origin = topic == pipeline.topics.clean or (topic == pipeline.topics.replay and pipeline.has_ingest)
        as_record = Reject.of if states_origin else partial(as_rejected, pipeline)
        return table.ids.of_raw(messages, as_record)

    @cached_property
    def _rejected(self) -> np.ndarray:
        """The sorted places at which the job has rejected records, unless a recount may have counted these."""
        query = f"SELECT 0, read_at FROM rejects WHERE read_at NOT NULL AND {not self._table.fates.recounts}"
        runs = self._database.runs(query, 1)
        return np.sort(np.concatenate([[-1], *(rows["read_at"].to_numpy() for _, rows in runs)]))

    def _unrejected(self, messages: Sequence[Message]) -> list[Message]:
        """The records that may count. After an hour of a broken producer, these are few."""
        at = messages[0].topic() or "", partition_of(messages[0])
        places = self._table.places.of_offsets(at, [*map(offset_of, messages)])
        return [*compress(messages, self._rejected[np.searchsorted(self._rejected, places, "right") - 1] != places)]

    def _find_candidates(self, searched: Sequence[Ranges]) -> None:
        table, pipeline = self._table, self._pipeline
        ranges: dict[TopicPartition, tuple[int, int]] = {}
        for at, (begin, end) in (pair for some in searched for pair in some.items()):
            first, last = ranges.get(at, (begin, end))
            ranges[at] = min(first, begin), max(last, end)
        kafka_ms, time_ms = self._database.row(
            "SELECT min(kafka_ms), min(first_ms) FROM sought WHERE event_id NOT NULL"
        )
        if not ranges or kafka_ms is None:
            return
        # Without id fields, the copies of a record have its timestamp.
        since_ms = min(kafka_ms, time_ms) - table.ids.reach_ms if pipeline.source.id_fields else kafka_ms
        unread, later = 0, since(KafkaLog(pipeline.kafka), ranges, since_ms)
        for messages in filter(None, map(self._unrejected, read_messages(pipeline.kafka, later, table.on_progress))):
            at, ids = (messages[0].topic() or "", partition_of(messages[0])), self._ids_of(messages)
            rows = self._marked(ids)
            places = table.places.of_offsets(at, [offset_of(messages[row]) for row in rows])
            self._database.insert("candidates", len(rows), place=places, event_id=[ids[row] for row in rows])
            unread += ids.count(None) if at[0] == pipeline.topics.clean else 0
        if unread:
            topic = pipeline.topics.clean
            self.gaps.append(f"this pipeline file finds no event id in {unread:,} of the records of {topic}")

    def _judge_copies(self, recounted: RecountedRanges) -> None:
        """Put the copies into the table of fates. A rejected one needs a verdict only if a recount has read it."""
        table, fates, is_inline = self._table, self._table.fates, self._pipeline.is_inline
        fates.forget_records()
        self._database.run(_COPIES)
        recounted.locate_cuts()
        for messages, rows in table.messages(_TO_JUDGE.format(is_inline=is_inline)):
            at, ids = (messages[0].topic() or "", partition_of(messages[0])), {row[0]: row[1] for row in rows}
            judges: dict[int, Judge] = {number: table.judge_of(number) for row in rows for number in row[2] or ()}
            for of_job, some in table.judges.split(fates.topics, Run(at, messages)):
                located = fates.located(some, table.judges.batch(fates.topics, some))
                own = {JOB: of_job} if is_inline else {}
                fates.add(located, own | judges, [ids[place] for place in located.places.tolist()])
        if fates.recounts:
            add_own_records(table)
        if is_inline and fates.additions:
            self._look_up()
        recounted.locate_cuts()
        fates.gather_stories()
        if fates.recounts:
            self._database.run(states.RECOUNTED_IN)

    def _look_up(self) -> None:
        """Ask the list of dropped records, once the job has committed the copies or ``wait_s`` has passed."""
        table, pipeline = self._table, self._pipeline
        query = "SELECT max(place) FROM records ANTI JOIN given_up USING (place) WHERE is_copy GROUP BY part_of(place)"
        lasts = [table.places.position(place) for (place,) in self._database.rows(query)]
        if not lasts:
            return
        with closing(KafkaLog(pipeline.kafka)) as log:
            inputs = topics.offsets(*reads(pipeline.aggregate_job))
            listed = CommittedFates(log, pipeline, log.committed(pipeline.aggregate_job.group_id, inputs))

            def are_read() -> bool:
                # A replay takes the replayed records as sent, read or not.
                waiting = (last for last in lasts if last[0] != pipeline.topics.replay)
                if all(listed.of(last[:2], [last[2]])[0] != UNREAD for last in waiting):
                    return True
                listed.list.refresh()
                return False

            with suppress(WaitTimeoutError):
                wait_until(are_read, self._wait_s, "a checkpoint")
            table.fates.look_up(listed)

    def _note_counted(self, inputs: Ranges) -> None:
        """Find the sought events that the job has counted, or will."""
        table, database, pipeline = self._table, self._database, self._pipeline
        if pipeline.is_inline:
            self._note_kept()
        elif clean := self._parts_of(pipeline.topics.clean):
            in_clean = f"FROM copies WHERE part_of(place) IN {clean}"
            database.run(f"INSERT INTO counted_events SELECT event_id, '{IN_CLEAN}', 0 {in_clean}")
        # Asked after the reading, since Kafka may delete meanwhile.
        for topic in sorted({topic for topic, _ in inputs}) if self._for_replay else ():
            kept = committed_ranges(pipeline, topic)
            self.deleted_until_ms[topic] = deleted_until_ms(pipeline, topic, kept, table.history)
        database.run("CREATE TABLE sent (event_id BLOB, replay_of TEXT, written_ms BIGINT)")
        database.append("sent", self._sent_before())
        database.run(_SENT_BEFORE)

    def _note_kept(self) -> None:
        database, pipeline = self._database, self._pipeline
        # If the list has lost a record that has no reject, it counts, or another copy does.
        has_all_rejects = not any(low for low, _ in committed_ranges(pipeline).values())
        database.run(f"""
            INSERT INTO counted_events SELECT event_id, '{COUNTED}', 0
            {_UNREJECTED} AND (fate = {KEPT} OR (fate = {UNKNOWN} AND {has_all_rejects}));
            INSERT INTO unsure_events SELECT event_id {_UNREJECTED} AND fate = {UNKNOWN}
        """)
        if not self._for_replay:
            return
        unread = database.rows(f"SELECT min(place) {_UNREJECTED} AND fate = {UNREAD} GROUP BY part_of(place)")
        for topic in sorted({self._table.places.position(place)[0] for (place,) in unread} - {pipeline.topics.replay}):
            self.gaps.append(f"{pipeline.aggregate_job.name} has not read all their copies in {topic} yet")
        is_recorded = any(version.is_recorded for version in aggregate_versions(self._table.history)[:1])
        if not is_recorded and database.has(
            f"{_UNREJECTED} AND NOT is_accepted AND place NOT IN (SELECT place FROM dropped)"
        ):
            self.gaps.append("no run ledger tells whether earlier rules have counted a copy that these refuse")

    def _sent_before(self) -> Iterator[tuple[bytes | None, str, int]]:
        """The valid records of earlier replays that may have a sought id. The job may not have read them yet."""
        table, pipeline = self._table, self._pipeline
        ranges = committed_ranges(pipeline, pipeline.topics.replay)
        for read in read_messages(pipeline.kafka, ranges, table.on_progress):
            ids = self._ids_of(messages) if (messages := without_markers(read)) else []
            rows = self._marked(ids)
            records = [Reject.of(messages[row]) for row in rows]
            for row, record, is_accepted in zip(rows, records, table.ids.are_accepted(records), strict=True):
                if is_accepted:
                    yield ids[row], record.header("replayed"), record.written_ms

    def _note_wanted(self, recounted: RecountedRanges) -> None:
        """Find the windows in which rejects would count. The rules are slow to reject, so few rejects are asked."""
        table, pipeline = self._table, self._pipeline
        gaps = recounted.add_gaps() if self._for_replay else []
        asks_all = self._for_replay and (pipeline.source.id_fields or gaps)
        query = "SELECT place FROM sought" if asks_all else "SELECT DISTINCT place FROM recounted_in"
        for rejects, rows in table.read(query):
            places = np.array([place for (place,) in rows], np.int64)
            for number, ms_of in ((PRESENT, replayed_ms), *((number, stated_ms) for number in gaps)):
                judge = table.judge_of(number)
                batch = batch_of_rejects(rejects, [*map(ms_of, rejects)], judge.spec)
                for placed in judge.placed(batch, None, with_near=False):
                    self._database.insert(
                        "wanted",
                        len(placed.records),
                        place=places[placed.records],
                        recount=number,
                        aggregate=placed.plan.name,
                        time_ms=placed.times,
                        start_ms=placed.starts,
                        end_ms=placed.ends,
                    )
