"""An aggregate that is renamed in the middle of a window loses nothing."""

from __future__ import annotations

import time
from collections.abc import Callable

from surecount.audit import audit
from surecount.history.ledger import history
from surecount.waiting import wait_until
from tests.support.pipelines import (
    PIPELINE,
    Running,
    changed,
    life_of,
    results,
    send,
    wait_for_checkpoint,
)

DAY_MS = 86_400_000


def test_both_names_write_their_part_of_the_day_marked_as_partial(make: Callable[..., Running]) -> None:
    run = make(PIPELINE.replace('window = "5 s"', 'window = "1 d"'), partitions=1)
    noon_ms = (time.time_ns() // 1_000_000 // DAY_MS - 3) * DAY_MS + DAY_MS // 2
    send(run, 120, noon_ms)
    run.submit()
    wait_for_checkpoint(run, 120)
    life_of(run).stop([run.job])

    run = changed(run, run.file.read_text().replace('name = "a"', 'name = "b"'))
    send(run, 3, noon_ms + 1)
    send(run, 5, noon_ms + DAY_MS)
    send(run, 1, noon_ms + 2 * DAY_MS)  # closes the two days before it
    life_of(run).start([run.job])
    wait_until(lambda: len(results(run)) >= 3, 120, "the results of two days", poll_s=1)

    written = sorted((result["aggregate"], result["count"], result.get("partial")) for result in results(run))
    assert written == [("a", 120, True), ("b", 3, True), ("b", 5, None)]
    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
    assert [(books.aggregate, books.results, books.open) for books in report.books] == [("a", 120, 0), ("b", 8, 1)]
