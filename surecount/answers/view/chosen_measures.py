"""Narrow an aggregate and its outputs to the measures that a question names. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from surecount.answers.view.entries import ADJUSTMENT, PARTIAL
from surecount.history.outputs.measures import KINDS, MARKS, PARTIAL_MEASURES, REMAINDER
from surecount.model.spec import Aggregate

_KIND_OF = {member: name for name, kind in KINDS.items() for member in (name, kind.time_role) if member}
"""The members of an output that have values by field, each with the kind of its measures."""


def narrowed(aggregate: Aggregate, columns: Collection[str]) -> Aggregate:
    """The aggregate with only the measures of some columns, such as ``sum.tokens``."""
    sums = (field for field in aggregate.sums if f"sum.{field.name}" in columns)
    others = (measure for measure in aggregate.others if f"{measure.kind}.{measure.field.name}" in columns)
    return replace(aggregate, sums=tuple(sums), others=tuple(others))


def narrowed_output(aggregate: Aggregate, output: Mapping[str, Any]) -> dict[str, Any]:
    """A correction or an adjustment without the values and the marks of measures that the aggregate lacks."""
    fields: dict[str, set[str]] = {kind: set() for kind in KINDS}
    for measure in aggregate.measures:
        fields[measure.kind].add(measure.field.name)
    return _narrowed(output, fields)


def _narrowed(members: Mapping[str, Any], fields: Mapping[str, Collection[str]]) -> dict[str, Any]:
    kept: dict[str, Any] = {}
    for member, content in members.items():
        if member in (ADJUSTMENT, "total"):
            kept[member] = _narrowed(content, fields)
        elif member in _KIND_OF:
            values = _of_fields(content, fields[_KIND_OF[member]])
            if values or member == "sum":  # each output has that member
                kept[member] = values
        elif member in (*MARKS, REMAINDER):
            by_kind = {kind: _of_fields(of_kind, fields[kind]) for kind, of_kind in content.items()}
            if remaining := {kind: of_kind for kind, of_kind in by_kind.items() if of_kind}:
                kept[member] = remaining
        else:
            kept[member] = content
    # Beside this mark, "partial" only says that some measure has it.
    if PARTIAL_MEASURES in members and PARTIAL_MEASURES not in kept:
        kept.pop(PARTIAL, None)
    return kept


def _of_fields(content: Mapping[str, Any] | list[str], names: Collection[str]) -> dict[str, Any] | list[str]:
    """Values are an object by field, and a mark is a list of fields."""
    if isinstance(content, list):
        return [name for name in content if name in names]
    return {name: value for name, value in content.items() if name in names}
