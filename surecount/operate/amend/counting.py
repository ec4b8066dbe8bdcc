"""Run the job of a recount (``jobs/recount.py``), and read its totals."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from uuid import uuid4

import orjson

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.record_batches import Int64s
from surecount.engine.recount import offset_sets
from surecount.engine.recount import task as names
from surecount.engine.recount.failures import PASSING, Failure
from surecount.engine.recount.task import Range, Receipt, Task, tally_bucket
from surecount.errors import SurecountError
from surecount.history.journal import topics as journal_topics
from surecount.history.journal.entries import Cut, EventId, Origin, Positions, Span, offsets
from surecount.history.log import KafkaLog
from surecount.history.partitions import apart_from
from surecount.history.scope import since
from surecount.model.config import Pipeline
from surecount.model.spec import MAIN_PATHWAY
from surecount.operate.amend.bounded_job import BoundedJob, JobFailedError

ATTEMPTS = 4


@dataclass(frozen=True)
class Request:
    """What to count. The fields are those of the recount's entry in the journal, and the voids before it."""

    spans: tuple[Span, ...]
    begins: Positions
    cut: Cut
    zones: Mapping[str, Any] = field(default_factory=dict)
    void_ids: Collection[EventId] = ()
    void_origins: Collection[Origin] = ()
    replayed: Collection[Origin] = ()
    since_ms: int = 0
    """Clean records with an earlier Kafka timestamp are no copies of its events."""
    uncounted: Callable[[], Iterable[tuple[TopicPartition, Int64s]]] = tuple
    """With inline deduplication: finds the records that the job has not counted. It is called only if copies differ."""
    needless: Sequence[Ranges] = ()
    """Stretches of the raw topics without which the result is the same."""
    limits: Mapping[str, int] | None = None


@dataclass(frozen=True)
class Tally:
    """What became of the ``records`` that were read. ``counted`` are inside or outside of the spans.

    ``void`` and ``replayed`` are those that would have been accepted. ``differing`` is the number of events whose
    copies do not count for the same in the spans. ``reasons`` has the numbers of the rejects.
    """

    records: int = 0
    rejected: int = 0
    filtered: int = 0
    void: int = 0
    replayed: int = 0
    duplicates: int = 0
    counted: int = 0
    differing: int = 0
    reasons: dict[str, int] = field(default_factory=dict)

    @classmethod
    def of(cls, numbers: Mapping[str, int]) -> Tally:
        """Read the numbers that the job has reported."""
        prefix = names.REJECTED
        reasons = {name.removeprefix(prefix): n for name, n in sorted(numbers.items()) if name.startswith(prefix)}
        others = {name: number for name, number in numbers.items() if not name.startswith(prefix)}
        return cls(**others, rejected=sum(reasons.values()), reasons=reasons)

    @property
    def failures(self) -> dict[str, int]:
        """The numbers of the rejects whose records a job may have counted, by reason."""
        return {reason: self.reasons[reason] for reason in PASSING if self.reasons.get(reason)}

    @property
    def adds_up(self) -> bool:
        """Whether each record is in one account."""
        return (
            self.records == self.rejected + self.filtered + self.void + self.replayed + self.duplicates + self.counted
        )


@dataclass(frozen=True)
class Counted:
    """The outcome of the job: its ``tally``, the number of ``rows`` of results, and how long Flink ran it."""

    tally: Tally = field(default_factory=Tally)
    rows: int = 0
    job_seconds: float = 0.0
    _written: Callable[[], Iterator[tuple[bytes, bytes]]] = field(default=lambda: iter(()), repr=False)

    def results(self) -> Iterator[tuple[bytes, bytes]]:
        """Read key and value of each result, as in the results topic, in no order. Raises SurecountError."""
        rows = 0
        for key, value in self._written():
            if key:
                rows += 1
                yield key, value
        if rows != self.rows:
            raise SurecountError(
                f"{rows:,} of the recount's {plural(self.rows, 'results are')} still in Kafka",
                "run it again",
                exit_code=1,
            )

    def failures(self) -> Iterator[Failure]:
        """Read the records that the tally has as ``failures``."""
        for key, value in self._written():
            if not key:
                yield from map(Failure._make, Receipt(**orjson.loads(value)).failures)


