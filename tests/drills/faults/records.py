"""Producers that send wrong records, or have a wrong clock."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from surecount.engine.fields.times import to_rfc3339
from surecount.fates.rejects.dismiss import dismiss
from surecount.fates.rejects.table import Selection
from tests.drills.clock import AHEAD_S, PIPELINE, end_taskmanager
from tests.drills.scene import Scene
from tests.drills.traffic import producer

_BACK_S = -1_200
_POISON = 20_000
_LONG_AGO_MS = 60_000


@contextmanager
def clock_back(scene: Scene) -> Iterator[None]:
    """The clock of one producer of two goes back by 20 minutes."""
    others, wrong = scene.traffic.of("clocks.in")
    # Its records come too late. So few of them are no reason for another alert.
    others.rate, wrong.rate, wrong.ahead_s = 40, 1, _BACK_S
    yield
    wrong.ahead_s = 0


@contextmanager
def clocks_ahead(scene: Scene) -> Iterator[None]:
    """The clocks of a TaskManager and of a producer are 10 minutes ahead."""
    streams = scene.traffic.of(f"{PIPELINE}.in")
    for stream in streams:
        stream.ahead_s = AHEAD_S
    yield
    for stream in streams:
        stream.ahead_s = 0
    life, jobs = scene.life(PIPELINE), [scene.pipeline(PIPELINE).aggregate_job]
    life.stop(jobs)
    end_taskmanager(scene.stack)
    life.start(jobs)


@contextmanager
def poison(scene: Scene) -> Iterator[None]:
    """A producer sends 20,000 records that are no JSON."""
    pipeline = scene.pipeline("storage")
    wrong = producer(pipeline.kafka)
    for number in range(_POISON):
        wrong.produce(pipeline.source.topics[0], b"no JSON", partition=number % 2)
    wrong.flush(30)
    yield
    dismiss(pipeline, Selection(), "a drill")


@contextmanager
def wrong_result(scene: Scene) -> Iterator[None]:
    """A result is in the topic for a key that has no records."""
    pipeline = scene.pipeline("edge")
    begin_ms = time.time_ns() // 10**10 * 10_000 - _LONG_AGO_MS
    begin, end = (to_rfc3339(at_ms) for at_ms in (begin_ms, begin_ms + pipeline.aggregate[0].window))
    window = f'"aggregate":"totals","key":{{"key":"nobody"}},"start":"{begin}"'
    wrong = producer(pipeline.kafka)
    value = f'{{{window},"end":"{end}","count":7,"sum":{{"amount":7}}}}'
    wrong.produce(pipeline.topics.results, value.encode(), f"{{{window}}}".encode(), partition=0)
    wrong.flush(30)
    yield
