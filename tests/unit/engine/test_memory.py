"""A Python worker at its memory limit: which records are rejected, and when the job fails."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from surecount.engine.decoding.memory import Limit, is_full
from tests.support.examples import full_suite_only

_PROGRAM = """
import json
import sys
from types import SimpleNamespace

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.event_times import OfRecords
from surecount.model.spec import Aggregate, EventTime, Field, SourceTopic, Spec
from tests.support.record_batches import Sent, process, batch
from surecount.udfs.decode import DecodeAndCombine
from surecount._workers.preparation import MEMORY

NOW = 1_769_904_000_000
SPEC = Spec((Aggregate("a", (Field("k", "int"),), (), 10),), EventTime(), 1000, 1 << 20, 1, "__main__:decode")
kept = []


def decode(value):
    what, megabytes = value.decode().split()
    taken = np.ones(int(megabytes) << 20, np.uint8)
    if what == "keep":
        kept.append(taken)
    return {"k": 1}


class Greedy(DecodeAndCombine):
    # Needs 8 MiB for each record of a batch, at once.
    def _to_pieces(self, columns, arrived):
        np.ones(len(columns.rows) << 23, np.uint8)
        return super()._to_pieces(columns, arrived)


def opened(kind):
    function = kind("shop.job", SPEC, (SourceTopic("main", "in"),), OfRecords())
    parameters = {MEMORY: str(512 << 20)}
    function.open(SimpleNamespace(get_metrics_group=lambda: None, get_job_parameter=parameters.get))
    return function


def decoded(kind, *values):
    found = process(opened(kind), batch([[Sent(value.encode(), kafka_ms=NOW) for value in values]]))
    return [[one.added_headers["reason"], one.added_headers["detail"]] for one in found.rejected]


outcomes = {}
outcomes["one is too large"] = decoded(DecodeAndCombine, "drop 1", "drop 900", "drop 1")
try:
    pa.allocate_buffer(1 << 30)
except MemoryError as error:
    outcomes["arrow"] = type(error).__name__
outcomes["too many at once"] = decoded(Greedy, *["drop 0"] * 100)
try:
    outcomes["full"] = decoded(DecodeAndCombine, *["keep 20"] * 100)
except MemoryError as error:
    outcomes["full"] = f"{type(error).__name__}: {error}"
kept.clear()
outcomes["with memory again"] = decoded(DecodeAndCombine, *["drop 20"] * 10)
print(json.dumps(outcomes))
"""


@full_suite_only
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this limit")
def test_a_worker_at_its_memory_limit() -> None:
    done = subprocess.run([sys.executable, "-c", _PROGRAM], capture_output=True, text=True, check=False, timeout=600)
    assert done.returncode == 0, done.stderr
    outcomes = json.loads(done.stdout)
    # Only the record that needs more memory than the limit is rejected.
    [[reason, detail]] = outcomes["one is too large"]
    assert reason == "decode_failed" and "MemoryError" in detail
    assert outcomes["arrow"] == "ArrowMemoryError"
    # A batch that does not fit is decoded in parts.
    assert outcomes["too many at once"] == []
    # If memory is full before a record is decoded, the job fails instead of rejecting good records.
    assert outcomes["full"] == (
        "WorkerMemoryError: the Python worker reached its memory limit of 512 MiB: raise performance.worker_memory, or "
        "lower performance.batch_records"
    )
    assert outcomes["with memory again"] == []


def test_other_errors_do_not_mean_that_a_worker_is_full() -> None:
    assert not is_full(ValueError())
    assert not is_full(MemoryError()), "this process has free memory"


def test_zero_is_no_limit() -> None:
    limit = Limit()
    limit.set(0)
    with limit.lifted():
        pass
    assert limit.bytes == 0
    assert "performance" not in str(limit.reached())
