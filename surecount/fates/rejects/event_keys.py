"""Tell which rejects belong to other keys than the one that a question is about."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, NamedTuple

from surecount.engine.fields import failures, reasons
from surecount.engine.fields.arrow_columns import to_list
from surecount.errors import SurecountError
from surecount.fates.records.engine_judge import EngineReader
from surecount.fates.rejects.event_ids import batch_of_rejects, stated_ms
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS, Aggregate


class AskedKey(NamedTuple):
    """The ``names`` of some key fields, and whether their values, by name, are the asked ones."""

    names: Sequence[str]
    matches: Callable[[Mapping[str, Any]], bool]


class EventKeys:
    """Reads some key fields of rejects with the jobs' code, whatever other rule they break. Raises SurecountError."""

    def __init__(self, pipeline: Pipeline, aggregate: str, asked: AskedKey) -> None:
        self._spec, self._matches = pipeline.spec(), asked.matches
        present = self._spec.by_name.get(aggregate)
        fields = [field for field in present.key if field.name in asked.names] if present else []
        # The pipeline may no longer have the key of a statement.
        self._fields = fields if len(fields) == len(asked.names) else []

    def are_of_others(self, rejects: Sequence[Reject]) -> list[bool]:
        """Whether each reject has only events of other keys. One whose key cannot be read may be anybody's."""
        matches: list[list[bool]] = [[] for _ in rejects]
        # A record that has exhausted a worker would exhaust this process, too.
        rows = [row for row, reject in enumerate(rejects) if reject.reason != reasons.OUT_OF_MEMORY]
        if rows and self._fields:
            records = [rejects[row] for row in rows]
            batch = batch_of_rejects(records, [*map(stated_ms, records)], self._reader.spec)
            for first, columns in self._reader.decoded(batch.values, batch.timestamps, batch.envelopes)[0]:
                values = {field.name: to_list(columns.fields[field.column]) for field in self._fields}
                for event, row in enumerate(columns.rows.tolist()):
                    key = {name: column[event] for name, column in values.items()}
                    matches[rows[first + row]].append(self._matches(key))
        return [bool(of_events) and not any(of_events) for of_events in matches]

    @cached_property
    def _reader(self) -> EngineReader:
        only_keys = replace(
            self._spec, aggregates=(Aggregate("all", tuple(self._fields), (), 1),), checks=(), where=(), event_id=(),
            max_value_bytes=sys.maxsize, max_ahead_ms=MAX_EVENT_TIME_MS,
        )  # fmt: skip
        try:
            return EngineReader(only_keys, waits=False)
        except Exception as error:  # importing a user's module may raise anything
            raise SurecountError(
                "the keys of the rejects are not known, since a function of the pipeline cannot be imported here "
                f"({failures.printable(failures.text_of(error))})",
                "run the command where the pipeline's functions can be imported",
            ) from error
