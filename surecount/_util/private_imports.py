"""Import the modules of a folder inside a package of their own, beside other modules that have the same names.

They find each other first, by ``import`` and by ``importlib``. ``sys.path`` and the usual names in ``sys.modules`` stay
as they are, so several threads may run several versions of one module.
"""

from __future__ import annotations

import builtins
import importlib
import pkgutil
import sys
from collections.abc import Callable, Sequence
from functools import partial
from importlib import resources
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import ModuleType
from typing import Any


def mount(package: str, folder: Path) -> None:
    """Make the module ``m`` of a folder importable as ``package.m``."""
    spec = ModuleSpec(package, None, is_package=True)
    spec.submodule_search_locations = [str(folder)]
    sys.modules[package] = module_from_spec(spec)
    sys.meta_path.insert(0, _Finder(package, top_names(folder)))


def top_names(folder: Path) -> set[str]:
    """The names of a folder's top-level modules and packages. A folder of data files is no package."""
    return {path.relative_to(folder).parts[0].removesuffix(".py") for path in folder.rglob("*.py")}


class _Finder:
    """Finds the modules of one mounted folder, and gives them their own ``__import__``."""

    def __init__(self, package: str, tops: set[str]) -> None:
        self._package = package
        self._tops = tops
        self._builtins = {**vars(builtins), "__import__": self._import}
        own_resources = self._redirected(
            resources, "files", "open_binary", "open_text", "read_binary", "read_text", "path"
        )
        own_importlib = self._redirected(importlib, "import_module")
        vars(own_importlib)["resources"] = own_resources
        self._stand_ins = {
            importlib: own_importlib,
            resources: own_resources,
            pkgutil: self._redirected(pkgutil, "get_data"),
        }
        """For the modules of Python's library that find a package by its name."""

    def find_spec(self, name: str, path: Sequence[str] | None, _target: object = None) -> ModuleSpec | None:
        if not name.startswith(f"{self._package}."):
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is not None and spec.origin is not None:
            spec.loader = _Loader(name, spec.origin, self._builtins)
        return spec

    def _import(
        self, name: str, globals: Any = None, locals: Any = None, fromlist: Sequence[str] = (), level: int = 0
    ) -> ModuleType:
        top = name.partition(".")[0]
        if level or top not in self._tops:
            other = builtins.__import__(name, globals, locals, fromlist, level)
            return self._stand_ins.get(other, other)
        module = builtins.__import__(f"{self._package}.{name}", globals, locals, fromlist)
        if fromlist:
            return module
        return sys.modules[f"{self._package}.{top}"]  # `import a.b` binds `a`

    def _redirected(self, module: ModuleType, *functions: str) -> ModuleType:
        """A view of a module in which some functions take the names of the folder's modules as their first argument."""
        view = ModuleType(module.__name__)
        vars(view)["__getattr__"] = partial(getattr, module)
        for function in functions:
            if hasattr(module, function):
                vars(view)[function] = partial(self._call, getattr(module, function))
        return view

    def _call(self, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
        name = arguments[0] if arguments else None
        if isinstance(name, str) and name.partition(".")[0] in self._tops:
            arguments = (f"{self._package}.{name}", *arguments[1:])
        return function(*arguments, **options)


class _Loader(SourceFileLoader):
    def __init__(self, name: str, path: str, own_builtins: dict[str, Any]) -> None:
        super().__init__(name, path)
        self._builtins = own_builtins

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__builtins__"] = self._builtins
        super().exec_module(module)