def count(
    pipeline: Pipeline,
    pipeline_file: Path,
    flink: Flink,
    environment: dict[str, str],
    request: Request,
    *,
    parallelism: int = 1,
    on_progress: Callable[[int, int], object] = lambda _read, _offsets: None,
    on_note: Callable[[str], object] = lambda _: None,
) -> Counted:
    """Count the records of a request with the present code. A job that fails is replaced by another, a few times.

    ``on_progress`` gets the records that the present job has read, and the offsets that it has to read. Ctrl-C cancels
    the job. Raises SurecountError.
    """
    check_decode(pipeline_file, pipeline)
    task = task_of(pipeline, request)
    if not (task.spans and (task.raw or task.clean or task.replays)):
        return Counted()
    journal_topics.ensure(pipeline, [task.scratch])
    job = BoundedJob(
        pipeline, pipeline_file, flink, environment, dict(request.zones), parallelism, on_note, request.limits
    )

    def attempt(task: Task) -> Counted:
        task, ranges = replace(task, mark=uuid4().hex), (*task.raw, *task.clean, *task.witnesses, *task.replays)
        _check_ids(pipeline, request.cut, ranges)
        _check_offsets(pipeline, ranges)
        before, total = topics.offsets(pipeline.kafka, [task.scratch]), sum(end - begin for *_, begin, end in ranges)
        seconds = job.run(task, lambda read: on_progress(min(read, total), total))
        on_progress(total, total)
        _check_ids(pipeline, request.cut, ranges)
        after = topics.offsets(pipeline.kafka, [task.scratch])
        written = {partition: (before.get(partition, (0, 0))[1], end) for partition, (_, end) in after.items()}
        return replace(proven(pipeline, lambda: _read(pipeline, written, task.mark)), job_seconds=seconds)

    counted = _retried(lambda: attempt(task), on_note)
    if not counted.tally.differing:
        return counted
    on_note(
        f"the copies of {plural(counted.tally.differing, 'events')} differ: reading again, "
        "to find those that have counted"
    )
    ranked = _retried(lambda: attempt(_ranking(pipeline, task, request)), on_note)
    return replace(ranked, job_seconds=counted.job_seconds + ranked.job_seconds)


def task_of(pipeline: Pipeline, request: Request) -> Task:
    """The first pass of the job, still without a mark."""
    cut = request.cut
    ends = cut.raw if pipeline.has_ingest else cut.inputs
    raw_topics = pipeline.with_found(ends).ingested_topics
    clean = [pipeline.topics.clean] if pipeline.has_ingest else []

    def plain(origins: Collection[Origin]) -> tuple[names.Origin, ...]:
        # Only a job that deduplicates knows pathways.
        return tuple((one.pathway if pipeline.deduplicates else MAIN_PATHWAY, *one[1:]) for one in origins)

    return Task(
        mark="",
        scratch=pipeline.journal_topics.recounts,
        spans=request.spans,
        raw=_apart_from(_ranges(raw_topics, offsets(request.begins), offsets(ends)), request.needless),
        clean=_ranges(clean, offsets(cut.clean), offsets(cut.inputs)),
        void_ids=tuple(request.void_ids),
        void_origins=plain(request.void_origins),
        replayed=plain(request.replayed),
        replays=_ranges([pipeline.topics.replay] if pipeline.is_inline else [], offsets(request.begins), offsets(ends)),
    )


