"""Generate ``docs/reference/python.md`` from docstrings and signatures. ``docs/python_guide.md.in`` has the frame."""

from __future__ import annotations

import dataclasses
import inspect
import re
from collections.abc import Iterator
from functools import cached_property
from importlib import import_module
from pathlib import Path
from typing import Any

from docs import settings, typed_settings

PAGE = Path(__file__).parent / "reference" / "python.md"
_FRAME = Path(__file__).with_name("python_guide.md.in")
_ENTRY = re.compile(r"^::: (\S+)$", re.MULTILINE)
_WIDTH = 100
_WITH_PLACE = ("EventTimeField", "KeyField", "SumField", "InputField", "Condition")
_PLACE = ("field", "path", "kafka", "header")
_IN_FULL = (typed_settings.TOP, "Source", "Aggregate", *_WITH_PLACE, "Kafka")
_DEFAULTS = {"true": "True", "false": "False"}
_ANY_PIPELINE = re.compile(r"AnyPipeline|Pipeline \| str \| os\.PathLike\[str\]")


def text() -> str:
    """Return the page: the frame, with each line ``::: NAME`` replaced by the description of that name."""
    return _ENTRY.sub(lambda line: _entry(line[1]), _FRAME.read_text(encoding="utf-8"))


def described() -> list[str]:
    """The names that the page describes."""
    return _ENTRY.findall(_FRAME.read_text(encoding="utf-8"))


def _entry(name: str) -> str:
    if name == "settings":
        return "\n\n".join(_settings())
    module, _, attribute = name.rpartition(".")
    value = getattr(import_module(module), attribute)
    shown = name.replace("surecount.datastream.", "datastream.").replace("surecount.", "sc.")
    parts = [f"### `{shown}`"]
    if inspect.isfunction(value) or not (dataclasses.is_dataclass(value) or issubclass(value, Exception)):
        parts.append(_signature(shown, value))
    parts.append(_markdown(value))
    return "\n\n".join([*parts, *(_members(attribute, value) if inspect.isclass(value) else ())])


def _members(name: str, cls: type) -> Iterator[str]:
    if dataclasses.is_dataclass(cls):
        fields = [f"{field.name}: {field.type}" for field in dataclasses.fields(cls) if field.name[0] != "_"]
        yield from ["```py\n" + "\n".join(fields) + "\n```"] if fields else []
    members = {member: value for member, value in vars(cls).items() if member[0] != "_" and inspect.getdoc(value)}
    for member, value in members.items():
        if isinstance(value, property | cached_property):
            yield f"**`.{member}`**: {_markdown(value)}"
        elif inspect.isfunction(value) and name == "Client":
            yield from (f"#### `{name}.{member}`", _signature(member, value), _markdown(value))
        elif inspect.isfunction(value) and len(inspect.signature(value).parameters) == 1:
            yield f"**`.{member}()`**: {_markdown(value)}"


def _signature(name: str, value: Any) -> str:
    signature = inspect.signature(value)
    parameters = []
    for parameter in signature.parameters.values():
        if parameter.kind is parameter.KEYWORD_ONLY and "*" not in parameters:
            parameters.append("*")
        if parameter.kind is parameter.VAR_KEYWORD:
            parameters.append(f"**{parameter.name}")
        elif parameter.name != "self":
            default = "" if parameter.default is parameter.empty else f" = {parameter.default!r}"
            parameters.append(f"{parameter.name}: {parameter.annotation}{default}")
    parameters = [
        _ANY_PIPELINE.sub("Pipeline | str | Path", one).replace("os.PathLike[str]", "Path") for one in parameters
    ]
    end = "" if inspect.isclass(value) else f" -> {signature.return_annotation}"
    line = f"{name}({', '.join(parameters)}){end}"
    if len(line) > _WIDTH:
        line = f"{name}(\n" + "".join(f"    {parameter},\n" for parameter in parameters) + f"){end}"
    return f"```py\n{line}\n```"


def _markdown(value: Any) -> str:
    """Convert a docstring: references and double backticks become code."""
    text = re.sub(r":(?:class|func|meth|attr|mod|data):`~?([^`]+)`", r"`\1`", inspect.getdoc(value) or "")
    return re.sub(r"``(.+?)``", r"`\1`", text, flags=re.DOTALL)


def _settings() -> Iterator[str]:
    """The tables that most pipelines have in full, and the names of the settings of the others."""
    tables = typed_settings.tables()
    defaults = {(one.name, one.text): one.default for table in settings.tables() for one in table.settings}
    for name in _IN_FULL:
        table, rows = tables.pop(name), []
        has_place = name in _WITH_PLACE and name != _WITH_PLACE[0]
        for one in (one for one in table.settings if not (has_place and one.name in _PLACE)):
            default = next((value for key, value in defaults.items() if _is_same(key, one)), None)
            shown = "required" if one.is_required else f"`{_DEFAULTS.get(default, default)}`" if default else "–"
            rows.append(f"| `{one.name}` | `{_short(one.kind)}` | {shown} | {one.text} |")
        more = f" It also has `field`, `path`, `kafka` and `header`, like `sc.{_WITH_PLACE[0]}`." * has_place
        head = "" if name == typed_settings.TOP else f"#### `sc.{name}`\n\n{table.text}{more}\n\n"
        yield f"{head}| setting | type | default | what it does |\n|---|---|---|---|\n" + "\n".join(rows)
    rows = [
        f"| `sc.{name}` | {table.text.replace('``', '`')} | {', '.join(f'`{one.name}`' for one in table.settings)} |"
        for name, table in tables.items()
    ]
    yield "#### Other tables\n\n| table | is | settings |\n|---|---|---|\n" + "\n".join(rows)


def _short(kind: str) -> str:
    kind = kind.replace("Callable[[Any], Any]", "function").replace(" | None", "").replace("Array", "list")
    return re.sub(r"Literal\[(.*?)\]", r"\1", kind.replace("PathLike[str]", "Path")).replace(" | ", " or ")


def _is_same(name_and_text: tuple[str, str], setting: typed_settings.Setting) -> bool:
    return setting.name == name_and_text[0] and setting.text.startswith(name_and_text[1])
