"""The plan of a rebuild: what it reads, what it takes over, and what it cannot count."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from surecount._util import clock
from surecount._util.wording import plural
from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.rights import raw_topics
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input import rereading
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.input.lost_books import lost_journal, lost_statements
from surecount.history.evidence.input.memories import latest_event_ms
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.generations import of_generation, runs_of
from surecount.history.journal.log import Journal
from surecount.history.ledger import LostRunError, history
from surecount.history.periods.bounds import shown, zone_of
from surecount.history.stores import store_of
from surecount.history.versions import NO_PAST, Past
from surecount.model.config import Pipeline
from surecount.model.config.setting_changes import changed_settings
from surecount.model.refusals import RECORDS_GONE
from surecount.operate.doctor.formatting import first_few
from surecount.operate.rebuild import voids


@dataclass(frozen=True)
class Plan:
    """What a rebuild of ``pipeline`` will do. ``old`` is the current generation, as far as it is known.

    - ``offsets``: the size of the raw topics. ``old_jobs``: the jobs of earlier generations that run.
    - ``carried``: the voids that it keeps out.
    - ``lost_journal``: a trace of an entry that the journal lacks.
    """

    pipeline: Pipeline
    old: Pipeline
    is_begun: bool
    offsets: int
    old_jobs: tuple[str, ...]
    periods: tuple[str, ...]
    carried: voids.Carried
    gaps: tuple[Gap, ...]
    lost_journal: str | None
    at_ms: int = 0
    """When it was made."""
    lost_statements: tuple[str, ...] = ()
    """The periods that cannot be compared, since Kafka has lost what billing was told of them."""

    @property
    def lacks_until(self) -> int | None:
        """The latest event time of a record that cannot be counted."""
        limits = [gap.until for gap in self.gaps]
        if self.lost_journal is not None:  # any window so far may have had a void
            limits.append(latest_event_ms(self.at_ms, self.pipeline.source.max_ahead))
        return max(limits, default=None)

    @property
    def moved_topics(self) -> dict[str, str]:
        """The new topic for each that other programs read."""
        moved = dict(zip(self.old.topics.all, self.pipeline.topics.all, strict=True))
        if self.old.has_running and self.pipeline.has_running:
            moved[self.old.running_topic] = self.pipeline.running_topic
        return moved

    def doubts(self, zone: str = "UTC") -> Iterator[Doubt]:
        """The refusals that can be overridden. Times are in ``zone``."""
        if self.gaps and self.lacks_until is not None:
            problem = (
                f"{first_few([gap.why for gap in self.gaps])}: the windows that start until "
                f"{shown(self.lacks_until, zone)} cannot be rebuilt whole, and answers would mark them as incomplete"
            )
            yield Doubt(RECORDS_GONE, problem, "restore or list these records; `surecount recover` needs no history")
        if self.lost_journal is not None:
            problem = (
                f"{self.lost_journal}: closed periods and voids by origin would be lost, and no window until now "
                "could be proven"
            )
            yield Doubt(RECORDS_GONE, problem, "run `surecount journal PIPELINE --restore BACKUP` first")
        if self.lost_statements:
            problem = (
                f"{self.pipeline.journal_topics.periods} lacks what was billed for {first_few(self.lost_statements)}: "
                "these periods would get no new adjustments"
            )
            fix = "correct topics.periods if it has changed, or run `surecount journal PIPELINE --restore BACKUP` first"
            yield Doubt(RECORDS_GONE, problem, fix)
        yield from self.carried.doubts

    def check(self, accept: Collection[str]) -> None:
        """Raise SurecountError unless all doubts are accepted."""
        if refused := [doubt for doubt in self.doubts(zone_of(self.pipeline)) if doubt.code not in accept]:
            codes, problems, fixes = zip(*refused, strict=True)
            options = " ".join(f"--accept {code}" for code in dict.fromkeys(codes))
            raise SurecountError("\n".join(problems), f"{'; '.join(fixes)}; or rebuild with {options}", exit_code=1)

    @property
    def changes(self) -> list[str]:
        """How the settings of the source differ from those of the current generation."""
        lines = changed_settings(self.old, self.pipeline)
        return [line for name, line in lines.items() if name.startswith("source.")]

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        return {
            "generation": self.pipeline.generation,
            "replaces": self.old.generation,
            "begun": self.is_begun,
            "changes": self.changes,
            "offsets": self.offsets,
            "jobs": [job.name for job in self.pipeline.jobs],
            "old_jobs": [*self.old_jobs],
            "topics": self.moved_topics,
            "periods": [*self.periods],
            "void_ids": len(self.carried.ids),
            "void_origins": len(self.carried.origins),
            "not_found": [*self.carried.not_found],
            "incomplete_until": None if self.lacks_until is None else to_rfc3339(self.lacks_until),
            "doubts": [doubt._asdict() for doubt in self.doubts()],
        }


def plan(pipeline: Pipeline, flink: Flink, journal: Journal, old_jobs: Sequence[FlinkJob]) -> Plan:
    """Ask Kafka and the run ledger. Raises SurecountError.

    ``pipeline`` has the topics of its pattern. ``old_jobs`` are the running jobs of its earlier generations.
    """
    old = of_generation(pipeline, journal.of_generation(journal.current), flink)
    own = [run for job in pipeline.jobs for run in runs_of(pipeline.name, pipeline.generation, flink, str(job))[:1]]
    _check_own_topics(pipeline, old, is_begun=bool(own))
    carried = voids.carried(pipeline, journal, flink)
    lost = lost_journal(old, journal, views=memories_of(pipeline))
    if carried.unexplained and lost is None:
        lost = (
            f"{pipeline.topics.replay} voids {plural(len(carried.unexplained), 'ids')} that the journal does not have"
        )
    ranges = [both for kafka, names in raw_topics(pipeline) if names for both in topics.offsets(kafka, names).values()]
    return Plan(
        pipeline=pipeline,
        old=old,
        is_begun=bool(own),
        offsets=sum(end - low for low, end in ranges),
        old_jobs=tuple(job.name for job in old_jobs),
        periods=tuple(journal.periods),
        carried=carried,
        gaps=tuple(_gaps(pipeline, old, flink, journal, own)),
        lost_journal=lost,
        at_ms=clock.now_ms(),
        lost_statements=tuple(lost_statements(pipeline, journal)),
    )


def _gaps(pipeline: Pipeline, old: Pipeline, flink: Flink, journal: Journal, own: Sequence[Run]) -> list[Gap]:
    """Ask all that remembers the earlier generations. Their subtotals may have outlived their ledger."""
    savepoints = Folders.of(flink).savepoints
    known: dict[str, Past] = {}
    with suppress(LostRunError):
        known.update(history(old, flink))
    known["aggregate"] = replace(known.get("aggregate", NO_PAST), store=store_of(old, savepoints))
    earlier = [
        run
        for generation in range(1, pipeline.generation)
        for job in ("ingest", "aggregate")
        for run in runs_of(pipeline.name, generation, flink, job)
    ]
    return rereading.of_rebuild(Witnesses(old, known, journal, savepoints=savepoints), pipeline, earlier, own)


def _check_own_topics(pipeline: Pipeline, old: Pipeline, *, is_begun: bool) -> None:
    """Refuse output topics of another generation, and a generation whose own state is lost."""
    settings = {topic: kind for kind, topic in pipeline.topics.model_dump().items()}
    if shared := sorted(pipeline.written & old.written):
        lines = ", ".join(f"topics.{settings[topic]}" for topic in shared)
        raise SurecountError(
            f"{', '.join(shared)}: generation {pipeline.generation} needs topics of its own",
            f"give {lines} new names, or remove these lines",
            exit_code=1,
        )
    names = [] if is_begun else topics.existing(pipeline.kafka, sorted(pipeline.written))
    if written := sorted({topic for (topic, _), (_, end) in topics.offsets(pipeline.kafka, names).items() if end}):
        raise SurecountError(
            f"{', '.join(written)}: there are outputs, but generation {pipeline.generation} is not in the run ledger",
            f"set `generation = {pipeline.generation + 1}`, and run the command again",
            exit_code=1,
        )
