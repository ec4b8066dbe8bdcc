"""Plan a replay on topics in memory."""

from collections import Counter

import pytest

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.alignment import Run
from surecount.errors import SurecountError
from surecount.fates.rejects import event_search, recounted
from surecount.fates.rejects.reading import no_progress
from surecount.fates.rejects.replay_plan import ReplayPlan
from surecount.fates.rejects.table import RejectTable
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.model.spec import NEVER
from tests.support.topics_in_memory import T0, MemoryReader, Topics

REJECTS = "shop.rejects", 1


class Kafka(Topics):
    """``begins`` has the first offsets by topic, ``uncommitted`` is the number of offsets after the end of each."""

    def __init__(self):
        super().__init__()
        self.begins, self.uncommitted, self.id, self.until = {}, 0, "1", {}

    def ranges(self, partitions):
        return {at: (self.begins.get(at[0], 0), len(self.messages[at])) for at in partitions}

    def read(self, ranges):
        for at, (begin, end) in ranges.items():
            for first in range(begin, end, 8):
                yield Run(at, self.messages[at][first : min(end, first + 8)])

    def plan(self, pipeline, rejects, journal=Journal()):  # noqa: B008  # it is immutable
        """Why each reject is left out, the recounts that are needed, and what has kept the search from looking."""
        self.messages[REJECTS] = []
        for one in rejects:
            self.put(REJECTS[0], one.value, one.key, 1, headers=[*one.headers], timestamp=(1, one.written_ms))
        with RejectTable(pipeline, journal, {}, no_progress) as table:
            plan, gaps = ReplayPlan(table, self.ranges([REJECTS]), lambda _: None), []
            try:
                plan.decide()
            except SurecountError as error:
                if "cannot be checked" not in error.message:
                    raise
                gaps = error.message.partition(": ")[2].split("; ")
            return [left_out and left_out.why for _, left_out in plan.rejects()], plan.recounts, gaps


@pytest.fixture
def kafka(monkeypatch):
    held = Kafka()

    def ends(_, partitions, more=0):
        return {at: end + more for at, (_, end) in held.ranges(partitions).items()}

    monkeypatch.setattr("surecount.history.log.TopicReader", lambda _, of, **__: MemoryReader(held, of, 1))
    monkeypatch.setattr(KafkaLog, "_current", lambda log: log._kafka)
    monkeypatch.setattr(KafkaLog, "read", lambda _, ranges: held.read(ranges))
    monkeypatch.setattr(KafkaLog, "at_time", lambda _, of, __: dict.fromkeys(of, 0))
    monkeypatch.setattr(KafkaLog, "needed_partitions", lambda _: Counter(["shop.clean"]))
    monkeypatch.setattr(KafkaLog, "begins", lambda _, of: {at: begin for at, (begin, _) in held.ranges(of).items()})
    monkeypatch.setattr(KafkaLog, "stable", ends)
    monkeypatch.setattr(KafkaLog, "ends", lambda log, of: ends(log, of, held.uncommitted))
    monkeypatch.setattr(topics, "offsets", lambda _, names: held.ranges((name, 0) for name in names))
    monkeypatch.setattr(topics, "existing", lambda _, names: [*names])
    monkeypatch.setattr(topics, "ids_of", lambda _, names: dict.fromkeys(names, held.id))
    monkeypatch.setattr(recounted, "deleted_until", lambda *_: held.until)
    monkeypatch.setattr(event_search, "deleted_until_ms", lambda _, topic, *__: T0 if topic in held.begins else NEVER)
    monkeypatch.setattr(event_search, "_LONGEST_WAIT_S", 0)
    return held
