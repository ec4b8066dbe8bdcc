"""Encode adjustments (docs/contracts/adjustments.md), and keep them on disk until their transaction."""

from __future__ import annotations

import json
import tempfile
from collections import Counter
from collections.abc import Collection, Iterator
from functools import lru_cache
from typing import Any, Self

from surecount.cluster.kafka.transactional_producer import Record
from surecount.engine.fields import times
from surecount.history.journal.entries import Cut, Digest, EventId
from surecount.history.outputs.measures import Name, by_kind
from surecount.history.outputs.parsing import to_json
from surecount.history.outputs.totals import Total
from surecount.model.config import Pipeline
from surecount.model.headers import ENTRY_HEADER, GENERATION_HEADER, TIME_HEADER, VOID_HEADER
from surecount.operate.amend.totals import Cell

_time = lru_cache(maxsize=4096)(times.to_rfc3339)


class Adjustments:
    """The adjustments of one entry of the journal, as a context manager. Iterate to get its records."""

    def __init__(self, pipeline: Pipeline, entry_id: str, reason: str, cut: Cut) -> None:
        self._topic = pipeline.topics.corrections
        self._head = {"id": entry_id, "reason": reason}
        self._as_of = {kind: cut.outputs.get(getattr(pipeline.topics, kind), []) for kind in ("results", "corrections")}
        self._file = tempfile.TemporaryFile("a+b")  # noqa: SIM115
        self._counts: Counter[str] = Counter()
        self._open_starts: set[int] = set()
        self._markers = tempfile.TemporaryFile("a+b")  # noqa: SIM115
        self._replay = pipeline.topics.replay
        self._generation = pipeline.generation

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()
        self._markers.close()

    @property
    def digest(self) -> Digest:
        """The digest of all that were added."""
        return Digest().plus(head + rest for head, rest in self._parts())

    @property
    def counts(self) -> dict[str, int]:
        """The sum of their counts, by aggregate."""
        return dict(sorted(self._counts.items()))

    @property
    def open_starts(self) -> tuple[int, ...]:
        """The starts of the open windows among them."""
        return tuple(sorted(self._open_starts))

    def add(
        self,
        cell: Cell,
        change: Total,
        *,
        total: Total | None = None,
        is_open: bool = False,
        unsettled: Collection[Name] = (),
    ) -> None:
        """Add an adjustment with the count, sums and averages of ``change``. ``total`` is the whole as of the cut."""
        adjustment: dict[str, Any] = {**self._head, **({"open": True} if is_open else {})}
        if total is not None:
            adjustment |= {"total": total.members(), "as_of": self._as_of}
        elif unsettled:
            adjustment["unsettled"] = by_kind(unsettled)
        members = {"end": _time(cell.end), **change.differences(), "late_by_ms": 0, "adjustment": adjustment}
        head = b'{"aggregate":"%b","key":%b,"start":"%b"' % (
            cell.aggregate.encode(), cell.key, _time(cell.start).encode(),
        )  # fmt: skip
        rest = b"," + to_json(members)[1:]
        self._file.write(b"%b\t%b\n" % (head, rest))  # JSON escapes both
        self._counts[cell.aggregate] += change.count
        if is_open:
            self._open_starts.add(cell.start)

    def mark(self, event_id: EventId, time_ms: int | None = None) -> None:
        """Tell ingest to drop the copies of an event: forever, or as if it had passed the event with this time."""
        texts = json.dumps(event_id, ensure_ascii=False, separators=(",", ":"))
        self._markers.write(f"{texts}\t{'' if time_ms is None else time_ms}\n".encode())

    def __iter__(self) -> Iterator[Record]:
        yield from (Record(self._topic, head + rest, head + b"}") for head, rest in self._parts())
        self._markers.seek(0)
        for line in self._markers:
            texts, _, time = line[:-1].partition(b"\t")
            headers = [(VOID_HEADER, texts), (ENTRY_HEADER, self._head["id"].encode())]
            if self._generation > 1:
                headers.append((GENERATION_HEADER, b"%d" % self._generation))
            yield Record(self._replay, None, partition=0, headers=[*headers, *[(TIME_HEADER, time)] * bool(time)])

    def _parts(self) -> Iterator[tuple[bytes, bytes]]:
        self._file.seek(0)
        for line in self._file:
            head, _, rest = line[:-1].partition(b"\t")
            yield head, rest
