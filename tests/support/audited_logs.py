"""The job's own window logs, with topics in memory that the audits can read."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME

from surecount.history.cuts.consistent_cut import Cut
from surecount.history.versions import ConfigVersion
from surecount.model.config import Pipeline, parse
from tests.support.metered_topics import FIELDS, AuditedJob, Measures, Record
from tests.support.shop_topics import Shop
from tests.support.topics_in_memory import MINUTE, T0, dump
from tests.support.window_logs import WindowsOperator


def usage(measures: Measures, horizon: int = 2, *, ingest: bool = False, **window: str) -> Pipeline:
    """A pipeline with optional fields, and a horizon in minutes. Without ``window``, windows last a minute."""
    tables = {kind: [{"field": one, "optional": True, **FIELDS[one]} for one in its] for kind, its in measures.items()}
    aggregate = {"name": "usage", "key": [{"field": "who", "optional": True}], "window": "1 min", **window, **tables}
    source = {"topics": ["in"], "event_time": {"field": "ts"}, "out_of_orderness": "1 min", "horizon": f"{horizon} min"}
    content: dict[str, Any] = {"name": "shop", "source": source, "aggregate": [aggregate], "state": {"buckets": 2}}
    content["topics"] = {"results": "results", "corrections": "corrections", "rejects": "rejects"}
    content["source"] |= {"event_id": ["id"], "deduplicate": "ingest", "remember": source["horizon"]} if ingest else {}
    return parse(content, "test")


class LoggedJob(AuditedJob):
    """An aggregate job without Flink. Its clock moves by ten minutes at each checkpoint and upgrade."""

    def __init__(self, pipeline: Pipeline) -> None:
        self.topics, self.versions = Shop(), [ConfigVersion(pipeline, started_ms=T0)]
        self.operator = WindowsOperator(pipeline.aggregate_spec())
        [self._input] = pipeline.aggregate_job.inputs
        self._now, self._written = T0 + 60 * MINUTE, 0
        for topic, partitions in {self._input: 2, "results": 1, "corrections": 1, "rejects": 1}.items():
            self.topics.messages |= {(topic, partition): [] for partition in range(partitions)}

    def upgrade(self, pipeline: Pipeline) -> None:
        """Start another run."""
        self._now += 10 * MINUTE
        begin = {one: end for one, (_, end) in self.cut().sources.items()}
        self.versions.append(ConfigVersion(pipeline, begin, started_ms=self._now))
        self.operator.upgrade(pipeline.aggregate_spec())

    def read(self, events: Sequence[Record], ingest_watermark: int | None = None) -> None:
        """Read a batch of valid records. Behind ingest, they carry its watermark, if it has one."""
        headers = [] if ingest_watermark is None else [("surecount.watermark", b"%d" % ingest_watermark)]
        for number, record in enumerate(events):
            self.topics.put(self._input, dump(record), None, number % 2, timestamp=(1, record["ts"]), headers=headers)
        self.operator.send(events)

    def checkpoint(self) -> Cut:
        """Commit the outputs so far."""
        self._now += 10 * MINUTE
        for text in self.operator.texts[self._written :]:
            key, is_late = text.encode().partition(b',"end":')[0] + b"}", "late_by_ms" in json.loads(text)
            topic = "corrections" if is_late else "results"
            self.topics.put(topic, text.encode(), key, timestamp=(TIMESTAMP_LOG_APPEND_TIME, self._now))
        self._written = len(self.operator.texts)
        return self.cut()

    def cut(self) -> Cut:
        ranges = {one: (0, len(log)) for one, log in self.topics.messages.items()}
        sources = {one: ranges.pop(one) for one in [*ranges] if one[0] == self._input}
        return Cut(sources, ranges, quiet=True, notes=(), at_ms=self._now)
