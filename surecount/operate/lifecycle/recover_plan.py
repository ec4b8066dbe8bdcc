"""Plan a recovery from a backup and its translated offsets. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from surecount._util.wording import plural
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.settings import Topic
from surecount.model.config import Job, Pipeline
from surecount.model.refusals import BEGINNING_UNKNOWN, IDS_MOVED, RECORDS_GONE, SEVERAL_PLACES, WRITTEN_AGAIN, Refusal
from surecount.operate.lifecycle.backup import Backup
from surecount.operate.lifecycle.offset_translation import Fingerprint, Translation


@dataclass
class Plan:
    """The plan of a recovery.

    ``moved`` are the offsets at which each job continues, ``groups`` those of consumer groups. ``notes`` name
    differences, and what could not be restored.
    """

    moved: dict[str, dict[TopicPartition, int]] = field(default_factory=dict)
    groups: dict[str, dict[TopicPartition, int]] = field(default_factory=dict)
    refusals: list[Refusal] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Translations:
    """Translated offsets: each job's inputs and outputs, and each group's. Missing partitions are left out."""

    reads: Mapping[str, Mapping[Fingerprint, Translation]]
    writes: Mapping[str, Mapping[Fingerprint, Translation]]
    groups: Mapping[str, Mapping[Fingerprint, Translation]]


def plan(pipeline: Pipeline, backup: Backup, there: Mapping[str, Topic], translations: Translations) -> Plan:
    """Plan a recovery. ``there`` are the existing topics on the pipeline's own cluster, with their own settings."""
    made = Plan(notes=list(_topic_changes(backup, there)))
    read = {topic for name in backup.jobs for topic in pipeline.job(name).inputs}
    for name, one in backup.jobs.items():
        job = pipeline.job(name)
        made.moved[name] = {}
        for fingerprint in one.reads:
            _plan_input(made, job, fingerprint, translations.reads[name].get(fingerprint))
        if job.kind != "aggregate" and not pipeline.source.id_fields:
            # Relayed and replayed records keep their original offset as id.
            copies = {*pipeline.copies, pipeline.topics.replay}
            made.refusals += _moved_ids(
                [fingerprint for fingerprint in one.reads if fingerprint.topic not in copies], made.moved[name]
            )
        for fingerprint in one.writes:
            found = translations.writes[name].get(fingerprint)
            # The list of dropped records may continue after the backup, since its newest run decides.
            if not (pipeline.is_inline and fingerprint.topic == pipeline.dropped_topic and found and found.at):
                _plan_output(made, fingerprint, found, read_by_us=fingerprint.topic in read)
    if pipeline.is_inline:
        _plan_list(made, pipeline.dropped_topic, backup.jobs["aggregate"].reads, translations.writes["aggregate"])
    for group, fingerprints in backup.groups.items():
        known = {
            fingerprint: translations.groups[group][fingerprint].at
            for fingerprint in fingerprints
            if fingerprint in translations.groups[group]
        }
        made.groups[group] = {fingerprint.topic_partition: at[0] for fingerprint, at in known.items() if len(at) == 1}
        made.notes += [
            f"group {group}: {fingerprint} was not found, so no offset is set"
            for fingerprint in fingerprints
            if fingerprint.topic_partition not in made.groups[group]
        ]
    for sending in backup.sendings:
        made.notes.append(
            f"group {sending.group} of `surecount send` is at byte {sending.byte:,} again: it would resend "
            "what it sent after the backup"
        )
    return made


