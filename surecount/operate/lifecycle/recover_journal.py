"""Compare the journal of a backup with that of a cluster, for a recovery and for ``surecount journal --restore``."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.history.journal import advice, marks
from surecount.history.journal.entries import Close, OfRejects
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_decided, read_journal
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import JOURNAL_AHEAD, JOURNAL_MOVED, Refusal
from surecount.operate.doctor.formatting import first_few
from surecount.operate.lifecycle import backup as backups
from surecount.operate.lifecycle import backup_journal
from surecount.operate.lifecycle.offset_translation import Fingerprint, Translation


def present(pipeline: Pipeline, kept: Journal) -> Journal | Refusal:
    """The journal that the cluster has, or why a recovery cannot use it. It may be hidden if ``kept`` is empty."""
    topic = pipeline.journal_topics.journal
    hint = f"delete the topic {topic}: it is then restored from the backup"
    try:
        there = read_decided(pipeline)
        if there.is_hidden and kept.entries:
            there = read_journal(pipeline)  # raises the error that names the right
    except DamagedError as error:
        return Refusal("copy_differs", error.message, hint)
    if other := next((was for was, now in zip(kept.entries, there.entries, strict=False) if was != now), None):
        return Refusal("copy_differs", f"entry {other.number} of {topic} is not the {other.id} of the backup", hint)
    return there


def ahead(pipeline: Pipeline, kept: Journal, there: Journal, adjusted_by: Collection[str]) -> Iterator[Refusal]:
    """Refuse recounts and voids from after the backup. ``adjusted_by`` are the entries of later adjustments."""
    later = {entry.id for entry in there.entries[len(kept.entries) :] if not isinstance(entry, Close | OfRejects)}
    if names := sorted(later | {*adjusted_by}, key=marks.number_of):
        yield Refusal(
            JOURNAL_AHEAD,
            f"{first_few(names)} came after the backup, and rest on records that the jobs would count again",
            f"note them with `surecount journal PIPELINE`; restore {pipeline.journal_topics.journal}, "
            f"{pipeline.topics.corrections} and any replay topic up to the backup only; repeat these commands after "
            "the recovery",
        )


def moved(pipeline: Pipeline, kept: Journal, places: Mapping[Fingerprint, Translation | None]) -> Iterator[Refusal]:
    """Refuse a journal whose offsets have moved. ``places`` are the jobs' offsets, each with its translation."""
    names = {one.topic for one, now in places.items() if one.offset and (now is None or one.offset not in now.at)}
    # No number depends on offsets of these topics.
    names -= {pipeline.topics.rejects, pipeline.topics.duplicates}
    names -= {pipeline.dropped_topic if pipeline.is_inline else pipeline.topics.replay}
    if not kept.with_cuts or not names:
        return
    effects = ["the audit cannot prove these entries"]
    needed = recounts(pipeline, kept)
    if names & {pipeline.topics.results, pipeline.topics.corrections}:
        effects += ["a view may merge their adjustments wrongly"] if needed else []
        effects += ["closed periods keep their totals, but may list other adjustments"] if kept.periods else []
    if by_origin := [void.id for void in kept.voids if void.origins]:
        effects.append(f"the origins of {first_few(by_origin)} may name other records")
    commands = "".join(f"\n    {command}" for command in needed)
    yield Refusal(
        JOURNAL_MOVED,
        f"the journal names offsets of {first_few(sorted(names))}, which have moved: {'; '.join(effects)}",
        f"if the raw topics have the whole history, {REBUILD}; or restore the topics from copies of the brokers' disks"
        + (f"; if you accept it, run after the recovery:{commands}" if commands else ""),
    )


def recounts(pipeline: Pipeline, kept: Journal) -> list[str]:
    """The commands that put right the adjusted windows, after their offsets have moved."""
    return [advice.recount_command(span) for span in advice.adjusted(kept, pipeline, len(kept.entries))]


def notes(kept: Journal, there: Journal) -> Iterator[str]:
    """Say what a recovery does with the journal."""
    if missing := [entry.id for entry in kept.entries[len(there.entries) :]]:
        yield f"the journal gets {first_few(missing)} from the backup; recounts, voids and closes after it are lost"
    for entry in there.entries[len(kept.entries) :]:
        if isinstance(entry, Close):
            yield f"period {entry.name} was closed after the backup: it stays closed, but may list other adjustments"


def restore_journal(pipeline: Pipeline, folder: Folder) -> list[str]:
    """Write the entries and statements of a backup that Kafka has lost, and name them. The jobs may run.

    Raises SurecountError if that would hide that later entries are lost.
    """
    backup = backups.load(folder)
    if backup.name != pipeline.name:
        raise SurecountError(f"the backup is of {backup.name}, but the file describes {pipeline.name}")
    kept = backup_journal.load(folder, backup.journal)
    if isinstance(there := present(pipeline, kept), Refusal):
        raise SurecountError(there.message, f"{there.hint} by this command", exit_code=1)
    topic, known = pipeline.topics.corrections, max(len(kept.entries), len(there.entries))
    partitions = topics.offsets(pipeline.kafka, topics.existing(pipeline.kafka, [topic]))
    adjusted = backup_journal.later_adjustments(pipeline, dict.fromkeys(partitions, 0))
    if later := sorted({entry for entry, _ in adjusted if marks.number_of(entry) > known}, key=marks.number_of):
        raise SurecountError(
            f"{topic} has adjustments of {first_few(later)}, which the backup lacks",
            "use a newer backup, or restore the topic from a mirror",
            exit_code=1,
        )
    return backup_journal.restore(pipeline, folder, kept, there)
