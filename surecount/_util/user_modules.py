"""Find a user's modules, so that commands import them and jobs take them to the workers.

A module is searched beside the pipeline file, then in ``sys.path``, which has PYTHONPATH, then in the working
directory. Installed packages are left to Python: workers need them installed, too.
"""

from __future__ import annotations

import ast
import importlib
import sys
import sysconfig
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any

from surecount._util import shared_names
from surecount._util.places import PACKAGE

_NOT_DATA = (".py", ".pyc", ".pyi", ".typed", ".md")

ARCHIVED: dict[str, Callable[[Any], Any]] = {}
"""The functions of earlier runs, by the paths that :mod:`surecount.history.run_code` gives them in a spec."""


def root_of(folder: Path, module: str) -> Path | None:
    """The folder from which ``module`` is imported, unless it is installed. ``folder`` has the pipeline file."""
    top = module.partition(".")[0]
    for root in () if top == "surecount" else _roots(folder):
        if _has(root, module) and not shared_names.is_ours(root / top):
            return None if root != folder and _has_installed(root) else root
    return None


def installed_folders() -> list[str]:
    """The entries of ``sys.path`` with Python's library or installed packages, which workers are to have, too."""
    return [entry for entry in sys.path if Path(entry).is_absolute() and _has_installed(Path(entry).resolve())]


def _has_installed(root: Path) -> bool:
    return _is_installed(root) or any(root.glob("*.dist-info"))


def _roots(folder: Path) -> Iterator[Path]:
    """The entries of ``sys.path`` as they are after :func:`add_to_path`."""
    yield folder
    yield _above_packages(folder)
    for entry in (*sys.path, ""):
        with suppress(OSError):  # the working directory may be deleted
            yield Path(entry).resolve()


def _above_packages(folder: Path) -> Path:
    """The top of the project, if the pipeline file is in one of its packages, such as ``jobs``."""
    return next((above for above in (folder, *folder.parents) if not (above / "__init__.py").is_file()), folder)


def _is_installed(path: Path) -> bool:
    libraries = (Path(sysconfig.get_path(name)).resolve() for name in ("stdlib", "purelib", "platlib"))
    return any(map(path.is_relative_to, libraries))


def _has(root: Path, module: str) -> bool:
    path = root.joinpath(*module.split("."))
    return path.with_name(f"{path.name}.py").is_file() or (path.is_dir() and any(path.rglob("*.py")))


def file_of(root: Path, module: str) -> Path | None:
    """The file of a module in a folder, or the ``__init__.py`` of a package."""
    path = root.joinpath(*module.split("."))
    return next((file for file in (path / "__init__.py", path.with_name(f"{path.name}.py")) if file.is_file()), None)


def add_to_path(folder: Path) -> None:
    """Let Python import from ``folder`` first, and from the working directory last."""
    for first in (str(_above_packages(folder)), str(folder)):
        if first in sys.path:
            sys.path.remove(first)
        sys.path.insert(0, first)
    with suppress(OSError):
        if str(Path.cwd()) not in sys.path:
            sys.path.append(str(Path.cwd()))
    importlib.invalidate_caches()


def make_importable(folder: Path, module: str) -> None:
    """Let Python find ``module`` where :func:`root_of` does. This may run the user's code, which may raise anything."""
    add_to_path(folder)
    top, root = module.partition(".")[0], root_of(folder, module)
    if root is None or top not in shared_names.PACKAGES or not (root / top).is_dir():
        return
    # Many projects have packages of these names, and one process may load the pipelines of several.
    package = shared_names.package(top)
    package.__path__ = [*dict.fromkeys([str(root / top), *getattr(package, "__path__", ())])]


def function_at(path: str) -> Any:
    """The function ``module:name``. This runs the user's code, which may raise anything."""
    module, _, name = path.partition(":")
    return ARCHIVED.get(path) or getattr(load(module), name)


def load(module: str) -> ModuleType:
    """Import the module of a user's function. This runs the user's code, which may raise anything.

    The module may lie in our own ``udfs``: ``surecount new`` writes it there in a checkout, and so may an image.
    A worker then gets it as a part of the package ``surecount``.
    """
    top = module.partition(".")[0]
    try:
        return importlib.import_module(module)
    except ModuleNotFoundError as error:
        is_missing = f"{module}.".startswith(f"{error.name}.")
        if not (is_missing and top in shared_names.PACKAGES and file_of(PACKAGE, module)):
            raise
    package = shared_names.package(top)
    package.__path__ = [*getattr(package, "__path__", ()), str(PACKAGE / top)]
    return importlib.import_module(module)


