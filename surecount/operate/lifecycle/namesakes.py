"""Detect a job of the same name that is not in this run ledger, for example on another Flink cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.flink.transactions import Transaction, transactions
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import NAMESAKE, Refusal, refuse
from surecount.operate.doctor.formatting import first_few

_SHOWN = 3


def refuse_namesakes(
    pipeline: Pipeline, flink: Flink, environment: Mapping[str, str], jobs: Sequence[Job], accepted: Collection[str]
) -> None:
    """Raise SurecountError with what :func:`find_namesakes` finds."""
    refuse(find_namesakes(pipeline, Folders.of(flink), environment, jobs, accepted))


def find_namesakes(
    pipeline: Pipeline, folders: Folders, environment: Mapping[str, str], jobs: Sequence[Job], accepted: Collection[str]
) -> Iterator[Refusal]:
    """Refuse each of the ``jobs`` of which Kafka has traces, while the run ledger has no run of it.

    Only checked before a job's first run, because it takes a JVM; ``restore_rules`` has the rule for later starts. Two
    starts of the same name on two clusters within the same seconds are not detected.
    """
    new = [job for job in jobs if not Ledger(folders.savepoints, job.name).runs()]
    if not new or NAMESAKE in accepted:
        return
    prefixes = [job.transactional_id_prefix() for job in new]
    known = transactions(pipeline.kafka, environment, prefixes)
    for job in new:
        yield from unknown_to_ledger(job, _committed(job), known)


def _committed(job: Job) -> dict[TopicPartition, int]:
    kafka, names = patterns.reads(job)
    try:
        # The clean topic does not exist before the first start.
        topic_partitions = topics.offsets(kafka, topics.existing(kafka, names))
        return consumer_groups.committed(kafka, job.group_id, topic_partitions) if topic_partitions else {}
    except SurecountError:
        if not job.is_relay:
            raise
        return {}  # a relay may start before its cluster is there


def unknown_to_ledger(
    job: Job, committed: Mapping[TopicPartition, int], transactions: Sequence[Transaction]
) -> Iterator[Refusal]:
    """Refuse a first start if the job's group has committed offsets, or Kafka knows transactional ids of the job."""
    prefix, group = job.transactional_id_prefix(), job.group_id
    ids = sorted(found.id for found in transactions if found.id.startswith(prefix) and not found.is_retired)
    offsets = [f"offset {offset} of {topic} partition {p}" for (topic, p), offset in sorted(committed.items())]
    known = []
    if offsets:
        known.append(f"group {group} has committed {first_few(offsets, _SHOWN)}")
    if ids:
        known.append(f"transactional ids {first_few(ids, _SHOWN)}")
    if known:
        yield Refusal(
            NAMESAKE,
            f"{job.name} has no run in this Flink cluster's run ledger, but a job of that name was "
            "active in the last 7 days: " + "; ".join(known),
            "if it is on another Flink cluster, continue it there with `surecount start`; if it is another pipeline, "
            f"give this one another name; if its state is lost, {REBUILD}",
        )
