"""The real functions of a meter with inline ids, on many subtasks in one process, without JVM, Beam and RocksDB."""

from __future__ import annotations

import struct
from collections import Counter
from types import SimpleNamespace

from surecount.engine.decoding.event_times import OfRecords
from surecount.engine.dedup import id_outcomes, id_pieces
from surecount.engine.state import placement
from surecount.udfs import rows
from surecount.udfs.inline import DROPPED, DecodeById, DeduplicateAndCombine
from surecount.udfs.windows import Windows
from tests.simulation.flink import blocks
from tests.simulation.flink.functions import KeyedProcess, KeyedState, Process
from tests.simulation.flink.gathering import SENDER, PieceGatherer, Placement
from tests.simulation.flink.operators import Attempt
from tests.support.meter_events import START_MS, batch_of


def _opened(operator, state=None):
    operator.sent = []
    operator.emit, operator.emit_watermark = operator.sent.append, lambda _: None
    operator.open(Attempt(SimpleNamespace(now_ms=START_MS)), state)
    return operator


def _taken(operator):
    sent = [*operator.sent]
    operator.sent.clear()
    return sent


class Subtasks:
    """A job at some parallelism. With ``earlier``, it continues from the state of that one.

    By step, ``elements`` has how many its functions got. ``received`` has the bytes for each subtask that
    deduplicates. ``records`` are the results and corrections, and ``dropped`` counts the copies.
    """

    def __init__(self, pipeline, parallelism, earlier=None):
        self._spec, self._parallelism, self._groups = pipeline.spec(), parallelism, pipeline.state.max_parallelism
        self._keys = placement.keys(pipeline.state.placement, self._spec.buckets, self._groups)
        self._owners = {key: placement.subtask_of(key, parallelism, self._groups) for key in self._keys}
        self._offsets = Counter()
        self.elements, self.received = Counter(), Counter()
        self.records, self.dropped = [], 0
        self._decode = _opened(Process(DecodeById("job", self._spec, pipeline.source_topics, OfRecords())))
        running = {aggregate.name: aggregate.running for aggregate in pipeline.aggregate if aggregate.running}
        functions = {
            "deduplicate": lambda: DeduplicateAndCombine("job", self._spec, pipeline.source.remember, {}),
            "windows": lambda: Windows(self._spec, 60_000, running=running),
        }
        self._keyed, self._gatherers = {}, {}
        for step, function in functions.items():
            states = [earlier and self._part_of(earlier._keyed[step], subtask) for subtask in range(parallelism)]
            self._keyed[step] = [_opened(KeyedProcess(function()), state) for state in states]
            self._gatherers[step] = [_opened(PieceGatherer(Placement(self._keys, True), 0)) for _ in states]
        for gatherer in self._gatherers["deduplicate"]:
            gatherer.ofIds()

    def _part_of(self, operators, subtask):
        entries = (entry for operator in operators for entry in operator.entries.items())
        return KeyedState({name: value for name, value in entries if self._owners[name[1]] == subtask}, [])

    @property
    def segments(self):
        """The number of segments in the state of the windows."""
        return sum(name == "segments" for operator in self._keyed["windows"] for name, _, _ in operator.entries)

    def tick(self, of_senders, watermark):
        """Take a batch of events from each sender, or None, and then the watermark. No processing-time timer fires."""
        pieces = []
        for sender, events in enumerate(of_senders):
            if events is not None:
                pieces += self._decoded(sender, events)
            told = SENDER.pack(self._parallelism, sender, watermark)
            pieces += [(bucket, told) for bucket in range(self._spec.buckets)]
        for bucket, piece in pieces:
            self.received[self._owners[self._keys[bucket]]] += len(piece)
        deduplicated = self._flushed("deduplicate", pieces, watermark)
        self.dropped += sum(_copies(data) for bucket, data in deduplicated if bucket == DROPPED)
        partials = [row for row in deduplicated if row[0] >= 0]
        for kind, block in self._flushed("windows", partials, watermark):
            if kind != rows.LIMIT:
                self.records += blocks.results(kind, bytes(block))

    def _decoded(self, sender, events):
        batch = batch_of(self._spec, events, sender, self._offsets[sender])
        self._offsets[sender] += len(events["ms"])
        self.elements["decode"] += 1
        self._decode.on_element(batch)
        sent = _taken(self._decode)
        assert all(bucket != rows.REJECTS for bucket, _ in sent)
        return [(bucket, _without_spare(piece)) for bucket, piece in sent if bucket >= 0]

    def _flushed(self, step, pieces, watermark):
        for bucket, piece in pieces:
            self._gatherers[step][self._owners[self._keys[bucket]]].on_element((bucket, piece))
        sent = []
        for gatherer, operator in zip(self._gatherers[step], self._keyed[step], strict=True):
            gatherer.tick()
            elements = _taken(gatherer)
            self.elements[step] += len(elements)
            for element in elements:
                operator.on_element(element)
            operator.on_watermark(gatherer, watermark)
            operator.end_bundle()
            sent += _taken(operator)
        return sent


def _without_spare(piece):
    """``IdPieces.java``, if no record can be too old. It would also set the digests."""
    parts, at = [], 0
    while at < len(piece):
        count, counted, spare, _ = id_pieces.FRAME.unpack_from(piece, at)
        at += id_pieces.FRAME.size
        parts += [id_pieces.FRAME.pack(count, counted, 0, 0), piece[at : at + counted]]
        at += counted + spare
    return b"".join(parts)


def _copies(entries):
    copies, at = 0, struct.calcsize("<q")
    while at < len(entries):
        length, _, outcome, count = id_outcomes.ENTRY.unpack_from(entries, at)
        at += id_outcomes.ENTRY.size + length + 8 * count
        copies += count * (outcome != id_outcomes.KEPT)
    return copies
