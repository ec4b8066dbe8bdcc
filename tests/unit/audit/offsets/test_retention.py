"""The audit after Kafka has deleted old records: no false alarms, and other faults are still found."""

from __future__ import annotations

import random
import zlib
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import orjson
import pytest
from confluent_kafka import Message
from hypothesis import assume, example, given, settings
from hypothesis import strategies as st

from surecount.audit.books.report import Report
from surecount.audit.count.whole import WholeCount
from surecount.audit.outputs.offsets.deleted_records import judge_unread
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.cuts.consistent_cut import Cut, Unread
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS, Evidence
from surecount.history.versions import ConfigVersion, Moment
from surecount.model.config import Pipeline, parse
from tests.support.examples import examples, full_suite_only
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, Topics, dump, rfc3339

CONTENT: dict[str, Any] = {
    "name": "shop",
    "source": {"topics": ["in"], "event_time": {"field": "ts"}, "out_of_orderness": "0 s", "max_ahead": "1 min"},
    "aggregate": [
        {"name": "by_who", "key": ["who"], "sum": ["n"], "window": "1 min"},
        {"name": "long", "key": ["who"], "window": "3 min"},
    ],
    "topics": {"results": "results", "corrections": "corrections", "rejects": "rejects"},
}
PIPELINE: Pipeline = parse(CONTENT, "test")
SIZES = {"by_who": MINUTE, "long": 3 * MINUTE}
AHEAD_MS = 2 * MINUTE
"""The topic lets Kafka's timestamps be one minute ahead, and ``max_ahead`` is one more."""

LOGS = [("in", 0), ("in", 1), ("results", 0), ("results", 1), ("corrections", 0), ("rejects", 0), ("rejects", 1)]
Window = tuple[str, str, int]


@dataclass
class World:
    """The topics and history of a correct job. The timestamp of an output is the time of its append."""

    topics: Topics = field(default_factory=Topics)
    now_ms: int = T0
    # The windows of each input record, by partition and offset. A reject has none.
    windows: dict[TopicPartition, list[list[Window]]] = field(default_factory=lambda: {("in", 0): [], ("in", 1): []})
    written: dict[Window, int] = field(default_factory=dict)
    """When the last output of each window was appended."""
    moments: list[Moment] = field(default_factory=list)
    begin: Counter[TopicPartition] = field(default_factory=Counter)

    def write(self, topic: str, window: Window, count: int, n: int, late_by_ms: int | None = None) -> None:
        name, who, start = window
        identity = {"aggregate": name, "key": {"who": who}, "start": rfc3339(start)}
        value: dict[str, Any] = {**identity, "end": rfc3339(start + SIZES[name]), "count": count}
        value["sum"] = {"n": n} if name == "by_who" else {}
        if late_by_ms is not None:
            value["late_by_ms"] = late_by_ms
        partition = zlib.crc32(dump(identity)) % 2 if topic == "results" else 0
        self.topics.put(topic, dump(value), dump(identity), partition, timestamp=(2, self.now_ms))
        self.written[window] = self.now_ms

    def ends(self) -> dict[TopicPartition, int]:
        logs = self.topics.messages
        return {
            topic_partition: (logs[topic_partition][-1].offset() or 0) + 1 if logs[topic_partition] else 0
            for topic_partition in LOGS
        }

    def cut(self) -> Cut:
        ranges = {
            topic_partition: (min(self.begin[topic_partition], end), end)
            for topic_partition, end in self.ends().items()
        }
        sources = {topic_partition: ranges.pop(topic_partition) for topic_partition in LOGS[:2]}
        return Cut(sources, ranges, quiet=True, notes=(), at_ms=self.now_ms)

    def audit(self, seed: int = 0, *, ahead_ms: int | None = AHEAD_MS) -> Report:
        def open_reader(ranges: Any) -> MemoryReader:
            return MemoryReader(self.topics, ranges, seed)

        evidence = Evidence(lambda: ahead_ms, self.moments)
        return WholeCount(PIPELINE, (), evidence, timeout_s=1, open_reader=open_reader).report(
            self.cut(), bounded=False
        )

    def remains(self, topic_partition: TopicPartition, offset: int) -> bool:
        return offset >= self.begin[topic_partition]

    def counted(self, window: Window) -> tuple[int, int]:
        """How many of a window's records are left, and how many are deleted."""
        left = deleted = 0
        for topic_partition, records in self.windows.items():
            for offset, windows in enumerate(records):
                left += window in windows and self.remains(topic_partition, offset)
                deleted += window in windows and not self.remains(topic_partition, offset)
        return left, deleted

    def input_reach(self) -> int:
        """An event time that is later than those of all deleted records.

        A remaining record had been counted when the last remaining output of its window was appended, whatever its
        key. Deleted records were read before that, and no record was ahead by more than ``AHEAD_MS``.
        """
        outputs: dict[tuple[str, str], int] = {}
        for topic_partition in LOGS[2:5]:
            for message in self.topics.messages[topic_partition]:
                if self.remains(topic_partition, message.offset() or 0):
                    value = orjson.loads(message.value() or b"")
                    window = value["aggregate"], value["start"]
                    outputs[window] = max(message.timestamp()[1], outputs.get(window, 0))
        times = []
        for topic_partition, records in self.windows.items():
            if self.begin[topic_partition]:
                left = {
                    (name, rfc3339(start))
                    for windows in records[self.begin[topic_partition] :]
                    for name, _, start in windows
                }
                times.append(min((outputs[window] for window in left & outputs.keys()), default=1 << 62))
        return max(*times, self.outputs_since()) + AHEAD_MS + 2 * MAX_CLOCK_SKEW_MS if times else 0

    def outputs_since(self) -> int:
        """The time by which all deleted results and corrections had been appended; 0 if none is deleted."""
        times = [0]
        for topic_partition in LOGS[2:5]:
            log = [m for m in self.topics.messages[topic_partition] if self.remains(topic_partition, m.offset() or 0)]
            if self.begin[topic_partition]:
                times.append(log[0].timestamp()[1] if log else self.now_ms)
        return max(times)

    def outputs_reach(self) -> int:
        """A time that is later than the end of every window that lost an output."""
        since = self.outputs_since()
        return since + AHEAD_MS + 2 * MAX_CLOCK_SKEW_MS if since else 0


