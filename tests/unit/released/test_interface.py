"""Nothing disappears from the interface of 0.1.0. docs/compatibility.md says what that includes."""

from __future__ import annotations

import inspect
import re
import tomllib
from collections.abc import Iterator
from functools import cache
from importlib import import_module

import numpy as np
import pytest

from surecount.engine.partials import float_units
from tests.released.checkout import KEPT
from tests.released.samples import kept
from tests.released.scripts import interface

RELEASED = kept("interface.json")
INTERNAL = tomllib.loads((KEPT / "internal.toml").read_text())
"""By module, the names that were removed or changed with the old readers of records and the old recount."""

MOVED_FIELDS: dict[str, tuple[str, ...]] = {
    "surecount.engine.window_log": ("surecount.engine.window_manifest",),
    "surecount.view.statements": ("surecount.view.measure_columns",),
    "surecount.view.tables": ("surecount.view.entries",),
}
"""The modules that now write JSON fields of a released module."""


def passed_on(module: str) -> dict[str, str]:
    """The names that a module passes on from ``surecount._released``, each with the module that has it."""
    return getattr(vars(import_module(module)).get("__getattr__"), "home_of", {})


@pytest.mark.parametrize("kind", ["commands", "settings", "routes", "metrics", "codes"])
def test_every_released_name_is_there(kind: str) -> None:
    present = getattr(interface, kind)()
    assert [group for group in RELEASED[kind] if group not in present] == []
    assert [
        (group, name) for group, names in RELEASED[kind].items() for name in names if name not in present[group]
    ] == []


def test_no_released_command_requires_more() -> None:
    present = interface.required()
    assert [(name, more) for name, was in RELEASED["required"].items() if (more := {*present[name]} - {*was})] == []


def test_the_source_still_writes_every_json_field() -> None:
    """A tripwire that needs no cluster. test_samples.py and test_released_upgrade.py check real outputs."""
    files, lacking = interface.files(), []
    for module, names in RELEASED["json_fields"].items():
        homes = {module, *MOVED_FIELDS.get(module, ())}
        homes |= {superseded for home in homes for superseded in passed_on(home).values()}
        source = "".join(files[home].read_text() for home in homes)
        lacking += [(module, name) for name in names if not re.search(rf'"{name}"|^    {name}: ', source, re.MULTILINE)]
    assert lacking == []


def takes(present: str, released: str) -> bool:
    """Whether every call that fitted the ``released`` parameters fits the ``present`` ones."""

    def split(parameters: str) -> tuple[list[str], dict[str, bool]]:
        """The names by position, and whether each name has a default."""
        by_position = re.findall(r"\w+", parameters.partition("*")[0])
        return by_position, {name: bool(default) for name, default in re.findall(r"(?<![*\w])(\w+)(=?)", parameters)}

    (order, names), (old_order, old_names) = split(present), split(released)
    return (
        order[: len(old_order)] == old_order
        and all(name in names or "**" in present for name in old_names)
        and all(has_default or old_names.get(name) is False for name, has_default in names.items())
    )


@pytest.mark.parametrize(
    ("present", "fits"),
    [
        *((fitting, True) for fitting in ("a, b=, *, c=", "a, b=, d=, *, c=, e=", "a=, b=, c=", "a, b=, **more")),
        *((other, False) for other in ("a, d=, b=, *, c=", "a, b, *, c=", "a, b=", "x, b=, *, c=", "a, b=, *, c=, e")),
    ],
)
def test_parameters_may_only_be_added_at_the_end_with_defaults(present: str, fits: bool) -> None:
    assert takes(present, "a, b=, *, c=") is fits


def broken_in(module_name: str) -> Iterator[str]:
    if module_name not in modules():
        yield from (name for name in RELEASED["python"][module_name] if "." not in name)
        return
    module = import_module(module_name)
    for name, parameters in RELEASED["python"][module_name].items():
        top, _, member = name.partition(".")
        if not hasattr(module, top):
            yield from [] if member else [name]
            continue
        value = getattr(module, top)
        if member and not (hasattr(value, member) or (inspect.isclass(value) and member in interface.members(value))):
            yield name
        elif parameters is not None:
            present = interface.parameters(getattr(value, member, None) if member else value)
            if present is None or not takes(present, parameters):
                yield name


@cache
def modules() -> set[str]:
    return set(interface.files())


def test_every_released_python_name_is_there_and_takes_its_arguments() -> None:
    broken = {module: names for module in RELEASED["python"] if (names := sorted(broken_in(module)))}
    assert broken == {module: sorted(names) for module, names in INTERNAL.items()}


def test_no_documented_name_counts_as_internal() -> None:
    internal = {f"{module}:{name.partition('.')[0]}" for module, names in INTERNAL.items() for name in names}
    assert {"surecount.testing:run", "surecount.audit.books.report:Books"} <= {*RELEASED["documented"]}
    assert internal & {*RELEASED["documented"]} == set()


def test_a_function_that_only_programs_call_still_works() -> None:
    assert float_units(np.array([5e-324, -1.5, 0.0])) == [1, -3 << 1073, 0]
