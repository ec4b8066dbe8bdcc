"""Records by columns, which any reader may judge: the audit's, or the engine's."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from surecount.audit.records.judged import Judged
from surecount.audit.records.rules import Envelope
from surecount.model.registry.schemas import HEADER
from surecount.model.spec import Spec


class RecordReader(Protocol):
    """Reads records by the rules of a spec, as ``Truth`` does."""

    spec: Spec

    def judge_columns(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope] = ()
    ) -> Judged: ...


@dataclass(frozen=True)
class Batch:
    """Records by columns. ``envelopes`` is empty if no configuration reads them. No part is judged twice."""

    values: Sequence[bytes | None]
    timestamps: Sequence[int]
    envelopes: Sequence[Envelope] = ()
    _parts: dict[tuple[int, ...], Batch] = field(default_factory=dict, init=False, repr=False)
    _judged: dict[RecordReader, Judged] = field(default_factory=dict, init=False, repr=False)

    def only(self, rows: Sequence[int]) -> Batch:
        """Some of its records. ``rows`` ascend."""
        if len(rows) == len(self.values):
            return self
        if (part := self._parts.get(key := tuple(rows))) is None:
            envelopes = [self.envelopes[row] for row in rows] if self.envelopes else ()
            part = Batch([self.values[row] for row in rows], [self.timestamps[row] for row in rows], envelopes)
            self._parts[key] = part
        return part

    def judged(self, truth: RecordReader) -> Judged:
        """The verdicts of a reader."""
        if truth not in self._judged:
            self._judged[truth] = truth.judge_columns(self.values, self.timestamps, self.envelopes)
        return self._judged[truth]

    def schema_headers(self) -> list[str | bytes | None]:
        """The header with the id of each record's schema."""
        return [envelope.headers.get(HEADER) for envelope in self.envelopes] or [None] * len(self.values)
