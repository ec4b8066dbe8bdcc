"""What a removal deletes, and what it keeps. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from surecount.answers.view.dropping import ViewTables
from surecount.cluster.flink.rest import FlinkJob
from surecount.cluster.flink.storage import Folder
from surecount.model.config import Kafka


class KeptItem(NamedTuple):
    """A topic, a group or a folder that stays, and the reason."""

    name: str
    why: str


class ClusterGroup(NamedTuple):
    """A consumer group. That of a relay is on another cluster than the pipeline's."""

    kafka: Kafka
    name: str


class ServiceNote(NamedTuple):
    """A file in which a service has noted what runs."""

    folder: Folder
    name: str

    def __str__(self) -> str:
        return f"{self.folder.uri}/{self.name}"


@dataclass(frozen=True)
class RemovalPlan:
    """All that exists and is to go, in the order of its deletion.

    - ``transactional_ids``: those of the jobs. They cannot be deleted, only retired.
    - ``folders``: subtotals and leases, and last the run ledgers. ``files``: those of services.
    - ``warnings``: what a later pipeline of this name no longer knows.
    """

    tables: Sequence[ViewTables] = ()
    jobs: Sequence[FlinkJob] = ()
    transactional_ids: Sequence[str] = ()
    topics: Sequence[str] = ()
    groups: Sequence[ClusterGroup] = ()
    files: Sequence[Path | ServiceNote] = ()
    snapshots: Sequence[Folder] = ()
    folders: Sequence[Folder] = ()
    kept: Sequence[KeptItem] = ()
    warnings: Sequence[str] = ()

    @property
    def is_empty(self) -> bool:
        """Whether nothing is left to remove."""
        in_kafka = self.transactional_ids or self.topics or self.groups
        return not (self.tables or self.jobs or in_kafka or self.files or self.snapshots or self.folders)

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        return {
            "jobs": [job.name for job in self.jobs],
            "topics": [*self.topics],
            "groups": [group.name for group in self.groups],
            "transactional_ids": [*self.transactional_ids],
            "databases": [*map(str, self.tables)],
            "snapshots": [folder.uri for folder in self.snapshots],
            "folders": [folder.uri for folder in self.folders],
            "files": [*map(str, self.files)],
            "kept": [item._asdict() for item in self.kept],
            "warnings": [*self.warnings],
        }
