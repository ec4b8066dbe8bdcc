"""Encode adjustments (docs/journal.md), and keep them on disk until their transaction."""

from __future__ import annotations

import tempfile
from collections import Counter
from collections.abc import Collection, Iterator
from functools import lru_cache
from typing import Any, Self

from surecount import _released
from surecount.amend.totals import Cell
from surecount.config import Pipeline
from surecount.engine import times
from surecount.journal.entries import Cut, Digest
from surecount.kafka.transactional_producer import Record
from surecount.outputs.measures import Name, by_kind
from surecount.outputs.parsing import to_json
from surecount.outputs.totals import Total

_time = lru_cache(maxsize=4096)(times.to_rfc3339)
__getattr__ = _released.names(merging="difference differences")


class Adjustments:
    """The adjustments of one entry of the journal, as a context manager. Iterate to get their records."""

    def __init__(self, pipeline: Pipeline, entry_id: str, reason: str, cut: Cut) -> None:
        self._topic = pipeline.topics.corrections
        self._head = {"id": entry_id, "reason": reason}
        self._as_of = {kind: cut.outputs.get(getattr(pipeline.topics, kind), []) for kind in ("results", "corrections")}
        self._file = tempfile.TemporaryFile("a+b")  # noqa: SIM115
        self._counts: Counter[str] = Counter()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()

    @property
    def digest(self) -> Digest:
        """The digest of all that were added."""
        return Digest().plus(head + rest for head, rest in self._parts())

    @property
    def counts(self) -> dict[str, int]:
        """The sum of their counts, by aggregate."""
        return dict(sorted(self._counts.items()))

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

    def __iter__(self) -> Iterator[Record]:
        return (Record(self._topic, head + rest, head + b"}") for head, rest in self._parts())

    def _parts(self) -> Iterator[tuple[bytes, bytes]]:
        self._file.seek(0)
        for line in self._file:
            head, _, rest = line[:-1].partition(b"\t")
            yield head, rest