def ran(seed: int, records: int = 80) -> World:
    """Run a correct job on early, late and bad records in two partitions, with a snapshot now and then."""
    draw, world = random.Random(seed), World()
    for topic_partition in LOGS:
        world.topics.messages[topic_partition] = []
    open_windows: dict[Window, list[int]] = {}
    watermark = 0
    for _ in range(records):
        world.now_ms += draw.randint(0, 40_000)
        event = world.now_ms + draw.choice([0, 0, -20_000, -200_000, draw.randint(-900_000, AHEAD_MS)])
        partition, who, n = draw.randint(0, 1), draw.choice("ab"), draw.randint(0, 3)
        topic_partition = ("in", partition)
        # Kafka's timestamp: at most a minute ahead of the append, and no more than a minute behind the event.
        stamp = min(event, world.now_ms + MINUTE)
        if draw.random() < 0.1:
            offset = world.topics.put("in", b"{", partition=partition, timestamp=(1, stamp))
            world.windows[topic_partition].append([])
            stated = {"topic": "in", "partition": partition, "offset": offset, "reason": "not_json", "timestamp": stamp}
            headers = [(f"surecount.{name}", str(text).encode()) for name, text in stated.items()]
            rejects_partition = draw.randint(0, 1)
            world.topics.put("rejects", b"{", partition=rejects_partition, headers=headers, timestamp=(2, world.now_ms))
            continue
        value = dump({"ts": event, "who": who, "n": n})
        world.topics.put("in", value, partition=partition, timestamp=(1, stamp))
        windows = [(name, who, event - event % size) for name, size in SIZES.items()]
        world.windows[topic_partition].append(windows)
        for window in windows:
            if (end := window[2] + SIZES[window[0]]) <= watermark:
                world.write("corrections", window, 1, n, watermark - end)
            else:
                open_windows.setdefault(window, []).append(n)
        watermark = max(watermark, event - draw.choice([0, 30_000]))
        for window in sorted(open_windows, key=lambda w: w[2] + SIZES[w[0]]):
            if window[2] + SIZES[window[0]] <= watermark:
                parts = open_windows.pop(window)
                world.write("results", window, len(parts), sum(parts))
        if draw.random() < 0.05:
            read = {p: len(log) for p, log in world.topics.messages.items() if p[0] == "in"}
            world.moments.append(Moment(world.now_ms, read))
    return world


def trim(world: World, draw: random.Random, most: float) -> None:
    """Delete the first records of some partitions, in each up to another offset."""
    for topic_partition, end in world.ends().items():
        if draw.random() < 0.6:
            world.begin[topic_partition] = draw.randint(0, int(end * most))


