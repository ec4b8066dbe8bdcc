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
    """The pipeline as the current generation runs it, with a note if the file describes another generation.

    Without a journal and a ledger that this user can read, the file decides. Raises SurecountError if Kafka does not
    answer.
    """
    journal = readable_journal(pipeline)
    if journal is None or journal.current == pipeline.generation:
        return as_deployed(pipeline, pipeline.generation, flink) or pipeline
    if note := note_of_generation(pipeline, journal):
        on_note(note)
    return of_generation(pipeline, journal.of_generation(journal.current), flink)


def readable_journal(pipeline: Pipeline) -> Journal | None:
    """None if the journal is hidden or damaged; those who need it will say so. Raises SurecountError."""
    with suppress(DamagedError):
        journal = read_journal(pipeline, if_allowed=True)
        return None if journal.is_hidden else journal
    return None


def note_of_generation(written: Pipeline, journal: Journal) -> str | None:
    """Say that a file states another generation than the current one."""
    if journal.current == written.generation or not written.is_stated("generation"):
        return None
    return f"using generation {journal.current}, the current one; the file has generation {written.generation}"


def of_generation(pipeline: Pipeline, journal: Journal, flink: Flink | None) -> Pipeline:
    """The pipeline of the generation that a journal is seen from: by its newest run, its switch, or else the file."""
    if (deployed := as_deployed(pipeline, journal.generation, flink)) is not None:
        return deployed
    if (switch := journal.switch) is not None:
        return with_rest_of(pipeline_of(switch.config, switch.zones, pipeline, switch.id), pipeline)
    return as_generation(pipeline, journal.generation)


def as_deployed(pipeline: Pipeline, generation: int, flink: Flink | None) -> Pipeline | None:
    """The pipeline of a generation's newest run. None if there is none, or the ledger cannot be read."""
    with suppress(SurecountError):
        runs = [] if flink is None else runs_of(pipeline.name, generation, flink)
        if runs:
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
