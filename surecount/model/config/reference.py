"""Describe every setting of a pipeline file, for the JSON Schema and for ``docs/reference/settings.md``.

A setting's description is the docstring below it in its model. It is parsed from the source, which keeps imports fast.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, get_args, get_origin

from surecount.model.config.base import Model
from surecount.model.config.pipeline import Pipeline


def describe(schema: dict[str, Any]) -> None:
    """Add the descriptions of settings to the JSON Schema of pipeline files, before the range that it may state."""
    by_name = {model.__name__: model for model in models()}
    for name, content in [("Pipeline", schema), *schema["$defs"].items()]:
        for setting, text in descriptions(by_name[name]).items():
            entry = content["properties"][setting]
            entry["description"] = f"{text} ({entry['description']})" if "description" in entry else text


def models() -> list[type[Model]]:
    """The model of every table, once."""
    found: list[type[Model]] = [Pipeline]
    for model in found:  # the list grows meanwhile
        for info in model.model_fields.values():
            for inner, _ in inner_models(info.annotation):
                if inner not in found:
                    found.append(inner)
    return found


def inner_models(annotation: Any, is_list: bool = False) -> Iterator[tuple[type[Model], bool]]:
    """The models in a setting's type, each with whether it is in an array."""
    if isinstance(annotation, type) and issubclass(annotation, Model):
        yield annotation, is_list
    for inner in get_args(annotation):
        yield from inner_models(inner, is_list or get_origin(annotation) is list)


@cache
def descriptions(model: type[Model]) -> Mapping[str, str]:
    """The docstrings below the fields of a model and of its base classes, by field."""
    texts: dict[str, str] = {}
    for base in reversed(model.__mro__):
        if not issubclass(base, Model) or base is Model:
            continue
        found = _classes(base.__module__)[base.__name__]
        for node, after in zip(found.body, found.body[1:], strict=False):
            match node, after:
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                    texts[name] = " ".join(text.split())
    return texts


@cache
def _classes(module: str) -> Mapping[str, ast.ClassDef]:
    body = ast.parse(inspect.getsource(sys.modules[module])).body
    return {node.name: node for node in body if isinstance(node, ast.ClassDef)}
