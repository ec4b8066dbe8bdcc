"""The plan of one job's start: the snapshot that it restores, and the reasons why it must not start.

The commands (``submit.py``), a job's own ``main()`` (``admission.py``) and the dry run of a recovery (``recover.py``)
all ask :func:`plan_start`. It changes nothing, and returns its refusals, which each launcher words with its options.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace

from surecount._util.wording import plural
from surecount.cluster.flink.run_ledger import Ledger, Run, begun
from surecount.cluster.flink.snapshots import Folders, Snapshot, lineage
from surecount.cluster.kafka import topics
from surecount.errors import DeniedError
from surecount.history.log import KafkaLog
from surecount.model import misfits
from surecount.model.config import Job, Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import EARLIER_OUTPUT, EARLIER_RUNS, GENERATION, OF_COMMANDS, Refusal, Spelling, refuse
from surecount.operate.lifecycle import launcher_rules
from surecount.operate.lifecycle.namesakes import find_namesakes
from surecount.operate.lifecycle.restore import find, newest_snapshot
from surecount.operate.lifecycle.restore_rules import refused_beside_application


@dataclass(frozen=True)
class Start:
    """What to start.

    - ``snapshot``: the path of a savepoint or checkpoint, ``LATEST``, or None for a start from nothing.
    - ``accepted``: the codes of refusals to override.
    - ``code``: the archive of an earlier run, in place of the present code.
    - ``is_recorded``: the newest run in the ledger is this start, which has never reached Flink.
    - ``is_own``: the job's ``main()`` asks, and no command. In a user's job, our uids begin with ``uid_prefix``.
    """

    pipeline: Pipeline
    job: Job
    parallelism: int
    bounded: bool
    snapshot: str | None
    accepted: Collection[str]
    code: bytes | None = None
    is_recorded: bool = False
    is_own: bool = False
    uid_prefix: str = ""


@dataclass(frozen=True)
class StartPlan:
    """A start after the job's ``runs``, from the snapshot ``origin``, or from nothing.

    ``refusals`` also has those that the start accepts.
    """

    start: Start
    folders: Folders
    runs: Sequence[Run]
    origin: Snapshot | None = None
    refusals: Sequence[Refusal] = ()

    def check(self, spelling: Spelling = OF_COMMANDS) -> None:
        """Raise SurecountError with each refusal that is not accepted."""
        heading = f"{self.start.job.name} cannot continue exactly from {self.origin.path}:" if self.origin else ""
        refuse(self.refusals, self.start.accepted, heading, spelling)

    @property
    def ledger(self) -> Ledger:
        return Ledger(self.folders.savepoints, self.start.job.name)

    @property
    def earlier(self) -> Sequence[Run]:
        """The runs whose state the job continues."""
        if self.origin is None:
            return []
        return lineage([run for run in self.runs if run.number <= self.origin.run.number])

    @property
    def drops_state(self) -> bool:
        """Whether the snapshot has state that the job leaves: after a recovery, or of the sink of running totals."""
        if self.origin is None:
            return False
        had_running = self.start.job.kind == "aggregate" and self.origin.run.pipeline().has_running
        return self.origin.moved or (had_running and not self.start.pipeline.has_running)


def plan_start(start: Start, folders: Folders, runs: Sequence[Run], environment: Mapping[str, str]) -> StartPlan:
    """Apply the rules that keep a start from losing or repeating records. ``runs`` are those in the job's ledger.

    ``environment`` is that of Flink's command line. Raises SurecountError if something cannot be read.
    """
    plan = StartPlan(start, folders, runs)

    # 1. Ask the ledgers. No snapshot cures what they refuse, and it takes a JVM to read one.
    if refusals := [*_of_generation(plan), *_of_inline_job(start, folders)]:
        return replace(plan, refusals=refusals)

    # 2. Find the snapshot, and compare it with the pipeline and with Kafka.
    origin = None
    if start.snapshot is not None:
        origin, refusals = find(
            start.pipeline, start.job, folders, runs, start.snapshot, environment, start.parallelism,
            bounded=start.bounded, like_failover=start.is_own,
        )  # fmt: skip
        if origin is None and refusals:  # it is gone, which must not turn this into a start from nothing
            return replace(plan, refusals=refusals)
        if not start.is_own:
            # A job's own start has watched its predecessor instead (predecessor.py).
            refusals += refused_beside_application(start.job, folders.begun(runs), origin)
        elif origin is not None:
            refusals += launcher_rules.of_uids(origin, start.uid_prefix)

    # 3. Without a snapshot, nothing may show that the job has run.
    if origin is None:
        refusals += _own_from_nothing(plan, environment) if start.is_own else _command_from_nothing(plan)
    return replace(plan, origin=origin, refusals=refusals)


def _of_generation(plan: StartPlan) -> Iterator[Refusal]:
    """Only a rebuild may begin a later generation. Another start would count void events."""
    pipeline = plan.start.pipeline
    # Nobody may be there to cure this when a job starts itself again, so that is refused only the first time.
    is_exempt = bool(plan.runs) if plan.start.is_own else any(run.adopted for run in plan.runs)
    if pipeline.generation > 1 and not is_exempt and plan.ledger.known_void_ids() is None:
        yield Refusal(GENERATION, f"generation {pipeline.generation} of {pipeline.name} is not in the run ledger")


def _of_inline_job(start: Start, folders: Folders) -> Iterator[Refusal]:
    """An ingest job beside an aggregate job that deduplicates would write every reject again."""
    if start.job.kind != "ingest":
        return
    runs = Ledger(folders.savepoints, start.pipeline.aggregate_job.name).runs()
    if begun(runs) and runs[-1].pipeline().is_inline:
        misfit = misfits.of_mode(was_inline=True)
        yield Refusal(misfit.code, f"{start.pipeline.name}: {misfit.message}", f"{misfit.hint}; or {REBUILD}")


def _command_from_nothing(plan: StartPlan) -> Iterator[Refusal]:
    """No code overrides these: ``start`` and ``rebuild`` are always the better commands."""
    start = plan.start
    if start.snapshot is None and begun(plan.runs) and not start.is_recorded:
        yield Refusal(
            EARLIER_RUNS,
            f"the run ledger has {plural(plan.runs[-1].number, 'runs')} of {start.job.name}: a start from nothing "
            "would count records again, and miss those that Kafka has deleted",
        )
    else:
        yield from of_earlier_output(start.pipeline, start.job)


def _own_from_nothing(plan: StartPlan, environment: Mapping[str, str]) -> Iterator[Refusal]:
    pipeline, job, runs = plan.start.pipeline, plan.start.job, plan.runs
    written = _written_outputs(pipeline, job)
    newest = None
    if runs and (written or not _has_new_outputs(pipeline, runs[-1])):
        newest = newest_snapshot(plan.folders, runs, environment)
    yield from launcher_rules.of_no_state(job.name, written, newest.path if newest else None)
    if not written:  # otherwise the refusal above says that the job has run before
        yield from find_namesakes(pipeline, plan.folders, environment, [job], plan.start.accepted)


def of_earlier_output(pipeline: Pipeline, job: Job) -> Iterator[Refusal]:
    """Refuse a command's start from nothing if the output topics hold records, which would be written again."""
    if written := _written_outputs(pipeline, job):
        names = ", ".join(sorted(written))
        yield Refusal(EARLIER_OUTPUT, f"{names}: records of an earlier run exist, and a new run would write them again")


def _written_outputs(pipeline: Pipeline, job: Job) -> set[str]:
    """The output topics of a job that hold committed records. A job that died before a checkpoint has only others."""
    offsets = topics.offsets(pipeline.kafka, job.outputs)
    filled = [at for at, (low, high) in offsets.items() if high > low]
    if filled:
        with suppress(DeniedError), closing(KafkaLog(pipeline.kafka)) as log:
            filled = [at for at, records in log.sample(log.bounds(filled)).items() if records]
    return {topic for topic, _ in filled}


def _has_new_outputs(pipeline: Pipeline, run: Run) -> bool:
    """Whether all output topics of a run were deleted since. Then its state continues nothing."""
    ids = topics.ids_of(pipeline.kafka, topics.existing(pipeline.kafka, [*run.output_ids]))
    return bool(run.output_ids) and all(ids.get(topic) != was for topic, was in run.output_ids.items())