def files_of(folder: Path, modules: Iterable[str], data: Iterable[str] = ()) -> dict[str, Path]:
    """The Python files that workers need for these modules, by relative path.

    They are the whole packages of the modules, and the user's packages that these import. ``data`` has the relative
    paths of the data files that travel, too.
    """
    with_data = {name.partition("/")[0] for name in data}
    files: dict[str, Path] = {}
    waiting, done = [*modules], set()
    while waiting:
        module = waiting.pop(0)
        top = module.partition(".")[0]
        if top in done or (root := root_of(folder, module)) is None:
            continue
        done.add(top)
        # A copy without its data or compiled parts would hide the complete package, which the workers may have.
        if root != folder and top not in (*shared_names.PACKAGES, *with_data) and _has_data(root / top):
            continue
        found = in_folder(root, top)
        files |= found
        waiting += sorted({name for file in found.values() for name in _imports(file)})
    return files


def data_files(folder: Path, modules: Iterable[str], patterns: Iterable[str]) -> dict[str, Path]:
    """The files that glob patterns name, by relative path. Raises FileNotFoundError for a pattern that names none.

    They are searched in ``folder``, then where the modules are imported from.
    """
    roots = [folder, *filter(None, (root_of(folder, module) for module in modules))]
    files: dict[str, Path] = {}
    for pattern in patterns:
        if not (found := next(filter(None, (_matches(root, pattern) for root in roots)), None)):
            raise FileNotFoundError(pattern)
        files |= found
    return files


def _matches(root: Path, pattern: str) -> dict[str, Path]:
    paths = (path for path in root.glob(pattern) if path.is_file() and "__pycache__" not in path.parts)
    return {str(path.relative_to(root)): path for path in paths}


def in_folder(root: Path, top: str) -> dict[str, Path]:
    """The Python files of a top-level module or package in a folder, by relative path."""
    module = root / f"{top}.py"
    is_module = module.is_file() and not (root / top / "__init__.py").is_file()
    return {str(path.relative_to(root)): path for path in ([module] if is_module else (root / top).rglob("*.py"))}


def top_names(folder: Path) -> set[str]:
    """The names of a folder's top-level modules and packages. A folder of data files is no package."""
    return {path.relative_to(folder).parts[0].removesuffix(".py") for path in folder.rglob("*.py")}


def _has_data(package: Path) -> bool:
    return any(path.is_file() and path.suffix not in _NOT_DATA for path in package.rglob("[!.]*"))


def _imports(file: Path) -> Iterator[str]:
    """The modules that a file imports by absolute names, without those of Python's library."""
    try:
        tree = ast.parse(file.read_bytes())
    except (SyntaxError, ValueError, OSError):  # an import of this file says so, if there is any
        return
    for node in ast.walk(tree):
        names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
        if isinstance(node, ast.ImportFrom) and node.module and not node.level:
            names = [node.module]
        yield from (name for name in names if name.partition(".")[0] not in sys.stdlib_module_names)


def place_of(error: BaseException) -> str | None:
    """``FILE:LINE`` of the last step in the user's code that led to an exception."""
    if isinstance(error, SyntaxError) and error.filename and Path(error.filename).is_file():
        return f"{shown(Path(error.filename))}:{error.lineno}"
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        file = Path(frame.filename).absolute()
        if file.is_file() and not _is_installed(file.resolve()) and not _is_ours(file):
            return f"{shown(file)}:{frame.lineno}"
    return None


def _is_ours(file: Path) -> bool:
    # Without resolving the file itself: in a checkout, jobs/ and udfs/ are links.
    return any(folder.resolve() == PACKAGE for folder in file.parents)


def text_of(error: BaseException) -> str:
    """The type and the message of an exception."""
    return f"{type(error).__name__}: {error.msg if isinstance(error, SyntaxError) else error}"


def shown(file: Path) -> Path:
    """A path for messages: relative if it is below the working directory."""
    with suppress(OSError, ValueError):
        return file.relative_to(Path.cwd())
    return file
