"""Follow the switch: find the generation that answers for a pipeline, whichever its file describes."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from surecount._util import clock
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger, Run, begun
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka.admin import Admin
from surecount.errors import SurecountError
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.model.config import Pipeline
from surecount.model.config.generations import default_job
from surecount.model.config.stored import as_generation, pipeline_of, with_rest_of

_LOOK_EVERY_S = 10.0


def current(
    pipeline: Pipeline, flink: Flink | None = None, on_note: Callable[[str], object] = lambda _: None
) -> Pipeline:
    """The pipeline of the current generation, with a note if the file describes another one.

    Without a journal that this user can read, the file decides. Raises SurecountError if Kafka does not answer.
    """
    try:
        journal = read_journal(pipeline, if_allowed=True)
    except DamagedError:  # those who need the journal will say so
        return pipeline
    if journal.is_hidden:
        return pipeline
    if journal.current == pipeline.generation:
        # A file without a generation may be from before the rebuild, and then the job's settings are the right ones.
        is_in_doubt = pipeline.generation > 1 and not pipeline.is_stated("generation")
        return (as_deployed(pipeline, pipeline.generation, flink) if is_in_doubt else None) or pipeline
    if pipeline.is_stated("generation"):
        on_note(f"using generation {journal.current}, the current one; the file has generation {pipeline.generation}")
    return of_generation(pipeline, journal.of_generation(journal.current), flink)


def of_generation(pipeline: Pipeline, journal: Journal, flink: Flink | None) -> Pipeline:
    """The pipeline of the generation that a journal is seen from: by its newest run, its switch, or else the file."""
    if (deployed := as_deployed(pipeline, journal.generation, flink)) is not None:
        return deployed
    if (switch := journal.switch) is not None:
        return with_rest_of(pipeline_of(switch.config, switch.zones, pipeline, switch.id), pipeline)
    return as_generation(pipeline, journal.generation)


def as_deployed(pipeline: Pipeline, generation: int, flink: Flink | None, since_ms: int = 0) -> Pipeline | None:
    """The pipeline of a generation's newest run. None if that began before ``since_ms``, or cannot be read."""
    with suppress(SurecountError):
        runs = [] if flink is None else runs_of(pipeline.name, generation, flink)
        if runs and runs[-1].started_ms >= since_ms:
            return with_rest_of(runs[-1].pipeline(pipeline), pipeline)
    return None


def runs_of(pipeline: str, generation: int, flink: Flink, job: str = "aggregate") -> list[Run]:
    """The runs of a generation's job that Flink has not refused."""
    return begun(Ledger(Folders.of(flink).savepoints, default_job(pipeline, generation, job)).runs())


def own_folder(folder: Path, pipeline: Pipeline) -> Path:
    """Where a generation keeps its files, within a folder that the user has named."""
    return folder if pipeline.generation == 1 else folder / f"g{pipeline.generation}"


class SwitchWatch:
    """Tells a process that runs for long that its generation is no longer the current one."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self._looked_s = float("-inf")
        self._end: int | None = None

    def has_switched(self) -> bool:
        """Ask Kafka, at most every few seconds. If it does not answer, nothing has changed."""
        if clock.monotonic() - self._looked_s < _LOOK_EVERY_S:
            return False
        try:
            return self._look()
        except SurecountError:
            return False
        finally:
            self._looked_s = clock.monotonic()

    def _look(self) -> bool:
        end = self._end_of_journal()
        if end == self._end:
            return False
        journal = read_journal(self._pipeline, if_allowed=True)
        self._end = end
        return not journal.is_hidden and journal.current != self._pipeline.generation

    def _end_of_journal(self) -> int:
        topic = self._pipeline.journal_topics.journal
        admin = Admin(self._pipeline.kafka)
        if topic not in admin.topics([topic]):
            return 0
        latest = OffsetSpec.latest()  # type: ignore[no-untyped-call]
        return admin.offsets([ClientPartition(topic, 0)], latest, committed=True)[topic, 0]
