"""Say which settings differ between two pipelines, with their values as a pipeline file writes them. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from typing import Any

from surecount.model.config import Pipeline
from surecount.model.config.conditions import Condition
from surecount.model.config.stored import config_of

_LONGEST_TEXT = 200


def changed_settings(was: Pipeline, now: Pipeline) -> dict[str, str]:
    """A line for each setting outside of the aggregates that differs, by its name, such as ``source.fields``."""
    before, after = _settings(was), _settings(now)
    lines = {}
    for name in sorted({*before, *after}):
        old, new = before.get(name), after.get(name)
        if old != new:
            lines[name] = f"{name}: {value_text(old)} → {value_text(new)}"
    return lines


def conditions_text(conditions: Sequence[Condition]) -> str:
    """Conditions as a pipeline file has them: ``[{ field = "type", equals = "prompt" }]``."""
    return value_text([condition.model_dump(mode="json", exclude_defaults=True) for condition in conditions])


def value_text(value: Any) -> str:
    """A setting's value in a line for people. A string alone has no quotes."""
    if value in (None, [], {}):
        return "not set"
    if not isinstance(value, str):
        return toml_value(value)
    if "\n" in value or len(value) > _LONGEST_TEXT:  # a schema
        return f"a text of {len(value):,} characters ({sha256(json.dumps(value).encode()).hexdigest()[:8]})"
    return value


def toml_value(value: Any) -> str:
    """A JSON value in TOML, on one line. The names in its tables must need no quotes."""
    if isinstance(value, dict):
        members = (f"{name} = {toml_value(inner)}" for name, inner in value.items())
        return f"{{ {', '.join(members)} }}"
    if isinstance(value, list):
        return f"[{', '.join(map(toml_value, value))}]"
    return json.dumps(value, ensure_ascii=False)


def _settings(pipeline: Pipeline) -> dict[str, Any]:
    """The stored settings by their dotted names. Those have no secrets."""
    stored = config_of(pipeline)
    del stored["aggregate"]
    return dict(_flat(stored, pipeline.model_dump(mode="json", exclude_defaults=True)))


def _flat(stored: Mapping[str, Any], stated: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """``stated`` is the same table without its defaults."""
    for name, value in stored.items():
        if isinstance(value, dict) and value:
            yield from _flat(value, stated.get(name, {}), f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", _without_defaults(value, stated.get(name, value))


def _without_defaults(stored: Any, stated: Any) -> Any:
    if isinstance(stored, list):
        return [*map(_without_defaults, stored, stated)]
    if isinstance(stored, dict):
        return {name: _without_defaults(value, stated[name]) for name, value in stored.items() if name in stated}
    return stored
