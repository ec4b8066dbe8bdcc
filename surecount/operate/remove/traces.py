"""What the file, the run ledger, Flink and the journal know of a pipeline, and what the ledger knows of others."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from surecount.cluster.flink.outages import OutageError
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.run_ledger import LEDGER, Ledger, Run
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.rights import raw_topics
from surecount.errors import DeniedError, SurecountError
from surecount.history.journal.entries import Rebuild
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.model.config import Pipeline
from surecount.model.config.generations import job_name
from surecount.model.config.stored import pipeline_of, with_rest_of
from surecount.model.config.topic_patterns import matches


@dataclass(frozen=True)
class Traces:
    """One look at a ``pipeline``, which is that of the file. The members raise SurecountError."""

    pipeline: Pipeline
    flink: Flink
    on_note: Callable[[str], object]

    def is_own(self, name: str) -> bool:
        """Whether a name begins with the pipeline's. That has no dot, so no other pipeline's name begins so."""
        return name.startswith(f"{self.pipeline.name}.")

    @cached_property
    def folders(self) -> Folders:
        """Those of Flink."""
        return Folders.of(self.flink)

    @cached_property
    def all_ledgers(self) -> list[Folder]:
        """The folders of the run ledgers of all pipelines."""
        return self.folders.savepoints.folder(LEDGER).folders()

    @cached_property
    def ledgers(self) -> list[Folder]:
        """Those of this pipeline, in all generations."""
        return [folder for folder in self.all_ledgers if self.is_own(folder.name)]

    @cached_property
    def runs(self) -> dict[str, list[Run]]:
        """The runs of each job, by its name in Flink. A damaged ledger must not keep a pipeline from being removed."""
        runs = {}
        for name in (folder.name for folder in self.ledgers if job_name(folder.name)):
            try:
                runs[name] = Ledger(self.folders.savepoints, name).runs()
            except (DeniedError, OutageError):
                raise
            except SurecountError as error:
                self.on_note(f"{error.message}; topics that only this ledger names are not deleted")
        return runs

    @cached_property
    def all_runs(self) -> list[Run]:
        """The runs of all its jobs, the oldest first."""
        return sorted((run for runs in self.runs.values() for run in runs), key=lambda run: run.started_ms)

    @cached_property
    def other_runs(self) -> list[Run]:
        """The runs of all other pipelines. If one cannot be read, nobody can say which topics it needs."""
        names = [folder.name for folder in self.all_ledgers if job_name(folder.name) and not self.is_own(folder.name)]
        return [run for name in names for run in Ledger(self.folders.savepoints, name).runs()]

    @cached_property
    def jobs(self) -> list[FlinkJob]:
        """Its jobs that Flink lists, also ended ones, and those of recounts and audits."""
        bounded = (f"{self.pipeline.name}.recount", f"{self.pipeline.name}.audit")
        listed = self.flink.jobs()
        return [job for job in listed if self.is_own(job.name) and (job_name(job.name) or job.name in bounded)]

    @cached_property
    def journal(self) -> Journal | None:
        """None if it is damaged."""
        with suppress(DamagedError):
            return read_journal(self.pipeline)
        return None

    @cached_property
    def topics(self) -> Collection[str]:
        """The names of all topics of its cluster."""
        return {*Admin(self.pipeline.kafka).metadata().topics}

    @cached_property
    def generations(self) -> int:
        """The highest generation that was ever begun. If its ledger is lost, its topics or its entries tell."""
        entries = self.journal.entries if self.journal else ()
        numbers = [self.pipeline.generation, *(entry.generation for entry in entries)]
        names = [*self.topics, *(folder.name for folder in self.ledgers), *(job.name for job in self.jobs)]
        pattern = re.compile(rf"{self.pipeline.name}\.g([0-9]{{1,4}})\.(?:results|aggregate|ingest|relay\..*)")
        return max(numbers + [int(match[1]) for match in map(pattern.fullmatch, names) if match])

    @cached_property
    def versions(self) -> list[Pipeline]:
        """The file, and each configuration that a run or a switch has stored."""
        stored = [run.pipeline(self.pipeline) for run in {run.config_hash: run for run in self.all_runs}.values()]
        switches = [entry for entry in (self.journal.entries if self.journal else ()) if isinstance(entry, Rebuild)]
        stored += [pipeline_of(switch.config, switch.zones, self.pipeline, switch.id) for switch in switches]
        return [self.pipeline, *(with_rest_of(version, self.pipeline) for version in stored)]

    def in_all_generations(self) -> Iterator[Pipeline]:
        """Each of the :attr:`versions`, as each generation."""
        for version in self.versions:
            yield from map(version.with_generation, range(1, self.generations + 1))

    @cached_property
    def raw(self) -> set[str]:
        """The raw topics that it reads or has read, on any cluster."""
        return {topic for version in self.versions for topic in raw_of(version, self.topics)}


def raw_of(pipeline: Pipeline, existing: Collection[str]) -> set[str]:
    """The raw topics that a pipeline lists, and the ``existing`` ones that match its pattern."""
    listed = {topic for _, names in raw_topics(pipeline) for topic in names}
    return listed | {topic for topic in existing if matches(pipeline.source.topic_pattern, topic)}
