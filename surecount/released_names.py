"""The import names ``jobs`` and ``udfs``, which belong to the user if the user has such packages.

Our modules are ``surecount.jobs.*`` and ``surecount.udfs.*``. They were released without that prefix, so a name such as
``udfs.decode`` still gives our module, but only if no other module has it.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import ModuleType

PACKAGES = ("jobs", "udfs")
_OURS = Path(__file__).parent
_STAND_IN = "surecount"
"""The origin of the empty package that takes the place of a user's."""


class Finder:
    """Finds the user's module of a name in :data:`PACKAGES`, or else ours. It is first in ``sys.meta_path``."""

    @classmethod
    def find_spec(cls, name: str, path: Sequence[str] | None = None, _target: object = None) -> ModuleSpec | None:
        package, _, module = name.partition(".")
        if package not in PACKAGES or "." in module:
            return None
        if users := _find_users(name, path):
            return users
        if not module:
            return ModuleSpec(name, None, origin=_STAND_IN, is_package=True)
        file = str(_OURS / package / f"{module}.py")
        return ModuleSpec(name, _Alias(name, file), origin=file) if Path(file).is_file() else None


class _Alias(SourceFileLoader):
    """Gives our module a second name. It is a loader of source files so that ``python -m jobs.aggregate`` works."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(f"surecount.{module.__name__}")


def _find_users(name: str, path: Sequence[str] | None) -> ModuleSpec | None:
    """Ask the other finders, as Python would, and skip checkouts of surecount."""
    if path is None:
        entries = [entry for entry in sys.path if not is_ours(Path(entry, name))]
    else:
        entries = [entry for entry in path if not is_ours(Path(entry))]
    for finder in sys.meta_path:
        is_hook = getattr(finder, "__name__", None) == "SurecountNames"  # of deploy/wheel/surecount.pth
        if is_hook or finder is Finder or not hasattr(finder, "find_spec"):
            continue
        spec = finder.find_spec(name, entries if finder is PathFinder else path, None)
        if spec is not None and not (spec.origin and is_ours(Path(spec.origin).parent)):
            return spec
    return None


def is_ours(folder: Path) -> bool:
    """Whether a folder is our ``jobs`` or ``udfs``, of any version: its ``__init__.py`` begins like ours."""
    try:
        return folder.name in PACKAGES and (folder / "__init__.py").read_bytes().startswith(_first_line(folder.name))
    except OSError:
        return False


@cache
def _first_line(package: str) -> bytes:
    return (_OURS / package / "__init__.py").read_bytes().splitlines()[0]


def install() -> None:
    """Let :class:`Finder` answer first."""
    if Finder not in sys.meta_path:
        sys.meta_path.insert(0, Finder)


def give_way(name: str) -> None:
    """Import a package of :data:`PACKAGES` again: Python has found it in a checkout, before there was a finder."""
    if name in PACKAGES:
        del sys.modules[name]
        import_module(name)


def forget(package: str) -> None:
    """Take a package's names from our modules, because a folder with the user's has been added to ``sys.path``."""
    parent = sys.modules.get(package)
    for name, module in [*sys.modules.items()]:
        if name.startswith(f"{package}.") and getattr(module, "__name__", None) == f"surecount.{name}":
            del sys.modules[name]
            getattr(parent, "__dict__", {}).pop(name.partition(".")[2], None)
    if getattr(getattr(parent, "__spec__", None), "origin", None) == _STAND_IN:
        del sys.modules[package]
