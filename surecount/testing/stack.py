"""Test a pipeline file on real Kafka and Flink, with the same records as :func:`surecount.testing.run`."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import numpy as np
from confluent_kafka import KafkaError, Message

from surecount import pipelines
from surecount._util.wording import plural
from surecount.audit.books.report import Report
from surecount.audit.run import audit
from surecount.cluster.flink.bounded import wait_for_end
from surecount.cluster.flink.code import check_decode, users_files
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.flink import quickly_compiled
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject as StoredReject
from surecount.history.dropped import DIFFERING, DUPLICATE, DroppedList
from surecount.history.log import KafkaLog
from surecount.history.partitions import Partitions, between
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.submit import submit
from surecount.testing import Outcome, Record, Reject, run
from surecount.testing.written import writer

_STALLED_S = 60.0
_SENT_S = 30.0
_numbers = count(1)


class LocalStack:
    """A running local stack; ``stack`` has its addresses."""

    def __init__(self, stack: Stack) -> None:
        self.stack = stack

    def run(self, pipeline: pipelines.Pipeline | str | Path, records: Iterable[Record]) -> Outcome:
        """Run records through the jobs of a pipeline or its file, and return their output.

        Each call has its own topics, with one partition each. The jobs are bounded, so all windows close at the end.
        Results are sorted by key. Raise SurecountError if a job fails or if the books do not balance, and for a
        pipeline that reads Kafka's topic or partition, since these differ here.
        """
        sent = list(records)
        # Before the file is copied: this imports the module of the decode function from its own folder.
        loaded, given = config.resolve(pipeline)
        check_decode(given, loaded)
        if any(field.place.kind in ("topic", "partition") for field in loaded.spec().used):
            raise SurecountError(
                f"{given} reads Kafka's topic or partition, but a test stack has its own topics, with one partition",
                "test this pipeline with surecount.testing.run",
            )
        with tempfile.TemporaryDirectory(prefix="surecount-testing-") as folder:
            file = _write(loaded, given, Path(folder), self.stack.bootstrap_servers)
            return self._run(config.load(file), file, [*map(writer(loaded), sent)])

    def _run(self, pipeline: Pipeline, file: Path, sent: Sequence[Record]) -> Outcome:
        topics.ensure_source(pipeline, 1)
        topics.ensure_outputs(pipeline)
        _send(pipeline, sent)
        flink = Flink(self.stack.flink_url)
        for job in pipeline.jobs:
            started_run = submit(pipeline, file, flink, self.stack.flink_env(), job=job, bounded=True)
            wait_for_end(flink, started_run, lambda _: None)
        report = audit(pipeline, bounded=True)
        if not report.balanced:
            raise SurecountError(report.summary(), exit_code=1)
        return _outcome(pipeline, len(sent), _filtered(pipeline, sent, report))


def _filtered(pipeline: Pipeline, sent: Sequence[Record], report: Report) -> dict[str, list[int]]:
    """Return the filtered records. Jobs write them nowhere, so a run without a cluster names them."""
    filtered = run(pipeline, sent).filtered if pipeline.spec().filters or pipeline.source.transform else {}
    for books in report.books:
        # The books count filtered events, of which a record may have several.
        if not books.more_events and books.filtered != len(filtered.get(books.aggregate, ())):
            raise SurecountError(f"{books.aggregate}: the jobs filtered other records than a run without a cluster")
    return filtered


def _send(pipeline: Pipeline, sent: Sequence[Record]) -> None:
    refused: list[str] = []

    def on_delivery(error: KafkaError | None, _message: Message) -> None:
        if error is not None:
            refused.append(error.str())

    producer = clients.producer(clients.properties(pipeline.kafka))
    spec, topic = pipeline.spec(), pipeline.pathways[0].topics[0]
    for record in sent:
        headers = [*record.headers.items()]
        producer.produce(
            topic,
            record.content,
            record.key,
            headers=headers,
            timestamp=record.sent_ms(spec, topic),
            on_delivery=on_delivery,
        )
    if left := producer.flush(_SENT_S):
        raise SurecountError(f"{plural(left, 'records were')} not sent within {_SENT_S:g} s")
    if refused:
        raise SurecountError(f"Kafka refuses {plural(len(refused), 'records')}: {refused[0]}")


@contextmanager
def started(folder: Path) -> Iterator[LocalStack]:
    """Start a stack with one broker and one TaskManager on free ports; stop it and delete its data at the end."""
    stack = Stack(folder / "stack", is_owned=True)
    try:
        stack.up(
            kafka_port=0, flink_port=0, slots=4, flink_settings=quickly_compiled(),
            # Accept and keep records with any timestamp.
            kafka_settings={"log.retention.ms": "-1", "log.message.timestamp.after.max.ms": str((1 << 63) - 1)},
        )  # fmt: skip
        yield LocalStack(stack)
    finally:
        stack.down(purge=True)


def _write(pipeline: Pipeline, file: Path, folder: Path, servers: str) -> Path:
    """Write the pipeline to ``folder`` with new names and these brokers, and link the user's files.

    These are found from ``file``, in which the pipeline is written.
    """
    data = pipeline.model_dump(mode="json", exclude_none=True)
    data["name"] = name = f"{data['name'][:40]}-{next(_numbers)}"
    data.pop("generation", None)  # nothing came before it under this name
    data["kafka"] = {"bootstrap_servers": servers}
    source = data["source"]
    if source.pop("topic_pattern", None):  # it might match the topics of other calls
        source["topics"] = [pipeline.first_topic]
    source["topics"] = [f"{name}.{topic}" for topic in source["topics"]]
    for pathway in source["pathway"]:
        pathway["topics"] = [f"{name}.{topic}" for topic in pathway["topics"]]
        for setting in ("bootstrap_servers", "properties", "security"):
            pathway.pop(setting, None)
    data["topics"] = {"duplicates": f"{name}.duplicates"} if pipeline.has_ingest else {}
    for relative, path in users_files(file, pipeline).items():
        (folder / relative).parent.mkdir(parents=True, exist_ok=True)
        (folder / relative).symlink_to(path)  # a copy would be a second module with the same name
    written = folder / f"{name}.json"
    written.write_text(json.dumps(data), encoding="utf-8")
    return written


def _outcome(pipeline: Pipeline, sent: int, filtered: dict[str, list[int]]) -> Outcome:
    """Read the output topics."""
    outputs, found = pipeline.topics, Outcome(filtered=filtered, spec=pipeline.spec())
    found.results = _objects(_read(pipeline, outputs.results))
    found.corrections = _objects(_read(pipeline, outputs.corrections))
    rejects = [StoredReject.of(message) for message in _read(pipeline, outputs.rejects)]
    found.rejects = [Reject(one.number("offset") or 0, one.reason, one.header("detail")) for one in rejects]
    found.rejects.sort(key=lambda one: one.record)
    if outputs.duplicates is not None:
        copies = [StoredReject.of(message) for message in _read(pipeline, outputs.duplicates)]
        found.duplicates = sorted(one.number("offset") or 0 for one in copies)
    elif pipeline.is_inline:
        found.duplicates = _listed_duplicates(pipeline, sent)
    not_accepted = {*found.duplicates, *(one.record for one in found.rejects)}
    not_accepted |= set.intersection(*({*filtered.get(one.name, ())} for one in pipeline.aggregate))
    found.accepted = [number for number in range(sent) if number not in not_accepted]
    return found


def _listed_duplicates(pipeline: Pipeline, sent: int) -> list[int]:
    with closing(KafkaLog(pipeline.kafka)) as log:
        codes = DroppedList(log, pipeline.dropped_topic).fates((pipeline.first_topic, 0), np.arange(sent)).codes
    return [number for number, code in enumerate(codes) if code in (DUPLICATE, DIFFERING)]


def _read(pipeline: Pipeline, topic: str) -> list[Message]:
    """Read all records of a topic after the jobs have ended."""
    # A broker may confirm a commit before it has written the transaction marker.
    partitions = Partitions(pipeline.kafka, [topic])
    partitions.await_stable(ends := partitions.ends(), _STALLED_S, f"the end of all transactions in {topic}")
    return [*KafkaLog(pipeline.kafka).messages(between(partitions.begins(), ends))]


def _objects(messages: Iterable[Message]) -> list[dict[str, Any]]:
    found = sorted((message.key() or b"", message.value() or b"") for message in messages)
    return [json.loads(value) for _, value in found]
