"""Find the input that a recount need not read: its result is the same without it.

Those are files without an event in the recount's times. Of the records with one id, a recount counts one, whatever
their times. So such a file must also have no id of those events.

Only the command uses this. Its proof chooses its own input, in
:mod:`surecount.audit.proofs.adjustments.unrelated_input`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from itertools import groupby
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.dedup.arrivals import Arrivals
from surecount.audit.dedup.events import ids_of
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.records.truth import Truth
from surecount.audit.scratch.spill import Spill, rows_of
from surecount.audit.subtotals.choice import Piece, size
from surecount.audit.subtotals.count import messages_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_rows import ACCEPTED
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import meets
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Read = Callable[[Ranges], Iterable[Sequence[Run]]]

_ID = np.dtype([("id", "<u8")])
_SCALE = 80
"""That of the spill of ids. Each of its parts opens all files again."""
_WORTH = 2
"""To learn its id, it reads one record at most for so many that it may save."""


class Needless:
    """For a recount of the event times from ``begin`` to before ``end``, by the rules of ``pipeline``.

    ``limit`` is the size of results by which it rejects records. Its methods raise SurecountError if Kafka does not
    answer.
    """

    def __init__(
        self,
        store: Subtotals,
        pipeline: Pipeline,
        limit: int | None,
        times: tuple[int, int],
        read: Read,
    ) -> None:
        self._store = store
        self._pipeline = pipeline
        self._limit = limit
        self._begin, self._end = times
        self._read = read

    def within(self, ranges: Ranges) -> list[Ranges]:
        """The needless stretches of some ranges, in order. They have nothing of the replay topic."""
        # Behind an ingest job, subtotals have the clean topic. A user's function may have changed since their count.
        if self._pipeline.has_ingest or self._pipeline.source.functions:
            return []
        pieces = [Piece(own, file if file and self._tells(file) else None) for own, file in self._store.around(ranges)]
        files = {file.name: file for _, file in pieces if file and not meets(file.accepted, self._begin, self._end)}
        if files and self._pipeline.is_inline and self._pipeline.source.id_fields:
            needed = [piece for piece in pieces if piece.file is None or piece.file.name not in files]
            unknown = sum(size(own) for own, file in needed if file is None)
            if _WORTH * unknown > size(ranges) - sum(size(own) for own, _ in needed):
                return []
            self._drop_copies(files, needed)
        rows = groupby(pieces, lambda piece: piece.file is not None and piece.file.name in files)
        return [stretch for is_needless, row in rows if is_needless and (stretch := self._joined(row))]

    def _tells(self, file: File) -> bool:
        """Whether a file has the time and the id of each record that the recount accepts."""
        version = self._store.rules.versions[self._store.version_of(file)]
        own, spec = version.pipeline.spec(), self._pipeline.spec()
        limit = version.limit_of(self._pipeline.topics.results, self._pipeline.topics.corrections)
        if (own, limit) == (spec, self._limit) and not spec.may_wait:
            return True
        # Other rules may accept what was filtered or rejected, and a registry may have learned a schema.
        choices = {name: getattr(spec, name) for name in ("aggregates", "checks", "where", "horizon_ms")}
        return not file.uncounted and replace(own, **choices) == spec

    def _drop_copies(self, files: dict[str, File], needed: Iterable[Piece]) -> None:
        """Take those out of ``files`` that have the id of an event in the ``needed`` pieces, or that are lost."""
        with closing(Spill("id", scale=_SCALE)) as spill:
            for piece in needed:
                for ids in self._ids_in(piece):
                    spill.add("ids", rows_of(_ID, len(ids), id=ids))
            for sought in (IdSet(part["ids"]["id"]) for part in spill.parts() if part):
                for file in [*files.values()]:
                    if self._may_have(file, sought):
                        del files[file.name]

    def _ids_in(self, piece: Piece) -> Iterator[U64]:
        """The ids of the events in the recount's times."""
        stored = self._store.read(piece.file, with_ids=True) if piece.file else None
        if stored is not None and stored.ids is not None:
            rows = stored.ids.rows
            yield rows["id"][(rows["verdict"] == ACCEPTED) & (self._begin <= rows["time"]) & (rows["time"] < self._end)]
            return
        arrivals, truth = Arrivals(self._pipeline), Truth(self._pipeline)
        for runs in filter(None, map(arrivals.records, self._read(piece.ranges))):
            _, judged = arrivals.judge(truth, runs, messages_of(runs))
            ids = ids_of(self._pipeline.source.id_fields, judged, np.zeros(len(judged.times), np.uint64))["id"]
            yield ids[judged.accepted & (self._begin <= judged.times) & (judged.times < self._end)]

    def _may_have(self, file: File, ids: IdSet) -> bool:
        try:
            return bool(len(self._store.with_ids(file, ids)[1].rows))
        except SurecountError:
            return True

    def _joined(self, row: Iterable[Piece]) -> Ranges:
        """The offsets of pieces that follow each other."""
        found: dict[TopicPartition, tuple[int, int]] = {}
        for own, _ in row:
            for at, (begin, end) in own.items():
                if begin < end and at[0] != self._pipeline.topics.replay:
                    found[at] = found.get(at, (begin, end))[0], end
        return found
