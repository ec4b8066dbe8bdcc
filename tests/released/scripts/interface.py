"""Print the interface of the surecount on the path, as JSON: commands, settings, routes, metrics and Python names.

It runs with released code, and the tests call its functions on the present code. So it imports nothing from ``tests``.
"""

from __future__ import annotations

import ast
import dis
import enum
import inspect
import json
import re
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any, ParamSpec, TypeVar

import typer
from surecount.monitor import catalog
from surecount.view.answers import Answers
from surecount.view.server import application

import surecount
from surecount import config, doctor
from surecount.cli import main

ROOT = Path(surecount.__file__).parents[1]
Listed = dict[str, list[str]]

_WRITERS = re.compile(r"to_dict|as_json|\b_json\(|print_json\(|json\.dumps\(")
_REFERENCED = {"sc": "surecount", "datastream": "surecount.datastream"}
_ALL_NAMES_PUBLIC = ("0.1.0", "0.2.0")
_REFERENCED_NAMES_PUBLIC = ("0.3.0", "0.4.0")
_ALL_JSON = ("surecount.cli.plan", "surecount.cli.page_health")


def files() -> dict[str, Path]:
    """The file of each module."""
    paths = sorted(path for top in ("surecount", "jobs", "udfs") for path in (ROOT / top).rglob("*.py"))
    return {".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path for path in paths}


def _commands() -> Iterator[tuple[str, Any]]:
    yield "surecount", typer.main.get_command(main.app)
    for name in main.COMMANDS:
        command = main.load(name)
        yield name, command
        yield from ((f"{name} {part}", inner) for part, inner in getattr(command, "commands", {}).items())


def _spellings(command: Any) -> Iterator[tuple[Any, str]]:
    arguments = [param for param in command.params if param.param_type_name == "argument"]
    for param in command.params:
        if param in arguments:
            yield param, f"argument {arguments.index(param) + 1}"
        else:
            yield from ((param, flag + " VALUE" * (not param.is_flag)) for flag in (*param.opts, *param.secondary_opts))


def commands() -> Listed:
    """The arguments and flags of each command, and those of the jobs' programs."""
    listed = {name: [spelling for _, spelling in _spellings(command)] for name, command in _commands()}
    programs = "".join(path.read_text() for path in sorted((ROOT / "jobs").glob("*.py")))
    return {**listed, "jobs/*.py": re.findall(r'add_argument\(\s*"(--[a-z-]+)"', programs)}


def required() -> Listed:
    """The arguments and flags that each command requires."""
    return {name: [text for param, text in _spellings(command) if param.required] for name, command in _commands()}


def settings() -> Listed:
    """Each setting of a pipeline file, with its choices if it has some."""
    schema = config.json_schema()
    listed: Listed = {}

    def visit(entry: dict[str, Any], path: str, outer: tuple[str, ...] = ()) -> None:
        choices = entry.get("enum", [entry["const"]] if "const" in entry else [])
        listed.setdefault(path, []).extend(map(str, choices))
        if "$ref" in entry and entry["$ref"] not in outer:  # a table may contain itself
            visit(schema["$defs"][entry["$ref"].rpartition("/")[2]], path, (*outer, entry["$ref"]))
        for inner in (*entry.get("anyOf", ()), *([entry["items"]] if "items" in entry else ())):
            visit(inner, path, outer)
        for name, inner in entry.get("properties", {}).items():
            visit(inner, f"{path}.{name}".lstrip("."), outer)

    visit(schema, "")
    return {path: sorted(set(choices)) for path, choices in listed.items() if path}


def routes() -> Listed:
    """The paths that each server answers. The spool and the monitor have no table of them, so their source is read."""
    content = {"name": "a", "source": {"topics": ["in"]}, "aggregate": [{"name": "a", "key": ["k"], "window": "1 s"}]}
    view = [route.path for route in application(Answers(config.parse(content, "a"))).routes]
    others = {name: _found(r'"(/[a-z]+)"', name) for name in ("spool", "monitor")}
    return {"view": view, **others}


def _found(pattern: str, package: str) -> list[str]:
    sources = (path.read_text() for path in Path(import_module(f"surecount.{package}").__file__).parent.rglob("*.py"))
    return sorted({match for source in sources for match in re.findall(pattern, source)})


def metrics() -> Listed:
    """The labels of each metric of the monitor and the spool."""
    return {metric.name: [*metric.labels] for metric in catalog.METRICS}


def codes() -> Listed:
    """Names that scripts and alert rules compare."""

    def texts(module: str) -> list[str]:
        constants = vars(import_module(module)).items()
        return sorted(value for name, value in constants if re.fullmatch("[A-Z][A-Z_]*", name) and type(value) is str)

    return {
        "alerts": _found(r'"(Surecount[A-Z]\w+)"', "monitor"),
        "checks": [check.id for check in doctor.CHECKS],
        "accept": [*import_module("surecount.flink.restore_rules").ACCEPTABLE],
        "reasons": texts("surecount.engine.reasons"),
        "headers": texts("surecount.engine.headers"),
        "metrics in Flink": texts("surecount.engine.flows"),
    }


def json_fields() -> Listed:
    """The keys of objects in the functions that write JSON, by module. Fields of dataclasses are Python names."""
    listed = {}
    for module, path in files().items():
        lines, keys = path.read_text().splitlines(), set()
        for function in ast.walk(ast.parse("\n".join(lines))):
            if not isinstance(function, ast.FunctionDef):
                continue
            source = "\n".join(lines[function.lineno - 1 : function.end_lineno])
            if module in _ALL_JSON or _WRITERS.search(source):
                objects = (node for node in ast.walk(function) if isinstance(node, ast.Dict))
                keys |= {key.value for node in objects for key in node.keys if isinstance(key, ast.Constant)}
        if names := sorted(key for key in keys if isinstance(key, str) and re.fullmatch("[a-z][a-z0-9_]*", key)):
            listed[module] = names
    return listed


def members(cls: type) -> set[str]:
    """The public methods, properties and fields that our code gives a class, and the attributes of its instances."""
    names: set[str] = set()
    for base in filter(_is_ours, cls.__mro__):
        names |= {*vars(base), *vars(base).get("__annotations__", ())}
        if inspect.isfunction(init := vars(base).get("__init__")):
            names |= {step.argval for step in dis.get_instructions(init) if step.opname == "STORE_ATTR"}
    return {name for name in names if not name.startswith(("_", "model_")) or name == "__call__"}


def _is_ours(value: object) -> bool:
    return str(getattr(value, "__module__", "")).partition(".")[0] in ("surecount", "jobs", "udfs")


def parameters(value: Any) -> str | None:
    """The parameters of a function or class as ``a, b=, *, c``, where ``=`` marks a default. None for other values."""
    if not (inspect.isclass(value) or inspect.isroutine(value)) or isinstance(value, enum.EnumMeta):
        return None
    try:
        signature = inspect.signature(value)
    except (TypeError, ValueError):
        return None
    parts: list[str] = []
    for name, parameter in signature.parameters.items():
        if parameter.kind is parameter.KEYWORD_ONLY and not any(part.startswith("*") for part in parts):
            parts.append("*")
        stars = {parameter.VAR_POSITIONAL: "*", parameter.VAR_KEYWORD: "**"}.get(parameter.kind, "")
        parts.append(stars + name + "=" * (parameter.default is not parameter.empty))
    return ", ".join(parts)


def _defined(module: ModuleType, path: Path) -> Iterator[str]:
    """The names that a module defines or passes on, without those that it only imports, and type variables."""
    names = [*vars(module).get("__all__", ())]
    body = ast.parse(path.read_text()).body
    # What a package imports for type checkers as `name as name`, it gives to programs by its `__getattr__`.
    typed = [node for block in body if isinstance(block, ast.If) for node in block.body]
    for node in (*body, *(node for node in typed if isinstance(node, ast.ImportFrom))):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names += [name.id for target in targets for name in ast.walk(target) if isinstance(name, ast.Name)]
        elif isinstance(node, ast.ImportFrom):
            names += [alias.name for alias in node.names if alias.asname == alias.name]
            if node.names[0].name == "*":
                source = import_module(node.module)
                names += [name for name in _defined(source, Path(source.__file__)) if hasattr(module, name)]
    for name in dict.fromkeys(names):
        if not name.startswith("_") and not isinstance(getattr(module, name), TypeVar | ParamSpec):
            yield name


def python() -> dict[str, dict[str, str | None]]:
    """Each module's names without a leading underscore, and the members of its classes, with their parameters."""
    listed: dict[str, dict[str, str | None]] = {}
    for name, path in files().items():
        if "._" in name:
            continue
        module, names = import_module(name), listed.setdefault(name, {})
        for defined in _defined(module, path):
            value = getattr(module, defined)
            names[defined] = parameters(value) if _is_ours(value) else None
            if inspect.isclass(value) and value.__module__ == module.__name__:
                for member in sorted(members(value)):
                    names[f"{defined}.{member}"] = parameters(getattr(value, member, None))
    return listed


def referenced() -> dict[str, dict[str, str | None]]:
    """Like :func:`python`, but only what the Python reference lists, at the place where it does."""
    page = (ROOT / "docs" / "reference" / "python.md").read_text()
    words = set(re.findall(r"\w+", page))
    listed: dict[str, dict[str, str | None]] = {}
    for prefix, module in _REFERENCED.items():
        names = listed.setdefault(module, {})
        for name in sorted(set(re.findall(rf"^(?:#+|\|) `{prefix}\.(\w+)`", page, re.MULTILINE))):
            value = getattr(import_module(module), name)
            taken = parameters(value)
            names[name] = None if re.search(r"\b_", taken or "") else taken  # a private constructor
            if inspect.isclass(value):
                for member in sorted(members(value) & words):
                    names[f"{name}.{member}"] = parameters(getattr(value, member, None))
    return listed


def documented(names: dict[str, dict[str, str | None]]) -> list[str]:
    """The names in the docs, the examples and each ``__all__``, and the classes that their signatures lead to."""
    pages = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "examples").rglob("*.py")]
    text = "\n".join(page.read_text() for page in pages)
    whole = ("surecount", "surecount.testing", "surecount.testing.stack", "surecount.pytest_plugin")
    waiting = [
        (module, name)
        for module, defined in names.items()
        for name in defined
        if module in whole
        or name in vars(import_module(module)).get("__all__", ())
        or re.search(rf"\b{re.escape(module)}(\.| import .*\b){re.escape(name)}\b", text)
    ]
    found: set[tuple[str, str]] = set()
    while waiting:
        module, name = waiting.pop()
        if (module, name) in found or "." in name:
            continue
        found.add((module, name))
        value = getattr(import_module(module), name)
        if _is_ours(value) and hasattr(value, "__name__"):
            waiting.append((re.sub(r"^surecount\.(?=(jobs|udfs)\.)", "", value.__module__), value.__name__))
            for word in re.findall(r"(?<!\bpa\.)\b[A-Z]\w+", " ".join(_annotations(value))):
                used = getattr(import_module(value.__module__), word, None)
                homes = [home for home, defined in names.items() if word in defined]
                waiting += [
                    (home, word) for home in homes if used is None or getattr(import_module(home), word) is used
                ]
    return sorted(f"{module}:{name}" for module, name in found if name in names[module])


def _annotations(value: Any) -> Iterator[str]:
    """The annotations of a function, or of a class's public members and its constructor."""
    for name, annotation in getattr(value, "__annotations__", {}).items():
        if not name.startswith("_"):
            yield str(getattr(annotation, "__forward_arg__", annotation))
    for name in (*members(value), "__init__") if inspect.isclass(value) else ():
        member = getattr(value, name, None)
        yield from map(str, getattr(getattr(member, "fget", member), "__annotations__", {}).values())


if __name__ == "__main__":
    parts = {part.__name__: part() for part in (commands, required, settings, routes, metrics, codes, json_fields)}
    if surecount.__version__ in _ALL_NAMES_PUBLIC:
        parts["python"] = python()
        parts["documented"] = documented(parts["python"])
    elif surecount.__version__ in _REFERENCED_NAMES_PUBLIC:
        parts["python"] = referenced()
    else:  # no Python name is kept, not even that of a module
        parts["json_fields"] = sorted({name for names in parts["json_fields"].values() for name in names})
    print(json.dumps(parts, indent=0))
