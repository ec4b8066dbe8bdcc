"""Tell which windows had lost raw records before a pipeline's first run.

No job has missed these records, so the books balance without them. Later, neither offsets nor timestamps tell them from
records that Kafka has deleted after a job had counted them. So the first run leaves a note in the topic of periods,
where the view can read it, too.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import named
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.rights import raw_topics
from surecount.errors import DeniedError
from surecount.history.deletions.event_time_limits import timestamps_ahead_ms
from surecount.history.deletions.retention import first_timestamps
from surecount.history.evidence.input import trimmed
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.input.memories import latest_event_ms
from surecount.history.journal import receipts
from surecount.model.config import Pipeline

VERSION = 1


class CutStart(NamedTuple):
    """Records with event times up to ``until`` (ms since 1970) may be missing. ``where`` a partition began."""

    until: int
    where: str

    @property
    def why(self) -> str:
        """The cause, for people."""
        return f"before the first run, Kafka had deleted the records before {self.where}"


class _Note(NamedTuple):
    """It was written ``at`` a time when the oldest record of the raw topics had the Kafka timestamp ``oldest``."""

    cut: CutStart
    at: int
    oldest: int


def note(pipeline: Pipeline, run: Run) -> None:
    """Note what a run without a snapshot cannot read. A rebuild has its own entry for that. Raises SurecountError."""
    if pipeline.generation > 1 or run.snapshot is not None or (cut := _of_run(pipeline, run)) is None:
        return
    # Without the right to write the note, `close` still finds the cut in the run ledger.
    with suppress(DeniedError):
        if _read(pipeline) is None:
            content = {"version": VERSION, **cut._asdict(), "at": run.started_ms, "oldest": _oldest_ms(pipeline)}
            receipts.note_start(pipeline, json.dumps(content).encode())


def noted(pipeline: Pipeline) -> CutStart | None:
    """What the first run has noted. Raises SurecountError."""
    first_note = _read(pipeline)
    return first_note.cut if first_note else None


def gaps_of_copies(pipeline: Pipeline) -> list[Gap]:
    """The cut start, unless the raw topics were filled anew. A mirror begins at offset 0, but lacks the same records.

    Topics with older records, or with later ones only, are no copies. Raises SurecountError.
    """
    first_note = _read(pipeline)
    if first_note is None or not first_note.oldest <= _oldest_ms(pipeline) <= first_note.at:
        return []
    return [Gap(first_note.cut.until, first_note.cut.why)]


def _read(pipeline: Pipeline) -> _Note | None:
    with suppress(DeniedError):
        if (text := receipts.noted_start(pipeline)) is not None:
            content = json.loads(text)
            version_of(content, VERSION, f"a note in {pipeline.journal_topics.periods}")
            return _Note(CutStart(content["until"], content["where"]), content["at"], content["oldest"])
    return None


def _oldest_ms(pipeline: Pipeline) -> int:
    """The least Kafka timestamp with which a raw partition begins. The present time if all are empty."""
    firsts = [clock.now_ms()]
    for kafka, names in raw_topics(pipeline):
        with suppress(NoBrokerError):  # the cluster of a pathway may be down
            if names and (present := topics.existing(kafka, names)):
                firsts += first_timestamps(kafka, topics.offsets(kafka, present)).values()
    return min(firsts)


def find(pipeline: Pipeline, first_runs: Sequence[Run]) -> CutStart | None:
    """The cut start of the first generation, also without a note. Raises SurecountError."""
    if pipeline.generation > 1:
        return None
    if cut := noted(pipeline):
        return cut
    cuts = [_of_run(pipeline, run) for run in first_runs if run.snapshot is None]
    return max(filter(None, cuts), default=None)


def _of_run(pipeline: Pipeline, run: Run) -> CutStart | None:
    """Ask Kafka where the raw topics begin. That is later than at the run's start, so the limit errs to be safe."""
    if not any(low for *_, low in run.begins):
        return None
    max_ahead_ms = pipeline.source.max_ahead
    at_start = latest_event_ms(run.started_ms, max_ahead_ms)
    cuts = []
    for kafka, names in raw_topics(pipeline):
        lows = {(topic, partition): low for topic, partition, low in run.begins if low and topic in names}
        if not lows:
            continue
        limits = {}
        with suppress(NoBrokerError):  # the cluster of a pathway may be down
            configs = Admin(kafka).configs(topics.existing(kafka, sorted({topic for topic, _ in lows})))
            present = {at: low for at, low in lows.items() if at[0] in configs}
            for at, partition in trimmed.trimmed(kafka, present, configs, (), {}).items():
                limits[at] = partition.latest_timestamp(timestamps_ahead_ms([configs[at[0]]])) + max_ahead_ms
        for at, low in lows.items():
            cuts.append(CutStart(min(limits.get(at, at_start), at_start), f"offset {low:,} of {named(at)}"))
    return max(cuts, default=None)
