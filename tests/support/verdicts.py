"""The audit's verdicts record by record, which tests compare. The audit itself keeps them in columns."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import repeat

from surecount.audit.records import truth
from surecount.audit.records.judged import Judged, Verdict
from surecount.audit.records.rules import FILTERED, NO_ENVELOPE, Envelope, Row


def verdicts_of(judged: Judged) -> list[Verdict]:
    """The verdict on each record."""
    values = zip(*judged.columns.values(), strict=True) if judged.columns else repeat(())
    rows = map(Row, judged.times.tolist(), values, zip(*judged.wanted.tolist(), strict=True))
    verdicts: list[Verdict] = [row if True in row.wanted else FILTERED for row in rows]
    for number, reason in judged.rejected.items():
        verdicts[number] = reason
    return verdicts


class Truth(truth.Truth):
    """The audit's reader of records, which also returns single verdicts."""

    def judge(self, value: bytes | None, timestamp_ms: int, envelope: Envelope = NO_ENVELOPE) -> Verdict:
        """Judge one record."""
        return self.judge_all([value], [timestamp_ms], [envelope])[0]

    def judge_all(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope] = ()
    ) -> list[Verdict]:
        """Judge records. Returns one verdict for each."""
        return verdicts_of(self.judge_columns(values, timestamps_ms, envelopes))
