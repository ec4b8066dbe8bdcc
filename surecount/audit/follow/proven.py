"""What a continuous audit has proven, in files that outlive Kafka's records. ``surecount close`` reads them."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from itertools import islice
from pathlib import Path

from confluent_kafka import Message

from surecount._util.garbage import rare_garbage_collection
from surecount.audit.books.differences import Difference
from surecount.audit.follow import digest_files
from surecount.audit.follow.digest_files import DigestFiles, shelves_in
from surecount.audit.follow.window_digests import Digest, Window, add_outputs, mismatches
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.adjustments.spelling import entry_of
from surecount.audit.records.times import format_rfc3339
from surecount.audit.subtotals.times import Times, as_times, meets
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.history.journal.entries import Close, Positions, offsets, positions
from surecount.model.spec import NEVER

ALIVE_MS = 120_000
"""An audit that runs writes its head more often than this."""
_AT_ONCE = 20_000


@dataclass
class ProofsHead:
    """How far an audit has come. Times are in ms since 1970.

    - ``outputs``: the digests have the results and corrections before these offsets, but may lack some of the windows
      that start by ``lacking``. Only the first of the ``shards`` has digests.
    - ``judged``: the outputs before these offsets are compared with the input, up to ``inputs`` of all jobs.
    - ``doubted``: by aggregate, or "" for all, the starts of the windows that are not proven.
    - ``waiting``: by aggregate, the starts of the windows without a verdict.
    - ``entries``: the ids of the proven entries of the journal.
    """

    outputs: Positions = field(default_factory=dict)
    lacking: int = NEVER
    shards: int = 1
    topic_ids: dict[str, str] = field(default_factory=dict)
    judged: Positions = field(default_factory=dict)
    inputs: Positions = field(default_factory=dict)
    doubted: dict[str, Times] = field(default_factory=dict)
    waiting: dict[str, list[int]] = field(default_factory=dict)
    entries: list[str] = field(default_factory=list)
    at_ms: int = 0

    def __post_init__(self) -> None:
        self.doubted = {name: as_times(starts) for name, starts in self.doubted.items()}


class Proofs:
    """Writes the digests and their head into a folder. Its methods raise SurecountError."""

    def __init__(self, folder: Path) -> None:
        self._files = DigestFiles(folder)
        self.head = ProofsHead(**self._files.head)

    def read(self, log: Log, kept: Ranges, latest_ms: Callable[[], int]) -> None:
        """Add the new outputs among the ``kept`` ones. Deleted ones are of windows that start by ``latest_ms``."""
        read, digests = offsets(self.head.outputs), dict[Window, Digest]()
        is_whole = all(read.get(at, 0) >= begin for at, (begin, _) in kept.items())
        head = self.head if is_whole else replace(self.head, lacking=latest_ms())
        read |= {at: max(begin, read.get(at, 0)) for at, (begin, _) in kept.items()}
        for runs in log.read({at: (read[at], end) for at, (_, end) in kept.items()}):
            with rare_garbage_collection():
                add_outputs(digests, _values(runs))
            read |= {at: offset_of(messages[-1]) + 1 for at, messages in runs}
            if len(digests) > _AT_ONCE:
                self.save(replace(head, outputs=positions(read.items())), digests)
                digests = {}
        read |= {at: max(read[at], end) for at, (_, end) in kept.items()}
        self.save(replace(head, outputs=positions(read.items())), digests)

    def save(self, head: ProofsHead, digests: Mapping[Window, Digest] = {}) -> None:
        """Replace the head, and add digests."""
        if head == self.head and not digests:
            return
        self._files.commit(asdict(head), digests)
        self.head = head


def is_followed(folder: Path, pipeline: str) -> bool:
    """Whether a folder has the files of a pipeline's continuous audit."""
    return bool(shelves_in(folder, pipeline))


@dataclass(frozen=True)
class Proven:
    """What the continuous audit says about a statement.

    - ``judged``: the aggregates whose outputs it has compared with their input, in all windows of the period
    - ``rows``: those whose rows have the digests of their outputs, in all measures
    - ``entries``: the proven entries of the journal
    - ``is_behind``: whether it may soon prove more. ``at_ms`` is its last step.
    """

    judged: frozenset[str] = frozenset()
    rows: frozenset[str] = frozenset()
    entries: frozenset[str] = frozenset()
    differences: Sequence[Difference] = ()
    is_behind: bool = False
    at_ms: int = 0


def digests_of(lines: Iterable[bytes]) -> dict[Window, Digest]:
    """The digests of the rows of a statement."""
    digests: dict[Window, Digest] = {}
    values = (line.rstrip(b"\n") for line in lines)
    while some := [*islice(values, _AT_ONCE)]:
        add_outputs(digests, some)
    return digests


