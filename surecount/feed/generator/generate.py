"""Send generated events to Kafka, at full speed or at a steady rate."""

from __future__ import annotations

import signal
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import repeat
from types import FrameType
from typing import Any

import numpy as np
from confluent_kafka import KafkaError, KafkaException, Message

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.refusals import lacks_right, unauthorized
from surecount.cluster.kafka.rights import Right
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import SOURCE_MAX_MESSAGE_BYTES
from surecount.errors import SurecountError
from surecount.feed.generator import bad, schemas
from surecount.feed.generator.answers import Expected, expected
from surecount.feed.generator.filtered import Filtered
from surecount.feed.generator.layout import Layout
from surecount.feed.generator.options import Options, parse_start
from surecount.feed.generator.plan import Plan
from surecount.feed.generator.real_records import refuse_real_records
from surecount.feed.generator.rows import Batch, Batches, Headers, PathwayTopics, Row
from surecount.feed.generator.stream import COPY, LATE, ON_TIME, Records, stream
from surecount.feed.generator.tally import Tally
from surecount.feed.generator.to_spool import ToSpool
from surecount.model.config import Kafka, Pathway, Pipeline, format_duration

__all__ = ["Expected", "Options", "Summary", "generate", "parse_start"]

_SLICE = 4_096
_POLL_S = 0.1
_CALLBACKS_S = 10.0

_SPEED = {
    "compression.type": "lz4",
    "linger.ms": 20,
    "batch.num.messages": 100_000,
    "queue.buffering.max.messages": 300_000,
    "queue.buffering.max.kbytes": 256 * 1024,
    "message.max.bytes": SOURCE_MAX_MESSAGE_BYTES,
    "delivery.timeout.ms": 120_000,
}
_EXACT = {
    "enable.idempotence": True,
    "acks": "all",
    # A callback for each delivered record would halve the speed.
    "delivery.report.only.error": True,
}


@dataclass(frozen=True)
class Summary:
    """The number of records sent, and the expected output.

    On each pathway there are ``events`` events, ``late`` of them late, and in addition ``duplicates`` and ``bad``
    records (by kind). ``late_at_end`` late events were sent after the last event on time, so their windows may still
    have been open. ``sent`` is the number of records by pathway. ``rejected`` is the number of expected rejects by
    reason, over all pathways. ``filtered`` is the number of records in this account, by aggregate, if the pipeline has
    filters. ``expected`` is None if the run was interrupted.
    """

    events: int
    late: int
    late_at_end: int
    duplicates: int
    bad: Mapping[str, int]
    sent: Mapping[str, int]
    rejected: Mapping[str, int]
    elapsed_s: float
    expected: Expected | None
    notes: tuple[str, ...] = ()
    filtered: Mapping[str, int] = field(default_factory=dict)

    @property
    def records(self) -> int:
        """The number of records sent, over all pathways."""
        return sum(self.sent.values())

    def __str__(self) -> str:
        rate = self.records / self.elapsed_s if self.elapsed_s else 0
        head = f"{plural(self.records, 'records')} in {self.elapsed_s:.1f} s ({rate:,.0f}/s): "
        head += f"on each of {plural(len(self.sent), 'pathways')} " if len(self.sent) > 1 else ""
        head += plural(self.events, "events")
        if self.late:
            head += f", {self.late:,} of them late"
            head += f" ({self.late_at_end:,} of these at the end)" if self.late_at_end else ""
        head += f"; {plural(self.duplicates, 'duplicates')}" if self.duplicates else ""
        head += f"; {sum(self.bad.values()):,} bad" if self.bad else ""
        lines = [head]
        if [*self.sent] != ["main"]:
            lines.append("  sent: " + ", ".join(f"{count:,} on {pathway}" for pathway, count in self.sent.items()))
        lines += [f"  note: {note}" for note in self.notes]
        lines += [f"  expected rejects: {count:,} {reason}" for reason, count in sorted(self.rejected.items())]
        lines += [f"  expected filtered: {count:,} for {name}" for name, count in self.filtered.items()]
        lines.append("interrupted" if self.expected is None else str(self.expected))
        return "\n".join(lines)