@full_suite_only
@settings(max_examples=examples(150))
@given(st.integers(0, 10**9), st.booleans())
def test_deleted_records_cause_no_false_alarms(seed: int, with_ledger: bool) -> None:
    draw = random.Random(seed)
    world = ran(seed)
    if not with_ledger:
        world.moments = []
    assert world.audit(seed).balanced
    trim(world, draw, draw.choice([0.3, 0.7, 1.0]))
    for ahead_ms in (AHEAD_MS, None):
        report = world.audit(seed, ahead_ms=ahead_ms)
        assert report.balanced, report.summary()
    for books in report.books:
        assert books.records_in == sum(end - begin for begin, end in world.cut().sources.values())


@full_suite_only
@settings(max_examples=examples(150))
@example(1972, "one more")
@given(st.integers(0, 10**9), st.sampled_from(["lost", "one more", "one less", "sum", "doubled"]))
def test_faults_in_windows_that_can_be_counted_are_found(seed: int, fault: str) -> None:
    draw = random.Random(seed)
    world = ran(seed)
    trim(world, draw, 0.3)
    chosen = [
        (topic_partition, message)
        for topic_partition in LOGS[2:4]
        for message in world.topics.messages[topic_partition][:-1]
        if world.remains(topic_partition, message.offset() or 0)
        and is_detectable(world, orjson.loads(message.value() or b""), fault)
    ]
    assume(chosen)
    topic_partition, message = draw.choice(chosen)
    index = world.topics.messages[topic_partition].index(message)
    value = orjson.loads(message.value() or b"")
    if fault == "lost":
        world.topics.remove(topic_partition, index)
    elif fault == "doubled":
        world.topics.put("results", message.value(), message.key(), topic_partition[1], timestamp=(2, world.now_ms))
    else:
        value["count"] += {"one more": 1, "one less": -1, "sum": 0}[fault]
        value["sum"] = {name: total + 1 for name, total in value["sum"].items()} if fault == "sum" else value["sum"]
        world.topics.messages[topic_partition][index] = changed(message, dump(value))
    report = world.audit(seed)
    assert not report.balanced
    named = {(d.aggregate, (d.key or {}).get("who"), d.start) for d in report.differences}
    assert (value["aggregate"], value["key"]["who"], value["start"]) in named


def changed(message: Message, value: bytes) -> Message:
    """The same record with another value."""
    origin = {"topic": message.topic(), "partition": message.partition(), "offset": message.offset()}
    return Message(**origin, key=message.key(), value=value, timestamp=message.timestamp())


def is_detectable(world: World, value: dict[str, Any], fault: str) -> bool:
    """Whether a fault in a result can be distinguished from deleted records."""
    if fault == "doubled":
        return True
    name, who = value["aggregate"], value["key"]["who"]
    start = next(w[2] for w in world.written if (w[0], w[1], rfc3339(w[2])) == (name, who, value["start"]))
    end = start + SIZES[name]
    left, deleted = world.counted((name, who, start))
    later = any(w[0] == name and w[2] > start for w in world.written if w != (name, who, start))
    exact_outputs = end > world.outputs_reach()
    if fault == "lost":
        # Detectable even if input is deleted: the outputs count fewer records than remain in the input.
        return later and left > 0 and exact_outputs and value["count"] > deleted
    if fault == "sum":
        return deleted == 0 and name == "by_who" and exact_outputs
    if fault == "one less" and value["count"] == 1:
        return False
    exact_input = start > world.input_reach()
    return (exact_input or fault == "one less") and deleted == 0 and exact_outputs


