"""`audit` of a pipeline with a relay, an ingest and an aggregate job."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any

import orjson
import pytest

from surecount.audit.books.report import Flow, Report
from surecount.audit.run import audit
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import DeletedError, NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.cuts.stages import Stage
from surecount.history.journal.log import Journal
from surecount.history.versions import Past
from surecount.model.config import Kafka
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, Topics, dump, rfc3339
from tests.support.two_clusters import BY_ID, RELAY, Clusters, Sent, run_jobs

SENT = [Sent(n % 5, far=n % 2 == 0, topic_partition=("a", n % 2), bad=n % 7 == 0, minute=n // 10) for n in range(20)]


class Kafkas:
    """Both clusters in memory. The cluster of pathway eu does not answer if ``answers`` is False."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.answers = True
        self.cuts: list[str] = []
        self.clusters = run_jobs(SENT)
        aggregate(self.clusters)
        monkeypatch.setattr("surecount.history.cuts.waiting_output.find_cut", self._cut)
        monkeypatch.setattr("surecount.history.cuts.waiting_output.aborted_results", lambda _: "")
        for module in ("proofs.adjustments.log", "proofs.upstream"):
            monkeypatch.setattr(f"surecount.audit.{module}.read_journal", lambda *_, **__: Journal())
        monkeypatch.setattr("surecount.audit.run.read_journal", lambda *_, **__: Journal(is_hidden=True))
        monkeypatch.setattr("surecount.history.evidence.input.compaction.look", lambda *_: [])
        monkeypatch.setattr("surecount.audit.proofs.spools.positions", lambda _pipeline: {})
        monkeypatch.setattr("surecount.history.log.KafkaLog._current", lambda log: log._kafka)
        monkeypatch.setattr("surecount.history.log.TopicReader", self._read)

    def _topics(self, kafka: Kafka) -> Topics:
        return {"localhost:9092": self.clusters.main, "eu:9092": self.clusters.far}[kafka.bootstrap_servers]

    def _cut(self, stage: Stage, **_: Any) -> Cut:
        self.cuts.append(stage.group)
        if not self.answers and "eu" in stage.source_kafka.bootstrap_servers:
            raise NoAnswerError("Kafka does not answer at eu:9092")
        sources, outputs = self._topics(stage.source_kafka), self._topics(stage.output_kafka)
        return Cut(
            self.clusters.ranges(
                sources,
                [topic_partition for topic_partition in sources.messages if topic_partition[0] in stage.sources],
            ),
            self.clusters.ranges(
                outputs,
                [topic_partition for topic_partition in outputs.messages if topic_partition[0] in stage.outputs],
            ),
            quiet=False,
            notes=(),
        )

    def _read(self, kafka: Kafka, ranges: Ranges, **_: Any) -> MemoryReader:
        return MemoryReader(self._topics(kafka), ranges, 0)

    def audit(self) -> Report:
        return audit(BY_ID, bounded=True)


def aggregate(clusters: Clusters) -> None:
    """Write the results that a correct aggregate job makes of the clean topic."""
    counts: Counter[tuple[str, int]] = Counter()
    for topic_partition in (("shop.clean", 0), ("shop.clean", 1)):
        for message in clusters.main.messages[topic_partition]:
            record = orjson.loads(message.value() or b"")
            counts[record["who"], record["ts"] - (record["ts"] - T0) % MINUTE] += 1
    clusters.main.messages["shop.corrections", 0] = []
    for (who, start), count in sorted(counts.items(), key=lambda item: item[0][1]):
        identity = {"aggregate": "by_who", "key": {"who": who}, "start": rfc3339(start)}
        value = {**identity, "end": rfc3339(start + MINUTE), "count": count, "sum": {}}
        clusters.main.put("shop.results", dump(value), dump(identity))


def test_all_jobs_are_audited_from_raw_records_to_results(monkeypatch: pytest.MonkeyPatch) -> None:
    kafkas = Kafkas(monkeypatch)
    report = kafkas.audit()
    assert report.balanced, report.summary()
    assert report.ingest is not None
    # The jobs share the rejects topic. All rejects in it are from ingest.
    assert report.ingest.total == Flow(20, 5, 3, 12)
    (books,) = report.books
    assert (books.records_in, books.results, books.rejected) == (5, 5, 0)
    assert report.rejected_by_reason == {"not_json": 3}
    assert kafkas.cuts == ["surecount.shop.aggregate", "surecount.shop.relay.eu", "surecount.shop.ingest"]


