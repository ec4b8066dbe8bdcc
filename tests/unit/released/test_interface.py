"""Nothing disappears from the interface of a release. docs/about/upgrading.md says what that includes."""

from __future__ import annotations

import ast
import hashlib
import inspect
import pickle
import re
import tomllib
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from typing import Any

import numpy as np
import pytest

from surecount._released.moved import MOVED, present_name
from surecount.audit.proofs.adjustments.outputs import Stated
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.engine.windowing.partials import float_units
from tests.released import retired
from tests.released.checkout import FIRST, HERE, RELEASES, WITH_PYTHON_NAMES, Release
from tests.released.scripts import interface

INTERNAL = tomllib.loads((FIRST.folder / "internal.toml").read_text())
"""By module, the names of 0.1.0 that were removed or changed with the old readers of records and the old recount."""

MOVED_FIELDS: dict[str, tuple[str, ...]] = {
    "surecount.amend.close": ("surecount.operate.amend.close_verdict",),
    "surecount.cli.doctor": ("surecount.doctor.findings",),
    "surecount.engine.window_log": ("surecount.engine.window_manifest",),
    "surecount.rebuild.switching": ("surecount.rebuild.outcome",),
    "surecount.view.statements": ("surecount.view.measure_columns",),
    "surecount.view.tables": ("surecount.view.entries",),
}
"""The modules that now write JSON fields of a released module."""


@pytest.fixture(params=RELEASES, ids=str)
def release(request: pytest.FixtureRequest) -> Release:
    return request.param


@pytest.fixture
def released(release: Release) -> dict[str, Any]:
    return release.kept("interface.json")


def passed_on(module: str) -> dict[str, str]:
    """The names that a module passes on from ``surecount._released``, each with the module that has it."""
    return getattr(vars(import_module(module)).get("__getattr__"), "home_of", {})


@pytest.mark.parametrize("kind", ["commands", "settings", "routes", "metrics", "codes"])
def test_every_released_name_is_there(kind: str, released: dict[str, Any]) -> None:
    present = getattr(interface, kind)()
    kept = {group: {*names} - retired.NAMES for group, names in released[kind].items() if group not in retired.NAMES}
    assert [group for group in kept if group not in present] == []
    assert [(group, name) for group, names in kept.items() for name in names if name not in present[group]] == []


def test_the_changelog_names_what_is_retired() -> None:
    changelog = (HERE.parents[1] / "CHANGELOG.md").read_text()
    names = {*retired.NAMES, *(path.removeprefix(".") for path in retired.JSON_PATHS)}
    assert [name for name in names if f"`{name}`" not in changelog] == []


def test_no_released_command_requires_more(released: dict[str, Any]) -> None:
    present = interface.required()
    assert [(name, more) for name, was in released["required"].items() if (more := {*present[name]} - {*was})] == []


@pytest.mark.parametrize("release", WITH_PYTHON_NAMES, ids=str)
def test_the_source_still_writes_every_json_field(released: dict[str, Any]) -> None:
    """A tripwire that needs no cluster. test_samples.py and test_released_upgrade.py check real outputs."""
    files, lacking = interface.files(), []
    for module, names in released["json_fields"].items():
        homes = {present_name(home) for home in (module, *MOVED_FIELDS.get(module, ()))}
        homes |= {superseded for home in homes & modules() for superseded in passed_on(home).values()}
        source = "".join(files[home].read_text() for home in homes & files.keys())
        lacking += [(module, name) for name in names if not re.search(rf'"{name}"|^    {name}: ', source, re.MULTILINE)]
    assert [(module, name) for module, name in lacking if name not in retired.JSON_FIELDS] == []


@pytest.mark.parametrize("release", RELEASES[len(WITH_PYTHON_NAMES) :], ids=str)
def test_some_module_still_writes_every_json_field_of_a_release_without_python_names(released: dict[str, Any]) -> None:
    source = "".join(file.read_text() for file in interface.files().values())
    written = {*re.findall(r'"(\w+)"', source), *re.findall(r"^    (\w+): ", source, re.MULTILINE)}
    assert "python" not in released
    assert "balanced" in released["json_fields"]
    assert [name for name in released["json_fields"] if name not in written | retired.JSON_FIELDS] == []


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