def generate(
    pipeline: Pipeline,
    options: Options,
    on_progress: Callable[[int], None] | None = None,
    stop: threading.Event | None = None,
) -> Summary:
    """Create missing source topics, and send the same events to each pathway.

    ``on_progress`` gets the number of records sent to a pathway so far, after each group of records. Ctrl-C or
    ``stop`` ends the run early, after all sent records are delivered. Raise SurecountError if the counts and sums would
    not be known, or if a record was not delivered.
    """
    pipeline.check_lists_topics("generate")
    stop = stop or threading.Event()
    now_ms = clock.now_ms()
    pathways = _chosen(pipeline, options.pathway)
    encoder = schemas.encoder_for(pipeline, options)
    run = schemas.plan_for(pipeline, options, now_ms, encoder)
    raw = [(pathway, _raw_topics(pipeline, pathway, options.partitions)) for pathway in pathways]
    for pathway, found in raw if options.refuses_real else ():
        refuse_real_records(pipeline, pathway, found)
    if any(one.place.kind == "partition" for one in run.spec.named):
        fewest = min(topic.partitions for _, found in raw for topic in found)
        run = schemas.plan_for(pipeline, replace(options, partitions=fewest), now_ms, encoder)
    tally = None if run.is_even else Tally(run)
    layout = Layout(run, options.seed)
    kinds = schemas.kinds_for(encoder, layout, bad.kinds(layout, huge=options.huge, spooled=options.spool is not None))
    filtered = Filtered(run, tally, len(pathways))
    for topic in (topic for _, found in raw for topic in found):
        _check_times(pipeline, topic, run.start_ms, now_ms)
    counts: Counter[int] = Counter()
    late_at_end = 0
    ways = _Pathways(pipeline, raw) if options.spool is None else ToSpool(options.spool)
    batches = Batches(pipeline, layout, kinds, options, encoder)
    began = clock.monotonic()
    with _interrupts_set(stop):
        for records in _paced(run, options, ways.poll):
            if stop.is_set():
                break
            if not len(records):
                continue
            ways.send(batches.of(records))
            filtered.add(records)
            # Count bad records by the index of their kind.
            kind = np.where(records.kind < 0, records.kind, batches.kind_of(records.kind))
            counts.update(dict(zip(*(c.tolist() for c in np.unique(kind, return_counts=True)), strict=True)))
            late_at_end += int(np.count_nonzero((records.kind == LATE) & (records.send_ms >= run.end_ms)))
            if on_progress is not None:
                on_progress(counts.total())
        ways.flush()
    reasons: Counter[str] = Counter()
    for index, kind_ in enumerate(kinds):
        reasons[kind_.reason] += counts[index] * len(pathways)
    tombstones = reasons.pop(bad.FILTERED, 0)
    return Summary(
        events=counts[ON_TIME] + counts[LATE],
        late=counts[LATE],
        late_at_end=late_at_end,
        duplicates=counts[COPY],
        bad={kind_.name: counts[index] for index, kind_ in enumerate(kinds) if counts[index]},
        sent={pathway.name: counts.total() for pathway in pathways},
        rejected={reason: count for reason, count in reasons.items() if count},
        elapsed_s=clock.monotonic() - began,
        expected=None if counts[ON_TIME] + counts[LATE] < run.events else expected(run, tally),
        notes=run.notes,
        filtered={name: count + tombstones for name, count in filtered.counts.items()},
    )


def _check_times(pipeline: Pipeline, topic: Topic, start_ms: int, now_ms: int) -> None:
    """Raise SurecountError if a topic would replace Kafka timestamps that are event times, or delete the records."""
    if pipeline.source.event_time != "kafka":
        return
    if topic.timestamp_type != "CreateTime":
        raise SurecountError(
            f"topic {topic.name!r} has message.timestamp.type={topic.timestamp_type}, so the broker would "
            "replace the event times",
            "set message.timestamp.type=CreateTime, or set a field as source.event_time",
        )
    if 0 <= topic.retention_ms < now_ms - start_ms:
        raise SurecountError(
            f"topic {topic.name!r} keeps records for {format_duration(topic.retention_ms)} (retention.ms), and the "
            f"first event time is {format_duration(now_ms - start_ms)} ago: the broker would delete records",
            "set retention.ms=-1, give a later --start, more --keys or fewer --events",
        )


def _chosen(pipeline: Pipeline, name: str | None) -> list[Pathway]:
    """Return the pathway with this name, or all pathways."""
    chosen = [pathway for pathway in pipeline.pathways if name in (None, pathway.name)]
    if not chosen:
        names = ", ".join(pathway.name for pathway in pipeline.pathways)
        raise SurecountError(f"--pathway {name}: {pipeline.name} has no such pathway", f"its pathways: {names}")
    return chosen


def _raw_topics(pipeline: Pipeline, pathway: Pathway, partitions: int) -> list[Topic]:
    """Create a pathway's missing topics, and return all in the order of the pipeline file."""
    topics.ensure_raw(pipeline, pathway, partitions)
    found = topics.describe_raw(pipeline, pathway)
    return [found[name] for name in pathway.topics]


class _Pathways:
    """Send to all pathways of a run, with one producer per Kafka cluster."""

    def __init__(self, pipeline: Pipeline, raw: Sequence[tuple[Pathway, list[Topic]]]) -> None:
        smallest = min(topic.max_message_bytes for _, found in raw for topic in found)
        self._senders: list[_Sender] = []
        self._targets: list[tuple[PathwayTopics, _Sender]] = []
        for pathway, found in raw:
            kafka = pipeline.kafka_of(pathway)
            sender = next((sender for sender in self._senders if sender.kafka == kafka), None)
            if sender is None:
                sender = _Sender(kafka, smallest)
                self._senders.append(sender)
            topics = PathwayTopics({topic.name: topic.partitions for topic in found})
            self._targets.append((topics, sender))

    def send(self, batch: Batch) -> None:
        """Send a batch to every pathway."""
        for of_pathway, sender in self._targets:
            sender.send(of_pathway.rows(batch), batch.headers)

    def poll(self, timeout_s: float) -> None:
        """Serve delivery callbacks, for this time at most."""
        for sender in self._senders:
            sender.poll(timeout_s / len(self._senders))

    def flush(self) -> None:
        """Wait until all records are delivered."""
        for sender in self._senders:
            sender.flush()


