"""Test a pipeline file without Flink and Kafka, in milliseconds.

    from surecount.testing import Record, run

    def test_late_records_become_corrections():
        found = run("shop.toml", [Record({"ts": 1_000, "customer": "ada", "amount": 5}), ...])
        assert found.results == [...]

:func:`run` takes records, and returns results, corrections and rejects. It uses the jobs' own code for decoding,
checks, deduplication and windows, on one partition whose watermark follows each record. For restarts, several
partitions and idle partitions, use the pytest fixture ``surecount_stack``
(:class:`surecount.testing.stack.LocalStack`), which runs the jobs on a real cluster.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from surecount import pipelines
from surecount._util.garbage import rare_garbage_collection
from surecount.cluster.flink.code import check_decode
from surecount.feed.encoders.encoder import Writing, with_schema_file
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.spec import Spec
from surecount.operate.lifecycle.local_job import END
from surecount.testing.partition import OnePartition
from surecount.testing.records import Record as Record
from surecount.testing.written import writer


@dataclass(frozen=True)
class Watermark:
    """Advance the watermark to ``ms``, in milliseconds since 1970, between two records."""

    ms: int


@dataclass(frozen=True)
class Reject:
    """A rejected record; ``record`` is its index among the records sent."""

    record: int
    reason: str
    detail: str


@dataclass
class Outcome:
    """The output of a pipeline.

    ``results`` and ``corrections`` are JSON objects as in docs/contracts/records.md, in the order of writing.
    ``accepted`` and ``duplicates`` are indexes of records. ``filtered`` has, by aggregate, those that a ``where``
    has kept from it. A record that no aggregate wants is not among the accepted. ``spec`` describes the pipeline.
    """

    accepted: list[int] = field(default_factory=list)
    rejects: list[Reject] = field(default_factory=list)
    duplicates: list[int] = field(default_factory=list)
    results: list[dict[str, Any]] = field(default_factory=list)
    corrections: list[dict[str, Any]] = field(default_factory=list)
    filtered: dict[str, list[int]] = field(default_factory=dict)
    spec: Spec | None = field(default=None, compare=False, repr=False)

    def totals(self) -> list[dict[str, Any]]:
        """Return each window of each key with its corrections merged, as ``surecount query --json`` shows it."""
        from surecount.testing.totals import totals  # the view's modules take long to import

        if self.spec is None:
            raise ValueError("totals need the spec of the pipeline")
        return totals(self.spec, [*self.results, *self.corrections])

    def lines(self) -> list[str]:
        """Return the output as lines of JSON, as in the expected.jsonl of ``surecount test``."""
        found: list[Mapping[str, Any]] = [{"reject": {"record": r.record, "reason": r.reason}} for r in self.rejects]
        found += [{"duplicate": {"record": number}} for number in self.duplicates]
        filtered = sorted((number, name) for name, numbers in self.filtered.items() for number in numbers)
        found += [{"filtered": {"record": number, "aggregate": name}} for number, name in filtered]
        found += [{"result": result} for result in self.results]
        found += [{"correction": correction} for correction in self.corrections]
        return [json.dumps(one, ensure_ascii=False) for one in found]


def run(
    pipeline: Pipeline | pipelines.Pipeline | str | Path,
    records: Iterable[Record | Watermark],
    *,
    end: bool = True,
    schema: str | Path | None = None,
    message: str | None = None,
) -> Outcome:
    """Run records through a pipeline, in this order, and return its output.

    The watermark follows the records, as in a topic of one partition. With ``end``, all windows close after the last
    record. Raise SurecountError if the pipeline file or its decode function is wrong.

    For Avro, Protobuf and JSON Schema, values that are not bytes are written in that format: with the latest schema of
    the subject ``TOPIC-value``, or with the file ``schema``, which needs no registry. ``message`` names a Protobuf
    message.
    """
    if not isinstance(pipeline, Pipeline):
        pipeline, file = config.resolve(pipeline)
        check_decode(file, pipeline)
    pipeline = with_schema_file(pipeline, None if schema is None else Path(schema), message)
    written = writer(pipeline, Writing(message=None if schema else message))
    sent: list[Record] = []
    stated: dict[int, int] = {}
    for one in records:
        if isinstance(one, Watermark):
            stated[len(sent)] = max(one.ms, stated.get(len(sent), one.ms))
        else:
            sent.append(written(one))
    if end:
        stated[len(sent)] = END
    with rare_garbage_collection():
        found = OnePartition(pipeline, sent, stated)
    return Outcome(
        accepted=found.accepted,
        rejects=[Reject(reject.row, reject.reason, reject.detail) for reject in found.rejected],
        duplicates=found.duplicates,
        results=found.results,
        corrections=found.corrections,
        filtered=found.filtered,
        spec=found.spec,
    )
