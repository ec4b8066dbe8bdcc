"""The setting of a worker's memory limit, and the error that names it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from pyflink.common import Row

from surecount._workers import preparation as worker
from surecount.engine.decoding.memory import LIMIT, WorkerMemoryError


class Step:
    """A step that fails after its first row."""

    @worker.names_limit
    def process_element(self, value: str, error: Exception) -> Iterator[Row]:
        yield Row(value)
        raise error


def test_a_memory_error_names_the_limit_and_others_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LIMIT, "bytes", 512 << 20)
    rows = Step().process_element("a", MemoryError())
    assert next(rows) == Row("a")
    with pytest.raises(WorkerMemoryError, match=r"limit of 512 MiB: raise performance\.worker_memory"):
        next(rows)
    with pytest.raises(KeyError):
        [*Step().process_element("a", KeyError())]