def test_the_books_count_deleted_records_from_their_results() -> None:
    """45 of 100 records are deleted after they were counted."""
    world, first = World(), T0 + MINUTE
    assert first % SIZES["long"] == 0
    for topic_partition in LOGS:
        world.topics.messages[topic_partition] = []
    for i in range(100):
        world.now_ms = first + i * 6_000
        world.topics.put("in", dump({"ts": world.now_ms, "who": "a", "n": 1}), timestamp=(1, world.now_ms))
        if i % 10 == 9:
            world.now_ms += 6_000
            world.write("results", ("by_who", "a", first + i // 10 * MINUTE), 10, 10)
        if i % 30 == 29:
            world.write("results", ("long", "a", first + i // 30 * 3 * MINUTE), 30, 30)
    world.begin["in", 0] = 45
    report = world.audit()
    assert report.balanced, report.summary()
    by_who, long = report.books
    assert (by_who.records_in, by_who.results, by_who.before_cut, by_who.open) == (55, 100, 45, 0)
    assert by_who.equation().startswith("55 records in + 45 before the cut = 100 in results")
    assert str(by_who.before_cut_windows) == f"5 windows, the last one from {rfc3339(first + 4 * MINUTE)}"
    assert by_who.sums["before_cut"] == {"n": 45}
    assert by_who.to_dict()["before_cut_windows"] == {"windows": 5, "latest": rfc3339(first + 4 * MINUTE)}
    assert (long.before_cut, long.open) == (45, 10)
    assert report.notes == ()
    # Delete three more records, which the job had skipped.
    for _ in range(3):
        world.topics.put("in", b"{", partition=1)
    world.begin["in", 1] = 3
    assert world.audit().notes[0].startswith("3 of the 48 deleted offsets are in no output")
    world.begin["in", 1] = 0
    world.topics.messages["in", 1] = []
    # No more records can be missing than were deleted.
    topic_partition = next(p for p in LOGS[2:4] if b"by_who" in (world.topics.messages[p][0].value() or b""))
    value = orjson.loads(world.topics.messages[topic_partition][0].value() or b"")
    value["count"] += 1
    world.topics.messages[topic_partition][0] = changed(world.topics.messages[topic_partition][0], dump(value))
    report = world.audit()
    assert [d.kind for d in report.differences] == ["doubled"]
    assert "46 records more than the remaining input, but only 45 are deleted" in report.summary()


def test_deleted_results_are_not_reported_as_missing() -> None:
    world = ran(7)
    world.begin["results", 0] = world.begin["results", 1] = 3
    report = world.audit()
    assert report.balanced and any(books.outputs_deleted for books in report.books)
    assert all("in deleted outputs" in b.equation() for b in report.books if b.outputs_deleted)


def test_all_records_of_an_old_configuration_may_be_deleted() -> None:
    """Results of an aggregate that was removed by an upgrade outlive its input records."""
    world = ran(3)
    world.begin["in", 0], world.begin["in", 1] = (world.ends()["in", p] for p in (0, 1))
    only = parse({**CONTENT, "aggregate": [{"name": "new", "key": ["who"], "window": "1 min"}]}, "test")
    versions = [
        ConfigVersion(PIPELINE),
        ConfigVersion(only, {("in", 0): world.begin["in", 0], ("in", 1): world.begin["in", 1]}),
    ]
    count = WholeCount(
        only, versions, Evidence(lambda: AHEAD_MS), timeout_s=1, open_reader=lambda r: MemoryReader(world.topics, r, 0)
    )
    report = count.report(world.cut(), bounded=False)
    assert report.balanced, report.summary()
    assert [books.before_cut > 0 for books in report.books] == [True, True, False]


IN = ("in", 0)


@pytest.mark.parametrize(
    ("unread", "sources", "records", "lost"),
    [
        # Deleted offsets may have held records, unless there are so few that they can be transaction markers.
        (Unread(55, 80, 20), {IN: (80, 80), ("in", 1): (0, 9)}, {"in": 9}, True),
        (Unread(55, 56, 20), {IN: (80, 80), ("in", 1): (0, 9)}, {"in": 9}, True),
        (Unread(55, 56, 0), {IN: (56, 56), ("in", 1): (0, 9)}, {"in": 9}, True),
        (Unread(55, 56, 0), {IN: (56, 56), ("in", 1): (0, 9)}, {"in": 8}, False),
        (Unread(55, 80, 0), {IN: (80, 80), ("in", 1): (0, 9)}, {"in": 8}, True),
        (Unread(55, 56, 0), {IN: (56, 56)}, {}, False),
        (Unread(55, 57, 0), {IN: (57, 57)}, {}, True),
        (Unread(55, 57, 9), {IN: (57, 57), ("in", 1): (0, 9)}, {"in": 8}, True),
    ],
)
def test_offsets_deleted_unread_are_a_difference_unless_they_may_be_transaction_markers(
    unread: Unread, sources: Any, records: Any, lost: bool
) -> None:
    differences, notes = judge_unread({IN: unread}, sources, records, own=())
    assert (len(differences), len(notes)) == ((1, 0) if lost else (0, 1))
    reported = differences[0].detail + differences[0].where if lost else notes[0]
    last = f" to {unread.end - 1}" if unread.end - unread.begin > 1 else ""
    assert f"{unread.begin}{last}" in reported and "in-0@55" in reported


def test_topics_that_our_jobs_write_may_end_with_transaction_markers() -> None:
    assert judge_unread({IN: Unread(5, 7, 0)}, {IN: (7, 7)}, {}, own=["in"])[0] == []