def _paced(run: Plan, options: Options, poll: Callable[[float], None]) -> Iterator[Records]:
    """Yield slices of the records: at once, or with a rate those whose send times are in the last ``pace_ms``."""
    began = clock.monotonic()
    for records in stream(run, options):
        if options.rate is None:
            yield from (records.cut(slice(i, i + _SLICE)) for i in range(0, len(records), _SLICE))
            continue
        # Late events that are left at the end are sent at once.
        due_ms = np.minimum(records.send_ms, run.end_ms) - run.start_ms
        due = np.ceil(due_ms / options.pace_ms) * options.pace_ms / 1_000
        first = 0
        while first < len(records):
            elapsed = clock.monotonic() - began
            last = min(first + _SLICE, int(np.searchsorted(due, elapsed, side="right")))
            if last > first:
                yield records.cut(slice(first, last))
                first = last
            else:
                poll(min(_POLL_S, due[first] - elapsed + 0.001))  # the client rounds down to whole ms
                # An empty slice lets the caller check for an interrupt.
                yield records.cut(slice(0, 0))


class _Sender:
    """A producer that raises SurecountError if a record is not delivered."""

    def __init__(self, kafka: Kafka, max_message_bytes: int) -> None:
        self.kafka = kafka
        self._sent = 0
        self._failed = 0
        self._reason = ""
        self._lacking: Right | None = None
        config: dict[str, Any] = {
            **_SPEED,
            # max.message.bytes of a topic limits whole batches.
            "batch.size": min(512 * 1024, max_message_bytes),
            **clients.properties(kafka),
            **_EXACT,
            "on_delivery": self._on_failure,
            "error_cb": self._on_error,
        }
        try:
            self._producer = clients.producer(config)
        except KafkaException as error:
            raise SurecountError(
                f"an idempotent producer does not accept kafka.properties: {clients.reason(error)}",
                "correct kafka.properties in the pipeline file",
            ) from error

    def _on_failure(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self._failed += 1
            if lacks_right(error):
                self._lacking = Right("topic", str(message.topic()), ("Write",))
            self._reason = self._reason or f"{error.str()} (topic {message.topic()})"

    def _on_error(self, error: KafkaError) -> None:
        # The client retries after other errors; if that fails, the delivery callback reports it.
        if error.fatal():
            self._reason = self._reason or error.str()

    def send(self, rows: Iterator[Row], headers: Sequence[Headers] | None = None) -> None:
        """Send rows, each with its headers; wait while the producer's buffer is full."""
        produce = self._producer.produce
        for (topic, value, key, partition, timestamp), own in zip(rows, headers or repeat(None), strict=False):
            while True:
                try:
                    produce(topic, value, key, partition, None, None, timestamp, own)
                except BufferError:
                    self.poll(_POLL_S)
                except KafkaException as error:
                    self._reason = self._reason or clients.reason(error)
                    self._give_up()
                else:
                    break
            self._sent += 1
        self.poll(0)

    def poll(self, timeout_s: float) -> None:
        """Serve delivery callbacks, for this time at most."""
        self._producer.poll(timeout_s)
        if self._reason:
            self._give_up()

    def flush(self) -> None:
        """Wait until all records are delivered, or have failed after delivery.timeout.ms."""
        while self._producer.flush(_POLL_S):
            self.poll(0)
        self.poll(0)

    def _give_up(self) -> None:
        self._producer.purge()
        # The queue is empty now; this serves the remaining callbacks, which count the failures.
        self._producer.flush(_CALLBACKS_S)
        if self._lacking is not None:
            failure = f"{plural(self._failed, 'records were', of=self._sent)} refused"
            raise unauthorized(self.kafka, self._lacking, failure)
        raise SurecountError(
            f"{plural(self._failed, 'records were', of=self._sent)} not acknowledged by Kafka at "
            f"{self.kafka.bootstrap_servers}: {self._reason}",
            "remove the cause, and start again with new topics: the expected counts are those of a whole run",
        )


@contextmanager
def _interrupts_set(stop: threading.Event) -> Iterator[None]:
    """Set ``stop`` on the first Ctrl-C, so that sent records are delivered; the second one interrupts."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def on_signal(_number: int, _frame: FrameType | None) -> None:
        if stop.is_set():
            raise KeyboardInterrupt
        stop.set()

    before = signal.signal(signal.SIGINT, on_signal)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)