def broken_in(module_name: str, names: dict[str, str | None]) -> Iterator[str]:
    if present_name(module_name) not in modules():
        yield from (name for name in names if "." not in name)
        return
    module = import_module(module_name)
    for name, parameters in names.items():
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
    return {*interface.files()}


@pytest.mark.parametrize("release", WITH_PYTHON_NAMES, ids=str)
def test_every_released_python_name_is_there_and_takes_its_arguments(
    release: Release, released: dict[str, Any]
) -> None:
    broken = {
        module: sorted({*broken_in(module, names)}.difference(retired.PYTHON.get(module, ())))
        for module, names in released["python"].items()
    }
    excepted = {module: sorted(names) for module, names in INTERNAL.items() if release is FIRST}
    assert {module: names for module, names in broken.items() if names} == excepted


def test_every_released_named_tuple_unpacks_into_as_many_items() -> None:
    [names_of_modules] = [one.kept("interface.json")["python"] for one in RELEASES if str(one) == "0.2.0"]
    grown = []
    for module_name, names in names_of_modules.items():
        for name, parameters in names.items():
            value = getattr(import_module(module_name), name, None)
            if parameters and inspect.isclass(value) and hasattr(value, "_fields"):
                grown += [f"{module_name}.{name}"] * (len(value._fields) != len(parameters.split(",")))
    assert grown == []


def test_a_named_tuple_keeps_a_later_field_as_an_attribute() -> None:
    partial = frozenset({("max", "amount")})
    stated = Stated(Tally(), frozenset(), partial_measures=partial)
    for copy in (stated._replace(is_partial=True), pickle.loads(pickle.dumps(stated))):
        assert (len(copy), copy.partial_measures) == (5, partial)
    assert not stated._replace(partial_measures=frozenset()).partial_measures


def test_the_list_of_exceptions_does_not_grow() -> None:
    """If this fails, keep the name working: move its code to ``surecount/_released/``."""
    names = sorted(f"{module}:{name}" for module, listed in INTERNAL.items() for name in listed)
    assert (len(names), hashlib.sha256(" ".join(names).encode()).hexdigest()[:16]) == (76, "6839b1b71e1fee56")
    assert [*HERE.glob("*/internal.toml")] == [FIRST.folder / "internal.toml"]


def test_the_product_uses_no_name_that_is_passed_on() -> None:
    """Neither mypy nor the import rules see such a use, since the old module seems to have the name."""
    files = {module: file for module, file in interface.files().items() if "._" not in module}
    superseded = {f"{module}.{name}" for module in files for name in passed_on(module)}
    superseded |= {f"surecount.{name}" for name in superseded}  # jobs and udfs have two names
    superseded |= MOVED.keys()
    used = {module: superseded & {*imported_names(file.read_text())} for module, file in files.items()}
    assert {module: names for module, names in used.items() if names} == {}


def imported_names(source: str) -> Iterator[str]:
    """The full names of what a module imports with ``from``, and of the attributes that it takes of these."""
    nodes = [*ast.walk(ast.parse(source))]
    imports = (node for node in nodes if isinstance(node, ast.ImportFrom))
    full = {alias.asname or alias.name: f"{node.module}.{alias.name}" for node in imports for alias in node.names}
    yield from full.values()
    yield from (name.rpartition(".")[0] for name in full.values())
    for node in nodes:
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in full:
            yield f"{full[node.value.id]}.{node.attr}"


def test_uses_of_names_are_found() -> None:
    source = "from a import b as c\ndef f():\n    from a.d import E\n    return c.G, other.H"
    assert {*imported_names(source)} == {"a", "a.b", "a.d", "a.d.E", "a.b.G"}


def test_no_documented_name_counts_as_internal() -> None:
    internal = {f"{module}:{name.partition('.')[0]}" for module, names in INTERNAL.items() for name in names}
    documented = {*FIRST.kept("interface.json")["documented"]}
    assert {"surecount.testing:run", "surecount.audit.books.report:Books"} <= documented
    assert internal & documented == set()


def test_a_function_that_only_programs_call_still_works() -> None:
    assert float_units(np.array([5e-324, -1.5, 0.0])) == [1, -3 << 1073, 0]