def _plan_input(made: Plan, job: Job, fingerprint: Fingerprint, found: Translation | None) -> None:
    """Plan at which offset a job continues to read a partition."""
    moved = made.moved[job.short_name]
    where = f"{job} continues at {fingerprint}"
    whole = "restore or mirror each partition in its order, with records from before the backup"
    if found is None:
        made.refusals.append(Refusal("copy_differs", f"{where}: the partition does not exist", whole))
    elif len(found.at) == 1:
        moved[fingerprint.topic_partition] = found.at[0]
    elif found.at and fingerprint.offset in found.at:
        moved[fingerprint.topic_partition] = fingerprint.offset
        why = (
            f"{where}: the {plural(len(fingerprint.before), 'records')} before it occur "
            f"{plural(len(found.at), 'times')}, also at this offset"
        )
        made.refusals.append(Refusal(SEVERAL_PLACES, why))
    elif found.at:
        why = (
            f"{where}: the {plural(len(fingerprint.before), 'records')} before it occur "
            f"{plural(len(found.at), 'times')}, but not at this offset"
        )
        made.refusals.append(Refusal("copy_differs", why, whole))
    elif not fingerprint.before:
        moved[fingerprint.topic_partition] = found.first
        if found.records:
            why = (
                f"{where}, and everything before it was deleted; "
                f"the partition has {plural(found.records, 'records')} from "
            )
            why += f"offset {found.first} on, and it is unknown which of them were counted"
            made.refusals.append(Refusal(BEGINNING_UNKNOWN, why))
    elif not found.records:
        moved[fingerprint.topic_partition] = found.first
        hint = "restore or mirror the topic, and recover again, to count the records after the backup"
        made.refusals.append(Refusal(RECORDS_GONE, f"{where}: the partition is empty", hint))
    else:
        why = (
            f"{where}: the {plural(len(fingerprint.before), 'records')} before it are not among the {found.records:,} "
            "of the partition"
        )
        made.refusals.append(Refusal("copy_differs", why, whole))


def _moved_ids(reads: Collection[Fingerprint], moved: Mapping[TopicPartition, int]) -> Iterator[Refusal]:
    """Refuse changed offsets where they are record ids: without ``source.event_id``."""
    for fingerprint in reads:
        if moved.get(fingerprint.topic_partition, fingerprint.offset) != fingerprint.offset:
            yield Refusal(
                IDS_MOVED,
                f"{fingerprint} is now offset {moved[fingerprint.topic_partition]}, and without source.event_id the "
                "offset is a record's id: new records would count as duplicates",
            )
            return


def _plan_list(
    made: Plan, topic: str, reads: Collection[Fingerprint], writes: Mapping[Fingerprint, Translation]
) -> None:
    """Refuse a list of dropped records whose offsets would name other records."""
    moved = sorted({one.topic for one in reads if made.moved["aggregate"].get(one.topic_partition) != one.offset})
    own = [(one, found) for one, found in writes.items() if one.topic == topic]
    loss = "the audit, `explain` and `void` cannot tell which records from before the backup have counted"
    if not any(found.records or found.after or (one.before and found.at) for one, found in own):
        made.notes += [f"{topic} is empty: {loss}"] if any(one.before for one in reads) else []
    elif moved:
        why = f"{topic} lists offsets of {', '.join(moved)}, which have moved"
        hint = f"restore the topics with their offsets; or delete the topic {topic}, after which {loss}"
        made.refusals.append(Refusal("copy_differs", why, hint))


def _plan_output(made: Plan, fingerprint: Fingerprint, found: Translation | None, *, read_by_us: bool) -> None:
    """Check that an output partition ends at the backup: the job will write later records again."""
    where = f"{fingerprint.topic} partition {fingerprint.partition}"
    # Readers would see duplicates. If another job of the pipeline reads the topic, it would count them.
    code = "copy_differs" if read_by_us else WRITTEN_AGAIN
    if found is not None and len(found.at) == 1:
        if found.after:
            why = f"{where}: {plural(found.after, 'records were')} written after the backup, and would be written again"
            made.refusals.append(Refusal(code, why, f"restore it up to offset {found.at[0]} only"))
    elif found is not None and found.records:
        why = (
            f"{where}: it is unknown which of its {plural(found.records, 'records are')} from before the backup; "
            "later ones would be written again"
        )
        made.refusals.append(Refusal(code, why, "restore it up to the backup, or empty it"))
    elif fingerprint.before:
        made.notes.append(f"{fingerprint}: the records before it are missing, and a recovery does not restore them")


def _topic_changes(backup: Backup, there: Mapping[str, Topic]) -> Iterator[str]:
    """Describe how existing topics differ from those in the backup."""
    for was in backup.topics:
        now = there[was.name]
        if now.partitions != was.partitions:
            yield f"{was.name} has {plural(now.partitions, 'partitions')}, but had {was.partitions}"
        if now.replicas < was.replicas:
            yield f"{was.name} has {plural(now.replicas, 'replicas')}, but had {was.replicas}"
        for name in sorted({*was.config, *now.config}):
            before, after = was.config.get(name, "the default"), now.config.get(name, "the default")
            if before != after:
                yield f"{was.name}: {name} is {after}, but was {before}"
