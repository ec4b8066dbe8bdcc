"""The names ``jobs`` and ``udfs``, which a checkout of surecount shares with the packages of many users.

Our modules are ``surecount.jobs.*`` and ``surecount.udfs.*``. Without that prefix, the names are the user's.
"""

from __future__ import annotations

import sys
from functools import cache
from importlib import import_module, util
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from surecount._util.places import PACKAGE

PACKAGES = ("jobs", "udfs")


def is_ours(folder: Path) -> bool:
    """Whether a folder is our ``jobs`` or ``udfs``, in any checkout: its ``__init__.py`` begins like ours."""
    try:
        return folder.name in PACKAGES and (folder / "__init__.py").read_bytes().startswith(_first_line(folder.name))
    except OSError:
        return False


@cache
def _first_line(name: str) -> bytes:
    return (PACKAGE / name / "__init__.py").read_bytes().splitlines()[0]


def give_way(name: str) -> None:
    """Replace our package with the user's, if Python has found ours only because a checkout is first on its path."""
    if name not in PACKAGES:
        return
    others = [entry for entry in sys.path if not is_ours(Path(entry, name))]
    if spec := PathFinder.find_spec(name, others):
        sys.modules[name] = users = util.module_from_spec(spec)
        if spec.loader is not None:
            spec.loader.exec_module(users)


def package(name: str) -> ModuleType:
    """Import a package of :data:`PACKAGES`, or make an empty one, so that the caller can extend its ``__path__``."""
    if name not in sys.modules and util.find_spec(name) is None:
        sys.modules[name] = util.module_from_spec(ModuleSpec(name, None, is_package=True))
    return import_module(name)
