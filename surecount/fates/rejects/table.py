"""Read rejects into a table of fates, with their times, and with what the journal and the replays say of them."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from typing import Any, Self

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from confluent_kafka import Message

from surecount._util.garbage import rare_garbage_collection
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields import failures, reasons
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.fates.records.engine_judge import HastyJudge
from surecount.fates.records.judges import Judges
from surecount.fates.records.judging import Judge
from surecount.fates.records.topics import Topics
from surecount.fates.rejects import states
from surecount.fates.rejects.columns import RejectColumns
from surecount.fates.rejects.covered import digests_of
from surecount.fates.rejects.event_ids import EventIds, of_texts
from surecount.fates.rejects.event_times import EventTimes, RejectTimes, stated_time
from surecount.fates.rejects.past_replays import REPLAY_HEADERS, PastReplays, content_of, replayed_positions
from surecount.fates.rejects.reading import STALLED_S, Reject, read_messages
from surecount.fates.rejects.reset_clocks import RESET_CLOCK_MS
from surecount.fates.table.database import Row
from surecount.fates.table.filling import FateTable
from surecount.fates.table.places import MAX_OFFSET
from surecount.fates.table.queries import read_again
from surecount.history.dropped import Int64s
from surecount.history.journal.entries import Dismiss, Withhold, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import Scope
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS, Aggregate

_POSITION = re.compile(r"([0-9]{1,9})@([0-9]{1,18})")
_OF_ONE_ORIGIN = """
SELECT place FROM rejects SEMI JOIN selected USING (place)
WHERE origin IN (SELECT origin FROM rejects GROUP BY origin HAVING count(*) > 1)
"""


@dataclass(frozen=True)
class Selection:
    """The rejects with a time from ``begin`` to before ``end``, and with one of ``reasons`` if there are any.

    With ``aggregates``, it is the start of one of their windows that has to be in this range. Unless the range
    is in a closed period, it also has the rejects without a believable time that came after its begin.
    """

    begin: int = 0
    end: int = MAX_EVENT_TIME_MS
    reasons: Collection[str] = ()
    aggregates: Sequence[Aggregate] | None = None

    @classmethod
    def of(cls, between: tuple[int, int] | None, reasons: Collection[str]) -> Selection:
        """Select a range of time, or all time."""
        begin, end = between or (0, MAX_EVENT_TIME_MS)
        return cls(begin, end, reasons)

    @property
    def is_of_any_time(self) -> bool:
        """Whether a reject's time does not matter."""
        return self.begin <= 0 and self.end >= MAX_EVENT_TIME_MS and self.aggregates is None


