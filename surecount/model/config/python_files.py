"""Pipelines in Python: run the user's file, and turn its ``pipeline`` into the content of a TOML file."""

from __future__ import annotations

import ast
import os
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout, suppress
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Any

from surecount._util import user_modules
from surecount.errors import SurecountError
from surecount.model.config.names import MODULE
from surecount.pipelines import Pipeline

Location = Sequence[str | int]
"""The way to a setting, such as ``("aggregate", 0, "window")``."""

_IS_LOADED = "__surecount_pipeline__"
_HIDDEN = "<pipeline>"
"""The name of a file's module if another module has the name of the file."""


def run_file(path: Path) -> Pipeline:
    """Run a file as a module, and return its variable ``pipeline``. Raises OSError and SurecountError."""
    text = path.read_bytes()
    user_modules.add_to_path(path.resolve().parent)
    module = _new_module(path.resolve())
    try:
        with redirect_stdout(sys.stderr):  # standard output may be JSON
            # Not by an import, which would take a changed file from its cache.
            exec(compile(text, path.resolve(), "exec", dont_inherit=True), vars(module))
    except (Exception, SystemExit) as error:  # a user's file may raise anything
        del sys.modules[module.__name__]
        raise SurecountError(f"{user_modules.place_of(error) or path}: {user_modules.text_of(error)}") from error
    pipeline = getattr(module, "pipeline", None)
    if not isinstance(pipeline, Pipeline):
        found = "has no variable pipeline" if pipeline is None else f"has a {type(pipeline).__name__} in pipeline"
        raise SurecountError(f"{path} {found}", "write pipeline = surecount.Pipeline(name=…, source=…, aggregate=[…])")
    return pipeline


def _new_module(path: Path) -> ModuleType:
    other = sys.modules.get(path.stem)
    is_free = other is None or hasattr(other, _IS_LOADED) or getattr(other, "__file__", None) == str(path)
    name = path.stem if is_free and path.stem not in sys.stdlib_module_names else _HIDDEN
    spec = spec_from_file_location(name, path)
    assert spec is not None, "the file ends with .py"
    sys.modules[name] = module = module_from_spec(spec)
    setattr(module, _IS_LOADED, True)
    return module


def content_of(pipeline: Pipeline) -> dict[str, Any]:
    """The settings as a TOML file would have them. Raises SurecountError for a function that workers cannot import."""

    def plain(value: Any, location: Location) -> Any:
        if isinstance(value, Mapping):
            return {name: plain(item, (*location, name)) for name, item in value.items() if item is not None}
        if isinstance(value, list | tuple):
            return [plain(item, (*location, at)) for at, item in enumerate(value)]
        if isinstance(value, os.PathLike):
            return os.fspath(value)
        is_function = callable(value) and location in (("source", "decode"), ("source", "transform"))
        return _import_path(value, pipeline, location) if is_function else value

    content: dict[str, Any] = plain(pipeline.settings, ())
    return content


def _import_path(function: object, pipeline: Pipeline, location: Location) -> str:
    """Find a name of the function: in its own module, or else, as for a ``partial``, in that of the pipeline."""
    setting = f"{origin_of(pipeline, location)}: source.{location[-1]}"
    own = getattr(sys.modules.get(getattr(function, "__module__", "")), "__dict__", {})
    for variables in (own, pipeline._globals):
        names = [name for name, value in variables.items() if value is function]
        if names:
            return f"{_module_of(variables, setting)}:{names[0]}"
    raise SurecountError(
        f"{setting}: workers cannot import {getattr(function, '__qualname__', 'this function')}",
        "define it with def at the top level of a file, or assign it to a variable there",
    )


def _module_of(variables: Mapping[str, Any], setting: str) -> str:
    """The name by which workers import the module that has these global variables."""
    name: str = variables["__name__"]
    if name == "__main__":
        if not Path(variables.get("__file__") or "").is_file():
            raise SurecountError(f"{setting}: the function is in no file", "move it to a module, and import it")
        file = Path(variables["__file__"])
        if not re.search(rb"__name__\s*==\s*.__main__.", file.read_bytes()):
            raise SurecountError(
                f"{setting}: workers import {file.name} to get this function, and would run the whole program",
                'put what starts the job under `if __name__ == "__main__":`',
            )
        name = getattr(variables.get("__spec__"), "name", file.stem)
    if not re.fullmatch(MODULE, name):
        raise SurecountError(
            f"{setting}: workers cannot import {Path(variables['__file__']).name} by its name",
            "rename the file: use letters, digits, _ and -, and not the name of another module",
        )
    return name


def origin_of(pipeline: Pipeline, location: Location = ()) -> str:
    """``FILE:LINE`` of a setting, or of the innermost table around it that the source shows."""
    line = pipeline._line
    with suppress(OSError, SyntaxError, ValueError):
        tree = ast.parse(pipeline.file.read_bytes())
        calls = (node for node in ast.walk(tree) if isinstance(node, ast.Call) and node.lineno == line)
        node: ast.expr | None = next((call for call in calls if ast.unparse(call.func).endswith("Pipeline")), None)
        for part in location:
            if node is None or (node := _inner(_assigned(node, tree), part)) is None:
                break
            line = node.lineno
    return f"{user_modules.shown(pipeline.file)}:{line}"


def _assigned(node: ast.expr, tree: ast.Module) -> ast.expr:
    """The value of a variable at the top level of the file; any other expression itself."""
    for statement in tree.body:
        match node, statement:
            case ast.Name(id=name), ast.Assign(targets=[ast.Name(id=target)], value=value) if name == target:
                return value
    return node


def _inner(node: ast.expr, part: str | int) -> ast.expr | None:
    match node:
        case ast.Call(keywords=keywords):
            return next((keyword.value for keyword in keywords if keyword.arg == part), None)
        case ast.Dict(keys=keys, values=values):
            pairs = zip(keys, values, strict=True)
            return next((value for key, value in pairs if getattr(key, "value", None) == part), None)
        case ast.List(elts=items) | ast.Tuple(elts=items) if isinstance(part, int) and part < len(items):
            return items[part]
    return None