def test_a_cluster_that_does_not_answer_is_a_note(monkeypatch: pytest.MonkeyPatch) -> None:
    kafkas = Kafkas(monkeypatch)
    kafkas.answers = False
    report = kafkas.audit()
    assert report.balanced
    assert report.notes == ("the relay of pathway eu is not checked: Kafka does not answer at eu:9092",)


@pytest.mark.parametrize(
    ("topic", "kind", "job"),
    [(RELAY, "relay_missing", "relay.eu"), ("twice", "duplicate_missing", "ingest"), ("shop.results", "uneven", "")],
)
def test_a_fault_of_any_job_is_found(monkeypatch: pytest.MonkeyPatch, topic: str, kind: str, job: str) -> None:
    kafkas = Kafkas(monkeypatch)
    topic_partition = next(
        topic_partition
        for topic_partition, log in kafkas.clusters.main.messages.items()
        if topic_partition[0] == topic and log
    )
    kafkas.clusters.main.remove(topic_partition, 0)
    report = kafkas.audit()
    assert not report.balanced
    assert kind in {difference.kind for difference in report.differences}
    # While jobs run, an inconsistent cut may cause a difference, so the audit makes three attempts.
    assert kafkas.cuts.count(f"surecount.shop.{job or 'aggregate'}") == 3


def test_the_audit_tries_again_if_records_are_deleted_while_it_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    kafkas = Kafkas(monkeypatch)
    read, failures = kafkas._read, [DeletedError("shop.results-0 cannot be read: Offset out of range")]

    def fails_once(kafka: Kafka, ranges: Ranges, **more: Any) -> MemoryReader:
        if failures:
            raise failures.pop()
        return read(kafka, ranges, **more)

    monkeypatch.setattr("surecount.history.log.TopicReader", fails_once)
    assert kafkas.audit().balanced
    assert kafkas.cuts.count("surecount.shop.aggregate") == 2
    failures += [DeletedError("it is gone again")] * 3
    with pytest.raises(DeletedError):
        kafkas.audit()


def test_recreated_topics_are_differences(monkeypatch: pytest.MonkeyPatch) -> None:
    kafkas = Kafkas(monkeypatch)
    ids = {topic: f"{topic} 1" for topic in ("a", "b", RELAY, "shop.clean", "shop.rejects", "twice", "shop.results")}

    def ids_of(kafka: Kafka, names: Iterable[str]) -> dict[str, str]:
        if not kafkas.answers and "eu" in kafka.bootstrap_servers:
            raise NoBrokerError("no broker answers at eu:9092")
        return {name: ids[name] for name in names if name in ids}

    monkeypatch.setattr("surecount.cluster.kafka.topics.ids_of", ids_of)
    past = {
        "relay.eu": Past(topic_ids={"a": "a 1"}, output_ids={RELAY: f"{RELAY} 1"}),
        "ingest": Past(topic_ids={"b": "b 1"}, output_ids={"shop.clean": "shop.clean 1"}),
        "aggregate": Past(topic_ids={"shop.clean": "shop.clean 1"}, output_ids={"shop.results": "shop.results 1"}),
    }
    assert audit(BY_ID, history=past, bounded=True).balanced
    ids |= {"a": "a 2", "shop.clean": "shop.clean 2", "shop.results": "shop.results 2"}
    report = audit(BY_ID, history=past, bounded=True)
    found = [(difference.kind, difference.where) for difference in report.differences]
    assert found == [("topic_made_anew", topic) for topic in ("a", "shop.clean", "shop.results")]
    assert not report.balanced
    kafkas.answers = False
    report = audit(BY_ID, history=past, bounded=True)
    assert [difference.where for difference in report.differences] == ["shop.clean", "shop.results"]


def test_a_reject_of_the_aggregate_job_is_not_counted_for_ingest(monkeypatch: pytest.MonkeyPatch) -> None:
    kafkas = Kafkas(monkeypatch)
    stated = {"topic": "shop.clean", "partition": "0", "offset": "0", "reason": "empty", "job": "shop.aggregate"}
    stated["timestamp"] = "0"
    headers = [(f"surecount.{name}", text.encode()) for name, text in stated.items()]
    kafkas.clusters.main.put("shop.rejects", b"", headers=headers)
    report = kafkas.audit()
    assert report.ingest is not None and report.ingest.balanced
    assert [difference.where for difference in report.differences] == ["shop.clean-0@0"]
    assert report.books[0].rejected == 1
