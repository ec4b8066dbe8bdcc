"""What a job's keyed state depends on. Each bucket stores it, so that a job can check its snapshot without a ledger.

Workers import this module, so it imports neither Flink nor pydantic. :mod:`surecount.model.misfits` has the checks.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from surecount.model.spec import Aggregate, Field, Measure

VERSION = 1


@dataclass(frozen=True)
class StateRules:
    """The rules of one job.

    - ``buckets``: 0 for a job without keyed state.
    - ``id_digest``: tells the fields of ``event_id`` from others. Empty unless this job deduplicates.
    - ``id_text``: the setting ``event_id``, for people.
    - ``outputs``: the topic of each kind of output that must not move.
    - ``aggregates``: once stored, they have only names, keys and measures.
    - ``counting``: for each aggregate, a digest of what decides whether a record counts, and in which window.
    """

    buckets: int
    is_inline: bool
    id_digest: str
    id_text: str
    outputs: Mapping[str, str]
    aggregates: tuple[Aggregate, ...]
    counting: Mapping[str, str]

    @property
    def by_name(self) -> dict[str, Aggregate]:
        """Its aggregates."""
        return {aggregate.name: aggregate for aggregate in self.aggregates}

    def to_json(self) -> dict[str, Any]:
        """Return what is stored. Two rules are the same if these values are equal."""
        return {**vars(self), "aggregates": [_aggregate_to_json(aggregate) for aggregate in self.aggregates]}

    @classmethod
    def from_json(cls, content: Mapping[str, Any]) -> StateRules:
        """Read a value of :meth:`to_json`."""
        aggregates = tuple(_aggregate_from_json(aggregate) for aggregate in content["aggregates"])
        return cls(**{**content, "aggregates": aggregates})


def encode(lineage: Sequence[StateRules]) -> bytes:
    """Encode all rules that a state has had, the oldest first."""
    return json.dumps({"v": VERSION, "lineage": [rules.to_json() for rules in lineage]}, sort_keys=True).encode()


def decode(data: bytes) -> list[StateRules]:
    """Read what :func:`encode` has written. Raises ValueError for the version of a later release."""
    content = json.loads(data)
    if content["v"] != VERSION:
        raise ValueError(f"its rules have version {content['v']}, and this code reads version {VERSION}")
    return [StateRules.from_json(rules) for rules in content["lineage"]]


def _aggregate_to_json(aggregate: Aggregate) -> dict[str, Any]:
    return {
        "name": aggregate.name,
        "key": [_field_to_json(field) for field in aggregate.key],
        "measures": [[measure.kind, *_field_to_json(measure.field)] for measure in aggregate.measures],
    }


def _field_to_json(field: Field) -> list[object]:
    return [field.name, field.type, field.scale, field.optional]


def _aggregate_from_json(content: Mapping[str, Any]) -> Aggregate:
    key = tuple(Field(*field) for field in content["key"])
    measures = tuple(Measure(kind, Field(*field)) for kind, *field in content["measures"])
    # Rows in state have their own bounds, so any window will do.
    return Aggregate(content["name"], key, (), window_ms=1, others=measures)
