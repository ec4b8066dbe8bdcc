"""Load and validate pipeline files."""

from __future__ import annotations

import json
import os
import tomllib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from os import PathLike
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter, ValidationError

from surecount import pipelines
from surecount._util import text_files
from surecount.errors import SurecountError
from surecount.model.config import python_files, variables
from surecount.model.config.base import STORED, Model, files_in
from surecount.model.config.names import PipelineName
from surecount.model.config.pipeline import Pipeline
from surecount.model.config.source import Kafka


def load(path: Path) -> Pipeline:
    """Read and validate a pipeline file: Python or JSON if its name ends with ``.py`` or ``.json``, else TOML.

    Raises SurecountError that names the file, the setting and its value.
    """
    with _reading(path):
        if path.suffix == ".py":
            return from_python(python_files.run_file(path))
        text = text_files.read(path)
        data = json.loads(text) if path.suffix == ".json" else tomllib.loads(text)
    with files_in(path.parent):
        return _from_file(data, lambda _: str(path))


def load_connection(path: Path) -> Kafka | None:
    """Return the cluster of a TOML file that has only ``[kafka]``, or None if it has more. Raises SurecountError."""
    with _reading(path):
        data = tomllib.loads(text_files.read(path))
    if data.keys() != {"kafka"}:
        return None
    try:
        with files_in(path.parent):
            return _Connection.model_validate(_expanded(data, lambda _: str(path))).kafka
    except ValidationError as error:
        raise SurecountError("\n".join(_explain(str(path), entry) for entry in _relevant(error))) from error


class _Connection(Model):
    kafka: Kafka


@contextmanager
def _reading(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise SurecountError(
            f"{path}: {error.strerror or error}", "`surecount new NAME` writes a pipeline file to start from"
        ) from error
    except RecursionError:
        raise SurecountError(f"{path}: its arrays or tables are nested too deeply") from None
    except UnicodeError as error:
        raise SurecountError(f"{path}: {error}", text_files.SAVE_AS_UTF8) from error
    except (tomllib.TOMLDecodeError, json.JSONDecodeError) as error:
        kind = "JSON" if path.suffix == ".json" else "TOML"
        raise SurecountError(f"{path}: not valid {kind}: {error}") from error


def from_python(pipeline: pipelines.Pipeline) -> Pipeline:
    """Validate a pipeline that is written in Python. Raises SurecountError that names file and line."""
    with files_in(pipeline.file.parent):
        return _from_file(python_files.content_of(pipeline), partial(python_files.origin_of, pipeline))


def _from_file(data: dict[str, Any], origin_of: Callable[[python_files.Location], str]) -> Pipeline:
    return _validate(_expanded(data, origin_of), origin_of, stored=False)


def _expanded(data: dict[str, Any], origin_of: Callable[[python_files.Location], str]) -> Any:
    try:
        return variables.expanded(data, os.environ)
    except RecursionError:
        raise SurecountError(f"{origin_of(())}: its arrays or tables are nested too deeply") from None
    except variables.VariableError as error:
        raise SurecountError(f"{origin_of(error.location)}: {_setting_at(error.location)}: {error}") from error


def resolve(pipeline: pipelines.Pipeline | str | PathLike[str]) -> tuple[Pipeline, Path]:
    """Validate a pipeline in Python, or a pipeline file. Also returns the file, beside which its modules are."""
    if isinstance(pipeline, pipelines.Pipeline):
        return from_python(pipeline), pipeline.file
    return load(Path(pipeline)), Path(pipeline)


def parse(data: dict[str, Any], origin: str, *, stored: bool = False) -> Pipeline:
    """Validate the content of a pipeline file. Errors name ``origin`` as the file.

    With ``stored``, it is the configuration of an earlier run, and today's ranges of settings do not apply.
    """
    return _validate(data, lambda _: origin, stored=stored)


def _validate(data: dict[str, Any], origin_of: Callable[[python_files.Location], str], *, stored: bool) -> Pipeline:
    try:
        return Pipeline.model_validate(data, context=STORED if stored else None)
    except RecursionError:
        raise SurecountError(f"{origin_of(())}: its arrays or tables are nested too deeply") from None
    except ValidationError as error:
        raise SurecountError("\n".join(_explain(origin_of(e["loc"]), e) for e in _relevant(error))) from error


# In an error's location, pydantic also names the branch of a union. These prefixes tell branches from settings.
_TABLES = ("KeyField", "SumField", "ValueField", "InputField", "EventTimeField")
_UNION_BRANCHES = (*_TABLES, "constrained-", "function-", "list[", "literal[", "union[")
_TYPE_ERRORS = ("string_type", "list_type", "model_type", "int_type")


def _relevant(error: ValidationError) -> list[Any]:
    """One error per setting. For a union, prefer the branch that got deepest into the value, then one that accepts the
    value's type."""
    entries: list[Any] = [
        {**entry, "loc": tuple(part for part in entry["loc"] if not str(part).startswith(_UNION_BRANCHES))}
        for entry in error.errors(include_url=False)
    ]
    chosen: dict[tuple[Any, ...], Any] = {}
    for entry in entries:
        location = entry["loc"]
        if any(len(e["loc"]) > len(location) and e["loc"][: len(location)] == location for e in entries):
            continue
        other = chosen.setdefault(location, entry)
        if other["type"] in _TYPE_ERRORS and entry["type"] not in _TYPE_ERRORS:
            chosen[location] = entry
    return list(chosen.values())


def _setting_at(location: python_files.Location) -> str:
    where = ""
    for part in location:
        where += f"[{part}]" if isinstance(part, int) else f".{part}" if where else str(part)
    return where


def _explain(origin: str, entry: Any) -> str:
    where = _setting_at(entry["loc"])
    message = entry["msg"].removeprefix("Value error, ")
    match entry["type"]:
        case "missing":
            return f"{origin}: {where} is missing"
        case "extra_forbidden":
            return f"{origin}: {where} is not a setting; `surecount check --schema` lists all settings"
        case "model_type":
            message = "Input should be a table"
        case "value_error":
            return f"{origin}: {where + ': ' if where else ''}{message}"
    return f"{origin}: {where}{_given(entry)}: {message}"


def _given(entry: Any) -> str:
    """The setting's value for an error message; empty if it may hold a secret, as client properties may."""
    value, where = entry["input"], entry["loc"]
    if value and isinstance(value, dict | list):
        return " is a table" if isinstance(value, dict) else " is an array"
    return (
        ""
        if where == ("kafka",) or {"properties", "security", "view", "registry", "audit"} & set(where)
        else f" = {value!r}"
    )


def check_name(name: str) -> None:
    """Raise SurecountError unless ``name`` is a valid pipeline name."""
    try:
        TypeAdapter(PipelineName).validate_python(name)
    except ValidationError as error:
        raise SurecountError(
            f"{name!r} is not a valid pipeline name", "use lower-case letters, digits, - and _, and begin with a letter"
        ) from error


def json_schema() -> dict[str, Any]:
    """The JSON Schema of a pipeline file, for editors."""
    from surecount.model.config.reference import describe  # slow: it parses the source of the models

    schema = Pipeline.model_json_schema()
    # The defaults of output topics depend on the pipeline's name, which JSON Schema cannot express.
    schema["required"] = [name for name in schema["required"] if name != "topics"]
    schema["$defs"]["Topics"].pop("required", None)
    describe(schema)
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "surecount pipeline",
        **schema,
    }