class RejectTable:
    """The tables of ``states``, as a context manager. Its methods raise SurecountError.

    Without ``decodes``, it uses neither the pipeline's functions nor its schema registry. If they fail, ``decodes``
    becomes false, and ``failure`` says why. Without ``with_digests``, only the rejects have one whose state needs it.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        journal: Journal,
        history: History,
        on_progress: OnProgress,
        *,
        decodes: bool = True,
        with_digests: bool = True,
    ) -> None:
        self.pipeline, self.journal, self.history = resolved(pipeline), journal, history
        self.on_progress, self.decodes = on_progress, decodes
        self.failure: SurecountError | None = None
        # A recount whose windows were all counted again decides nothing any more.
        recounts = [recount for recount in journal.recounts if journal.held_spans[recount.number]]
        self.fates = FateTable(
            Topics(self.pipeline), journal, recounts, pack_ids=lambda ids: [*map(of_texts, ids)],
            with_near=False, with_values=False,
        )  # fmt: skip
        self.database, self.places = self.fates.database, self.fates.places
        self._times, self._topic = EventTimes(pipeline), pipeline.topics.rejects
        self._judges: dict[int, Judge] = {}
        self._with_digests = with_digests or any(entry.digests for entry in journal.of_rejects)
        self.database.run(states.TABLES + states.COVER_TABLES)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.fates.close()

    @cached_property
    def ids(self) -> EventIds:
        """Reads the ids of events."""
        try:
            return EventIds(self.pipeline.spec())
        except Exception as error:  # importing a user's module may raise anything
            raise _not_importable(error) from error

    @cached_property
    def judges(self) -> Judges:
        """The rules of the jobs and of recounts."""
        try:
            return Judges(self.pipeline, self.history, HastyJudge)
        except Exception as error:
            raise _not_importable(error) from error

    def judge_of(self, number: int) -> Judge:
        """The rules of a recount, or the ``PRESENT`` ones."""
        if number not in self._judges:
            recount = next((recount for recount in self.fates.recounts if recount.number == number), None)
            try:
                judge = self.judges.of_recount(recount) if recount else HastyJudge(self.pipeline, self.pipeline.spec())
            except Exception as error:
                raise _not_importable(error) from error
            self._judges[number] = judge
        return self._judges[number]

    def fill(
        self, ranges: Ranges, selection: Selection, replays: PastReplays | None = None, *, with_ids: bool = False
    ) -> None:
        """Read the rejects in some ranges, once. Those that are selected are decoded, and get their ``covers``."""
        pipeline = self.pipeline
        for at in sorted(ranges):  # so that places are in the order of partitions
            self.places.of_position((*at, 0))
        scope = Scope.of(selection.begin, selection.end, [pipeline])
        recent = {at[1]: first for at, (first, _) in scope.ranges(pipeline, KafkaLog(pipeline.kafka), ranges).items()}
        with rare_garbage_collection():
            for part in map(RejectColumns.of, read_messages(pipeline.kafka, ranges, self.on_progress)):
                places, first = self._add_rejects(part), recent[part.messages[0].partition() or 0]
                rows = [
                    row
                    for row, (offset, reason) in enumerate(zip(part.offsets, part.texts("reason"), strict=True))
                    # Only one with a time in the future is written long before that time.
                    if (offset >= first or reason == reasons.EVENT_TIME_AHEAD)
                    and (not selection.reasons or reason in selection.reasons)
                ]
                if rows:
                    self._select(part.only(rows), places[rows], selection, replays, with_ids=with_ids)
        self.add_contents()
        if not self._with_digests and self.database.has(_OF_ONE_ORIGIN):
            self._add_digests()
        self._add_covers()

    def read(self, query: str) -> Iterator[tuple[list[Reject], list[Row]]]:
        """Read rejects again, by the first column of a query. Each part comes with its rows, in the topic's order."""
        for messages, rows in self.messages(query):
            yield [*map(Reject.of, messages)], rows

    def messages(self, query: str) -> Iterator[tuple[list[Message], list[Row]]]:
        """The same for the records of any topic."""
        with closing(KafkaLog(self.pipeline.kafka, timeout_s=STALLED_S)) as log:
            yield from read_again(self.fates, log, query, self.on_progress)

    def add_replays(self, record: Reject, place: int | None = None) -> bool:
        """Note the rejects of which a record says that it is their replay. Returns whether it says so."""
        positions = replayed_positions(record)
        for position in positions:
            if stated := _POSITION.fullmatch(position):
                earlier = self.places.of_position((self._topic, int(stated[1]), int(stated[2])))
                if earlier != place:
                    self.database.append("replays", [(place, earlier, content_of(record))])
        return bool(positions)

    def add_contents(self) -> None:
        """Read the rejects again that ``replays`` names, for their ``contents``."""
        query = "SELECT place FROM rejects ANTI JOIN contents USING (place) INTERSECT SELECT earlier FROM replays"
        for rejects, rows in self.read(query) if self.database.has("FROM replays") else ():
            self.database.append("contents", ((*row, content_of(one)) for row, one in zip(rows, rejects, strict=True)))

    def _add_rejects(self, part: RejectColumns) -> Int64s:
        """Returns their places."""
        pipeline = self.pipeline
        places = self.places.of_offsets((self._topic, part.messages[0].partition() or 0), part.offsets)
        deduplicating = pipeline.reading_job.name if pipeline.deduplicates else None
        self.database.insert(
            "rejects",
            len(part),
            place=places,
            origin=self.places.of_origins(part.sources, part.stated_offsets),
            read_at=self._read_at(part.binary("read_at")),
            written_ms=part.written_ms,
            kafka_ms=part.kafka_ms,
            reason=part.texts("reason"),
            job=part.texts("job"),
            pathway=part.texts("pathway"),
            recount=part.recounts,
            is_deduplicated=[job == deduplicating for job in part.texts("job")],
            has_value=[not size for size in part.texts("size")],
            replay_of=part.texts("replayed"),
        )
        if any(name.endswith(REPLAY_HEADERS) for name in part.names):
            for row, place in enumerate(places.tolist()):
                self.add_replays(part.reject(row), place)
        return places

    def _read_at(self, headers: pa.BinaryArray) -> pa.Int64Array:
        """The places at which inline deduplication has read rejected records."""
        stated = pc.extract_regex(headers, r"^(?P<partition>.+:[0-9]{1,9}):(?P<offset>[0-9]{1,18})$")
        partitions = pc.struct_field(stated, "partition").dictionary_encode()
        firsts = []
        for partition in partitions.dictionary.to_pylist():
            topic, _, number = partition.decode("utf-8", "backslashreplace").rpartition(":")
            firsts.append(self.places.of_position((topic, int(number), 0)))
        offsets = pc.struct_field(stated, "offset").cast(pa.string()).cast(pa.int64())
        capped = pc.min_element_wise(offsets, MAX_OFFSET, skip_nulls=False)
        return pc.add(pa.array(firsts, pa.int64()).take(partitions.indices), capped)

    def _select(
        self, part: RejectColumns, places: Int64s, selection: Selection, replays: PastReplays | None, *, with_ids: bool
    ) -> None:
        judged = self._times_of(part, selection)
        owners = np.repeat(np.arange(len(part)), [*map(len, judged.times)])
        times = np.array([*chain.from_iterable(judged.times)], np.int64)
        windows, is_dated = [], np.zeros(len(part), bool)
        for aggregate in self.pipeline.spec().aggregates if selection.aggregates is None else selection.aggregates:
            starts = window_bounds.starts(aggregate.window, times)
            at = times if selection.aggregates is None else starts
            is_in = ((selection.begin <= at) & (at < selection.end)) | selection.is_of_any_time
            is_dated[owners[is_in]] = True
            windows.append((aggregate, starts, is_in))
        is_undated = ~is_dated & (not is_dated.all() and self._may_be_usage(part, judged, selection))
        for aggregate, starts, is_in in windows:
            chosen = is_in | is_undated[owners]
            bounds = {"start_ms": starts[chosen], "end_ms": window_bounds.ends(aggregate.window, starts[chosen])}
            self.database.insert(
                "windows", int(chosen.sum()), place=places[owners[chosen]], aggregate=aggregate.name, **bounds
            )
        if not (rows := np.flatnonzero(is_dated | is_undated).tolist()):
            return
        rejects = part.only(rows)
        self.database.insert(
            "selected",
            len(rejects),
            place=places[rows],
            digest=digests_of(rejects) if self._with_digests else None,
            times=[judged.times[row] for row in rows],
            is_undated=is_undated[rows],
            event_id=self._ids_of(rejects, is_replay=replays is None) if with_ids and self.decodes else None,
            is_sent=replays.have_sent(rejects) if replays else False,
            is_passed=replays.have_passed(rejects) if replays else False,
        )

    def _ids_of(self, rejects: RejectColumns, *, is_replay: bool) -> list[bytes | None] | None:
        if not self.pipeline.source.id_fields:
            return None
        # A record that has exhausted a worker would exhaust this process, too. Only a replay has to try.
        rows = [row for row, why in enumerate(rejects.texts("reason")) if is_replay or why != reasons.OUT_OF_MEMORY]
        ids = dict(zip(rows, self.ids.of_columns(rejects.only(rows)), strict=True))
        return [*map(ids.get, range(len(rejects)))]

    def _times_of(self, part: RejectColumns, selection: Selection) -> RejectTimes:
        """A list of all rejects needs no function and no registry. A period must not lose a reject for lack of them."""
        if self.decodes:
            try:
                return self._times.of(part)
            except SurecountError as error:
                if not selection.is_of_any_time:
                    raise
                self.failure, self.decodes = error, False
        return RejectTimes([[stated_time(Reject.of(message))] for message in part.messages], [True] * len(part))

    def _may_be_usage(self, part: RejectColumns, judged: RejectTimes, selection: Selection) -> Any:
        """Whether each reject may be usage of the selected time, whatever it states."""
        names = {aggregate.name for aggregate in selection.aggregates or ()}
        for close in self.journal.periods.values():
            if close.begin <= selection.begin and selection.end <= close.end and names <= close.aggregates.keys():
                return False  # or each piece of junk would stop the adjustments of all earlier periods
        return np.array(
            [
                written_ms > selection.begin and (not is_believable or max(times) < selection.begin - RESET_CLOCK_MS)
                for written_ms, times, is_believable in zip(part.written_ms, *judged, strict=True)
            ]
        )

    def _add_digests(self) -> None:
        database = self.database
        database.run("CREATE TABLE digests (place BIGINT, digest TEXT)")
        for messages, rows in self.messages(_OF_ONE_ORIGIN):
            digests = digests_of(RejectColumns.of(messages))
            database.insert("digests", len(rows), place=[place for (place,) in rows], digest=digests)
        database.run("UPDATE selected SET digest = digests.digest FROM digests WHERE digests.place = selected.place")

    def _add_covers(self) -> None:
        large = []
        for entry in self.journal.of_rejects:
            if isinstance(entry, Dismiss | Withhold):
                self.database.append("covered_digests", ((entry.number, entry.kind, one) for one in entry.digests))
                if entry.counts and not entry.digests and entry.generation == self.journal.generation:
                    large.append(entry)
        topic_id = topics.ids_of(self.pipeline.kafka, [self._topic]).get(self._topic) if large else None
        for entry in large:
            # The offsets of an entry mean nothing in a topic that was made again.
            ends: dict[TopicPartition, int] = offsets(entry.cut.outputs)
            for at, end in ends.items() if entry.cut.topic_ids.get(self._topic) == topic_id else ():
                bounds = entry.begin, entry.end, self.places.of_position((*at, end)), None
                self.database.append(
                    "covered_ranges", ((entry.number, entry.kind, one, *bounds) for one in entry.counts)
                )
        self.database.run(states.COVERS)


def _not_importable(error: Exception) -> SurecountError:
    if isinstance(error, SurecountError):
        return error
    return SurecountError(
        "it is not known which rejects count, are void or recounted, since a function of the pipeline cannot be "
        f"imported here ({failures.printable(failures.text_of(error))})",
        "run the command where the pipeline's functions can be imported",
    )
