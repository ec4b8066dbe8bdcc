"""The tables of pipeline files with their settings, as the reference pages show them."""

from __future__ import annotations

import inspect
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal, get_args, get_origin

from pydantic import PlainSerializer
from pydantic.fields import FieldInfo

from surecount.model.config.base import Model
from surecount.model.config.pipeline import Pipeline, Topics
from surecount.model.config.reference import descriptions, inner_models


@dataclass(frozen=True)
class Setting:
    """A setting. ``default`` is written as in TOML; it is None if the setting is required."""

    name: str
    kind: str
    default: str | None
    text: str


@dataclass(frozen=True)
class Table:
    """A table of pipeline files, such as ``[source]``."""

    heading: str
    text: str
    settings: tuple[Setting, ...]


def tables() -> list[Table]:
    """Every table once, in the order of the models."""
    found: dict[type[Model], Table] = {}
    _visit(Pipeline, "", found)
    return list(found.values())


def _visit(model: type[Model], heading: str, found: dict[type[Model], Table]) -> None:
    if model in found:
        return
    whole = model.model_json_schema()
    # A model that contains itself is among the definitions.
    texts, schema = descriptions(model), whole.get("properties") or whole["$defs"][model.__name__]["properties"]
    fields = {name: info for name, info in model.model_fields.items() if name in texts}
    settings = [
        Setting(name, _kind(info, schema[name]), _default(model, name, info), texts[name])
        for name, info in fields.items()
    ]
    found[model] = Table(heading, inspect.getdoc(model) or "", tuple(settings))
    for name, info in fields.items():
        for inner, is_list in inner_models(info.annotation):
            where = f"{heading.strip('[]')}.{name}".lstrip(".")
            _visit(inner, f"[[{where}]]" if is_list else f"[{where}]", found)


def _kind(info: FieldInfo, schema: Mapping[str, Any]) -> str:
    """A setting's type and range, in words."""
    schema = next((one for one in schema.get("anyOf", ()) if "description" in one), schema)
    if "description" in schema:  # only durations and sizes have one: their range
        return ("size" if "KiB" in schema["pattern"] else "duration") + f", {schema['description']}"
    if schema.get("type") == "integer":
        return f"integer, {schema['minimum']:,} to {schema['maximum']:,}"
    return " or ".join(dict.fromkeys(_words(info.annotation)))


def _words(annotation: Any) -> Iterator[str]:
    origin, inner = get_origin(annotation), get_args(annotation)
    if origin is Literal:
        yield from (f"`{value}`" for value in inner)
    elif origin in (list, dict):
        yield "array of " + " or ".join(dict.fromkeys(_words(inner[0]))) if origin is list else "table of strings"
    elif isinstance(annotation, type) and issubclass(annotation, Model):
        yield "table"
    elif isinstance(annotation, type) and not inner:
        yield from {bool: ["boolean"], str: ["string"], int: ["integer"], float: ["number"]}.get(annotation, [])
    else:
        for one in inner:
            yield from _words(one)


def _default(model: type[Model], name: str, info: FieldInfo) -> str | None:
    if info.is_required():
        # Output topics are required in the model, which derives their defaults from the pipeline's name.
        return f'"NAME.{name}"' if model is Topics else "" if info.annotation is Topics else None
    factory: Any = info.default_factory
    default = info.default if factory is None else factory()
    if default is None or isinstance(default, Model) or name == "deduplicate":  # that follows from other settings
        return ""
    for extra in info.metadata:
        if isinstance(extra, PlainSerializer):
            text: Any = extra.func
            return f'"{text(default)}"'
    if isinstance(default, bool):
        return str(default).lower()
    return f'"{default}"' if isinstance(default, str) else str(default)