def check(
    folder: Path, pipeline: str, log: Log, close: Close, rows: Mapping[Window, Digest], *, has_exact_floats: bool
) -> Proven:
    """Hold the ``rows`` of a period against the files of all shards. Raises SurecountError."""
    heads, digests = _read(folder, pipeline, close)
    ids, frozen = close.cut.topic_ids, offsets(close.positions)
    if not heads or any(head.topic_ids.get(topic, ids[topic]) != ids[topic] for head in heads for topic in ids):
        return Proven()
    kept = log.ranges([*{*close.positions, *close.cut.inputs, *close.cut.raw}])

    def read_between(begins: Positions, ends: Positions, into: dict[Window, Digest], sign: int = 1) -> bool:
        """Add the outputs between two positions, unless Kafka has deleted some."""
        return scan_between(begins, ends, lambda values: add_outputs(into, values, sign))

    def scan_between(begins: Positions, ends: Positions, take: Callable[[list[bytes | None]], object]) -> bool:
        first, last = offsets(begins), offsets(ends)
        ranges = {at: (first.get(at, 0), last.get(at, 0)) for at in frozen if first.get(at, 0) < last.get(at, 0)}
        if any(begin < kept[at][0] for at, (begin, _) in ranges.items()):
            return False
        for runs in log.read(ranges):
            take(_values(runs))
        return True

    def has(start: int) -> bool:
        return close.begin <= start < close.end

    # An adjustment is proven with its entry, which the caller may have done. So it leaves its window judged.
    unjudged, unread_adjustments = dict[Window, Digest](), dict[Window, Digest]()

    def take_unjudged(values: list[bytes | None]) -> None:
        add_outputs(unjudged, [value for value in values if entry_of(value or b"") is None])
        add_outputs(unread_adjustments, [value for value in values if entry_of(value or b"") is not None])

    judged, behind = {*close.aggregates}, set[str]()
    for head in heads:
        inputs = offsets(head.inputs)
        has_lost = any(inputs.get(at, 0) < low for at, (low, _) in kept.items() if at not in frozen)
        if has_lost or not scan_between(head.judged, close.positions, take_unjudged):
            judged.clear()
        doubted = {name for name, starts in head.doubted.items() if meets(starts, close.begin, close.end)}
        judged -= judged if "" in doubted else doubted
        behind |= {name for name, start, _ in unjudged if has(start)}
        behind |= {name for name, starts in head.waiting.items() if any(map(has, starts))}

    own = heads[0]
    is_behind = bool(judged & (behind | {name for name, start, _ in unread_adjustments if has(start)}))
    proven = Proven(frozenset(judged - behind), entries=frozenset(own.entries), is_behind=is_behind, at_ms=own.at_ms)
    if not (
        read_between(own.outputs, close.positions, digests) and read_between(close.positions, own.outputs, digests, -1)
    ):
        return proven
    unproven, differences = close.aggregates.keys() - judged if own.lacking >= close.begin else set(), []
    for window in sorted({*digests, *rows}):
        name, start, key = window
        shape = close.aggregates.get(name)
        if shape and has(start) and json.loads(key) == [one["name"] for one in shape["key"]]:
            found = dict(mismatches(digests.get(window, {}), rows.get(window, {}), _rounded(shape, has_exact_floats)))
            unproven |= {name} if found else set()
            if certain := [measure for measure, is_fault in found.items() if is_fault and start > own.lacking]:
                detail = f"the {' and the '.join(certain)} of its rows: not what `audit --follow` has read"
                differences.append(Difference("period_differs", detail, aggregate=name, start=format_rfc3339(start)))
    return replace(proven, rows=frozenset(close.aggregates.keys() - unproven), differences=differences)


def _values(runs: Iterable[Run]) -> list[bytes | None]:
    return [value for run in runs for value in map(Message.value, run.messages)]


def _rounded(shape: Mapping[str, list[dict[str, str]]], has_exact_floats: bool) -> Collection[str]:
    return () if has_exact_floats else {one["name"] for one in shape["measures"] if one["type"] == "float"}


def _read(folder: Path, pipeline: str, close: Close) -> tuple[list[ProofsHead], dict[Window, Digest]]:
    """The heads of one audit or of all its shards, and the digests of the first. No heads if a shard is missing."""
    found: dict[int, list[ProofsHead]] = {}
    digests: dict[int, dict[Window, Digest]] = {}
    for shelf in shelves_in(folder, pipeline):
        stored, of_period = digest_files.read(shelf, close.begin, close.end)
        head = ProofsHead(**stored)
        digests.setdefault(head.shards, of_period)
        found.setdefault(head.shards, []).append(head)
    whole = [shards for shards, heads in found.items() if len(heads) == shards]
    newest = max(whole, key=lambda shards: found[shards][0].at_ms, default=0)
    return found.get(newest, []), digests.get(newest, {})
