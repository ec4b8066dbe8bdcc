"""When deleted records were appended, judged from the first remaining record."""

from __future__ import annotations

import pytest

from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import first_appended
from surecount.model.spec import FOREVER
from tests.support.topics_in_memory import T0, MemoryReader, Topics

CREATE_TIME, LOG_APPEND_TIME = 1, 2
NOW = T0 + 1_000_000


@pytest.mark.parametrize("seed", range(5))
def test_the_first_remaining_record_limits_when_deleted_ones_were_appended(seed: int) -> None:
    topics = Topics()
    for offset in range(20):
        topics.put("results", b"", partition=0, timestamp=(LOG_APPEND_TIME, T0 + offset))
        topics.put("results", b"", partition=1, timestamp=(LOG_APPEND_TIME, T0 + 100 * offset))
        topics.put("whole", b"", timestamp=(LOG_APPEND_TIME, T0))
        topics.put("clocks", b"", timestamp=(CREATE_TIME, T0))
    outputs = {("results", 0): (7, 20), ("results", 1): (3, 20), ("whole", 0): (0, 20), ("clocks", 0): (1, 20)}
    outputs["empty", 0] = (20, 20)
    cut = Cut({}, outputs, quiet=True, notes=(), at_ms=NOW)
    found = first_appended(cut, lambda ranges: MemoryReader(topics, ranges, seed))
    # Of a topic with several partitions, the latest time; of an empty one, the time of the cut.
    assert found == {"results": T0 + 300, "clocks": FOREVER, "empty": NOW}