def proven(pipeline: Pipeline, written: Callable[[], Iterator[tuple[bytes, bytes]]]) -> Counted:
    """Compare what a finished job has ``written`` with its receipts, which have no key. Raises JobFailedError.

    A JobManager that takes a job over runs it again from the start, and some records may then be there twice.
    """
    rows, failures, receipts = 0, 0, list[Receipt]()
    for key, value in written():
        if key:
            rows += 1
        elif (receipt := Receipt(**orjson.loads(value))).failures:
            failures += len(receipt.failures)
        else:
            receipts.append(receipt)
    buckets = sorted(bucket for receipt in receipts for bucket in receipt.buckets)
    if buckets != [*range(tally_bucket(pipeline.spec()) + 1)]:
        raise JobFailedError("it has not written one receipt for each bucket")
    if rows != (stated := sum(receipt.results for receipt in receipts)):
        raise JobFailedError(f"it has counted {plural(stated, 'results')}, but has written {rows:,}")
    tally = Tally.of(sum((Counter(receipt.tally) for receipt in receipts), Counter()))
    if not tally.adds_up:
        raise JobFailedError(f"its numbers do not add up: {tally}")
    if failures != (stated := sum(tally.failures.values())):
        raise JobFailedError(f"it could not decode {plural(stated, 'records')}, but has named {failures:,}")
    return Counted(tally, rows, _written=written)


def _retried(attempt: Callable[[], Counted], on_note: Callable[[str], object]) -> Counted:
    for number in range(1, ATTEMPTS):
        try:
            return attempt()
        except JobFailedError as error:
            on_note(f"the recount's job has failed, and is run again: {error.message}")
            clock.sleep(number)
    try:
        return attempt()
    except JobFailedError as error:
        raise error.saying(f"the recount's job has failed {ATTEMPTS} times: {error.message}") from error


def _ranking(pipeline: Pipeline, task: Task, request: Request) -> Task:
    """The second pass, which knows the copies that have counted."""
    if pipeline.is_inline:
        return replace(task, uncounted=offset_sets.encode(request.uncounted()), ranks_copies=True)
    clean = [pipeline.topics.clean]
    ranges = since(KafkaLog(pipeline.kafka), topics.offsets(pipeline.kafka, clean), request.since_ms)
    kept = {partition: low for partition, (low, _) in ranges.items()}
    return replace(task, witnesses=_ranges(clean, kept, offsets(request.cut.clean)), ranks_copies=True)


def _ranges(
    read: Collection[str], begins: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]
) -> tuple[Range, ...]:
    ranges = ((*partition, begins.get(partition, 0), end) for partition, end in sorted(ends.items()))
    return tuple(one for one in ranges if one[0] in read and one[2] < one[3])


def _apart_from(ranges: Sequence[Range], needless: Sequence[Ranges]) -> tuple[Range, ...]:
    whole = {(topic, partition): (begin, end) for topic, partition, begin, end in ranges}
    return tuple((*at, *ends) for stretch in apart_from(whole, needless) for at, ends in stretch.items())


def _check_ids(pipeline: Pipeline, cut: Cut, ranges: Sequence[Range]) -> None:
    for topic, found in topics.ids_of(pipeline.kafka, {topic for topic, *_ in ranges}).items():
        if cut.topic_ids.get(topic, found) != found:
            raise SurecountError(f"{topic} was deleted and recreated during the recount", exit_code=1)


def _check_offsets(pipeline: Pipeline, ranges: Sequence[Range]) -> None:
    """The job would fail for a begin that Kafka lacks, and wait forever for such an end."""
    kept = topics.offsets(pipeline.kafka, {topic for topic, *_ in ranges})
    for topic, partition, begin, end in ranges:
        low, high = kept.get((topic, partition), (0, 0))
        if begin < low or end > high:
            raise SurecountError(
                f"the recount has to read {topic} partition {partition} from offset {begin} to {end}, "
                f"but Kafka now has {low} to {high}",
                "run it again: it checks whether the deleted records matter",
                exit_code=1,
            )


def _read(pipeline: Pipeline, ranges: Ranges, mark: str) -> Iterator[tuple[bytes, bytes]]:
    """The records of one job, without its mark. Those of other jobs may be between them."""
    ending = mark.encode()
    for message in KafkaLog(pipeline.kafka).messages(ranges):
        if (key := message.key() or b"").endswith(ending):
            yield key[: -len(ending)], message.value() or b""
