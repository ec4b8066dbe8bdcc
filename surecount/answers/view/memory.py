"""What the databases of a view remember of Kafka, for the evidence on input."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import TYPE_CHECKING

from surecount.answers.view.places import is_absent, sqlite_files, stores_of
from surecount.errors import SurecountError
from surecount.history.evidence.input.memories import ViewMemory
from surecount.model.config import Pipeline

if TYPE_CHECKING:
    from surecount.answers.view.database import Database

_TIMEOUT_S = 5.0


def memories_of(pipeline: Pipeline, on_down: Callable[[str], object] = lambda _: None) -> list[ViewMemory]:
    """Ask each database that a view has filled. ``on_down`` gets the name of one that is silent for seconds."""
    stores, files = stores_of(pipeline), sqlite_files(pipeline)
    if len(files) == len(stores) and not any(file.exists() for file in files):
        return []
    from surecount.answers.view.database import Database, UnavailableError  # slow, and many pipelines have no view

    memories = []
    for name, setting in stores.items():
        try:
            with closing(Database(pipeline.name, setting, read_only=True, timeout_s=_TIMEOUT_S)) as database:
                memories.append(_memory(pipeline, f"the view's {name} store", database))
        except SurecountError as error:  # any other error is that of a database without tables
            if isinstance(error, UnavailableError) and not is_absent(pipeline.name, setting):
                on_down(name)
    return memories


def _memory(pipeline: Pipeline, witness: str, database: Database) -> ViewMemory:
    from surecount.answers.view.layout import read_generation
    from surecount.answers.view.migrations import has_adjustments
    from surecount.answers.view.positions import read_positions
    from surecount.answers.view.tables import Namespace, Tables

    with database.snapshot() as connection:
        # All versions have these columns. Tables that wait for their migration are a witness, too.
        tables = Tables(Namespace.of(pipeline.name, in_postgres=database.is_postgres))
        positions = read_positions(connection, tables)
        generation = read_generation(connection, tables).number
        is_adjusted = has_adjustments(connection, tables)
    read = {partition: position for partition, position in positions.items() if position.next_offset}
    return ViewMemory(
        witness=witness,
        at_ms=max((position.complete_ms or 0 for position in read.values()), default=0),
        topic_ids={topic: position.topic_id for (topic, _), position in read.items() if position.topic_id},
        offsets={partition: position.next_offset for partition, position in read.items()},
        max_ahead_ms=pipeline.source.max_ahead,
        generation=generation,
        has_adjustments=is_adjusted,
    )
